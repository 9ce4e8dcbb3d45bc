"""Work out what a planned operation would do to the services that are running.

An outage is *intended* if it would happen on perfectly healthy nodes too: then the configuration
asks for it. `change/policy.py` decides what to refuse.

The operation is simulated (a `Rehearsal`) with the nodes' known faults, and the result, `after`, is
compared with up to three other simulations:

- `unchanged`, without the operation: what would stop anyway is not reported;
- `healthy`, without any faults: an outage that remains is intended;
- `at_best`, without the faults that are only suspected: an outage that remains is *certain*.
"""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import field, replace
from datetime import datetime
from itertools import chain
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_MOVERS, FOUNDER_PARAMETERS
from pcsx.change.impact.lost_slots import SlotLoss, find_slot_losses
from pcsx.change.impact.rehearsal import (
    Place,
    Rehearsal,
    ServicePart,
    StartFault,
    service_parts,
    serving_nodes,
)
from pcsx.change.impact.unmanaged_dependents import BrokenOrder, broken_orders
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agent_of, every_parameter, parameters_of_agent
from pcsx.cib.resources.health_checks import FAILS, HOLDS, RESULT_PREFIX
from pcsx.cib.resources.stop_order import stop_orders
from pcsx.cib.state.status import KEPT_OFF
from pcsx.common.health import ReplicaState
from pcsx.common.lean import dataclass
from pcsx.pe.explain.why import Explainer, health_attributes
from pcsx.pe.health.replicas import replica_state
from pcsx.pe.model import Clone, Primitive, Role
from pcsx.pe.read.working_set import working_set
from pcsx.pe.reasons import Why
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.readiness.causes import find_cause
from pcsx.readiness.parts import requires_failover
from pcsx.readiness.replicas import can_take_over, count_needed, find_uncounted
from pcsx.text.listing import listed
from pcsx.values import parse_score

_FAILURE_ATTRIBUTE: Final = re.compile(f"(?:fail-count-|{KEPT_OFF})([^#]+)")


@dataclass(frozen=True, slots=True)
class PlannedOperation:
    """A change to the configuration *new*, and whatever else happens on the way."""

    new: Cib
    temporary: Cib | None = None
    """The configuration that is in force first, as during a restart or a move."""
    stopping: tuple[str, ...] = ()
    fenced: tuple[str, ...] = ()
    """These two are the nodes that leave the cluster."""
    renamed: Mapping[str, str] = field(default_factory=dict)
    """The new name of each primitive that gets one."""


@dataclass(frozen=True, slots=True)
class NodeFaults:
    """What is known to be wrong on the nodes."""

    starts: Mapping[Place, StartFault] = field(default_factory=dict)
    """By primitive and node."""
    unusable: Mapping[Place, str] = field(default_factory=dict)
    """Why a service would be of no use on a node although it starts there, by service and node."""
    late: Collection[Place] = ()
    """The primitives whose check has got no answer, each with the node."""


class Outage(NamedTuple):
    """A *part* of a *service* that is running now, and would end up down."""

    service: str
    name: str
    """The service if all of it is affected, or else the primitive."""
    part: ServicePart
    cause: str
    """Empty if the resource is disabled or deleted."""
    is_intended: bool
    is_certain: bool
    needs_failover: bool
    """False if the administrator accepts that the service is down while its node is."""


class Relocation(NamedTuple):
    """A *part* of a service that would stop on the nodes *source*, and then run on *target*."""

    name: str
    part: ServicePart
    source: tuple[str, ...]
    target: tuple[str, ...]


class Impact(NamedTuple):
    """The effects of an operation, without those that the cluster has in store anyway."""

    outages: list[Outage]
    relocations: list[Relocation]
    """The moves and the restarts."""
    starts: set[Place]
    """The starts of services that would be attempted."""
    stops: set[Place]
    depends_on_nodes: bool
    """Whether faults on the nodes could change the result for a running service."""
    stale_promotions: Sequence[Place] = ()
    """The copies that would replace a running primary, but are not known to be current."""
    withheld_promotions: Sequence[Place] = ()
    """The promotions that the configuration asks for, but that wait until the copy is current."""
    broken_orders: Sequence[BrokenOrder] = ()
    slot_losses: Sequence[SlotLoss] = ()


def _withheld_promotions(rehearsal: Rehearsal) -> list[Place]:
    return [
        (rehearsal.work.by_id[id].base_id, node)
        for why, id, node, _ in rehearsal.work.notes
        if why is Why.STALE_COPY
    ]


class ImpactPlanner:
    """Simulates one *operation* on the cluster whose CIB is *base*."""

    def __init__(self, base: Cib, operation: PlannedOperation, wall: datetime) -> None:
        self._base = base
        self._operation = operation
        self._wall = wall
        self._now = working_set(base, wall)
        self._running = serving_nodes(self._now)
        self._instances = dict(service_parts(self._now))

    def plan(self, faults: NodeFaults) -> Impact:
        """Return the impact of the operation if the nodes have these *faults*."""
        faults = replace(faults, unusable={**faults.unusable, **self._find_stuck_addresses(faults)})
        after = self._rehearse(faults.starts)
        serving = self._usable_nodes(after, faults)
        stops = after.places("stop") - after.places("migrate_to")
        instances = {rsc.base_id: rsc for _, rsc in service_parts(after.work)}
        starts = {(id, node) for id, node in after.places("start") if id in instances}
        is_risky = any(self._can_disturb(instances[id]) for id, _ in starts)

        if withheld := _withheld_promotions(after):
            waiting = _withheld_promotions(self._rehearse_unchanged(faults))
            withheld = [place for place in withheld if place not in waiting]

        # If everything keeps running where it is, the other simulations are not needed.
        if not (stops or after.places("demote")) and all(
            serving.get(self._new_name(part)) == nodes for part, nodes in self._running.items()
        ):
            return Impact(
                outages=[],
                relocations=[],
                starts=starts,
                stops=stops,
                depends_on_nodes=is_risky,
                stale_promotions=(),
                withheld_promotions=withheld,
            )

        # Ignore what would fail or stop without the operation too. Otherwise the guard would refuse
        # the repairs during an outage.
        unchanged = self._rehearse_unchanged(faults)
        otherwise = serving_nodes(unchanged.work)
        parts = self._affected_parts(after, otherwise)
        ended = {task: after.places(task) - unchanged.places(task) for task in ("stop", "demote")}

        relocations = self._find_relocations(parts, otherwise, serving, ended)

        lost = [part for part in parts if self._new_name(part) not in serving]
        outages = [*self._explain(lost, after, faults)] if lost else []
        outages += self._find_shortages([part for part in parts if part not in lost], serving)
        outages += self._await_fencing(relocations)

        promotions = after.places("promote") - unchanged.places("promote")
        stale = self._stale_promotions(promotions)
        losses = list(find_slot_losses(self._now, promotions))
        depends_on_nodes = is_risky or bool(relocations)
        broken = self._broken_orders(after, ended)
        return Impact(
            outages,
            relocations,
            starts,
            stops,
            depends_on_nodes,
            stale_promotions=stale,
            withheld_promotions=withheld,
            broken_orders=broken,
            slot_losses=losses,
        )

    def _find_stuck_addresses(self, faults: NodeFaults) -> dict[Place, str]:
        """Return why an address could not follow its service to a node, by service and node.

        A mover starts even while its API is down, and the clients would stay on the old node.
        """
        return {
            (instance.topmost.id, node): f"the API that moves {id} does not answer {node}"
            for id, node in faults.late
            if (instance := self._instances.get(ServicePart(id)))
            and instance.agent in ADDRESS_MOVERS
        }

    def _affected_parts(
        self, after: Rehearsal, otherwise: Mapping[ServicePart, set[str]]
    ) -> list[ServicePart]:
        """Return the running parts whose fate depends on the operation."""
        # A deleted resource is left running in maintenance, or if it cannot be stopped.
        removed = (rsc for top in after.work.resources if top.removed for rsc in top.primitives())
        left = {rsc.base_id for rsc in removed if rsc.active}
        return [part for part in self._running if part in otherwise and part.primitive not in left]

    def _find_relocations(
        self,
        parts: list[ServicePart],
        otherwise: Mapping[ServicePart, set[str]],
        serving: Mapping[ServicePart, set[str]],
        ended: Mapping[str, Collection[Place]],
    ) -> list[Relocation]:
        """Return the moves and restarts that lead from *otherwise* to *serving*."""
        # Group the parts by route, so that a service that moves as a whole is named as a whole.
        routes: dict[tuple[tuple[str, ...], ...], list[ServicePart]] = {}
        for part in parts:
            before = otherwise[part]
            nodes = serving.get(self._new_name(part), set())
            places = ended["demote" if part.is_promoted else "stop"]
            restarted = {node for node in before & nodes if (part.primitive, node) in places}
            # A route is (sources, targets): a move or a restart. Both ends must be non-empty.
            for route in filter(all, ((before - nodes, nodes - before), (restarted, restarted))):
                routes.setdefault(tuple(tuple(sorted(end)) for end in route), []).append(part)

        return [
            Relocation(name, part, *route)
            for route, moved in routes.items()
            for part, name in self._names(moved).items()
        ]

    def _rehearse_unchanged(self, faults: NodeFaults) -> Rehearsal:
        unchanged = self._begin_rehearsal(self._present_faults(faults))
        unchanged.settle()
        return unchanged

    def _broken_orders(self, after: Rehearsal, ended: dict[str, set[Place]]) -> list[BrokenOrder]:
        """Return the orders that *ended* breaks. A live migration interrupts nothing."""
        ended = ended | {"stop": ended["stop"] - after.places("migrate_to")}
        # An order that the operation deletes, as `unclone` does, still says what a service needs.
        orders = chain(stop_orders(self._base), stop_orders(self._operation.new))
        return sorted(set(broken_orders(orders, self._now, after.work, ended)))

    def _await_fencing(self, relocations: list[Relocation]) -> Iterator[Outage]:
        """Yield a possible outage for each of *relocations* while a lost node is not fenced yet.

        Starts wait for that fencing. The simulation lets it succeed, but it may never do so.
        """
        lost = [node.name for node in self._now.nodes if node.unclean and not node.online]
        if lost and not self._operation.fenced:
            cause = f"nothing can start until {listed(lost)} has been fenced"
            for name, part, _, _ in relocations:
                yield Outage(
                    service=self._service(part),
                    name=name,
                    part=part,
                    cause=cause,
                    is_intended=False,
                    is_certain=False,
                    needs_failover=True,
                )

    def _present_faults(self, faults: NodeFaults) -> dict[Place, StartFault]:
        """Return the failing starts, without those that a new definition may be to blame for."""
        before = self._base
        after = self._operation.new
        return {
            (id, node): fault
            for (id, node), fault in faults.starts.items()
            if every_parameter(before, id) == every_parameter(after, id)
            if agent_of(before, id) == agent_of(after, id)
        }

    def _replica(self, id: str, node: str) -> ReplicaState | None:
        return replica_state(id, self._now.node_of(node))

    def _stale_promotions(self, promotions: set[Place]) -> list[Place]:
        """Return those *promotions* that could lose writes of a single, current primary."""
        stale = []
        for id, node in sorted(promotions):
            state = self._replica(id, node)
            part = ServicePart(id, is_promoted=True)
            if state is None or state.get("is_current") or part not in self._running:
                continue
            clone = self._instances[part].top
            is_single = isinstance(clone, Clone) and clone.promoted_max == 1
            if is_single and node not in self._running[part]:
                stale.append((id, node))
        return stale

    def _find_shortages(
        self, parts: list[ServicePart], serving: Mapping[ServicePart, set[str]]
    ) -> Iterator[Outage]:
        """Yield an outage for each primary in *parts* that would be left with too few copies."""
        for part in parts:
            if not part.is_promoted:
                continue

            id = part.primitive
            instance = self._instances[part]
            before = self._running[ServicePart(id)]
            states = {node: self._replica(id, node) or {} for node in before}

            usable = {node for node, state in states.items() if can_take_over(state) is not False}
            remaining = serving[self._new_name(ServicePart(id))] - (before - usable)
            remaining -= find_uncounted(states, serving.get(self._new_name(part), ()))

            if len(remaining) < (needed := count_needed(states.values())) <= len(usable):
                cause = f"{id} needs {needed} up-to-date {'copies' if needed > 1 else 'copy'}"
                service = self._service(part)
                is_wanted = requires_failover(instance.topmost)
                yield Outage(
                    service,
                    name=service,
                    part=ServicePart(id),
                    cause=cause,
                    is_intended=False,
                    is_certain=True,
                    needs_failover=is_wanted,
                )

    def _can_disturb(self, started: Primitive) -> bool:
        """Return whether a failed start of *started* could stop or move a running resource."""
        top = started.topmost
        is_running = any(ServicePart(rsc.base_id) in self._running for rsc in top.primitives())
        return is_running or bool(top.this_with or started.this_with)

    def _names(self, parts: list[ServicePart]) -> dict[ServicePart, str]:
        """Name each of *parts* after its service, unless another member of that is spared."""
        affected = {part.primitive for part in parts}
        spared = {self._service(part) for part in self._running if part.primitive not in affected}
        return {
            part: part.primitive if self._service(part) in spared else self._service(part)
            for part in parts
        }

    def _new_name(self, part: ServicePart) -> ServicePart:
        return part._replace(primitive=self._operation.renamed.get(part.primitive, part.primitive))

    def _service(self, part: ServicePart) -> str:
        return self._instances[part].topmost.id

    def _begin_rehearsal(self, faults: Mapping[Place, StartFault]) -> Rehearsal:
        rehearsal = Rehearsal(self._base, self._wall, faults)
        rehearsal.finish_under_way(self._now)
        return rehearsal

    def _rehearse(
        self, faults: Mapping[Place, StartFault], *, is_healthy: bool = False
    ) -> Rehearsal:
        rehearsal = self._begin_rehearsal(faults)
        rehearsal.inject(self._events(is_healthy=is_healthy))
        for configuration in filter(None, (self._operation.temporary, self._operation.new)):
            rehearsal.configure(configuration)
            rehearsal.settle()
        return rehearsal

    def _events(self, *, is_healthy: bool) -> InjectedEvents:
        """Return the events of the operation; with *is_healthy*, also the repair of all nodes."""
        since_s = int(self._wall.timestamp())
        attributes = [f"shutdown={since_s}@{node}" for node in self._operation.stopping]
        attributes += self._promotion_scores(is_healthy=is_healthy)
        attributes += self._founding_scores()
        if not is_healthy:
            return InjectedEvents(nodes_down=self._operation.fenced, attributes=tuple(attributes))
        failed = {failure.rsc.base_id for failure in self._now.failures}
        for node in self._now.nodes:
            attributes += (f"{name}=green@{node.name}" for name in health_attributes(node))
            for name, value in node.attrs.items():
                if name.startswith(RESULT_PREFIX) and value == FAILS:
                    attributes.append(f"{name}={HOLDS}@{node.name}")
                elif match := _FAILURE_ATTRIBUTE.match(name):
                    failed.add(match[1])
        return InjectedEvents(
            nodes_down=self._operation.fenced,
            attributes=tuple(attributes),
            cleaned=tuple(sorted(failed)),
        )

    def _promotion_scores(self, *, is_healthy: bool) -> Iterator[str]:
        """Yield the scores that agents would set when they start, or if no replica lagged."""
        for part in (part for part in self._running if part.is_promoted):
            name = f"master-{part.primitive}"
            new_name = f"master-{self._new_name(part).primitive}"
            if not any(name in node.attrs for node in self._now.nodes):
                continue  # constraints alone choose the primary
            for node in (node for node in self._now.nodes if node.online):
                score = parse_score(node.attrs.get(name, "0")) or 0
                is_stopped = node.name not in self._running[ServicePart(part.primitive)]
                if score <= 0 and (is_stopped or is_healthy):
                    yield f"{new_name}=1@{node.name}"
                elif score > 0 and new_name != name:
                    yield f"{new_name}={score}@{node.name}"

    def _founding_scores(self) -> Iterator[str]:
        """Yield the scores of new clones whose agent promotes the node that a parameter names."""
        online = {node.name for node in self._now.nodes if node.online}
        for agent, parameter in FOUNDER_PARAMETERS.items():
            for id, params in parameters_of_agent(self._operation.new, agent):
                if id not in self._now.by_base_id and params.get(parameter) in online:
                    yield f"master-{id}=1@{params[parameter]}"

    def _usable_nodes(self, after: Rehearsal, faults: NodeFaults) -> dict[ServicePart, set[str]]:
        """Return the nodes of each part that is up, without the new ones that are unusable."""
        serving = serving_nodes(after.work)
        for part in self._running.keys() & serving.keys():
            arrived = serving[part] - self._running[part]
            serving[part] -= {n for n in arrived if (self._service(part), n) in faults.unusable}
        return {part: nodes for part, nodes in serving.items() if nodes}

    def _explain(
        self, lost: list[ServicePart], after: Rehearsal, faults: NodeFaults
    ) -> Iterator[Outage]:
        """Yield the outage of each part in *lost*."""
        # Reuse `after` where a simulation would have the same input.
        is_sound = self._events(is_healthy=True) == self._events(is_healthy=False)
        healthy = after if is_sound and not faults.starts else self._rehearse({}, is_healthy=True)
        if_healthy = serving_nodes(healthy.work)

        # An outage is certain if it happens even without the faults that may be outdated.
        certain = {place: fault for place, fault in faults.starts.items() if fault.is_certain}
        at_best = after if len(certain) == len(faults.starts) else self._rehearse(certain)
        if_lucky = self._usable_nodes(at_best, faults)

        # By `is_intended`: such an outage is explained without the faults of the nodes.
        causes = {True: _CauseFinder(healthy, NodeFaults()), False: _CauseFinder(after, faults)}
        for part, name in self._names(lost).items():
            new_part = self._new_name(part)
            instance = self._instances[part]
            is_intended = new_part not in if_healthy
            yield Outage(
                self._service(part),
                name,
                part,
                causes[is_intended].find(new_part),
                is_intended,
                is_certain=new_part not in if_lucky,
                needs_failover=requires_failover(instance) and requires_failover(instance.topmost),
            )


class _CauseFinder:
    """Explains why parts are down at the end of a *rehearsal* with these *faults*."""

    def __init__(self, rehearsal: Rehearsal, faults: NodeFaults) -> None:
        self._faults = faults
        self._explainer = Explainer(rehearsal.work)
        # Reversed, so that the first instance of each part is kept.
        self._instances = dict(reversed([*service_parts(rehearsal.work)]))
        self._serving = serving_nodes(rehearsal.work)
        self._failed = sorted(rehearsal.places("start") & faults.starts.keys())

    def find(self, part: ServicePart) -> str:
        """Return why *part* is down; empty if it is disabled or deleted."""
        instance = self._instances.get(part)
        if instance is None or instance.target_role == Role.STOPPED:
            return ""
        if nodes := self._serving.get(part):
            return self._faults.unusable[instance.topmost.id, min(nodes)]
        if part.is_promoted and ServicePart(part.primitive) in self._serving:
            return f"no instance of {part.primitive} can be promoted"
        if not any(node.available for node in self._explainer.work.nodes):
            return "no node would be left to run resources"
        cause = find_cause(self._explainer, instance)
        for id in (cause.resource, *(rsc.base_id for rsc in instance.topmost.primitives())):
            if failed_on := [node for failed_id, node in self._failed if failed_id == id]:
                why = self._faults.starts[id, failed_on[0]].why
                return f"{id} cannot start on {listed(failed_on)} ({why})"
        # The scheduler's reasons are sentences, but this one follows "because".
        word, _, rest = cause.why.partition(" ")
        return f"{word if word in self._explainer.work.by_id else word.lower()} {rest}"
