"""Suggest commands that could let a resource run, for `pcsx why`.

A remedy is only a proposal. The caller tests it by running the scheduler on the CIB that it would
produce, and `compare_placements` says whether it helped.
"""

from collections.abc import Collection, Iterator

from pcsx.cib.resources import drbd_fences
from pcsx.common.lean import dataclass
from pcsx.pe.actions.fencing import can_fence
from pcsx.pe.assign.leases import lacks_fencing
from pcsx.pe.assign.promotable import promotion_bans
from pcsx.pe.explain.why import Explainer, health_attributes, is_start_blocked
from pcsx.pe.model import Clone, Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.guest_memory import GUEST_MEMORY
from pcsx.pe.reasons import Why
from pcsx.pe.scores import NEVER
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.transition import Transition

_DEPTH_MAX = 4
_COUNTED_TASKS = ("start", "stop", "promote", "demote", "migrate_to", "stonith")


@dataclass(frozen=True, slots=True)
class Remedy:
    """A proposed *command*, and a phrase with its purpose (*aim*). If empty, the user must wait."""

    aim: str
    command: str = ""
    events: InjectedEvents | None = None
    """The effect to simulate; None if the command itself changes the configuration."""


class RemedyFinder:
    """Finds remedies for a scheduled working set."""

    def __init__(self, explainer: Explainer, crashed: Collection[str] = ()) -> None:
        """Use the working set of *explainer*. *crashed* nodes went offline without a clean stop."""
        self.explainer = explainer
        self._crashed = crashed
        self.work: WorkingSet = explainer.work

    def remedies(self, rsc: Primitive, target: str = "") -> list[Remedy]:
        """Return what would let *rsc* run, on *target* if given. Direct remedies come first."""
        return list(dict.fromkeys(self._remedies(rsc, target, _DEPTH_MAX)))

    def _remedies(self, rsc: Primitive, target: str, depth: int) -> Iterator[Remedy]:
        work = self.work
        if not work.quorate and work.options.no_quorum_policy != "ignore":
            yield Remedy(
                "Once enough nodes are online to reach quorum", "", InjectedEvents(quorum="true")
            )

        if not rsc.managed:
            yield from self._for_unmanaged(rsc)
        yield from self._for_all_nodes(rsc)

        is_placed = rsc.assigned is not None and rsc.next_role > Role.STOPPED
        is_blocked = is_start_blocked(rsc)
        if not is_placed or target:
            for node in work.nodes:
                if (node is not rsc.assigned) and target in ("", node.name, node.id):
                    yield from self._for_node(rsc, node, depth)

        # Fixing a resource that this one depends on may help too.
        if (not is_placed or is_blocked) and depth:
            for name in self.explainer.explain(rsc).rests_on:
                for primitive in self.explainer.find_primitives(name):
                    if primitive is not rsc:
                        yield from self._remedies(primitive, "", depth - 1)

        yield from self._for_promotion(rsc)
        for node in work.nodes:
            if node.unclean and is_blocked and not can_fence(work, node):
                yield from self._for_lost_node(node)

    def _for_promotion(self, rsc: Primitive) -> Iterator[Remedy]:
        """Propose to delete bans of the promoted role for *rsc*, if no instance is promoted."""
        node = rsc.assigned
        clone = rsc.topmost
        if node is None or not isinstance(clone, Clone) or not clone.promotable:
            return
        if any(instance.next_role == Role.PROMOTED for instance in clone.primitives()):
            return
        for location in promotion_bans(clone, rsc, node):
            aim = f"To let {rsc.base_id} be promoted on {node.name}"
            if location.id.startswith(drbd_fences.PREFIX):
                aim = (
                    f"{node.name} has outdated data. Do this only if the node with the current "
                    "data is permanently lost. To discard that node's latest writes and allow "
                    f"{rsc.base_id} to be promoted"
                )
            yield Remedy(aim, f"pcsx constraint delete {location.id}")

    def _for_unmanaged(self, rsc: Primitive) -> Iterator[Remedy]:
        work = self.work
        if work.options.maintenance_mode:
            yield Remedy("To turn off maintenance mode", "pcsx property set maintenance-mode=false")
            return

        for node in rsc.active:
            if node.is_lost:
                yield from self._for_lost_node(node)
                return
            if node.in_maintenance:
                yield Remedy(
                    f"To take {node.name} out of maintenance",
                    f"pcsx node unmaintenance {node.name}",
                )
                return

        if lacks_fencing(work, rsc):
            if not work.options.watchdog_timeout_ms:
                yield Remedy(
                    "To let resources start, create a fence device",
                    "pcsx stonith create NAME AGENT NAME=VALUE...",
                )
            elif work.quorate:
                yield Remedy("To see why no watchdog is armed", "pcsx stonith watchdog status")
            else:
                yield Remedy("To see which votes are missing", "pcsx quorum status")
            return

        if rsc.maintenance:
            owner = self.explainer.find_meta_owner(rsc, "maintenance") or rsc.base_id
            command = self._override_default(owner, "maintenance", "false")
            yield Remedy(
                f"To take {owner} out of maintenance",
                command or f"pcsx resource meta {owner} maintenance=",
            )
        elif not rsc.blocked:
            owner = self.explainer.find_meta_owner(rsc, "is-managed") or rsc.base_id
            command = self._override_default(owner, "is-managed", "true")
            yield Remedy(
                f"To let the cluster manage {owner}", command or f"pcsx resource manage {owner}"
            )

    def _override_default(self, id: str, name: str, value: str) -> str:
        """Return the command that sets a meta attribute, if the resource defaults differ, or "".

        Commands such as `resource enable` only remove the attribute, which leaves the default.
        """
        defaults = (block.get(name) for block in self.work.cib.rsc_defaults)
        differs = any(default and default.lower() != value.lower() for default in defaults)
        return f"pcsx resource meta {id} {name}={value}" if differs else ""

    def _for_all_nodes(self, rsc: Primitive) -> Iterator[Remedy]:
        work = self.work
        if work.options.stop_all:
            yield Remedy("To let resources run", "pcsx property set stop-all-resources=false")
        elif rsc.target_role == Role.STOPPED:
            owner = self.explainer.find_meta_owner(rsc, "target-role") or rsc.base_id
            command = self._override_default(owner, "target-role", "Started")
            yield Remedy(f"To let {owner} run", command or f"pcsx resource enable {owner}")

        for dependency in (
            dependency for member in _self_and_ancestors(rsc) for dependency in member.tickets
        ):
            ticket = dependency.ticket
            if ticket.standby:
                events = InjectedEvents(tickets_activated=(ticket.id,))
                command = f"pcsx ticket activate {ticket.id}"
                yield Remedy(f"To activate ticket {ticket.id}", command, events)
            elif not ticket.granted:
                events = InjectedEvents(tickets_granted=(ticket.id,))
                # Granting it without booth could leave two sites with the ticket.
                has_booth = any(member.agent[2] == "booth-site" for member in work.by_id.values())
                command = f"{'booth' if has_booth else 'pcsx ticket'} grant {ticket.id}"
                yield Remedy(f"If this site should hold ticket {ticket.id}", command, events)

        if rsc.blocked:
            yield _cleanup_remedy(rsc, None)

    def _for_node(self, rsc: Primitive, node: Node, depth: int) -> Iterator[Remedy]:
        if node.is_bundle:
            return

        if node.standby:
            yield Remedy(f"To let {node.name} run resources", f"pcsx node unstandby {node.name}")
        elif node.is_lost:
            yield from self._for_lost_node(node)
        elif node.in_maintenance:
            yield Remedy(
                f"To let {node.name} run resources", f"pcsx node unmaintenance {node.name}"
            )
        elif node.unclean:
            yield from self._for_lost_node(node)
        elif not node.online and not node.is_pcmk_remote:
            yield self._for_offline_node(node)
        elif node.is_guest and not node.online and node.connection is not None and depth:
            launcher = node.connection.launcher
            if launcher is not None and launcher is not rsc and launcher.assigned is None:
                yield from self._remedies(launcher, "", 0)

        if rsc.allowed.get(node, NEVER) < 0:
            yield from self._for_bans(rsc, node)

    def _for_bans(self, rsc: Primitive, node: Node) -> Iterator[Remedy]:
        for reason in self.explainer.applicable_reasons(rsc):
            if reason.node != node.name:
                continue
            match reason.why:
                case Why.FAILED_TOO_OFTEN | Why.FAILED_HERE | Why.NOT_INSTALLED | Why.FAILED_STOP:
                    yield _cleanup_remedy(rsc, node)
                case Why.FAILED_EVERYWHERE | Why.KEPT_OFF | Why.STOPPED:
                    yield _cleanup_remedy(rsc, None)
                case Why.UNHEALTHY if str(reason.facts[0]).startswith("-"):
                    yield from _for_unhealthy_node(rsc, node)
                case Why.NO_MEMORY if node.memory is not None:
                    total_mib = node.memory.total_mib - node.memory.free_mib + int(reason.facts[0])
                    yield Remedy(
                        f"To overcommit the memory of {node.name}",
                        f"pcsx node utilization {node.name} {GUEST_MEMORY}={total_mib}",
                    )
                case Why.NO_CAPACITY:
                    yield from _for_capacity(self.work, rsc, node)
                case Why.LOCATION | Why.LOCATION_RULE if str(reason.facts[1]).startswith("-"):
                    name = str(reason.facts[0])
                    command = f"pcsx constraint delete {name}"
                    if name.startswith(("cli-ban-", "cli-prefer-")):
                        command = f"pcsx resource clear {rsc.topmost.base_id}"
                    yield Remedy(f"To let {rsc.base_id} run on {node.name}", command)

        for name in self.explainer.exclusive_locations(rsc, node):
            yield Remedy(
                f"To let {rsc.base_id} run on nodes that {name} does not list",
                f"pcsx constraint delete {name}",
            )

        if not self.work.options.symmetric and node not in rsc.allowed:
            yield Remedy(
                f"To let {rsc.base_id} run on {node.name}",
                f"pcsx constraint location {rsc.topmost.base_id} prefers {node.name}",
            )

    def _for_offline_node(self, node: Node) -> Remedy:
        """Return how to get *node* online. `cluster start` needs its daemon to be running."""
        events = InjectedEvents(nodes_up=(node.name,))
        if node.name in self._crashed:
            return Remedy(f"Once {node.name} is powered on and has rejoined", "", events)
        aim = f"To bring {node.name} back online, if it is powered on"
        return Remedy(aim, f"pcsx cluster start {node.name}", events)

    def _for_lost_node(self, node: Node) -> Iterator[Remedy]:
        yield Remedy(
            f"Once you are sure that {node.name} is off",
            f"pcsx stonith confirm {node.name}",
            InjectedEvents(nodes_down=(node.name,)),
        )


def _for_unhealthy_node(rsc: Primitive, node: Node) -> Iterator[Remedy]:
    """Propose to wait until *node* is healthy, or to let *rsc* run there anyway."""
    names = health_attributes(node)
    if names:
        green_attributes = tuple(f"{name}=green@{node.name}" for name in names)
        verb = "is" if len(names) == 1 else "are"
        aim = f"Once {' and '.join(names)} on {node.name} {verb} green"
        yield Remedy(aim, "", InjectedEvents(attributes=green_attributes))
    yield Remedy(
        f"To let {rsc.base_id} run on unhealthy nodes",
        f"pcsx resource meta {rsc.topmost.base_id} allow-unhealthy-nodes=true",
    )


def _for_capacity(work: WorkingSet, rsc: Primitive, node: Node) -> Iterator[Remedy]:
    """Propose a capacity for *node* that has room for *rsc* and the resources assigned there."""
    assigned = [
        other for top in work.resources for other in top.primitives() if other.assigned is node
    ]
    capacities = [
        f"{name}={amount + sum(other.utilization.get(name, 0) for other in assigned)}"
        for name, amount in sorted(rsc.utilization.items())
        if amount > node.utilization.get(name, 0)
    ]
    if capacities:
        yield Remedy(
            f"If {node.name} has more capacity than is configured",
            f"pcsx node utilization {node.name} {' '.join(capacities)}",
        )


def _cleanup_remedy(rsc: Resource, node: Node | None) -> Remedy:
    where = f"@{node.name}" if node else ""
    return Remedy(
        f"To retry on {node.name} after you have fixed the cause"
        if node
        else "To retry after you have fixed the cause",
        f"pcsx resource cleanup {rsc.base_id}" + (f" node={node.name}" if node else ""),
        InjectedEvents(cleaned=(f"{rsc.base_id}{where}",)),
    )


def _self_and_ancestors(rsc: Resource | None) -> Iterator[Resource]:
    while rsc is not None:
        yield rsc
        rsc = rsc.parent


@dataclass(frozen=True, slots=True)
class RemedyOutcome:
    """A simulated remedy: whether it *helps*, *where* the resource goes, and action counts."""

    helps: bool
    where: tuple[str, ...]
    steps: tuple[tuple[str, int], ...]

    @property
    def text(self) -> str:
        """Return the result as text."""
        steps = ", ".join(f"{count} {_task_noun(task, count)}" for task, count in self.steps)
        where = f" on {' and '.join(self.where)}" if self.where else ""
        answer = f"yes{where}" if self.helps else "no"
        return f"{answer} (simulated: {steps or 'nothing is done'})"


def _task_noun(task: str, count: int) -> str:
    word = {"stonith": "fencing", "migrate_to": "migration"}.get(task, task)
    return word if count == 1 else f"{word}s"


def planned_placement(
    work: WorkingSet, primitives: list[Primitive]
) -> frozenset[tuple[str, str, str]]:
    """Return the planned outcome for each of *primitives*: its id, node, and role or state."""
    placements = set()
    for rsc in primitives:
        node = rsc.assigned
        if node is None or rsc.next_role <= Role.STOPPED:
            continue
        if not rsc.managed and node not in rsc.active:
            continue

        if is_start_blocked(rsc):
            state = "waits"
        elif rsc.managed:
            state = rsc.next_role.label
        else:
            state = "left alone"
        placements.add((rsc.base_id, node.name, state))
    return frozenset(placements)


def compare_placements(
    before: frozenset[tuple[str, str, str]],
    after: frozenset[tuple[str, str, str]],
    transition: Transition,
) -> RemedyOutcome:
    """Return the difference between the placement *before* and *after*, with the action counts."""
    new_nodes = {node for _, node, state in after - before if state != "waits"}
    counts = {"start": 0, "stop": 0}
    for action in transition.actions:
        if action.task in _COUNTED_TASKS and action.kind != "pseudo_event":
            counts[action.task] = counts.get(action.task, 0) + 1
    return RemedyOutcome(bool(new_nodes), tuple(sorted(new_nodes)), tuple(counts.items()))
