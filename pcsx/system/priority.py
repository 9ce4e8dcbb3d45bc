"""Raises the scheduling priority of latency-sensitive processes."""

import contextlib
import os
from typing import Final

HIGH_PRIORITY_NICE: Final = -10
"""At this nice value, a process gets nine tenths of a core that it shares with an ordinary one."""


def raise_session_priority() -> None:
    """Give the caller's session priority, if the kernel shares the processors by session.

    With such *autogroups*, a nice value counts only within the session. A service that detaches
    gets a new session, with normal priority.
    """
    with contextlib.suppress(OSError), open("/proc/self/autogroup", "w") as file:
        file.write(str(HIGH_PRIORITY_NICE))


def share_priority(group: int) -> None:
    """Give the process *group* the nice value of this process, which children do not inherit."""
    with contextlib.suppress(OSError):
        os.setpriority(os.PRIO_PGRP, group, os.getpriority(os.PRIO_PROCESS, 0))


def raise_priority() -> None:
    """Give this process priority over ordinary ones, if permitted.

    It does not use real-time priority, because its long computations must not starve the services
    on a single core. Its children have normal priority.
    """
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_OTHER | os.SCHED_RESET_ON_FORK, os.sched_param(0))
        os.setpriority(os.PRIO_PROCESS, 0, HIGH_PRIORITY_NICE)
