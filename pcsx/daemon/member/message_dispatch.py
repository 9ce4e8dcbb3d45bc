"""Decodes the messages that arrive from other nodes, and routes them to the member's components.

A message is either *ordered* (delivered to all members in the same order) or *direct* (sent to this
node alone). Each kind of message is accepted in only one of the two ways.
"""

from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.parts import Parts
from pcsx.daemon.member.remote_reports import RemoteReports
from pcsx.daemon.services.services import Services
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.codec import Malformed
from pcsx.ring.port import Note
from pcsx.values import Now

_DIRECT_KINDS: Final = (
    messages.KeyChangeRequest,
    messages.KeyOffer,
    messages.DirectRequest,
    messages.DirectReply,
)
"""The kinds of message that are sent to a single member. They are ignored as ordered messages, and
all other kinds are ignored as direct ones.
"""


@dataclass(slots=True)
class MessageDispatch:
    """Decodes messages, and gives each to the parts that handle its kind."""

    cluster_state: ClusterState
    parts: Parts
    services: Services
    remote_reports: RemoteReports

    def deliver(self, sender: int, payload: bytes, position: int, now: Now) -> list[Effect]:
        """Handle the ordered message *payload* of *sender*; *position* is its sequence number."""
        try:
            message = messages.decode(payload)
        except Malformed as error:
            name = self.cluster_state.name_of(sender)
            return [Note("node", f"invalid message from {name}: {error}")]
        if isinstance(message, messages.Served):
            return self.services.receive(sender, message.word, position)
        if isinstance(message, messages.ForwardedReports):
            return self._deliver_remote_reports(sender, message, position, now)
        return (
            [] if isinstance(message, _DIRECT_KINDS) else self.parts.receive(sender, message, now)
        )

    def _deliver_remote_reports(
        self, sender: int, forwarded: messages.ForwardedReports, position: int, now: Now
    ) -> list[Effect]:
        """Handle the messages that member *sender* relays for a remote node.

        They count as that node's own, except for its status, which also records the relaying
        member.
        """
        node = forwarded.node
        effects = list[Effect]()
        if not self.cluster_state.may_be_remote(node):
            return []
        for payload in forwarded.messages:
            message = messages.decode(payload)
            if isinstance(message, messages.NodeStatus):
                effects += self.remote_reports.status(sender, node, message, now)
            else:
                effects += self.deliver(node, payload, position, now)
        return effects

    def received(self, sender: int, payload: bytes, now: Now) -> list[Effect]:
        """Handle a message that a member sent to this node alone."""
        try:
            message = messages.decode(payload)
        except Malformed:
            return []
        return (
            self.parts.receive(sender, message, now) if isinstance(message, _DIRECT_KINDS) else []
        )
