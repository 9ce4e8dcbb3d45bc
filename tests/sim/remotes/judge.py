"""The invariants M1 to M9 of remote nodes, checked after each step where they apply."""

from pcsx.daemon import effects as out
from pcsx.daemon.remote.node_side.remote_node import RemoteNode
lazy from tests.sim.cluster import Cluster
lazy from tests.sim.machine import Machine


class RemoteJudge:
    """Keeps what each remote node obeyed and carried out, and compares it with what comes next."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._claims: dict[tuple[int, int], tuple[int, int, int]] = {}
        """The last claim that each remote node obeyed, by machine and boot."""
        self._carried: set[tuple[int, int, tuple[int, int, int]]] = set()
        """Orders that changed a resource, by machine and boot."""

    def after(self, machine: Machine, effects: list[out.Effect]) -> None:
        """Judge a step of *machine* that led to *effects*."""
        node = machine.node
        if not isinstance(node, RemoteNode):
            return
        fail = self._cluster.judge.fail
        boot = (machine.id, node.boot.counter)
        before = self._claims.get(boot, (0, 0, 0))
        if node.claim < before:
            fail("M1 claims only rise", f"{machine.name}: {node.claim} after {before}")
        self._claims[boot] = node.claim
        for effect in effects:
            if not isinstance(effect, out.Spawn):
                continue
            order = node.local.executor.order_of(effect.child)
            if order is None or order.task == "monitor" or order.transition < 0:
                continue
            name = (*boot, (order.term, order.transition, order.action))
            if name in self._carried:
                fail("M2 an order is carried out once", f"{machine.name}: {order.key}")
            self._carried.add(name)

    def at_rest(self) -> None:
        """Judge M5: all members hold the history and attributes of each remote node as it does."""
        if text := self.disagreement():
            self._cluster.judge.fail("M5 what a remote node says is known", text)

    def disagreement(self) -> str:
        """Return how a member's picture of a remote node differs from the node's own, or ""."""
        for machine in self._cluster.machines.values():
            node = machine.node
            if not isinstance(node, RemoteNode) or not self._cluster.online(machine.name):
                continue
            own = {each.key: (each.call, each.rc) for each in node.local.history.records()}
            for other in self._cluster.members():
                member = other.node.member if other.node is not None else None
                assert member is not None
                known = member.cluster_state.node_table.nodes.get(machine.number)
                if known is None:
                    return f"{other.name} has no status of {machine.name}"
                held = {each.key: (each.call, each.rc) for each in known.history.records()}
                if held != own or _untimed(known.attributes) != _untimed(node.local.attributes):
                    text = f"{other.name} of {machine.name}: {held} {known.attributes}"
                    return f"{text}, not {own} {node.local.attributes}"
        return ""


def _untimed(attributes: dict[str, str]) -> dict[str, str]:
    """Return *attributes* without the times of failures, which each node takes from its clock."""
    return {name: "" if "last-failure-" in name else value for name, value in attributes.items()}
