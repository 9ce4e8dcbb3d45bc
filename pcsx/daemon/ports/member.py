"""`MemberPort`, through which the components (*parts*) of a member reach the rest of the cluster.

Each part owns its state and makes its own decisions. To act, it passes a value to the port, and
`Member` routes it to the *ring* (the membership, messaging and Raft layer), the other members, the
executor, the controller or other parts.
"""

from collections.abc import Callable, Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalEffect
from pcsx.daemon.executor.port import ExecutorEvent
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.state import messages
from pcsx.errors import Failed, NoQuorum, PcsxError
from pcsx.ring import port
from pcsx.ring.ring import PAYLOAD_MAX
from pcsx.values import Now

ReplyCallback = Callable[[Mapping[str, object] | PcsxError, bool], list[Effect]]
"""Answers a request with an object or an error. The second argument is true for the last reply."""


type ProposalCallback = Callable[[port.Proposed, Now], list[Effect]]
"""Called with the result of a proposal. Its index is 0 if the proposal was refused."""


AGAIN: Final = "again"
"""The key in a reply which means that the member is not the leader, and did nothing."""


class MemberLost(Failed):
    """A member left before it replied. It may or may not have carried out the request."""


class NotLeading(NoQuorum):
    """The request was sent to a member that is not the leader. Nothing was done."""


@dataclass(frozen=True, slots=True)
class MemberPort:
    """All that a part may ask of its member. Each function takes a value and returns effects."""

    step_ring: Callable[[port.MachineEvent, Now], list[Effect]]
    """Passes an event to the ring."""
    multicast: Callable[[messages.ViewMessage, Now], list[Effect]]
    """Sends a message to all members, this one included, in total order."""
    run: Callable[[ExecutorEvent, Now], list[Effect]]
    """Passes an event to the executor."""
    apply_local_effects: Callable[[list[LocalEffect], Now], list[Effect]]
    """Applies the effects that this node's local resources have produced."""
    control: Callable[[dc.ControllerEvent, Now], list[Effect]]
    """Passes an event to the controller."""
    publish: Callable[[object, Now], list[Effect]]
    """Publishes a notification (*news*) to the parts that subscribe to it (`part.py`)."""


def require_sendable(payload: bytes) -> bytes:
    """Return *payload*, or raise `Failed` if it is too large for one message of the ring."""
    if len(payload) > PAYLOAD_MAX:
        text = f"the message is too large: {len(payload) >> 10} KiB when compressed"
        raise Failed(
            text, f"The limit is {PAYLOAD_MAX >> 10} KiB. Split the request into smaller ones."
        )
    return payload
