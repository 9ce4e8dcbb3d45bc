"""Freezes, thaws and kills the cgroups that have a filter. These calls belong in a thread.

They use the kernel's freezer directly. systemd's `FreezeUnit` refuses a unit that has a job, and
does not stop the unit's timers either.
"""

import socket
import struct
from collections.abc import Iterable, Sequence
from contextlib import suppress
from typing import Final

from pcsx.daemon.io.lease.filters import FilterState, ProcessFilter, find_filtered_cgroups
from pcsx.system import cgroups

_NOTIFY_SOCKET: Final = "/run/systemd/notify"
_EXTENSION: Final = b"EXTEND_TIMEOUT_USEC=15000000"
"""It lasts through a restart of the daemon, and lets a thawed service answer in time."""


def freeze_processes(filters: Sequence[ProcessFilter]) -> None:
    """Freeze the processes of those *filters* that are on."""
    live = [filter for filter in filters if filter.state is FilterState.ON]
    for cgroup in find_filtered_cgroups(live):
        cgroups.set_frozen(cgroup, frozen=True)


def thaw_processes(filters: Sequence[ProcessFilter]) -> None:
    """Let the processes of *filters* go on, except those that have been discarded."""
    # An earlier daemon may have died in the middle of a discard.
    discarded = [filter for filter in filters if filter.state is FilterState.OFF]
    for cgroup in find_filtered_cgroups(discarded):
        if cgroups.is_frozen(cgroup):
            cgroups.kill_cgroup(cgroup)

    for cgroup in find_filtered_cgroups(filters):
        cgroups.set_frozen(cgroup, frozen=False)


def kill_filtered_processes(filters: Sequence[ProcessFilter]) -> bool:
    """Kill the processes of *filters*, and return whether there were any."""
    filtered = find_filtered_cgroups(filters)
    populated = [cgroup for cgroup in filtered if cgroups.is_populated(cgroup)]

    # All kills come first, or one process could still act through a thawed neighbour.
    for cgroup in populated:
        cgroups.kill_cgroup(cgroup)

    # The commands of the stop that follows run in the same cgroups.
    for cgroup in filtered:
        cgroups.set_frozen(cgroup, frozen=False)
    return bool(populated)


def has_frozen_processes(filters: Sequence[ProcessFilter]) -> bool:
    """Return whether any cgroup of *filters* is frozen."""
    return any(map(cgroups.is_frozen, find_filtered_cgroups(filters)))


def extend_timeouts(main_pids: Iterable[int]) -> None:
    """Ask systemd for more time on behalf of frozen services, as they would with sd_notify(3).

    Otherwise `WatchdogSec=`, or the timeout of a start or a stop, would kill them during a pause.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sender:
        for pid in main_pids:
            credentials = (socket.SOL_SOCKET, socket.SCM_CREDENTIALS, struct.pack("3i", pid, 0, 0))
            with suppress(OSError):  # the process has exited, or systemd is busy
                sender.sendmsg([_EXTENSION], [credentials], 0, _NOTIFY_SOCKET)
