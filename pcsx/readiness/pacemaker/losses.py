"""Simulate the loss of each node as Pacemaker meets it.

The node is lost, but not fenced yet. One transition fences it and recovers its resources, and
Pacemaker does not plan again merely because the fencing has succeeded. A start that is known to
fail is run, and so is whatever Pacemaker does about that failure: it stops the resource, and fences
the node if that fails too.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from enum import Enum, auto
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.objects.document import Document
from pcsx.common.readiness_model import DownService, LossForecast
from pcsx.pe.model import Bundle, Node, Primitive, WorkingSet
from pcsx.pe.read.working_set import read, working_set
from pcsx.pe.schedule import decide
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.simulation.whatif import without_histories
from pcsx.pe.transition import ActionKind, Transition
from pcsx.readiness.causes import Cause
from pcsx.readiness.forecast import (
    LossForecaster,
    find_failing_resource,
    inject_node_loss,
    plan_losses,
)
from pcsx.readiness.parts import Part, list_parts, planned_node

_TRANSITIONS_MAX: Final = 8
"""How many failing transitions are followed. Some settings make Pacemaker retry for ever."""


class StartError(Enum):
    """How the start of a resource would fail on a node."""

    GENERIC = auto()
    NOT_CONFIGURED = auto()
    NO_AGENT = auto()
    """Without its agent, the resource cannot be stopped either."""


_EXIT_CODES: Final = {StartError.GENERIC: 1, StartError.NO_AGENT: 5, StartError.NOT_CONFIGURED: 6}

type StartErrors = Mapping[tuple[str, str], StartError]
"""The faults by primitive and node."""
type Progress = Callable[[str, int, int], None]
"""Receives the node whose loss is simulated next, its number, and the number of nodes."""


class PlannedMove(NamedTuple):
    """A *service* that would be started or promoted on a *node* where it is not so now."""

    service: str
    node: str
    is_promotion: bool


class Casualty(NamedTuple):
    """A healthy *node* that Pacemaker fences during a failover, because *resource* fails there."""

    node: str
    resource: str
    has_failed_stop: bool

    @property
    def text(self) -> str:
        """The fencing and its cause, as a clause."""
        failure = "can neither start nor stop" if self.has_failed_stop else "cannot start"
        return f"{self.node} is fenced too, because {self.resource} {failure} there"


class DetailedForecast(NamedTuple):
    """A *forecast*, and *work*, the scheduled present state."""

    forecast: LossForecast
    work: WorkingSet
    moves: Mapping[str, list[PlannedMove]]
    casualties: Mapping[str, list[Casualty]]
    """These two are by the node that is lost."""


def simulate_losses(
    cib: Cib, work: WorkingSet, faults: StartErrors, progress: Progress | None
) -> DetailedForecast:
    """Return what Pacemaker does after the loss of each node. *work* is *cib* after scheduling."""
    planner = _PacemakerForecaster(cib, work, faults, progress)
    return DetailedForecast(plan_losses(planner), work, planner.moves, planner.casualties)


class _Failure(NamedTuple):
    """The failed *task* of the primitive *resource* on a *node*."""

    resource: str
    task: str
    node: str


class _Recovery(NamedTuple):
    """The last *plan* after a loss, and why services stay down (*causes*)."""

    plan: WorkingSet
    causes: dict[str, Cause]
    moves: list[PlannedMove]
    casualties: list[Casualty]


class _PacemakerForecaster(LossForecaster):
    """Also fills `moves` and `casualties`, both by the node that is lost."""

    def __init__(
        self, cib: Cib, work: WorkingSet, faults: StartErrors, progress: Progress | None
    ) -> None:
        super().__init__(cib, work, faults.keys())
        self._faults = faults
        self._progress = progress
        self._lost = ""
        """The name of the node whose loss is being planned."""
        self._failures: list[_Failure] = []
        """The operations that have failed since that loss."""
        self._without_histories = without_histories(work.cib.cib)
        self.moves: dict[str, list[PlannedMove]] = {}
        self.casualties: dict[str, list[Casualty]] = {}

    def plan_loss(self, lost: Node) -> list[DownService]:
        """Report the progress, and return the services that stay down without *lost*."""
        if self._progress is not None:
            self._progress(lost.name, self.hosts.index(lost) + 1, len(self.hosts))
        self._lost = lost.name
        return super().plan_loss(lost)

    def _find_causes(self, lost: Node) -> dict[str, Cause]:
        first = self._recover(lost, is_fenced=False)
        recoveries = [first]
        causes = first.causes

        # Any other event, such as a new promotion score, makes Pacemaker plan again after the
        # fencing. That matters if the first plan has left something down, or had a choice.
        is_tight = self._unfit or self.work.options.placement_strategy != "default"
        if (causes or is_tight) and not lost.is_pcmk_remote:
            second = self._recover(lost, is_fenced=True)
            recoveries.append(second)
            causes = self._merge_causes(first.causes, second.causes, lost)

        self._record_full_nodes(recoveries[-1].plan, lost, causes)
        for recovery in reversed(recoveries):
            self._record_successors(recovery.plan, lost)
        self.casualties[lost.name] = first.casualties or recoveries[-1].casualties

        # Where both plans move a service, the first one usually runs.
        settled = {move.service for move in first.moves} | causes.keys()
        later = [move for move in recoveries[-1].moves if move.service not in settled]
        self.moves[lost.name] = first.moves + later
        return causes

    def _merge_causes(
        self, before: dict[str, Cause], after: dict[str, Cause], lost: Node
    ) -> dict[str, Cause]:
        """Return what stays down, given the plans from *before* and *after* the fencing."""
        # A node's maintenance no longer protects its resources once it has been fenced. But
        # nothing starts a new transition then, so the second plan may be many minutes away.
        if lost.in_maintenance:
            return before
        return {**before, **after} if self._depends_on_choice else after

    def _recover(self, lost: Node, *, is_fenced: bool) -> _Recovery:
        """Follow Pacemaker from the loss of *lost* to a transition in which nothing fails."""
        self._failures = []
        plan = read(self._read_after_loss(lost, is_fenced=is_fenced), self._wall)
        transition = decide(plan)
        causes = self._explain_missing(plan) | self._find_abandoned(plan, lost)

        casualties: list[Casualty] = []
        if self._list_failures(transition):
            cib = inject_node_loss(self.cib, self.work, lost, is_fenced=is_fenced)
            plan, casualties = self._run_failures(cib, plan, transition)
            for service in self._missing_parts(plan):
                causes.setdefault(service, _blame(plan, service, self._failures, casualties))

        return _Recovery(plan, causes, [*dict.fromkeys(self._list_moves(plan))], casualties)

    def _run_failures(
        self, cib: Cib, plan: WorkingSet, transition: Transition
    ) -> tuple[WorkingSet, list[Casualty]]:
        """Run *transition* and those that its failures cause; return the plan that follows them."""
        casualties: dict[str, Casualty] = {}
        for _ in range(_TRANSITIONS_MAX):
            failures = self._list_failures(transition)
            if not failures:
                break
            self._failures += failures.values()

            done = carry_out(cib, transition, wall=self._wall, failures=[*failures], aborts=False)
            cib = done.cib
            plan = working_set(cib, self._wall, sanitized=True)
            transition = decide(plan)
            casualties = {**_find_casualties(plan, self._failures), **casualties}
        return plan, [*casualties.values()]

    def _read_after_loss(self, lost: Node, *, is_fenced: bool) -> Document:
        """Return the CIB after the loss of *lost*.

        It shares the configuration and the histories, which are slow to copy and to read again.
        """
        present = self.work.cib
        histories = {state.uname: state.lrm for state in present.states}
        if is_fenced:
            histories.pop(lost.name, None)

        changed = inject_node_loss(self._without_histories, self.work, lost, is_fenced=is_fenced)
        states = Document(changed).states
        return present.narrowed(
            states=tuple(replace(state, lrm=histories.get(state.uname)) for state in states)
        )

    def _list_failures(self, transition: Transition) -> dict[str, _Failure]:
        """Return the operations of *transition* that would fail, by their text for `carry_out`."""
        failures = {}
        for action in transition.actions:
            resource = (action.resource or "").partition(":")[0]
            node = action.node or ""
            fault = self._faults.get((resource, node))
            if fault is None or action.kind is not ActionKind.RSC:
                continue
            if action.task == "start" or (action.task == "stop" and fault is StartError.NO_AGENT):
                spec = f"{action.resource}_{action.task}_0@{node}={_EXIT_CODES[fault]}"
                failures[spec] = _Failure(resource, action.task, node)
        return failures

    def _find_abandoned(self, plan: WorkingSet, lost: Node) -> dict[str, Cause]:
        """Return the services that are down because Pacemaker leaves them on the node *lost*."""
        causes = {}
        if lost.in_maintenance:
            why = f"{lost.name} is in maintenance, so Pacemaker does not recover its resources"
            command = f"pcsx node unmaintenance {lost.name}"
            for service, (part, _) in self._missing_parts(plan).items():
                if lost.name in self._running[part]:
                    causes[service] = Cause(part.primitive, why, command)
        return causes

    def _is_serving(self, after: WorkingSet, part: Part, instance: Primitive) -> bool:
        node = planned_node(part, instance)
        # An unmanaged resource counts as active where it was last seen, even on a lost node, and
        # so does one that is blocked after a failed start.
        if node == self._lost or (part.primitive, "start", node) in self._failures:
            return False
        return super()._is_serving(after, part, instance)

    def _list_moves(self, after: WorkingSet) -> Iterator[PlannedMove]:
        for part, instance in list_parts(after):
            node = planned_node(part, instance)
            is_new = part in self._running and node not in self._running[part]
            if is_new and self._is_serving(after, part, instance):
                yield PlannedMove(part.service, node, part.is_promoted)

        # The service in a bundle stays on its bundle node when the container moves.
        for bundle in (top for top in after.resources if isinstance(top, Bundle)):
            for container in (replica.container for replica in bundle.replicas):
                before = self.work.by_id.get(container.id)
                host = container.assigned
                if before and before.active and host and host.name != before.active[0].name:
                    yield PlannedMove(bundle.id, host.name, is_promotion=False)


def _find_casualties(plan: WorkingSet, failures: list[_Failure]) -> dict[str, Casualty]:
    """Return the nodes that *plan* fences for one of the *failures*. The last failure counts."""
    unclean = {node.name for node in plan.nodes if node.unclean}
    return {
        node: Casualty(node, resource, has_failed_stop=task == "stop")
        for resource, task, node in failures
        if node in unclean
    }


def _blame(
    plan: WorkingSet, service: str, failures: list[_Failure], casualties: list[Casualty]
) -> Cause:
    """Return which of the *failures* leaves *service* down in *plan*."""
    if casualties:
        return Cause(casualties[0].resource, casualties[0].text, "pcsx cluster check")

    resource = find_failing_resource(plan, service, [failure.resource for failure in failures])
    for failure in failures:
        if (failure.resource, failure.task) == (resource, "stop"):
            why = f"{resource} can neither start nor stop on {failure.node}, and is blocked"
            return Cause(resource, why, "pcsx cluster check")
    # The reason stays empty here; `verdict` takes it from the node's start checks.
    return Cause(resource, "", "")
