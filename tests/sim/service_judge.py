"""Judges services by what really runs on the machines: never twice, in order, and not left down.

It treats cluster nodes, remote nodes, guest nodes and containers alike, and asks no daemon where a
service is running.
"""

from collections.abc import Callable, Iterator

from pcsx.daemon.controller.held_actions import held_resources_of
from pcsx.daemon.state.records import ActionOrder
from tests.sim.agents import AgentCall, running_calls
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine

type Operation = tuple[str, str]
"""A resource and an action."""


class ServiceJudge:
    """Judges each operation as it begins, and all services when one ends."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.promotable: set[str] = set()
        """Resources that may be promoted on one machine at most. See also `Judge.exclusive`."""
        self.runs_after: dict[Operation, tuple[Operation, ...]] = {}
        """The operations that must have ended before each, if they were ordered no later."""
        self.needed_by: dict[Operation, tuple[str, str]] = {}
        """The state that each operation ends, and the resource that needs this state."""
        self.calls: list[tuple[str, ActionOrder]] = []
        """Each operation that a DC has ordered on a cluster node, with the machine's name."""
        self.more_shortfalls: list[Callable[[], str]] = []
        """What else must have recovered. Each returns what has not, or ""."""
        self.is_former_primary: Callable[[Machine, str], bool] = lambda machine, resource: False
        """Returns whether a promoted resource no longer counts, because other rules judge it."""

    def check_call(self, call: AgentCall) -> None:
        """Judge *call* as it begins. A service may touch its data before its start has ended."""
        cluster = self._cluster
        resource = call.resource
        here = call.machine.name
        if call.action == "start" and resource in cluster.judge.exclusive:
            self._require_one("S1 one active copy", resource, {here, *cluster.active(resource)})
        if call.action == "promote" and resource in self.promotable:
            self._require_one("S1 promoted-max", resource, {here, *self._primaries(resource)})
        order = _order_of(call)
        # Without a DC, a node can keep the order only among its own resources.
        if self.runs_after and order is not None and order.transition >= 0:
            self.calls.append((here, order))
            self._check_orders(call.machine, order)

    def check_copies(self) -> None:
        """Judge that nothing is running or promoted more often than it may be."""
        cluster = self._cluster
        for resource in sorted(cluster.judge.exclusive):
            self._require_one("S1 one active copy", resource, set(cluster.active(resource)))
        for resource in sorted(self.promotable):
            self._require_one("S1 promoted-max", resource, self._primaries(resource))
        replicas = {
            f"{machine.name} ({name})"
            for machine in cluster.machines.values()
            for name, state in machine.services.items()
            if "/" in name and state == "promoted"
        }
        self._require_one("S1 one promoted replica", "a bundle's primary", replicas)

    def shortfall(self) -> str:
        """Return how the services of an idle cluster differ from its configuration, or "" (L4)."""
        cluster = self._cluster
        members = cluster.members()
        resources = members[0].member.ledger.replica.cib.tree.find("configuration/resources")
        remotes = resources.xpath(
            ".//primitive[@type='remote']/@id | .//nvpair[@name='remote-node']/@value"
        )
        if offline := [name for name in remotes if not cluster.online(name)]:
            return f"{offline[0]} is not connected"

        if held := held_resources_of(members[0].member.cluster_state):
            return f"the ownership record holds back {held}"

        nodes = {*remotes, *(machine.name for machine in members)}
        for primitive in resources.iterfind(".//primitive[@type='dummy']"):
            id = primitive.get("id")
            wanted = len(nodes) if primitive.xpath("ancestor::clone") else 1
            if len(nodes.intersection(cluster.active(id))) != wanted:
                return f"{id} is running on {cluster.active(id)}"
            if id in self.promotable and not self._primaries(id):
                return f"{id} is not promoted"

        for replicas in resources.xpath("bundle/podman/@replicas"):
            states = list(cluster.inside().values())
            if len(states) != int(replicas) or "promoted" not in states:
                return f"the bundle is running {cluster.inside()}"
        return next(filter(None, (find() for find in self.more_shortfalls)), "")

    def _primaries(self, resource: str) -> set[str]:
        machines = self._cluster.promoted(resource)
        return {
            machine.name for machine in machines if not self.is_former_primary(machine, resource)
        }

    def _require_one(self, invariant: str, what: str, places: set[str]) -> None:
        if len(places) > 1:
            self._cluster.judge.fail(invariant, f"{what} on {' and '.join(sorted(places))}")

    def _check_orders(self, machine: Machine, order: ActionOrder) -> None:
        """Judge the mandatory orders among the members of the view of *machine*."""
        operation = (order.resource, order.task)
        fail = self._cluster.judge.fail
        what = f"{order.task} of {order.resource} on {machine.name}"
        state, dependent = self.needed_by.get(operation, ("", ""))
        predecessors = self.runs_after.get(operation, ())
        for other in self._in_view_with(machine):
            if dependent in other.services and machine.services.get(order.resource) == state:
                fail("S16 orders hold", f"{what} while {dependent} runs on {other.name}")
            for first in filter(None, map(_order_of, running_calls(other))):
                is_earlier = (first.term, first.transition) <= (order.term, order.transition)
                if is_earlier and (first.resource, first.task) in predecessors:
                    fail("S16 orders hold", f"{what} during {first.key} on {other.name}")

    def _in_view_with(self, machine: Machine) -> Iterator[Machine]:
        view = machine.member.cluster_state.view
        for other in self._cluster.members():
            if other.member is not None and other.member.cluster_state.view == view:
                yield other


def _order_of(call: AgentCall) -> ActionOrder | None:
    member = call.machine.member
    return member.local.executor.order_of(call.child) if member is not None else None
