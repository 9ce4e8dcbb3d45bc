"""Helpers that `test_adversity.py` shares with other tests."""

import contextlib
import os
import signal

from tests.live.lab import Machine, Seen


def assert_single_holder(seen: Seen) -> None:
    assert seen.doubled == [], "two machines had the address"
    assert seen.two_at_once() == [], "two machines answered for the address"


def signal_daemons(machine: Machine, number: signal.Signals) -> None:
    """Send *number* to every daemon process of *machine*."""
    for pid, line in machine.processes().items():
        if "pcsx daemon" in line:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
