"""The status of the lone node of a two-node cluster while it fences the other, its *partner*.

The node has no quorum, so this cannot be recorded in the replicated log.
"""

from pcsx.common.lean import dataclass
from pcsx.common.status_model import SoloState
from pcsx.daemon.state.ledger import Fencing


@dataclass(frozen=True, slots=True)
class SoloStatus:
    """The fencing of *partner* by this node, which has no quorum.

    *state* is `fencing`, `waiting` for its turn, or the reason why this node does not fence:
    `started-alone`, `partner-stopped` or `no-device`.
    """

    partner: int
    state: SoloState
    next_attempt_s: int = 0
    """When the wait ends, in seconds since the epoch."""
    running: Fencing | None = None
    last_failure: Fencing | None = None
    failures: int = 0
