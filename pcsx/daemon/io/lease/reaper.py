"""The reaper: freezes and then ends the services of a node that has neither a lease nor a brain.

The kernel has silenced them already, but they could still write files or use Unix sockets. The
shell of `reaper_timer.py` runs this module with the claim and its token, and with the timer as its
input. That shell may be from the previous release, so this interface must not change.
"""

import fcntl
import os
import signal
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.common.lease_model import NO_DEADLINE_MS
from pcsx.daemon.io import journal
from pcsx.daemon.io.lease.address_table import PIN_NAME, AddressTable
from pcsx.daemon.io.lease.deadline import PINS, SharedDeadline
from pcsx.daemon.io.lease.drop_ins import FilterDropIns
from pcsx.daemon.io.lease.filters import ProcessFilter, list_filter_names
from pcsx.daemon.io.lease.freezer import freeze_processes, kill_filtered_processes
from pcsx.daemon.io.lease.reaper_timer import ALERT_S, REAPING_S, SILENCE_S
from pcsx.ring.port import Priority
from pcsx.system.programs import try_program

_POLL_S: Final = 0.5
_SYSTEMCTL_S: Final = 10


def reap_after_lease(claim: Path, token: str, timer: int) -> None:
    """Wait for the end of the lease and discard the services, unless a brain takes charge."""
    discard_at_s = time.monotonic() + SILENCE_S - ALERT_S
    is_frozen = False

    while True:
        with claim.open("r+") as file:
            fcntl.flock(file, fcntl.LOCK_EX)

            # A working brain pauses the services, and they go on if nobody has taken over.
            left_s, _ = os.timerfd_gettime(timer)
            if left_s or file.read() != token:
                return

            # Without a deadline, they are meant to keep running without the daemon.
            deadline = SharedDeadline(PINS)
            until_ms = deadline.read().until_ms
            if until_ms >= NO_DEADLINE_MS:
                return

            left_ms = until_ms - time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1_000_000

            # Their successors are about to start. A brain that returns in time thaws them.
            if left_ms <= 0 and not is_frozen:
                freeze_processes(_open_filters(deadline))
                is_frozen = True

            if left_ms <= 0 and time.monotonic() >= discard_at_s:
                # The next brain waits for the lock. The default action of the alarm releases it.
                signal.alarm(REAPING_S)
                file.truncate(0)
                _discard_services(deadline)
                return

        os.close(deadline.descriptor)
        time.sleep(min(_POLL_S, left_ms / 1000) if left_ms > 0 else _POLL_S)


def _open_filters(deadline: SharedDeadline) -> list[ProcessFilter]:
    return [ProcessFilter(deadline, name) for name in list_filter_names(deadline)]


def _discard_services(deadline: SharedDeadline) -> None:
    # Everything is silenced for good first, because the heart may get a new lease at any moment.
    filters = _open_filters(deadline)
    for filter in filters:
        filter.switch_off()

    try:
        if (deadline.directory / PIN_NAME).exists():
            AddressTable(deadline.directory).discard()
    finally:
        kill_filtered_processes(filters)

    # `Restart=`, a socket or a timer would start them again, and no daemon would kill them.
    if units := sorted(FilterDropIns().installed):
        _run_systemctl("stop", "--no-block", "--", *units)
        triggers = _run_systemctl("show", "--property=TriggeredBy", "--value", "--", *units).split()
        _run_systemctl("stop", "--no-block", "--", *triggers, *units)
        kill_filtered_processes(filters)

    text = "the daemon is not running and its lease has ended, so its services have been killed"
    sys.stderr.write(journal.line("lease", text, Priority.ERROR))


def _run_systemctl(*arguments: str) -> str:
    return try_program(["systemctl", *arguments], timeout_s=_SYSTEMCTL_S) or ""


if __name__ == "__main__":
    _, claim_path, own_token = sys.argv
    with suppress(FileNotFoundError):  # the cluster has been destroyed
        reap_after_lease(Path(claim_path), own_token, timer=sys.stdin.fileno())
