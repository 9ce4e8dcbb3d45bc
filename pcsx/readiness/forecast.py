"""Simulate the loss of each node, and list the services that would stay down.

The simulation assumes that quorum is kept and that fencing succeeds; `verdict` checks both
separately. A forecast takes one scheduler run per node, so the DC computes it in advance, at low
priority.

A *service* is a top-level resource, and consists of *parts* (`parts.py`). It stays down if a part
that runs now has no node in the plan after the loss. The scheduler may choose a node on which the
start is known to fail (`Unfit`). That start is then replaced by a ban, and the scheduler runs
again. A *dead link* is a failing network health check, and a *barred* standby is one that the
scheduler avoids for its health or an earlier failure. `model.LossForecast` describes the result.
"""

from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Final

from pcsx.catalog.tables import VOLUME_AGENTS
from pcsx.cib.document import Cib
from pcsx.cib.objects.constraints import LocationConstraint
from pcsx.cib.resources.health_checks import FAILS, configured
from pcsx.cib.state.status import WILL_FAIL
from pcsx.common.readiness_model import (
    BarredStandby,
    DeadLink,
    DownService,
    FailingStart,
    LossForecast,
    Stoppage,
    TakeoverGroup,
)
from pcsx.pe.constraints.location import check_attribute
from pcsx.pe.constraints.names import resolve_names
from pcsx.pe.explain.hints import not_meant_to_run, reasons_of_idle
from pcsx.pe.explain.why import Explainer
from pcsx.pe.health.checks import has_failed_checks_too_often
from pcsx.pe.model import Bundle, Node, Primitive, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.reasons import Why
from pcsx.pe.recovery.start_retries import is_harmless_retry, list_retriable_failures
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events, with_bans
from pcsx.readiness.candidates import Candidates
from pcsx.readiness.causes import FAILURES, Cause, find_cause
from pcsx.readiness.competition import has_competing_services
from pcsx.readiness.parts import Part, is_healthy, is_stuck, list_parts, planned_node, should_run
from pcsx.readiness.reader_fallback import attributes_after_loss
from pcsx.text.listing import listed
from pcsx.values import INFINITY, parse_score, score_of

DOWN_MAX: Final = 20
"""The maximum number of services listed for one node."""
IDLE_MAX: Final = 100
"""The maximum number of resources listed as already stopped."""

type Unfit = Collection[tuple[str, str]]
"""(primitive, node) for each start that the nodes' readiness checks show would fail."""
type Placement = tuple[tuple[str, ...], tuple[str, ...]]
"""The nodes that a service is running on, and its standbys."""


def forecast(cib: Cib, wall: datetime, unfit: Unfit = ()) -> LossForecast:
    """Return what happens after the loss of each online node, if the starts in *unfit* fail."""
    return plan_losses(LossForecaster(cib, _schedule(cib, wall), unfit))


def plan_losses(planner: LossForecaster) -> LossForecast:
    """Let *planner* plan the loss of each of its hosts, and return the `forecast`."""
    work = planner.work
    hosts = planner.hosts
    failed = {failure.rsc.base_id for failure in work.failures if failure.rsc.is_fence_device}
    down = {node.name: planner.plan_loss(node) for node in hosts}
    takeovers, members = planner.list_takeovers()
    idle = reasons_of_idle(work, IDLE_MAX)

    return {
        "down": down,
        "failing_starts": planner.failing_starts,
        "successors": planner.successors,
        "takeovers": takeovers,
        "members": members,
        "dead_links": planner.list_dead_links(),
        "stopped": planner.list_stopped(),
        "barred": planner.barred,
        "retried": planner.list_retried(),
        # Competing services can take the good nodes, and leave only one that will fail.
        "skips_faults": any(WILL_FAIL in node.attrs for node in hosts)
        and not has_competing_services(planner.cib),
        "unknown_memory": _hosts_with_unknown_memory(work),
        "idle": {id: why.text for id, why in idle.items()},
        "idle_details": {id: (why.code, why.brief) for id, why in idle.items()},
        "failed_devices": sorted(
            id
            for id in failed
            if not any(instance.assigned for instance in work.by_base_id.get(id, ()))
        ),
    }


def _hosts_with_unknown_memory(work: WorkingSet) -> list[str]:
    """Return the possible hosts of guests that have not reported their memory.

    The scheduler assumes that any guest fits there, so a plan that relies on them proves nothing.
    """
    return [
        node.name
        for node in work.nodes
        if node.available and node.memory is None
        if any(guest.allowed.get(node, -1) >= 0 for guest in work.sized_guests)
    ]


class LossForecaster:
    """Compares the plan after the loss of each node with the current plan, `work`.

    `plan_loss` also fills `failing_starts`, `successors` and `_too_small`, so it must be called for
    every node before `list_takeovers`, which in turn fills `barred`. A subclass for another cluster
    manager overrides `_find_causes`.
    """

    def __init__(self, cib: Cib, work: WorkingSet, unfit: Unfit) -> None:
        self.cib = cib
        self._wall = work.wall
        self.work = work
        self.hosts = [node for node in work.nodes if node.online and not node.is_guest]
        self._unfit = {pair for pair in unfit if not _is_active(work, *pair)}
        self._dead_links = _find_dead_links(cib, work)
        # A retry starts a replica, but says nothing about whether it could be promoted.
        self._retriable = [pair for pair in list_retriable_failures(work) if not pair[0].promotable]
        self._depends_on_choice = bool(self._unfit) or has_competing_services(cib)
        """Whether the choice among the standbys can decide if a service recovers."""

        self._running: dict[Part, list[str]] = {}
        """The nodes on which each part is currently running."""
        for part, instance in list_parts(work):
            if node := planned_node(part, instance):
                # Prefer the actual node to the planned one: a plan for only a subset of the
                # resources may balance the load differently.
                has_role = instance.active and (
                    instance.role == Role.PROMOTED or not part.is_promoted
                )
                self._running.setdefault(part, []).append(
                    instance.active[0].name if has_role else node
                )

        # If services compete for nodes, a new plan may displace a service that the previous plan
        # started. The DC computes that plan at the next event, so the loss of any node stops the
        # service.
        unplanned = [(part, rsc) for part, rsc in list_parts(work) if part not in self._running]
        displaced = [(part, rsc) for part, rsc in unplanned if is_healthy(part, rsc)]
        for part, instance in displaced:
            self._running.setdefault(part, []).append(instance.active[0].name)
        self._has_displaced = bool(displaced)

        self.failing_starts: dict[str, list[FailingStart]] = {}
        self.successors: dict[str, dict[str, str]] = {}
        self.barred: list[BarredStandby] = []
        self._too_small: set[tuple[str, str]] = set()
        """(service, node) for each node that would have no room for a service that moves."""

    def list_stopped(self) -> dict[str, Stoppage]:
        """Return the services that should run, but that the current plan leaves down.

        A service that is about to start or move is in that plan, and so is not listed.
        """
        parts = [*list_parts(self.work)]
        up = {part for part, rsc in parts if part in self._running and not is_stuck(rsc)}
        down = [(part, rsc) for part, rsc in parts if part not in up and should_run(part, rsc)]
        excused = not_meant_to_run(self.cib, self._wall) if down else ()
        stopped: dict[str, Stoppage] = {}
        for part, instance in down:
            if instance.base_id not in excused and len(stopped) < DOWN_MAX:
                stopped.setdefault(part.service, "unpromoted" if part.is_promoted else "stopped")
        return stopped

    def plan_loss(self, lost: Node) -> list[DownService]:
        """Return the services that stay down after the loss of the node *lost*."""
        if all(resource.is_fence_device for resource in lost.running) and not self._has_displaced:
            return []

        causes = [*self._find_causes(lost).items()][:DOWN_MAX]
        return [
            DownService(service=service, resource=id, why=why, next=command, lacks_memory=is_memory)
            for service, (id, why, command, is_memory) in causes
        ]

    def _find_causes(self, lost: Node) -> dict[str, Cause]:
        """Return why each service stays down after the loss of the node *lost*."""
        causes = self._plan_recovery(lost, is_fenced=True)

        # The DC plans before fencing, and again afterwards if anything else has changed. The two
        # plans may choose different nodes, and either one can end up being executed.
        if self._depends_on_choice and not lost.is_pcmk_remote:
            for service, cause in self._plan_recovery(lost, is_fenced=False).items():
                causes.setdefault(service, cause)
        return causes

    def _plan_recovery(self, lost: Node, *, is_fenced: bool) -> dict[str, Cause]:
        """Return why each service stays down, by the plan before or after the fencing of *lost*."""
        cib_after_loss = inject_node_loss(self.cib, self.work, lost, is_fenced=is_fenced)
        after = _schedule(cib_after_loss, self._wall)
        cib_after_loss, after = self._plan_retries(cib_after_loss, after)
        causes = self._explain_missing(after)
        if is_fenced:
            self._record_full_nodes(after, lost, causes)

        after, bans = self._plan_failed_starts(cib_after_loss, after, lost)
        if bans:
            for service in self._missing_parts(after):
                resource = find_failing_resource(after, service, [id for id, _ in bans])
                # The reason stays empty here; `verdict` takes it from the nodes' start checks.
                causes.setdefault(service, Cause(resource, "", ""))

        if is_fenced:
            self._record_successors(after, lost)
        return causes

    def _plan_retries(self, cib: Cib, after: WorkingSet) -> tuple[Cib, WorkingSet]:
        """Return *cib* and its plan *after*, with the early retries that the DC would make."""
        if not self._retriable:
            return cib, after

        placed = {rsc.base_id for _, rsc in list_parts(after) if rsc.assigned is not None}
        due = [(rsc, node) for rsc, node in self._retriable if rsc.base_id not in placed]
        if not due:
            return cib, after

        events = InjectedEvents(cleaned=tuple(f"{rsc.base_id}@{node.name}" for rsc, node in due))
        cleaned = inject_events(cib, events, self._wall, start_is_fatal=True).cib
        trial = _schedule(cleaned, self._wall)
        if is_harmless_retry(after, trial, [rsc for rsc, _ in due]):
            return cleaned, trial
        return cib, after

    def list_retried(self) -> list[BarredStandby]:
        """Return the barred standbys whose failures would all be cleared by early retries."""
        retriable = {(rsc.base_id, node.name) for rsc, node in self._retriable}
        lasting = {
            (rsc.topmost.id, node)
            for why, id, node, _ in self.work.notes
            if why in FAILURES and (rsc := self.work.by_id.get(id)) is not None
            if (rsc.base_id, node) not in retriable
        }
        return [
            bar
            for bar in self.barred
            if not bar.is_unhealthy and (bar.service, bar.node) not in lasting
        ]

    def _explain_missing(self, after: WorkingSet) -> dict[str, Cause]:
        """Return why each service that is running now is not in the plan *after*."""
        missing = list(self._missing_parts(after).values())[:DOWN_MAX]
        if not missing:
            return {}
        explainer = Explainer(after)
        return {part.service: self._explain(explainer, part, rsc) for part, rsc in missing}

    def _record_full_nodes(self, after: WorkingSet, lost: Node, down: Collection[str]) -> None:
        """Record the nodes that have no room for a service that recovers on another one."""
        moving = {part.service for part, nodes in self._running.items() if lost.name in nodes}
        self._too_small |= {
            (service, node)
            for why, id, node, _ in after.notes
            if why in (Why.NO_CAPACITY, Why.NO_MEMORY)
            if (service := after.by_id[id].topmost.id) in moving and service not in down
        }

    def _record_successors(self, after: WorkingSet, lost: Node) -> None:
        """Record the node that the plan *after* promotes in place of each primary on *lost*."""
        for part, instance in list_parts(after):
            node = planned_node(part, instance) if part.is_promoted else ""
            if node and lost.name in self._running.get(part, ()):
                self.successors.setdefault(part.service, {})[lost.name] = node

    def _plan_failed_starts(
        self, cib_after_loss: Cib, after: WorkingSet, lost: Node
    ) -> tuple[WorkingSet, list[tuple[str, str]]]:
        """Let each start that is known to fail do so, and replan as the DC would.

        Return the final plan, and (primitive, node) for each start that failed.
        """
        bans: list[tuple[str, str]] = []
        for attempt in range(len(after.nodes)):
            attempted = {
                pair: instance
                for pair in sorted(self._unfit.difference(bans))
                for instance in after.by_base_id.get(pair[0], ())
                if instance.assigned is not None and instance.assigned.name == pair[1]
            }
            if not attempted:
                break

            starts = self.failing_starts.setdefault(lost.name, [])
            for (id, node), instance in attempted.items():
                # A resource may also leave a surviving node, to follow one that fails over.
                part = Part(instance.topmost.id, id, is_promoted=False)
                is_moved = instance.active or lost.name in self._running.get(part, ())
                if is_moved and isinstance(instance, Primitive):
                    stays_there = _stays_failed(after, instance)
                    start = FailingStart(instance.topmost.id, id, node, stays_there)
                    if start not in starts and len(starts) < DOWN_MAX:
                        starts.append(start)

            # The last attempt bans all known failures at once, so the final plan contains none.
            is_last = attempt == len(after.nodes) - 1
            bans = sorted(self._unfit) if is_last else [*bans, *attempted]
            after = _schedule(_with_bans(cib_after_loss, self.work, bans), self._wall)
        return after, bans

    def _missing_parts(self, after: WorkingSet) -> dict[str, tuple[Part, Primitive]]:
        """Return, by service, the first part that is running now but not in the plan *after*."""
        parts = list(list_parts(after))
        serving = {part for part, instance in parts if self._is_serving(after, part, instance)}
        first_instances = dict(reversed(parts))
        missing: dict[str, tuple[Part, Primitive]] = {}
        for part in self._running:
            if part not in serving and part in first_instances:
                missing.setdefault(part.service, (part, first_instances[part]))
        return missing

    def _is_serving(self, after: WorkingSet, part: Part, instance: Primitive) -> bool:
        node = planned_node(part, instance)
        if not node or node in self._running.get(part, ()):
            return bool(node)
        # If a health check fails on all remaining nodes, the scheduler still places the service,
        # but clients cannot reach it.
        return (part, node) not in self._dead_links and not _is_placed_despite_failed_checks(
            after, instance
        )

    def _explain(self, explainer: Explainer, part: Part, instance: Primitive) -> Cause:
        id = part.primitive
        if not instance.managed:
            return Cause(id, f"{id} is not managed", f"pcsx why {id}")
        others = explainer.work.by_base_id.get(id, ())
        targets = (planned_node(part, other) for other in others if isinstance(other, Primitive))
        if check := next(filter(None, (self._dead_links.get((part, n)) for n in targets)), ""):
            nodes = sorted(node for dead, node in self._dead_links if dead == part)
            why = f"the health check {check} is failing on {listed(nodes)}"
            return Cause(id, why, f"pcsx resource check run {part.service}")
        if _is_placed_despite_failed_checks(explainer.work, instance):
            why = f"the health checks of {id} have failed on all other nodes"
            return Cause(id, why, f"pcsx why --failed {id}")
        if part.is_promoted:
            return Cause(id, f"no other instance of {id} can be promoted", f"pcsx why {id}")
        return find_cause(explainer, instance)

    def list_takeovers(self) -> tuple[list[TakeoverGroup], dict[str, list[str]]]:
        """Return the `takeovers` and the `members` of the forecast."""
        work = self.work
        candidates = Candidates(self.cib, self._wall)
        bars = _find_bars(work)
        available = {node.name for node in work.nodes if node.available and not node.is_bundle}

        services: dict[str, list[Part]] = {}
        for part in self._running:
            services.setdefault(part.service, []).append(part)

        services_by_nodes: dict[Placement, list[str]] = {}
        members: dict[str, list[str]] = {}
        for service, parts in services.items():
            top = candidates.work.by_id.get(service)
            if top is None or top.is_connection:
                continue

            ids = [*dict.fromkeys(part.primitive for part in parts)]
            if isinstance(top, Bundle):
                ids = []
                placed = [replica.container for replica in top.replicas[:1]]
            else:
                placed = [candidates.primitives[id] for id in ids]

            roles = [part for part in parts if part.is_promoted] or parts
            active_nodes = sorted({node for part in roles for node in self._running[part]})
            allowed = {node.name for rsc in placed for node in candidates.allowed_nodes(rsc)}
            allowed -= self._find_nodes_without_data(candidates, placed)
            barred = {name: bars[service, name] for name in available if (service, name) in bars}
            others = sorted(allowed & available - {*active_nodes})
            self.barred += (barred[name] for name in others if name in barred)
            standbys = [
                standby
                for standby in others
                if standby not in barred and (service, standby) not in self._too_small
            ]

            services_by_nodes.setdefault((tuple(active_nodes), tuple(standbys)), []).append(service)
            if ids != [service]:
                members[service] = ids
        return takeover_groups(services_by_nodes), members

    def _find_nodes_without_data(self, candidates: Candidates, placed: list[Primitive]) -> set[str]:
        """Return the nodes that cannot promote a volume that the primitives *placed* follow.

        A spare passes all checks, and so would hide a fault of the only real standby.
        """
        partners = (partner for rsc in placed for partner in candidates.colocated(rsc)[1:])
        volumes = {partner.base_id for partner in partners if partner.agent in VOLUME_AGENTS}
        return {
            node.name
            for node in self.work.nodes
            for id in volumes
            if (parse_score(node.attrs.get(f"master-{id}", "0")) or 0) <= 0
        }

    def list_dead_links(self) -> list[DeadLink]:
        """Return one failing network health check for each service and node that has any."""
        dead = {(part.service, node): check for (part, node), check in self._dead_links.items()}
        return [DeadLink(*place, check) for place, check in sorted(dead.items())]


def takeover_groups(services: Mapping[Placement, list[str]]) -> list[TakeoverGroup]:
    """Return the `takeovers` of a forecast for the *services* of each placement."""
    return [
        {"on": [*active_nodes], "standbys": [*standbys], "services": ids}
        for (active_nodes, standbys), ids in services.items()
    ]


def _schedule(cib: Cib, wall: datetime) -> WorkingSet:
    work = working_set(cib, wall)
    decide(work)
    return work


def _find_bars(work: WorkingSet) -> dict[tuple[str, str], BarredStandby]:
    """Return the faults for which the scheduler keeps a service off a node, by service and node."""
    bars = {}
    for why, id, node, facts in work.notes:
        is_unhealthy = why is Why.UNHEALTHY and score_of(str(facts[0])) <= -INFINITY
        if (is_unhealthy or why in FAILURES) and id in work.by_id:
            service = work.by_id[id].topmost.id
            bars[service, node] = BarredStandby(service, node, is_unhealthy)
    return bars


def _find_dead_links(cib: Cib, work: WorkingSet) -> dict[tuple[Part, str], str]:
    """Return the label of each failing network health check, by part and node."""
    dead: dict[tuple[Part, str], str] = {}
    labels: dict[str, str] = {}
    for constraint in work.cib.constraints:
        if not isinstance(constraint, LocationConstraint):
            continue
        attribute = check_attribute(constraint)
        nodes = [node for node in work.nodes if node.online and node.attrs.get(attribute) == FAILS]
        if not nodes:
            continue
        labels = labels or {entry.check.attribute: entry.check.label for entry in configured(cib)}
        for resource in resolve_names(work, (constraint.rsc,)):
            for primitive in resource.primitives():
                part = Part(resource.topmost.id, primitive.base_id, primitive.promotable)
                dead |= {(part, node.name): labels.get(attribute, attribute) for node in nodes}
    return dead


def _is_placed_despite_failed_checks(work: WorkingSet, instance: Primitive) -> bool:
    node = instance.assigned
    return node is not None and has_failed_checks_too_often(work, instance, node)


def _stays_failed(work: WorkingSet, primitive: Primitive) -> bool:
    """Return whether the scheduler tries no other node after a failed start of *primitive*."""
    on_fail_policies = {(op.on_fail or "").lower() for op in primitive.ops if op.name == "start"}
    if on_fail_policies & {"block", "stop", "ignore"}:
        return True
    is_unlimited = not 0 < primitive.migration_threshold < INFINITY
    return is_unlimited and not work.options.start_failure_is_fatal


def inject_node_loss(cib: Cib, work: WorkingSet, node: Node, *, is_fenced: bool) -> Cib:
    """Return *cib* after the loss of *node*, before or after it is fenced.

    Stopped instances of a promotable clone get a promotion score, because their agent would set one
    when it starts them.
    """
    scores = tuple(
        f"master-{id}=1@{other.name}"
        for id, instances in work.by_base_id.items()
        if isinstance(instances[0], Primitive) and instances[0].promotable
        if any(f"master-{id}" in scored.attrs for scored in work.nodes)
        for other in work.nodes
        if other.online and other is not node and not _is_active(work, id, other.name)
    )
    attributes = (*scores, *attributes_after_loss(work, node))

    # Use standby, because its connection resource would bring it online again.
    if node.is_pcmk_remote:
        events = InjectedEvents(attributes=(*attributes, f"standby=on@{node.name}"))
    elif is_fenced:
        events = InjectedEvents(nodes_down=(node.name,), attributes=attributes)
    else:
        events = InjectedEvents(nodes_failed=(node.name,), attributes=attributes)
    return inject_events(cib, events, work.wall, start_is_fatal=True).cib


def _is_active(work: WorkingSet, id: str, name: str) -> bool:
    return any(node.name == name for rsc in work.by_base_id.get(id, ()) for node in rsc.active)


def _with_bans(cib: Cib, work: WorkingSet, bans: Unfit) -> Cib:
    """Return *cib* with a ban for each start in *bans*, which has the effect of a failed start."""
    first_instances = ((rsc, node) for id, node in bans for rsc in work.by_base_id.get(id, ())[:1])
    return with_bans(
        cib,
        [
            (rsc.id if rsc.instance is None else rsc.top.id, node_name)
            for rsc, node_name in first_instances
        ],
    )


def find_failing_resource(work: WorkingSet, service: str, unfit: list[str]) -> str:
    """Return the resource in *unfit* that is part of *service*, or else one that stays down."""
    instances = [rsc for id in unfit for rsc in work.by_base_id.get(id, ())]
    own = (rsc for rsc in instances if rsc.topmost.id == service)
    stopped = (rsc for rsc in instances if rsc.assigned is None)
    return next((rsc.base_id for suspects in (own, stopped) for rsc in suspects), unfit[0])
