"""The judge of roles and orders in a `RoleCluster`: S1 for the promoted role, and S16."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Final

from pcsx.daemon.state.records import ActionOrder

if TYPE_CHECKING:
    from tests.sim.machine import Machine
    from tests.sim.roles import RoleCluster

PROMOTED_MAX: Final = 1
AFTER: Final = {
    ("app", "start"): (("store", "promote"),),
    ("spare", "start"): (("sentry", "start"),),
    ("web", "start"): (("vip", "start"),),
    ("store", "promote"): (("store", "start"), ("store", "demote"), ("store", "stop")),
}
"""Operation -> those that must have ended before it, if they were ordered no later."""
STOPPED_BEFORE: Final = {
    ("store", "demote"): ("promoted", "app"),
    ("vip", "stop"): ("started", "web"),
}
"""Operation -> the state that it ends, and the resource that needs this state."""


class RoleJudge:
    """Judges each operation as it begins, and the services after it."""

    def __init__(self, cluster: RoleCluster) -> None:
        self.cluster = cluster
        self.calls: list[tuple[str, ActionOrder]] = []
        """Each operation that was begun, with the name of its machine."""

    def spawned(self, machine: Machine, child: int) -> None:
        """Judge the mandatory orders among the members of the view of *machine*."""
        order = _order_of(machine, child)
        if order is None or order.transition < 0:
            return  # without a DC, a node can keep the order only among its own resources
        self.calls.append((machine.name, order))
        name, fail = (order.resource, order.task), self.cluster.judge.fail
        what = f"{order.task} of {order.resource} on {machine.name}"
        state, dependent = STOPPED_BEFORE.get(name, ("", ""))
        for other in self._in_view_with(machine):
            if dependent in other.services and machine.services.get(order.resource) == state:
                fail("S16 orders hold", f"{what} while {dependent} runs on {other.name}")
            for first in filter(None, (_order_of(other, each) for each in other.children)):
                is_earlier = (first.term, first.transition) <= (order.term, order.transition)
                if is_earlier and (first.resource, first.task) in AFTER.get(name, ()):
                    fail("S16 orders hold", f"{what} during {first.key} on {other.name}")

    def acted(self) -> None:
        """Judge the number of promoted instances."""
        names = [machine.name for machine in self.cluster.promoted()]
        if len(names) > PROMOTED_MAX:
            self.cluster.judge.fail("S1 promoted-max", f"store on {' and '.join(names)}")

    def _in_view_with(self, machine: Machine) -> Iterator[Machine]:
        view = machine.node.member.cluster_state.view
        for other in self.cluster.members():
            if other.node.member is not None and other.node.member.cluster_state.view == view:
                yield other


def _order_of(machine: Machine, child: int) -> ActionOrder | None:
    member = machine.node.member if machine.node is not None else None
    return member.local.executor.order_of(child) if member is not None else None
