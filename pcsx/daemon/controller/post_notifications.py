"""Announces a transition's post-notifications to all members, in case it is interrupted.

A *post-notification* is the `notify` action that tells a clone's instance that others have been
started, stopped, promoted or demoted. It must be sent even if its transition is interrupted.
"""

from collections.abc import Mapping

from pcsx.daemon.controller.orders import member_of, order_of
from pcsx.daemon.ports.controller import MulticastOrder
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import NotifiedOperation, OwedNotification
from pcsx.pe.transition import ActionKind, GraphAction


class PostNotifications:
    """The post-notifications among *actions*, and the operations that each one reports."""

    def __init__(self, actions: Mapping[int, GraphAction]) -> None:
        self._by_operation: dict[int, list[tuple[GraphAction, list[GraphAction]]]] = {}
        self._ordered: set[int] = set()
        reported: dict[tuple[int, ...], list[GraphAction]] = {}
        for action in actions.values():
            if action.task == "notify" and action.meta_value("notify_type") == "post":
                if action.inputs not in reported:
                    reported[action.inputs] = _reported_operations(action, actions)
                for operation in (operations := reported[action.inputs]):
                    self._by_operation.setdefault(operation.id, []).append((action, operations))

    def announce_after(self, id: int, number: int, state: ClusterState) -> list[MulticastOrder]:
        """Announce those whose last operation is *id*, which transition *number* is ordering.

        Earlier would be too early: when another transition announces its own, the members drop
        those whose operations have not begun.
        """
        self._ordered.add(id)
        effects: list[MulticastOrder] = []
        for action, operations in self._by_operation.get(id, ()):
            member = member_of(action, state)
            is_last = all(operation.id in self._ordered for operation in operations)
            if member is not None and is_last:
                after = tuple(
                    NotifiedOperation(state.id_of(op.node or ""), op.resource or "", op.id)
                    for op in operations
                )
                order = order_of(action, state.order_term, number)
                target = state.id_of(action.node or "")
                effects.append(MulticastOrder(OwedNotification(member.id, target, order, after)))
        return effects


def _reported_operations(
    notification: GraphAction, actions: Mapping[int, GraphAction]
) -> list[GraphAction]:
    """Return the operations that *notification* reports. Only pseudo actions lie between."""
    task = notification.meta_value("notify_operation")
    seen = set(notification.inputs)
    operations = []
    stack = list(notification.inputs)
    while stack:
        action = actions[stack.pop()]
        if action.kind is ActionKind.PSEUDO:
            stack += [id for id in action.inputs if id not in seen]
            seen.update(action.inputs)
        elif action.task == task and "notify_active_resource" in dict(action.meta):
            operations.append(action)
    return operations
