"""`pcsx status wait`: wait until this node has quorum and the cluster is idle."""

import time
from typing import Final

from pcsx.errors import NoQuorum, TimedOut
from pcsx.shell.context import WAIT_S
from pcsx.shell.core.run import Run
from pcsx.shell.sources.live import missing_quorum

POLL_S: Final = 0.25


def wait_until_quorate_and_idle(run: Run, limit_s: float) -> None:
    """Return once the cluster is idle and has quorum; *limit_s* 0 means the default timeout.

    On timeout, raise `NoQuorum` on a node without quorum, and otherwise `TimedOut`.
    """
    limit_s = limit_s or run.wait_s or WAIT_S
    deadline_s = time.monotonic() + limit_s
    remaining_s = limit_s

    while True:
        # A partition without quorum becomes idle too, with all services stopped. So quorum is
        # checked before and after the wait: only a quorate DC's idle state means success.
        if not (reason := missing_quorum(run.source.call)):
            try:
                run.settle(max(remaining_s, POLL_S))
            except TimedOut, NoQuorum:
                if not missing_quorum(run.source.call):
                    raise
            else:
                if not missing_quorum(run.source.call):
                    return
        elif remaining_s <= 0:
            raise NoQuorum(f"this node still has no quorum after {limit_s:g} s ({reason})")
        else:
            time.sleep(POLL_S)
        remaining_s = deadline_s - time.monotonic()
