"""A duration that is longer than its timer is stored with a warning."""

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

CREATE = "resource create a ocf:test:Service path=/a"


@pytest.mark.parametrize(
    ("line", "counts_as"),
    [
        (f"{CREATE} op monitor interval=60d", "interval=60d is capped at 49.7 days"),
        (f"{CREATE} op stop timeout=30d", "timeout=30d is capped at 24.9 days"),
        ("resource op defaults update timeout=INFINITY", "is capped at 24.9 days"),
        ("property set cluster-recheck-interval=P1Y", "is capped at 49.7 days"),
        (f"{CREATE} op monitor interval=49d timeout=24d meta failure-timeout=P1Y", ""),
    ],
)
def test_a_duration_beyond_its_limit_gets_a_warning(shell: Shell, line: str, counts_as: str):
    ran = shell(line)
    assert ran.status == 0 and counts_as in ran.err
    assert ("is capped at" in ran.err) == bool(counts_as)
