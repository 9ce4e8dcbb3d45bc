"""Real-time priority, locked memory, and protection from the OOM killer.

Each of these is optional. If the kernel refuses one, that is reported and the process continues.
"""

import ctypes
import os
import signal
from collections.abc import Iterator
from typing import Final

PRIORITY: Final = 1
_PR_SET_PDEATHSIG: Final = 1
_PR_SET_NAME: Final = 15
_MCL_CURRENT: Final = 1
_MCL_FUTURE: Final = 2
_MCL_ONFAULT: Final = 4
_CGROUPS: Final = ("/sys/fs/cgroup/cpu/cgroup.procs", "/sys/fs/cgroup/cgroup.procs")


def die_with_parent(parent: int) -> None:
    """Have the kernel kill this process when *parent* exits, or exit now if it already has."""
    libc = ctypes.CDLL(None, use_errno=True)
    libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)
    if os.getppid() != parent:
        os._exit(1)


def set_process_name(name: str) -> None:
    """Set the name (up to 15 bytes) under which this process is listed."""
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode()[:15], 0, 0, 0)


def take_real_time() -> Iterator[str]:
    """Request all three, and yield a message for each that fails. See also `granted`."""
    libc = ctypes.CDLL(None, use_errno=True)
    flags = _MCL_CURRENT | _MCL_FUTURE | _MCL_ONFAULT
    if libc.mlockall(flags) != 0:
        yield f"memory is not locked: {os.strerror(ctypes.get_errno())}"
    try:
        _set_round_robin()
    except OSError as error:
        yield f"cannot set real-time priority: {error.strerror}"
    try:
        with open("/proc/self/oom_score_adj", "w") as file:
            file.write("-1000")
    except OSError as error:
        yield f"not protected from the OOM killer: {error.strerror}"


def granted() -> bool:
    """Return whether this process has real-time priority."""
    return os.sched_getscheduler(0) & ~os.SCHED_RESET_ON_FORK == os.SCHED_RR


def _set_round_robin() -> None:
    """Request round-robin scheduling, if necessary from the root cgroup."""
    param = os.sched_param(PRIORITY)
    try:
        os.sched_setscheduler(0, os.SCHED_RR, param)
        return
    except PermissionError:
        if not _move_to_root_cgroup():
            raise
    os.sched_setscheduler(0, os.SCHED_RR, param)


def _move_to_root_cgroup() -> bool:
    for path in _CGROUPS:
        try:
            with open(path, "w") as file:
                file.write("0")
        except OSError:
            continue
        return True
    return False
