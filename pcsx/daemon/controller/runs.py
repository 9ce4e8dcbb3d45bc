"""Runs transitions: starts their actions, and applies the results.

Any number of runs can be in progress. They never work on related resources, because each plan
leaves out what the earlier runs are `busy` with (`pe/transitions/waiting.py`). When one of these
runs is done with a resource, a follow-up plan supplies the actions that were left out. It aborts
nothing: otherwise two clones could interrupt each other's notifications forever.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from pcsx.agents.outcome import plain
from pcsx.cib.state.status import WAITS_FOR_STORAGE
from pcsx.daemon.controller.admissions import Admissions
from pcsx.daemon.controller.fencing_cases import FencingActions, FencingStep
from pcsx.daemon.controller.interlock import Clearance, Interlock
from pcsx.daemon.controller.leaving_nodes import LeavingNodes
from pcsx.daemon.controller.live_migrations import was_sent_to
from pcsx.daemon.controller.operation_waits import RunningOperation
from pcsx.daemon.controller.orders import failure_deletions, member_of, order_of, target_of
from pcsx.daemon.controller.past_decisions import Decisions
from pcsx.daemon.controller.plan_requests import PlanRequests
from pcsx.daemon.controller.post_notifications import PostNotifications
from pcsx.daemon.controller.unfenced_takeover import UnfencedTakeover
from pcsx.daemon.ports.controller import (
    ControllerEffect,
    MulticastOrder,
    ReplanNeeded,
    RunProgress,
    RunStep,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.messages import CleanupRequested, Orders
from pcsx.daemon.state.records import ActionOrder, OpRecord, OrderId
from pcsx.pe.transition import Busy, GraphAction, Transition
from pcsx.pe.transitions.run import (
    Abort,
    ActionConfirmed,
    ClusterLoad,
    Fail,
    Perform,
    Postpone,
    Retry,
    RunBegins,
    RunEvent,
    Skip,
    TransitionRun,
    migration_nodes,
)
from pcsx.ring.port import Note, Priority
from pcsx.values import Now, Tick

_USES_STORAGE: Final = ("start", "stop", "promote", "demote", "reload", "cancel")
"""The tasks that wait for suspended storage. Its monitor must go on, to report the end."""


class _Run(TransitionRun):
    """The run of this DC's transition *number*."""

    def __init__(self, number: int, transition: Transition, load: ClusterLoad) -> None:
        super().__init__(transition, load)
        self.number = number
        self.notifications = PostNotifications(self.actions)
        self.ordered: dict[int, tuple[int, int]] = {}
        """For each ordered action, the node that executes it and that node's boot."""
        self.awaited = 0
        """The size of `busy` when a plan last had to leave it alone; 0 if none has."""
        self.uncommitted: list[int] = []
        """The actions that are postponed until their claims are committed."""
        self.has_held_actions = False


class Runs:
    """The transitions in progress. Their failures and follow-ups go to *plans*."""

    def __init__(
        self,
        cluster_state: ClusterState,
        decisions: Decisions,
        plans: PlanRequests,
        admissions: Admissions,
        takeover_waits: UnfencedTakeover,
    ) -> None:
        self._cluster_state = cluster_state
        self._decisions = decisions
        self._plans = plans
        self._takeover_waits = takeover_waits
        self._runs: dict[int, _Run] = {}
        """The runs by their number."""
        self._load = ClusterLoad()
        self._inherited_migrations: list[str | None] = []
        self.fencing = FencingActions(cluster_state, self._has_postponed)
        self.leaving = LeavingNodes(cluster_state, admissions)
        self.interlock: Interlock | None = None
        """None without quorum."""

    def __len__(self) -> int:
        """Return the number of runs."""
        return len(self._runs)

    @property
    def deadlines_ms(self) -> list[int]:
        """Return when the next action of each run times out, or stops waiting for a commit."""
        moments = [run.deadline_ms for run in self._runs.values()]
        if self.interlock is not None and any(run.uncommitted for run in self._runs.values()):
            moments.append(self.interlock.wait_until_ms)
        return [moment for moment in moments if moment is not None]

    @property
    def operations(self) -> Iterator[RunningOperation]:
        """Yield the running actions, except fencing."""
        for run in self._runs.values():
            for id, lost_ms in run.in_flight.items():
                if (action := run.actions[id]).task != "stonith":
                    limit_ms = action.timeout_ms + run.transition.cluster_delay_ms
                    yield RunningOperation(action, lost_ms - limit_ms)

    def is_open(self, id: OrderId) -> bool:
        """Return whether a run is waiting for the result of an order, or may still send it."""
        term, number, action = id
        run = self._runs.get(number)
        return run is not None and term == self._cluster_state.order_term and action in run.open

    def is_running(self, id: OrderId) -> bool:
        """Return whether a run is waiting for the result of an order."""
        _, number, action = id
        return self.is_open(id) and action in self._runs[number].in_flight

    def may_disconnect(self) -> bool:
        """Return whether a run, or the next plan, may still stop a remote node's connection."""
        if self._plans.is_needed or self._plans.is_planning:
            return True
        return any(
            self._cluster_state.is_standalone_remote(name)
            for run in self._runs.values()
            for resource_and_node in run.busy
            for name in resource_and_node
        )

    def _has_postponed(self) -> bool:
        return any(run.postponed for run in self._runs.values())

    def clear(self) -> None:
        """Drop all runs, because their orders may never be answered."""
        for run in self._runs.values():
            run.over = True
            self._forget_ended_actions(run)
        self._runs.clear()
        self._load = ClusterLoad()
        self._inherited_migrations = []
        self.fencing.clear()
        self.interlock = None

    def reserve(self, inherited: Iterable[GraphAction]) -> list[Busy]:
        """Return what the next plan must leave alone, and request a follow-up when any is free.

        The migrations among the *inherited* actions count toward the limit until the next call.
        """
        self._load.migrations.subtract(self._inherited_migrations)
        self._inherited_migrations = [node for move in inherited for node in migration_nodes(move)]
        self._load.migrations.update(self._inherited_migrations)
        self._load.migrations_ended += 1
        for run in self._runs.values():
            run.awaited = len(run.busy)
        return self.busy

    @property
    def busy(self) -> list[Busy]:
        """Return what the runs are acting on, or may still act on."""
        return [pair for run in self._runs.values() for pair in run.busy]

    # --- events -----------------------------------------------------------------------------------

    def begin(
        self, number: int, transition: Transition, now: Now, *, is_partial: bool
    ) -> list[ControllerEffect]:
        """Begin to run *transition*. If it *is_partial*, its results lead to further actions."""
        self._runs[number] = run = _Run(number, transition, self._load)
        run.awaited = len(run.busy) if is_partial else 0
        if self.interlock is not None:
            self.interlock.begin(number, transition.actions)
        return self._advance(run, RunBegins(), now)

    def abort(self, why: str, now: Now) -> list[ControllerEffect]:
        """Abort all runs, because the cluster is no longer as they were planned for."""
        return self.apply((RunStep(run, Abort(why)) for run in list(self._runs.values())), now)

    def tick(self, now: Now) -> list[ControllerEffect]:
        """Fail the actions that have timed out."""
        return self.apply((RunStep(run, Tick()) for run in list(self._runs.values())), now)

    def resume_throttled(self, now: Now) -> list[ControllerEffect]:
        """Start the actions for which other runs have made room, those of the newest run first."""
        runs = [run for run in reversed(self._runs.values()) if run.is_throttled]
        return self.apply((RunStep(run, Tick()) for run in runs), now)

    def resume_committed(self, now: Now) -> list[ControllerEffect]:
        """Check the actions that wait for a commit again, once it is done or overdue."""
        if self.interlock is None or now.ms < (self.interlock.wait_until_ms or 0):
            return []
        effects: list[ControllerEffect] = []
        for run in [run for run in self._runs.values() if run.uncommitted]:
            actions = run.uncommitted
            run.uncommitted = []
            effects += self._advance_all(run, [*map(Retry, actions)], now)
        return effects

    def apply(self, steps: Iterable[FencingStep], now: Now) -> list[ControllerEffect]:
        """Apply each of *steps* before the next is generated, because it may end a run."""
        effects: list[ControllerEffect] = []
        for step in steps:
            match step:
                case RunStep(run, event):
                    assert isinstance(run, _Run)
                    effects += self._advance(run, event, now)
                case ReplanNeeded(why):
                    self._plans.record_change(now)
                    effects += self.abort(why, now)
                case _:
                    effects.append(step)
        return effects

    def on_result(self, node: int, record: OpRecord, now: Now) -> list[ControllerEffect]:
        """Confirm or fail the running action of *record*."""
        run = self._runs[record.transition]
        action = run.actions[record.action]
        expected_rc = action.target_rc if action.target_rc is not None else record.target_rc
        is_expected = record.status == 0 and plain(record.rc) == expected_rc
        if action.is_probe and was_sent_to(self._cluster_state, node, record.resource):
            is_expected = False  # the plan assumed that the resource is still on the source
        if is_expected or action.task == "notify":
            return self._advance(run, ActionConfirmed(action.id), now)
        if action.is_probe:
            # A probe that found an unexpected state is done, but the actions that follow it assume
            # that the resource was not running. So first abort the run, then confirm the probe.
            finding = f"{record.key} on {self._cluster_state.name_of(node)} found rc={record.rc}"
            confirmation = RunStep(run, ActionConfirmed(action.id))
            return self.apply((ReplanNeeded(finding), confirmation), now)
        return self._advance(run, Fail(action.id, f"rc={record.rc} {record.reason}".strip()), now)

    def on_answer(self, id: OrderId, failure: str, now: Now) -> list[ControllerEffect]:
        """Confirm the running action *id*, or fail it if its node has declined it."""
        _, number, action = id
        run = self._runs[number]
        if failure == "STALE" and not self._cluster_state.quorum.quorate:
            return self._advance(run, Postpone(action), now)  # a new plan would be declined too
        if failure == "STALE":
            # The node does not see the leader's lease yet. The next Raft heartbeat brings it.
            self._plans.pause(now, self._cluster_state.config.timers.beat_ms)
        return self._advance(
            run, Fail(action, failure) if failure else ActionConfirmed(action), now
        )

    def lost_orders(self, *, view: bool) -> Iterator[RunStep]:
        """Fail the actions whose node has left or restarted, because no answer will come.

        After a change of the *view* all actions fail, even those on this node: orders that were not
        delivered in the last view are void, and each node's first status reports the outcome of the
        others. Those that are still running become `InheritedOrders`.
        """
        for run in list(self._runs.values()):
            for action in [id for id in run.in_flight if id in run.ordered]:
                node, boot = run.ordered[action]
                state = self._cluster_state.node_table.nodes.get(node)
                if view or state is None or not state.present or state.boot.counter != boot:
                    why = f"{self._cluster_state.name_of(node)} was lost, or the membership changed"
                    yield RunStep(run, Fail(action, why))

    # --- one run ----------------------------------------------------------------------------------

    def _advance(self, run: _Run, event: RunEvent, now: Now) -> list[ControllerEffect]:
        return self._advance_all(run, [event], now)

    def _advance_all(self, run: _Run, events: list[RunEvent], now: Now) -> list[ControllerEffect]:
        """Pass *events* to *run*, and start the actions that can follow."""
        if run.over:
            return []

        effects: list[ControllerEffect] = []
        orders: dict[int, list[ActionOrder]] = {}
        failures = len(run.failed)
        while events:
            for effect in run.step(events.pop(0), now):
                if isinstance(effect, Perform):
                    steps = self._perform(run, effect.action, orders, now)
                    events += [step.event for step in steps if isinstance(step, RunStep)]
                    effects += [step for step in steps if not isinstance(step, RunStep)]

        state = self._cluster_state
        for node, node_orders in sorted(orders.items()):
            assert state.view is not None, "orders without a view"
            message = Orders(state.order_term, state.view.id, node, tuple(node_orders))
            effects.append(MulticastOrder(message))

        self._forget_ended_actions(run)
        if run.over:
            effects += self._finish(run)

        # Plan again once this run frees a resource that the last plan had to leave alone.
        if run.awaited and (run.over or len(run.busy) < run.awaited):
            run.awaited = len(run.busy)
            self._plans.follow_up(paced=bool(self._runs))
        if run.aborted and len(run.failed) > failures:
            # A failure can concern all resources, as with `on-fail=standby`.
            self._plans.record_change(now, is_delayed=False)
            effects += self.abort(run.aborted, now)
        return effects

    def _perform(
        self, run: _Run, action: GraphAction, orders: dict[int, list[ActionOrder]], now: Now
    ) -> list[ControllerEffect | RunStep]:
        """Begin *action*: add it to its node's *orders*, or return what else it takes."""
        state = self._cluster_state
        member = member_of(action, state)
        target = target_of(action, state)
        text = "fence" if action.task == "stonith" else f"{action.task} {action.resource or ''} on"
        progress = RunProgress(f"{text} {action.node}", run.done_count, run.total_count)
        confirmed = RunStep(run, ActionConfirmed(action.id))

        if action.task == "stonith":
            return [progress, *self.fencing.begin(run, action, target, now)]
        if member is None:
            return [progress, RunStep(run, Fail(action.id, f"node {action.node} does not exist"))]
        if action.router and target not in state.node_table.nodes:
            why = f"the state of {action.node} is unknown"
            return [progress, RunStep(run, Fail(action.id, why))]
        if run.aborted and action.task == "migrate_from" and member.id not in state.members:
            return [progress, RunStep(run, Fail(action.id, f"{action.node} was lost"))]

        if action.is_probe and self._takeover_waits.may_run_unprobed(member.id, action.resource):
            return [progress, RunStep(run, Postpone(action.id))]
        # A held node is offline, and the services that it left running are not touched.
        if state.is_held(member.id) or action.task == "maintenance_nodes":
            return [progress, confirmed]

        # The end of the wait changes an attribute, and so leads to a new plan.
        if self._waits_for_storage(action, target):
            return [progress, RunStep(run, Postpone(action.id))]

        match action.task:
            case "do_shutdown":
                return [progress, *self.leaving.begin(run, action.id, member.id, now)]
            case "clear_failcount":
                deletions = failure_deletions(action, target, state)
                return [progress, *map(MulticastOrder, deletions), confirmed]
            case "lrm_delete" if not state.node_table.nodes[member.id].present:
                # The node is offline, so the members delete its shutdown lock themselves.
                cleanup = CleanupRequested(member.id, action.resource or "", refresh=True)
                return [progress, MulticastOrder(cleanup), confirmed]

        if (refusal := self._check_ownership(run, action, now)) is not None:
            return [RunStep(run, refusal)]
        orders.setdefault(member.id, []).append(order_of(action, state.order_term, run.number))
        run.ordered[action.id] = (target, state.node_table.nodes[target].boot.counter)
        return [progress, *run.notifications.announce_after(action.id, run.number, state)]

    def _waits_for_storage(self, action: GraphAction, target: int) -> bool:
        """Return whether *action* would hang, because the storage of its resource is suspended."""
        state = self._cluster_state
        node = state.node_table.nodes.get(target)
        # Without quorum, the other nodes may be about to take over, so no stop may wait.
        if node is None or not state.quorum.quorate or action.task not in _USES_STORAGE:
            return False
        waiting = node.attributes.get(WAITS_FOR_STORAGE, "").split()
        return (action.resource or "").partition(":")[0] in waiting

    def _check_ownership(self, run: _Run, action: GraphAction, now: Now) -> Postpone | Skip | None:
        """Return what becomes of *action* if the interlock does not allow it now."""
        if self.interlock is None:
            return None
        match self.interlock.check(action, run.number, now):
            case Clearance.GRANTED:
                return None
            case Clearance.AWAITS_COMMIT:
                run.uncommitted.append(action.id)
                return Postpone(action.id)
            case Clearance.HELD:
                run.has_held_actions = True
                return Skip(action.id)

    def _forget_ended_actions(self, run: _Run) -> None:
        self.fencing.forget(run)
        self.leaving.forget(run)

    def _finish(self, run: _Run) -> list[ControllerEffect]:
        """Remove *run*, which has ended, and record how."""
        del self._runs[run.number]
        if self.interlock is not None:
            self.interlock.end(run.number)
        if any(run.actions[id].task == "stonith" for id in run.done):
            # Fencing erases a node's history. Its resources that the plan had to leave alone,
            # because they were blocked or the node was in maintenance, can now be recovered.
            self._plans.follow_up()
        unfinished = len(run.actions) - len(run.done)
        blocked = f"{unfinished} actions were blocked and could not run" if unfinished else ""
        outcome = run.aborted or blocked
        effects: list[ControllerEffect] = [*self._decisions.store_outcome(run.number, outcome)]
        text = f"transition {run.number} " + (f"stopped: {outcome}" if outcome else "complete")
        if run.aborted or not blocked:
            return [*effects, Note("controller", text)] if run.actions else effects
        # A plan for a held action would repeat the notifications before it without end.
        if run.done_count and not run.has_held_actions:
            self._plans.follow_up()  # the completed actions may have broken the ordering loop
        return [*effects, Note("controller", text, Priority.WARNING)]
