"""Process groups, like Corosync's CPG: all members receive a group's messages in the same order.

This is the service that local clients talk to. A join, leave or send is multicast, and takes
effect when it is delivered. `_clients` changes at once, so it is ahead of the replicated `table`.
A client is identified by the *key* of its connection, and a *ticket* matches a send with its reply.

A new view calls `view_begins` and `view_changed`, and every node reports its processes in a
`ServiceState`. Until all reports have arrived, `merge` decides which messages are delivered, held
back or dropped (`ring/services/group_merge.py`).

The flag of `answer` marks the last reply to a request; that of `multicast` asks for SAFE delivery.
"""

from collections.abc import Collection, Iterable
from typing import Any, Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Effect
from pcsx.daemon.rights import OPEN, WRITE
from pcsx.daemon.services.interface import Service, ServiceContext, ServiceReplyCallback
from pcsx.errors import Failed, PcsxError
from pcsx.group_wire import Arrived, Placed
from pcsx.protocol import GroupJoin, GroupLeave, GroupList, GroupSend, Request
from pcsx.ring.port import ViewId
from pcsx.ring.services import groups
from pcsx.ring.services.group_merge import GroupMerge, Heard, Merged
from pcsx.ring.services.groups import Groups
from pcsx.ring.services.service_messages import Entered, Exited, Process, Sent

MESSAGE_MAX: Final = 900 * 1024
"""The maximum size of a group message. With its envelope, it fits into one cluster message."""


@dataclass(slots=True)
class JoinedClient:
    """A client that is in groups, with the reply callback of each group."""

    process: Process
    groups: dict[str, ServiceReplyCallback]
    views: list[ServiceReplyCallback]
    """The reply callbacks of the groups for which the client has subscribed to view changes."""


class GroupService(Service):
    """Serves process groups."""

    MESSAGES = {2: Entered, 3: Exited}  # by wire id
    REQUESTS = {GroupJoin: WRITE, GroupLeave: WRITE, GroupSend: WRITE, GroupList: OPEN}

    def __init__(self, context: ServiceContext) -> None:
        """Begin without groups."""
        super().__init__(context)
        self.table = Groups()
        self.merge = GroupMerge(context.me)
        self._clients: dict[int, JoinedClient] = {}
        self._view_update: dict[str, object] = {}
        """The current view as it is reported to a client that subscribes later."""

    @property
    def is_used(self) -> bool:
        """Return whether a client of this node is in a group."""
        return bool(self._clients)

    @property
    def own_state(self) -> tuple[tuple[str, Process], ...]:
        """Return the groups of this node's clients, for the `ServiceState` sent in each new view.

        That message is ordered after those already sent, so it includes the clients that are
        joining, and not those that are leaving.
        """
        clients = self._clients.values()
        return tuple(
            sorted((group, client.process) for client in clients for group in client.groups)
        )

    def has_joined(self, key: int, group: str) -> bool:
        """Return whether the client *key* of this node may send to *group*."""
        client = self._clients.get(key)
        return client is not None and group in client.groups

    def handle_request(
        self, client: Process, request: Request, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Serve a request to join, leave, send or list."""
        match request:
            case GroupSend():
                return self._send(client, request, answer)
            case GroupJoin(group, views):
                return self._join(client, group, answer, views=views)
            case GroupLeave(group):
                return [*self._leave(client, group), *answer({}, True)]
        names = self.table.names
        members = {
            name: [*map(self._context.describe_process, self.table.members(name))] for name in names
        }
        return answer({"groups": members}, True)

    def view_begins(
        self, view: ViewId, nodes: Collection[int], together: Collection[int]
    ) -> list[Effect]:
        """Report the start of *view* to the subscribed clients.

        *together* are the nodes that shared the previous view with this one.
        """
        effects = self._apply(self.merge.view_ends())
        self.merge.view_begins(nodes, together)
        names = {self._context.name_of(node): node for node in sorted(nodes)}
        view_update = {"view": [view.epoch, view.coordinator], "nodes": names}
        # A later subscriber has seen no earlier view, so it has shared none with the other nodes.
        self._view_update = {**view_update, "together": [self._context.me]}
        progress = {"progress": {**view_update, "together": sorted(together)}}
        answers = [answer for client in self._clients.values() for answer in client.views]
        return effects + [effect for answer in answers for effect in answer(progress, False)]

    def view_changed(self, nodes: Collection[int]) -> list[Effect]:
        """Drop the members on nodes that have left, or that were in another partition meanwhile."""
        return self._report_changes(self.table.view_changed(self.merge.partition))

    def apply_message(self, sender: int, message: Any, sequence: int) -> list[Effect]:
        """Apply an ordered message, unless a merge of partitions holds it back or drops it."""
        if message.__class__ is Sent and not self.merge.is_under_way:
            return self._deliver(sender, message, sequence)
        return self._apply(self.merge.hear(Heard(sender, message, sequence)))

    def _apply(self, ready: Iterable[Heard | Merged]) -> list[Effect]:
        effects: list[Effect] = []
        for item in ready:
            if isinstance(item, Merged):
                effects += self._report_changes(self.table.take_reports(item.reports))
            elif isinstance(item.message, Sent):
                effects += self._deliver(item.sender, item.message, item.place)
            else:
                effects += self._report_changes(self.table.hear(item.sender, item.message))
        return effects

    def _deliver(self, sender: int, message: Sent, sequence: int) -> list[Effect]:
        """Pass *message* to the members of its group, if its sender is one."""
        effects: list[Effect] = []
        process = self.table.member(message.group, sender, message.key)
        if process is not None:
            arrived = Arrived(
                self._context.name_of(sender), process.key, process.pid, message.payload
            )
            effects = self._report(message.group, arrived)
        if sender == self._context.me and (
            answer := self._context.pop_reply(sender, message.ticket)
        ):
            effects += answer(Placed(self._context.epoch, sequence), True)
        return effects

    def on_disconnect(self, client: Process) -> list[Effect]:
        """Remove *client* from all its groups, as a process that died."""
        joined = self._clients.pop(client.key, None)
        effects: list[Effect] = []
        if joined is not None:
            for group in joined.groups:
                effects += self._context.multicast(Exited(group, client, died=True), False)
        return effects

    def fail_requests(self, error: PcsxError) -> list[Effect]:
        """End all clients' message streams with *error*."""
        clients = self._clients
        self._clients = {}
        answers = [answer for client in clients.values() for answer in client.groups.values()]
        return [effect for answer in answers for effect in answer(error, True)]

    def _join(
        self, process: Process, group: str, answer: ServiceReplyCallback, *, views: bool
    ) -> list[Effect]:
        """Join *group*. *answer* gets all changes and messages from then on."""
        if not group or len(group.encode()) > groups.NAME_MAX:
            raise Failed(f"a group name must be 1 to {groups.NAME_MAX} bytes long")
        client = self._clients.get(process.key)
        if client is not None and group in client.groups:
            raise Failed(f"this connection is already in the group {group}")
        if sum(len(other.groups) for other in self._clients.values()) >= groups.JOINED_MAX:
            raise Failed(
                f"this node has reached the limit of {groups.JOINED_MAX} group memberships"
            )
        self._context.check_capacity()
        if client is None:
            client = self._clients[process.key] = JoinedClient(process, {}, [])
        client.groups[group] = answer
        effects: list[Effect] = []
        if views:
            client.views.append(answer)
            if self._view_update:
                effects += answer({"progress": self._view_update}, False)
        return [*effects, *self._context.multicast(Entered(group, process), False)]

    def _leave(self, process: Process, group: str) -> list[Effect]:
        """Leave *group*, and end its stream of messages."""
        client = self._clients.get(process.key)
        answer = client.groups.pop(group, None) if client is not None else None
        if client is None or answer is None:
            raise Failed(f"this connection is not in the group {group}")
        if answer in client.views:
            client.views.remove(answer)
        if not client.groups:
            del self._clients[process.key]
        return [
            *self._context.multicast(Exited(group, process, died=False), False),
            *answer({"left": group}, True),
        ]

    def _send(
        self, process: Process, sent: GroupSend, answer: ServiceReplyCallback
    ) -> list[Effect]:
        """Send a message to a group. *answer* gets its sequence number on delivery."""
        if not self.has_joined(process.key, sent.group):
            raise Failed(
                f"this connection is not in the group {sent.group}", "Join the group first."
            )
        size = len(sent.message)
        if size > MESSAGE_MAX:
            text = f"the message is too large: {size // 1024} KiB"
            raise Failed(text, f"The limit for a group message is {MESSAGE_MAX // 1024} KiB.")
        self._context.check_capacity()
        ticket = self._context.register_reply(answer)
        return self._context.multicast(
            Sent(sent.group, process.key, sent.message, ticket), sent.safe
        )

    def _report_changes(self, changes: list[groups.GroupChanged]) -> list[Effect]:
        """Report *changes* to the clients in each group."""
        describe_process = self._context.describe_process
        effects = list[Effect]()
        for change in changes:
            update = {
                "members": [describe_process(process) for process in change.members],
                "joined": [describe_process(process) for process in change.joined],
                "left": [describe_process(process) for process in change.left],
                "reason": change.reason.name.lower(),
            }
            effects += self._report(change.group, {"progress": update})
        return effects

    def _report(self, group: str, update: Arrived | dict[str, object]) -> list[Effect]:
        """Send *update* to the clients in *group*. A client gets nothing from before it joined."""
        effects: list[Effect] = []
        for key, client in self._clients.items():
            answer = client.groups.get(group)
            if answer is not None and self.table.member(group, self._context.me, key) is not None:
                effects += answer(update, False)
        return effects
