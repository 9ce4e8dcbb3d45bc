"""Random edits of a running configuration, with slow stops and changes of the DC.

A *service* is what really runs. It keeps its number when the resource that manages it is renamed.
The agents' calls are checked against a model that does not use the scheduler's code:

- No resource is stopped while one that depends on it is running. An order stays in force when an
  edit removes either of its resources. If both remain, an order that the edit has dropped ends
  when the DC is next idle, or when the dependent resource is started without it.
- A service is never started or probed under one name while it is running under another.
- A stop gets the timeout that was configured for it.
- In the end, exactly the configured resources are running, and no removed one has left a history.
"""

from collections import Counter
from dataclasses import dataclass, replace
from itertools import combinations, count, pairwise
from random import Random

from lxml import etree

from pcsx.agents.types import Invocation
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine

SERVICES = range(8)
CLONED = (1, 2)
"""These services always run on every node."""
STOP_TIMEOUT_MS = 90_000
DEVICE = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


@dataclass(frozen=True)
class Layout:
    """A configuration. A service depends only on services with lower numbers."""

    names: dict[int, str]
    groups: tuple[tuple[int, ...], ...]
    """The top-level resources; one with a single member is a primitive."""
    orders: tuple[tuple[int, int], ...]
    homes: dict[int, int]
    """The preferred node of the group that begins with each service."""

    @property
    def links(self) -> set[tuple[str, str]]:
        """Return (dependent, dependency) for each order, direct or through a chain."""
        links = {(then, first) for group in self.groups for first, then in pairwise(group)}
        links |= {(then, first) for first, then in self.valid_orders}
        for middle in SERVICES:
            links |= {(a, d) for a, b in links for c, d in links if b == c == middle}
        return {(self.names[dependent], self.names[dependency]) for dependent, dependency in links}

    @property
    def valid_orders(self) -> list[tuple[int, int]]:
        """Return the orders between existing services that constraints can refer to."""
        in_cloned_group = CLONED if CLONED in self.groups else ()
        usable = self.names.keys() - set(in_cloned_group)
        return [order for order in self.orders if usable.issuperset(order)]

    def write(self, tree: etree._Element) -> None:
        resources = DEVICE + "".join(map(self._resource, self.groups))
        constraints = [
            f'<rsc_order id="o{first}-{then}" first="{self._id((first,))}" '
            f'then="{self._id((then,))}"/>'
            for first, then in self.valid_orders
        ]
        constraints += [
            f'<rsc_location id="l{group[0]}" rsc="{self._id(group)}" score="500" '
            f'node="n{self.homes[group[0]]}"/>'
            for group in self.groups
        ]
        for tag, text in (("resources", resources), ("constraints", "".join(constraints))):
            tree.find(f"configuration/{tag}")[:] = etree.fromstring(f"<all>{text}</all>")

    def _id(self, group: tuple[int, ...]) -> str:
        if group[0] in CLONED:
            return f"clone{group[0]}"
        return f"group{group[0]}" if len(group) > 1 else self.names[group[0]]

    def _resource(self, group: tuple[int, ...]) -> str:
        text = "".join(
            f'<primitive id="{self.names[service]}" class="ocf" provider="pcsx" type="dummy">'
            f'<operations><op id="stop{service}" name="stop" interval="0" '
            f'timeout="{STOP_TIMEOUT_MS}ms"/></operations></primitive>'
            for service in group
        )
        if len(group) > 1:
            text = f'<group id="group{group[0]}">{text}</group>'
        if group[0] not in CLONED:
            return text
        return f'<clone id="clone{group[0]}">{text}</clone>'


def service_of(name: str) -> int:
    return int(name[1])


class Edits(AgentModel):
    """Three nodes whose agents stop slowly, and check each call."""

    def __init__(self, seed: int) -> None:
        self.cluster = Cluster(seed, 3, resources=DEVICE)
        self.cluster.agent_models.append(self)
        self.cluster.observers.append(self._end_dropped_orders)
        self.chance = Random(f"edits {seed}")
        self._numbers = count()
        self.layouts = [Layout({}, (), (), {})]
        self.in_force: set[tuple[str, str]] = set()
        self._dropped: set[tuple[str, str]] = set()
        self._is_edit_seen = False

    def _end_dropped_orders(self, machine: Machine) -> None:
        member = machine.node.member if self._dropped and machine.node else None
        if member is not None and member.cluster_state.in_charge:
            self._is_edit_seen |= not member.controller.at_rest
            if self._is_edit_seen and member.controller.at_rest:
                self.in_force -= self._dropped
                self._dropped = set()

    def delay_ms(self, call: AgentCall) -> int:
        if not call.resource:
            return 0
        self._check(call.machine, call.resource, call.invocation)
        return self.chance.choice((0, 300, 1500, 4000)) if call.action == "stop" else 0

    def _check(self, machine: Machine, name: str, invocation: Invocation) -> None:
        action = invocation.argv[-1]
        if action == "stop" and name in machine.services:
            if invocation.timeout_ms != STOP_TIMEOUT_MS:
                self.cluster.judge.fail("timeout", f"{name} has {invocation.timeout_ms} ms to stop")
            for dependent, dependency in sorted(self.in_force):
                where = self.cluster.active(dependent)
                if service_of(dependent) in CLONED and service_of(name) in CLONED:
                    where = [node for node in where if node == machine.name]
                if dependency == name and where:
                    self.cluster.judge.fail(
                        "order", f"{name} stops while {dependent} runs on {where}"
                    )

        # A node that has just booted probes by its last configuration, until it has quorum.
        is_current = machine.node.member.cluster_state.quorum.quorate
        if action == "start" or (action == "monitor" and is_current):
            for other in self.members_with_power():
                for running in other.services:
                    if service_of(running) == service_of(name) and running != name:
                        text = f"{action} of {name} while {running} runs on {other.name}"
                        self.cluster.judge.fail("twice", text)

        if action == "start":
            self.in_force -= {link for link in self._dropped if link[0] == name}
            self.in_force |= {link for link in self.layouts[-1].links if link[0] == name}

    def members_with_power(self) -> list[Machine]:
        return [machine for machine in self.cluster.machines.values() if machine.powered]

    def apply(self, layout: Layout) -> None:
        """Commit *layout*, and wait until it is committed."""
        names = set(layout.names.values())
        links = layout.links
        self.cluster.judge.exclusive |= {name for name in names if service_of(name) not in CLONED}
        self._dropped -= links
        self._dropped |= {link for link in self.in_force - links if names.issuperset(link)}
        self._is_edit_seen = False
        self.layouts.append(layout)
        self.cluster.trace.append(f"{self.cluster.now_ms:>8} edit {layout}")
        for _ in range(20):
            member = self.chance.choice(
                [m for m in self.cluster.members() if m.node.member is not None]
            )
            call = self.cluster.commit(member.id, layout.write)
            self.cluster.until(lambda: call.done or not member.is_up, 120_000)  # noqa: B023
            if call.ok is not None:
                return
            self.cluster.run(1000)
        raise AssertionError(call.replies)

    # --- edits ---

    def load(self, old: Layout) -> Layout:
        """Return another configuration, in which some of the names are the same."""
        services = [service for service in SERVICES if self.chance.random() < 0.8]
        names = {
            service: old.names.get(service) if self.chance.random() < 0.6 else None
            for service in services
        }
        orders = [pair for pair in combinations(services, 2) if self.chance.random() < 0.12]
        homes = {service: self.chance.randint(1, 3) for service in SERVICES}
        named = {service: name or self._new_name(service) for service, name in names.items()}
        return self.regroup(Layout(named, (), tuple(orders), homes))

    def regroup(self, old: Layout) -> Layout:
        groups: dict[int, list[int]] = {}
        is_clone_grouped = self.chance.random() < 0.5
        for service in sorted(old.names):
            alone = -service if not is_clone_grouped else -1
            number = alone if service in CLONED else self.chance.randrange(3)
            groups.setdefault(number, []).append(service)
        return replace(old, groups=tuple(map(tuple, groups.values())))

    def delete(self, old: Layout) -> Layout:
        group = self.chance.choice(old.groups or [()])
        gone = group if self.chance.random() < 0.5 else self.chance.sample(group, bool(group))
        groups = (tuple(member for member in group if member not in gone) for group in old.groups)
        names = {service: name for service, name in old.names.items() if service not in gone}
        return replace(old, names=names, groups=tuple(filter(None, groups)))

    def rename(self, old: Layout) -> Layout:
        chosen = self.chance.sample(
            sorted(old.names), min(len(old.names), self.chance.randint(1, 2))
        )
        return replace(
            old, names=old.names | {service: self._new_name(service) for service in chosen}
        )

    def undo(self, _old: Layout) -> Layout:
        return self.layouts[-2]

    def _new_name(self, service: int) -> str:
        return f"s{service}-{next(self._numbers)}"

    # --- a run ---

    def change_dc(self) -> None:
        """Cut the DC's power or kill its daemon, unless another node is missing."""
        states = [
            m.node.member.cluster_state for m in self.cluster.members() if m.node.member is not None
        ]
        if len(states) < 3 or not all(state.is_online(id) for state in states for id in (1, 2, 3)):
            return
        if dc := states[0].dc:
            self.chance.choice((self.cluster.power_off, self.cluster.kill))(dc)
            self.cluster.at(15_000, lambda: self.cluster.power_on(dc))

    def settle(self) -> None:
        self.cluster.until(
            lambda: len(self.cluster.members()) == 3 and self.cluster.at_rest(), 300_000, 200
        )

    def play(self) -> None:
        self.cluster.boot()
        self.settle()
        self.apply(self.load(self.layouts[-1]))
        self.settle()

        edits = (
            self.delete,
            self.delete,
            self.rename,
            self.rename,
            self.regroup,
            self.load,
            self.undo,
        )
        for _ in range(5):
            self.apply(self.chance.choice(edits)(self.layouts[-1]))
            self.cluster.run(self.chance.choice((0, 100, 700, 2000)))
            if self.chance.random() < 0.25:
                self.change_dc()
            if self.chance.random() < 0.4:
                self.settle()

        self.cluster.run(200)
        self.settle()
        self._check_result()

    def _check_result(self) -> None:
        names = self.layouts[-1].names
        wanted = {name: 3 if service in CLONED else 1 for service, name in names.items()}
        running = {name for machine in self.cluster.members() for name in machine.services}
        if (copies := {name: len(self.cluster.active(name)) for name in running}) != wanted:
            self.cluster.judge.fail("result", f"{copies} are running instead of {wanted}")
        for machine in self.cluster.members():
            if left := set(machine.node.member.local.history.resources) - {"power", *wanted}:
                self.cluster.judge.fail("history", f"{machine.name} remembers {sorted(left)}")


def check(seed: int, *, is_verbose: bool = False) -> Counter[str]:
    """Run *seed*, and count its edits. A violation is raised."""
    workload = Edits(seed)
    try:
        workload.play()
    finally:
        if is_verbose:
            print(*workload.cluster.trace, sep="\n")
    return Counter(edits=len(workload.layouts) - 1)
