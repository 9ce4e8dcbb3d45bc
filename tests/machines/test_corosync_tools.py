"""Corosync's own tools on one and two machines; `test_locks.py` has them on three."""

import pytest

from tests.machines import corosync_cases

pytestmark = pytest.mark.live


@pytest.mark.parametrize("size", ["one", "two"])
def test_tools_print_what_they_print_with_corosync(size: str):
    found = corosync_cases.compared(size)
    assert found == {case: [] for case in found}
