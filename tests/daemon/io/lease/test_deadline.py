"""The shared deadline, on the real kernel."""

from pathlib import Path

import pytest

from pcsx.common.lease_model import StoredDeadline
from pcsx.daemon.io.lease.deadline import SharedDeadline

pytestmark = pytest.mark.live


def test_next_daemon_finds_the_stored_deadline(pins: Path) -> None:
    first = SharedDeadline(pins)
    assert first.read() == StoredDeadline()

    first.store(StoredDeadline(until_ms=12_345, boot=7))

    assert SharedDeadline(pins).read() == StoredDeadline(until_ms=12_345, boot=7)
