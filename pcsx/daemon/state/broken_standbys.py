"""The log entry which records that a node is fenced as a *broken standby*.

Example: a database runs on n1. On n2, where the cluster never started it, its probe fails and so
does the stop that follows. n2 is fenced, and the same would happen after each reboot. The fault is
n2's, so the fencing does not count against the resource (`failure_fencings.py`). n2 cannot be
spared, because the cluster can neither tell whether the resource runs there nor stop it.

`controller/failed_resources.py` creates the entry, and the ledger keeps the last one of each node.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.common.lean import dataclass

REPEAT_S: Final = 24 * 3600
"""For how long a fencing counts against a standby, in seconds."""


@dataclass(frozen=True, slots=True)
class StandbyFailed:
    """Log entry: *boot* of *node* is about to be fenced for *failures* (resource and action).

    The cluster had not started these resources there, and other nodes can run them.
    """

    node: int
    boot: int
    failures: tuple[tuple[str, str], ...]
    is_repeated: bool
    """Whether it was also fenced for this within `REPEAT_S`. It is then powered off."""
    is_running: bool
    """Whether one of them was found running, so that the machine probably starts it at boot."""


type StoredFailure = tuple[int, int, Iterable[Iterable[str]], bool, bool]
"""The fields of a `StandbyFailed`, in their order."""


def restore_failures(stored: Iterable[StoredFailure]) -> dict[int, StandbyFailed]:
    """Return each node's last failure from a snapshot, which has them as tuples."""
    return {
        node: StandbyFailed(
            node, boot, tuple((id, action) for id, action in failures), is_repeated, is_running
        )
        for node, boot, failures, is_repeated, is_running in stored
    }
