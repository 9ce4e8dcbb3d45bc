"""The interface by which the parts of a member reach the ring, the other members and each other.

Each part owns its state and decides on it. `Member` implements `MemberPort`.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final, Protocol

from pcsx.daemon.effects import Effect
from pcsx.daemon.executor import executor
from pcsx.daemon.executor.local_node import LocalEffect
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.state import messages
from pcsx.errors import Failed, NoQuorum, PcsxError
from pcsx.ring import port
from pcsx.ring.ring import PAYLOAD_MAX
from pcsx.values import Now

Answerer = Callable[[dict[str, Any] | PcsxError, bool], list[Effect]]
"""Answers a request with an object or an error. The second argument is true for the last reply."""


Then = Callable[[port.Proposed, Now], list[Effect]]
"""Called with the result of a proposal. Its index is 0 if the proposal was refused."""


AGAIN: Final = "again"
"""Key of a reply whose request was not served, because the member does not lead."""


class MemberLost(Failed):
    """A member left the view before it answered. It may have carried out the request or not."""


class NotLeading(NoQuorum):
    """The member that was asked as the leader does not lead. Nothing was done."""


class MemberPort(Protocol):
    """The requests that a part of a member may send to the other parts."""

    def step_ring(self, event: port.MachineEvent, now: Now) -> list[Effect]:
        """Have the ring's machine take *event*, and carry out its effects."""

    def multicast(
        self, message: messages.ViewMessage, now: Now, *, safe: bool = False
    ) -> list[Effect]:
        """Multicast *message* to all members, this one included, in total order."""

    def run(self, event: executor.ExecutorEvent, now: Now) -> list[Effect]:
        """Have the executor take *event*."""

    def of_local(self, pending: list[LocalEffect], now: Now) -> list[Effect]:
        """Carry out the effects of the local node's resources."""

    def control(self, event: dc.ControllerEvent, now: Now) -> list[Effect]:
        """Have the controller take *event*."""


def carried(payload: bytes) -> bytes:
    """Return *payload*, or raise `Failed` if it is too large for one message of the ring."""
    if len(payload) > PAYLOAD_MAX:
        text = f"the message is too large: {len(payload) >> 10} KiB when compressed"
        raise Failed(text, f"At most {PAYLOAD_MAX >> 10} KiB fit: make several smaller requests.")
    return payload
