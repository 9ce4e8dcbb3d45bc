"""Handles reports about remote nodes, each relayed by the member that is connected to the node.

Remote nodes run resources without being cluster members, as with Pacemaker Remote. A *boot* is one
run of a node's daemon. A node that is gone has a `ReachReason`: `HEARD` if it was still responding
when it was disconnected on purpose, `LEFT` after a clean shutdown, and any other if it is lost.
"""

from collections.abc import Mapping

from pcsx.cib.nodes.remote import NodeKind
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import MemberPart, MessageHandler
from pcsx.daemon.state import messages
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.ring.port import Note, Priority
from pcsx.ring.transport.frames import ReachReason
from pcsx.values import Now


class RemoteReports(MemberPart):
    """Stores the status, the loss and the return of remote nodes, and notifies the DC."""

    def __init__(
        self,
        state_writer: StateWriter,
        local: LocalNode,
        takeover: Takeover,
        member_port: MemberPort,
    ) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._local = local
        self._takeover = takeover
        self._member_port = member_port

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of a remote node's loss and return."""
        return {messages.RemoteGone: self.gone, messages.RemoteBack: self._on_back}

    def status(self, sender: int, node: int, status: messages.NodeStatus, now: Now) -> list[Effect]:
        """Store the *status* of the remote *node*, which the member *sender* forwards."""
        state = self._cluster_state
        node_state = state.node_table.nodes.get(node)
        if node_state is not None and status.boot < node_state.boot:
            # A daemon that has restarted in isolation may give its container a used number.
            is_container = any(inner.id == node for inner in state.ledger.remotes.inside)
            is_renewed = status.boot.counter == node_state.boot.counter and not node_state.present
            if not (is_container and is_renewed):
                return []  # resent in a new view by a member that does not know the newer boot

        self._takeover.record_status(node, up_to_date=True)
        self._state_writer.store_remote_status(sender, node, status, now)
        why = f"received the status of {state.name_of(node)}"
        return self._member_port.control(dc.MembershipChanged(why), now)

    def gone(self, sender: int, gone: messages.RemoteGone, now: Now) -> list[Effect]:
        """Mark a remote node as lost, unless a member other than *sender* is connected to it."""
        cluster_state = self._cluster_state
        node = gone.node
        why = gone.why

        # `attended` has the member that last relayed each remote node's full status.
        connected_member = cluster_state.attended.get(node, sender)
        is_known = cluster_state.may_be_remote(node)
        node_state = cluster_state.node_table.nodes.get(node)
        is_connected_elsewhere = (
            connected_member != sender and connected_member in cluster_state.members
        )
        # A member whose connection has ended must not mask another member's failure to connect.
        is_connect_failure = (
            node_state is not None and not node_state.present and why is ReachReason.SILENCE
        )
        if not is_known or (is_connected_elsewhere and not is_connect_failure):
            return []

        # A connection attempt without a reply has no boot, so the last known boot counts as lost.
        boot = gone.boot if gone.boot.counter or node_state is None else node_state.boot
        self._state_writer.remote_gone(node, boot, why, now)

        if why is ReachReason.HEARD:  # a planned disconnect
            return [Note("node", f"{self._describe_node(node)} is disconnected")]
        outcome = "has left" if why is ReachReason.LEFT else "is lost"
        note = Note("node", f"{self._describe_node(node)} {outcome}", Priority.NOTICE)
        event = dc.MembershipChanged(f"{cluster_state.name_of(node)} {outcome}")
        return [note, *self._member_port.control(event, now)]

    def _describe_node(self, node: int) -> str:
        """Return the name of *node* with its kind, such as `the remote node r1`."""
        name = self._cluster_state.name_of(node)
        definition = self._cluster_state.implied.get(name)  # the nodes that resources define
        is_guest = definition is not None and definition.kind is not NodeKind.REMOTE
        return f"the {'guest' if is_guest else 'remote'} node {name}"

    def _on_back(self, _sender: int, back: messages.RemoteBack, now: Now) -> list[Effect]:
        """Clear the failures of a remote node that responds again, so that it is reconnected."""
        node_state = self._cluster_state.node_table.nodes.get(back.node)
        remote = self._cluster_state.ledger.remotes.by_id.get(back.node)
        if (
            node_state is None
            or node_state.present
            or not self._cluster_state.may_be_remote(back.node)
        ):
            return []
        self._state_writer.remote_back(back.node)
        if remote is None:  # this member is still catching up with the log
            return []
        cleaned = self._member_port.apply_local_effects(
            self._local.clean(remote.name, refresh=False), now
        )
        text = f"{remote.name} is responding again"
        note = Note("node", f"the remote node {text}")
        return [note, *cleaned, *self._member_port.control(dc.MembershipChanged(text), now)]
