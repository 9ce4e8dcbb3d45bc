"""Kills the process groups of running operations, and records them on disk.

If the supervisor itself is killed, the next one uses the records to find the operations that the
old main process (*brain*) left behind. Each group has an empty file in the run directory. All the
data is in the file's name, so a record is never half written.
"""

import contextlib
import os
import signal
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.system.machine_boot import machine_boot
from pcsx.system.polling import poll
from pcsx.system.process_state import (
    ProcessState,
    list_processes,
    read_process,
    start_time_of,
)

PLACE: Final = "operations"
"""The name of the records' directory in the run directory."""


class GroupRecords:
    """The files in *directory* for the groups of a brain. Create it in the brain."""

    def __init__(self, directory: str) -> None:
        self._directory = directory
        brain = os.getpid()
        self._owner = f"{_pid_scope()}_{os.getsid(0)}_{brain}_{start_time_of(brain)}"
        self._files: dict[int, str] = {}

    def add(self, group: int) -> None:
        """Record *group*. If that fails, the operation continues without the record."""
        file = self._files[group] = (
            f"{self._directory}/{self._owner}_{group}_{start_time_of(group)}"
        )
        with contextlib.suppress(OSError):
            os.makedirs(self._directory, mode=0o700, exist_ok=True)
            os.close(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600))

    def remove(self, group: int) -> None:
        """Delete the record of *group*."""
        with contextlib.suppress(OSError, KeyError):
            os.unlink(self._files.pop(group))


def end_recorded(directory: str, wait_s: float) -> bool:
    """Kill the recorded groups of dead brains; return whether all exited within *wait_s*.

    A group id may have been reused since it was recorded, so the session must match too.
    """
    try:
        names = os.listdir(directory)
    except OSError:
        return True

    groups: dict[int, str] = {}
    stale: list[str] = []
    for name in names:
        match name.split("_"):
            case [machine, session, brain, brain_start, group, start] if group.isdecimal():
                if machine == _pid_scope() and _is_same_process(brain, brain_start):
                    continue  # it belongs to a running daemon, so this one will refuse to start
                stale.append(name)
                sessions = {str(process.session) for process in _members(int(group))}
                if machine == _pid_scope() and sessions == {session}:
                    groups[int(group)] = start

    if not end_groups(groups, wait_s):
        return False

    for name in stale:
        with contextlib.suppress(OSError):
            os.unlink(f"{directory}/{name}")
    return True


def end_groups(groups: Mapping[int, str], wait_s: float) -> bool:
    """Kill *groups*, each with its leader's start time; return whether all ended in *wait_s*."""
    remaining = sorted(groups)
    for _ in poll(wait_s, 0.01):
        remaining = [group for group in remaining if kill_group(group, groups[group])]
        if not remaining:
            return True
    return False


def kill_group(group: int, started: str) -> bool:
    """Kill *group*; return whether a process in it may still be running.

    If the process with the group's id has a different start time, the group is gone: the kernel
    does not reuse the id of a group that still has processes.
    """
    current_start = start_time_of(group)
    if current_start and current_start != started:
        return False
    try:
        os.killpg(group, signal.SIGKILL)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return any(_members(group))


def _is_same_process(pid: str, start: str) -> bool:
    process = read_process(pid)
    return process is not None and process.is_alive and process.start_time == start


def _members(group: int) -> Iterator[ProcessState]:
    return (process for process in list_processes() if process.group == group)


def _pid_scope() -> str:
    """Identify the boot and the PID namespace within which process ids are meaningful."""
    with contextlib.suppress(OSError):
        return f"{machine_boot()}-{os.stat('/proc/self/ns/pid').st_ino}"
    return machine_boot()
