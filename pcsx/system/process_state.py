"""Read the state of processes from `/proc`, and signal them. This never waits for a blocked one.

The bundled agents import this module at every action, so its own imports must stay cheap.
"""

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from typing import Final, NamedTuple

_PF_EXITING: Final = 4


class ProcessState(NamedTuple):
    """The fields of proc_pid_stat(5) that pcsx uses."""

    pid: int
    name: str
    state: str
    """A letter, such as R (running), D (uninterruptible sleep) or Z (zombie)."""
    parent: int
    group: int
    session: int
    is_exiting: bool
    """Whether its first thread has begun to exit. It then loses its command line and its files."""
    cpu_ticks: int
    threads: int
    start_time: str
    """In ticks since the boot. It tells apart two processes that have had the same PID."""

    @property
    def is_alive(self) -> bool:
        """Whether any thread has not exited. A zombie's other threads may still be writing."""
        return self.state not in ("Z", "X") or self.threads > 1


def read_process(pid: int | str, *, only_main_thread: bool = False) -> ProcessState | None:
    """Return the state of a process, or None if it does not exist or is hidden from this user."""
    path = f"/proc/{pid}/task/{pid}/stat" if only_main_thread else f"/proc/{pid}/stat"
    try:
        with open(path, "rb", buffering=0) as file:
            text = file.read().decode(errors="replace")
    except FileNotFoundError, ProcessLookupError, PermissionError:
        return None

    # The name is in parentheses, and can itself contain any character.
    head, _, tail = text.rpartition(")")
    number, _, name = head.partition(" (")
    fields = tail.split()
    if not head:
        return None

    return ProcessState(
        pid=int(number),
        name=name,
        state=fields[0],
        parent=int(fields[1]),
        group=int(fields[2]),
        session=int(fields[3]),
        is_exiting=bool(int(fields[6]) & _PF_EXITING),
        cpu_ticks=int(fields[11]) + int(fields[12]),
        threads=int(fields[17]),
        start_time=fields[19],
    )


def is_alive(pid: int | str) -> bool:
    """Return whether the process exists, and has a thread that has not exited."""
    process = read_process(pid)
    return process is not None and process.is_alive


def parent_of(pid: int | str) -> int:
    """Return the PID of the parent of a process, or 0 if the process does not exist."""
    process = read_process(pid)
    return process.parent if process else 0


def start_time_of(pid: int | str) -> str:
    """Return the `start_time` of a process, or "" if it does not exist."""
    process = read_process(pid)
    return process.start_time if process else ""


def list_processes(*, with_zombies: bool = False) -> Iterator[ProcessState]:
    """Yield the processes that are alive."""
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        process = read_process(pid)
        if process is not None and (with_zombies or process.is_alive):
            yield process


def list_open_files(pid: int | str) -> Iterator[str]:
    """Yield what each descriptor of a process refers to, such as a path or `socket:[INODE]`."""
    # Processes exit, and close files, while they are being read.
    with suppress(OSError):
        for number in sorted(os.listdir(f"/proc/{pid}/fd"), key=int):
            with suppress(OSError):
                yield os.readlink(f"/proc/{pid}/fd/{number}")


def send_signal(pids: Iterable[int], number: int) -> None:
    """Send a signal to those of *pids* that still exist."""
    for pid in pids:
        with suppress(ProcessLookupError):
            os.kill(pid, number)
