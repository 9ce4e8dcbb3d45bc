"""The DC's controller: decides when to schedule, runs transitions, fences and admits nodes.

`Controller` exists on every node, but acts only while its node is the DC: the leader of the log, or
the local DC of a partition without quorum. It reads the `ClusterState` and returns effects:
messages to send (`MulticastOrder`), log entries to commit (`CommitFact`), and scheduler jobs
(`PlanTransition`).

A *plan* is the transition that the scheduler computes, and a *run* is its execution. A *view* is an
agreed membership, a *boot* is one run of a node's daemon, and a *case* is a fencing request.

A change aborts all runs and is planned at once (`plan_requests.py`). Nothing waits for the
operations in flight: the new plan leaves their resources alone, and runs beside them (`runs.py`).
"""

from collections.abc import Callable, Iterator

from pcsx.catalog.tables import GUEST_AGENTS, SUCCESSORS
from pcsx.common.status_model import DcWait
from pcsx.daemon.controller.admissions import Admissions
from pcsx.daemon.controller.awaited_nodes import AwaitedNodes
from pcsx.daemon.controller.fencing_cases import FencingCases
from pcsx.daemon.controller.inherited_orders import InheritedOrders
from pcsx.daemon.controller.interlock import Interlock
from pcsx.daemon.controller.live_migrations import (
    moving,
    probe_migration_targets,
    with_target_stops_first,
    with_urgent_completion,
)
from pcsx.daemon.controller.operation_waits import SLOW_MS, slow_waits
from pcsx.daemon.controller.orders import order_of
from pcsx.daemon.controller.past_decisions import Decisions
from pcsx.daemon.controller.pending_removals import PendingRemovals
from pcsx.daemon.controller.plan_requests import PlanRequests
from pcsx.daemon.controller.repeated_transitions import RepeatedTransitions
from pcsx.daemon.controller.reprobes import Reprobes, has_reprobes
from pcsx.daemon.controller.runs import Runs
from pcsx.daemon.controller.scheduler_faults import SchedulerFaults
from pcsx.daemon.controller.unfenced_takeover import UnfencedTakeover
from pcsx.daemon.effects import PlanTransition
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import (
    ActionAnswered,
    CaseClosed,
    CaseOpened,
    ClaimsCommitted,
    ControllerEffect,
    ControllerEvent,
    ControllerIdle,
    FenceReported,
    MembershipChanged,
    OperationReported,
    ReplanNeeded,
)
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.node_states import PENDING
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.pe.explain.brief import needs_next_plan
from pcsx.pe.output import transition_lines
from pcsx.pe.probing.unknown import with_safe_orders
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.pe.transitions.run import busy_with
from pcsx.ring.port import Note, Priority
from pcsx.status.dc_waits import describe_waits, fencing_wait, plain_wait
from pcsx.values import Now, Tick


class Controller:
    """Plans, carries out transitions, and has nodes fenced, while this node is the DC.

    *executors* returns the nodes that can do a fencing action to a target, the best first.
    *last_contact_ms* returns when a node last had contact with a leader, if that is known.
    *lease_expiry_ms* returns by when a lost node's lease will have ended its boot, if it will.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        decisions: Decisions,
        executors: Callable[[int, str], list[int]],
        takeover: Takeover,
        last_contact_ms: Callable[[int], int | None] = lambda _node: None,
        lease_expiry_ms: Callable[[int], int | None] = lambda _node: None,
    ) -> None:
        self.cluster_state = cluster_state
        self.decisions = decisions
        self._term_and_quorum = (0, False)
        self.number = 0
        """The number of the newest transition."""

        self._plans = PlanRequests(cluster_state)
        self._delayed_until_ms = 0
        """The end of all delays of the next plan together; 0 if there is none."""
        self._delay_reason = ""

        self._admissions = Admissions(cluster_state, self._has_machine_stopped)
        self.takeover_waits = UnfencedTakeover(cluster_state, takeover)
        self.runs = Runs(
            cluster_state, decisions, self._plans, self._admissions, self.takeover_waits
        )
        self._inherited = InheritedOrders(cluster_state, self.runs.is_open)
        self._cases = FencingCases(cluster_state, executors, last_contact_ms)
        self._repeats = RepeatedTransitions()
        self._reprobes = Reprobes(cluster_state)
        self._removals = PendingRemovals(cluster_state)
        self.faults = SchedulerFaults(cluster_state)
        self._awaited = AwaitedNodes(cluster_state, self.takeover_waits, lease_expiry_ms)

        self.blocked: tuple[tuple[str, str], ...] = ()
        self.notices: tuple[str, ...] = ()
        self.at_rest = False
        """Whether all transitions have ended, and nothing is running or left to plan."""
        self._has_run = False
        """Whether a transition has begun since `ControllerIdle` was last returned."""
        self._last_step_ms = 0

    @property
    def deadline_ms(self) -> int | None:
        """Return when the controller needs its next `Tick`; None: never."""
        if not self.cluster_state.in_charge:
            return None
        moments = [*self.takeover_waits.end_times_ms()]
        if self._can_fence:
            moments += [*self._cases.deadlines_ms, *self.runs.fencing.deadlines_ms]
        if self._delayed_until_ms and self._can_plan:
            moments.append(self._delayed_until_ms)
        if self.runs or self._inherited.operations:
            status_ms = self._last_step_ms + SLOW_MS // 3
            moments += [*self.runs.deadlines_ms, self._inherited.deadline_ms, status_ms]
        if self.runs.interlock is not None:
            moments.append(self.runs.interlock.deadline_ms)
        if not self.is_planning:
            moments.append(self._plans.recheck_ms)
        return min((moment for moment in moments if moment is not None), default=None)

    @property
    def is_planning(self) -> bool:
        """Return whether the scheduler is running."""
        return self._plans.is_planning

    @property
    def waits_for(self) -> str:
        """Return what the controller is waiting for, as text for users; empty if nothing."""
        return describe_waits(self.waits)

    @property
    def waits(self) -> list[DcWait]:
        """Return everything that the controller is waiting for."""
        waits = [*map(fencing_wait, self.runs.fencing.wait_texts)]
        if self._plans.is_needed and self._delay_reason:
            waits.append(plain_wait(self._delay_reason))
        if self._repeats.text:
            waits.append(plain_wait(self._repeats.text))

        operations = (*self.runs.operations, *self._inherited.operations.values())
        return waits + slow_waits(operations, self._last_step_ms)

    @property
    def busy_resources(self) -> frozenset[str] | None:
        """Return the resources with unfinished actions; None if a new plan could affect any."""
        if self.at_rest:
            return frozenset()
        if self._plans.is_needed or self.is_planning:
            return None
        pairs = [*self.runs.busy, *moving(self.cluster_state)]
        for operation in self._inherited.operations.values():
            pairs += busy_with(operation.action)
        return frozenset(name.partition(":")[0] for name, _ in pairs) or None

    def order_of(self, action: GraphAction) -> ActionOrder:
        """Return the order for *action*, with this DC's term and newest transition number."""
        return order_of(action, self.cluster_state.order_term, self.number)

    def step(self, event: ControllerEvent, now: Now) -> list[ControllerEffect]:
        """Handle *event*; return the effects. Do nothing while another node is in charge."""
        self._last_step_ms = now.ms
        if not self.cluster_state.in_charge:
            if isinstance(event, FenceReported):
                self._cases.remember_success(event.node, event.result)
            self._reset()
            return []

        effects: list[ControllerEffect] = []
        term_and_quorum = (self.cluster_state.term, self.cluster_state.quorum.quorate)
        if term_and_quorum != self._term_and_quorum:
            # Proposals and orders from an earlier term, or before quorum changed, may never be
            # answered.
            self._reset()
            self._term_and_quorum = term_and_quorum

        is_new_dc = self.takeover_waits.began_ms is None
        if is_new_dc:
            self.takeover_waits.began_ms = now.ms
            self._plans.record_change(now, is_delayed=False)
            effects += probe_migration_targets(self.cluster_state)
            effects.append(Note("controller", f"acting as DC, term {self.cluster_state.term}"))

        self._take_evidence(event, now)
        if isinstance(event, OperationReported) and event.record.task == "stop":
            # The machine of a guest may be started again in this very step.
            effects += self._admissions.end_lost_guests(now)

        effects += self._handle(event, now)
        if is_new_dc or isinstance(event, ReplanNeeded | MembershipChanged | Planned):
            effects += self._reprobes.update_scopes(now)

        effects += self.runs.resume_committed(now)
        effects += self.runs.resume_throttled(now)
        effects += self._advance_interlock(now)
        effects += self._report_idle()
        effects += self._admissions.entries_to_commit(now, at_rest=self.at_rest)
        effects += self.runs.leaving.release_recorded(self.runs.may_disconnect)

        if self.runs.fencing.has_waiting and self._can_fence:
            effects += self.runs.apply(self.runs.fencing.resume(now), now)
        effects += self.takeover_waits.take_over(now)
        if self._can_fence:
            effects += self._cases.advance(now)
        return effects + self._start_planning(now)

    def _reset(self) -> None:
        """Clear all state that is valid only while this node is in charge."""
        if self.takeover_waits.began_ms is None:
            return
        self._delayed_until_ms = 0
        self.at_rest = False
        self._has_run = False
        for part in (
            self._plans,
            self.runs,
            self._inherited.operations,
            self._repeats,
            self._reprobes,
            self.faults,
            self.takeover_waits,
            self._cases,
            self._admissions,
            self._awaited,
        ):
            part.clear()

    @property
    def _can_fence(self) -> bool:
        return self.cluster_state.quorum.quorate and self.cluster_state.all_heard

    # --- the ownership record ---------------------------------------------------------------------

    def _take_evidence(self, event: ControllerEvent, now: Now) -> None:
        state = self.cluster_state
        runs = self.runs
        # Without quorum nothing can be committed, and only `unsafe-two-node` allows a start.
        if runs.interlock is None and state.quorum.quorate:
            runs.interlock = Interlock(state, runs.is_running, now)
        if runs.interlock is not None:
            runs.interlock.observe(event, now)

    def _has_machine_stopped(self, node: int) -> bool:
        return self.runs.interlock is not None and self.runs.interlock.has_machine_stopped(node)

    def _advance_interlock(self, now: Now) -> list[ControllerEffect]:
        if (interlock := self.runs.interlock) is None:
            return []
        is_busy = self.runs or self._plans.is_needed or self.is_planning
        effects = interlock.advance(now, is_idle=not is_busy)
        if interlock.held.is_plan_needed:
            interlock.held.is_plan_needed = False
            self._plans.follow_up()
        return effects

    # --- events -----------------------------------------------------------------------------------

    def _handle(self, event: ControllerEvent, now: Now) -> list[ControllerEffect]:
        match event:
            case ReplanNeeded():
                return self._on_replan_needed(event, now)
            case MembershipChanged():
                return self._on_membership_changed(event, now)
            case OperationReported(node, record):
                return [] if record.status == PENDING else self._on_result(node, record, now)
            case ActionAnswered():
                return self._on_answer(event, now)
            case CaseOpened(case):
                self.runs.fencing.on_case_opened(case)
                return []
            case CaseClosed(case):
                return self.runs.apply(self.runs.fencing.on_case_closed(case, now), now)
            case FenceReported(node, result):
                return [*self._cases.handle_result(node, result, now)]
            case ClaimsCommitted():
                return []
            case Planned():
                return self._on_planned(event, now)
            case Tick():
                return self._on_tick(now)

    def _replan(self, why: str, now: Now, *, paced: bool = False) -> list[ControllerEffect]:
        """Abort all runs because of a change, and request a plan for it."""
        self._plans.record_change(now, paced=paced)
        return self.runs.abort(why, now)

    def _on_replan_needed(self, event: ReplanNeeded, now: Now) -> list[ControllerEffect]:
        if not event.aborts:
            self._plans.follow_up(paced=event.paced)
            return []
        if event.anew:
            self.runs.fencing.backoff.clear()
            self._repeats.clear()
        probes = probe_migration_targets(self.cluster_state)
        return [*probes, *self._replan(event.why, now, paced=event.paced)]

    def _on_membership_changed(self, event: MembershipChanged, now: Now) -> list[ControllerEffect]:
        self._repeats.clear()
        self._reprobes.nodes_changed()
        self._cases.members_changed(now)
        if event.view:
            self._plans.has_view_changed = True
            self._inherited.operations.clear()  # a notification that was on its way is now void
        return [
            *probe_migration_targets(self.cluster_state),
            *self.runs.apply(self.runs.leaving.confirm_departures(), now),
            *self._replan(event.why, now),
            *self.runs.apply(self.runs.lost_orders(view=event.view), now),
        ]

    def _on_result(self, node: int, record: OpRecord, now: Now) -> list[ControllerEffect]:
        """Pass *record* to the run that has ordered it. Any other result causes a new plan."""
        id = (record.term, record.transition, record.action)
        self._reprobes.finish(*id)
        if self.runs.is_running(id):
            return self.runs.on_result(node, record, now)
        self._inherited.operations.pop((node, id), None)
        why = f"{record.key} on {self.cluster_state.name_of(node)} rc={record.rc}"
        return self._replan(why, now)

    def _on_answer(self, event: ActionAnswered, now: Now) -> list[ControllerEffect]:
        id = (event.term, event.transition, event.action)
        if event.is_unrecorded_probe:
            self._reprobes.finish(*id)
        if self.runs.is_running(id):
            return self.runs.on_answer(id, event.failure, now)
        if self._inherited.operations.pop((event.node, id), None) is not None:
            self._plans.follow_up()
        return []

    def _on_tick(self, now: Now) -> list[ControllerEffect]:
        effects = self.runs.tick(now)
        for operation in self._inherited.pop_overdue(now):
            effects += self._replan(f"{operation.text}: timed out waiting for the result", now)
        if self._plans.recheck_ms is not None and self._plans.recheck_ms <= now.ms:
            self._plans.recheck_ms = None
            self._plans.follow_up()
        return effects

    def _report_idle(self) -> list[ControllerIdle]:
        """Report that the cluster is idle, if the last transition has ended and none is to come."""
        if self.runs or self._inherited.operations or self._plans.is_outdated:
            self.at_rest = False
            return []
        if not self._has_run or self._plans.is_needed or self.is_planning or self.faults.failure:
            return []
        if self.runs.interlock is not None and self.runs.interlock.held.is_probing:
            return []
        self.at_rest = not any(moving(self.cluster_state))
        self._has_run = False
        if not self.at_rest:
            return []
        self._removals.record_idle()
        return [ControllerIdle()]

    # --- planning ---------------------------------------------------------------------------------

    @property
    def _can_plan(self) -> bool:
        """Return whether a plan is needed, and nothing but a timer can still delay it."""
        if not self._plans.is_needed or (self.is_planning and not self.faults.is_plan_obsolete):
            return False
        is_unsettled = self._admissions.is_unsettled or self.runs.fencing.is_unsettled
        state = self.cluster_state
        return not is_unsettled and state.all_heard and not state.stops_resources

    def _start_planning(self, now: Now) -> list[ControllerEffect]:
        if not self._can_plan:
            return []
        self._delayed_until_ms = self._planning_delay(now)
        if self._delayed_until_ms:
            return []
        self._plans.begin(now)
        self.faults.record_start()
        self.decisions.record_job(self._plans.job, now.wall)
        notifications = self._inherited.refresh(now)
        inherited = [operation.action for operation in self._inherited.operations.values()]
        pairs = [*self.runs.reserve(inherited), *moving(self.cluster_state)]
        pairs += [pair for action in inherited for pair in busy_with(action)]
        busy = tuple(dict.fromkeys(pairs))
        situation = self._reprobes.annotate(self.cluster_state.situation(), is_busy=bool(busy))
        situation = self._removals.annotate(situation, now)
        return [*notifications, PlanTransition(self._plans.job, situation, now.wall, busy)]

    def _planning_delay(self, now: Now) -> int:
        """Return until when the next plan must wait; 0 if it can begin now."""
        assert self.takeover_waits.began_ms is not None
        is_first = self._plans.began_ms < self.takeover_waits.began_ms
        until_ms, self._delay_reason = self._awaited.scheduling_delay(now, is_first=is_first)
        until_ms = max(until_ms, self._plans.earliest_ms(now), self._repeats.until_ms)
        if until_ms > now.ms:
            return until_ms

        # Encode the histories a few at a time. While some remain, plan in the next iteration of
        # the event loop.
        return now.ms if self.cluster_state.encode_some_histories() else 0

    def _on_planned(self, event: Planned, now: Now) -> list[ControllerEffect]:
        """Begin to run the scheduler's transition, unless it has failed or is outdated."""
        if event.job != self._plans.job or not self.is_planning:
            return []
        if event.transition is None:
            is_new = event.failure != self.faults.failure and bool(event.read)
            reported = self.faults.record_failure(event.failure)
            self._plans.record_failure(now, self.faults.retry_ms)
            self.at_rest = False
            if not is_new:
                return [*reported]
            return [*reported, *self.decisions.store_failure(event)]

        if not self._plans.accept(event.transition, now):
            return []
        if not self._reprobes.accept(event.transition, event.unmanaged):
            self._plans.follow_up()
            self.at_rest = False
            text = "probing the resources that may have been started or stopped manually"
            return [Note("controller", text)]

        transition = with_target_stops_first(event.transition, self.cluster_state)
        transition = with_safe_orders(with_urgent_completion(transition))
        last = self.cluster_state.last_transition
        self.number, stored = self.decisions.store_decision(event, after=last)
        self.blocked = transition.blocked
        self.notices = transition.notices
        self._has_run = True
        self._reprobes.begin(transition, self.cluster_state.order_term, self.number)

        effects: list[ControllerEffect] = [*stored, *self.faults.record_success(transition)]
        effects += self._describe(transition)
        was_repeating = self._repeats.text
        self._repeats.record_transition(transition, now)
        if self._repeats.text and not was_repeating:
            effects.append(Note("controller", self._repeats.text))

        is_partial = _is_partial(transition)
        return effects + self.runs.begin(self.number, transition, now, is_partial=is_partial)

    def _describe(self, transition: Transition) -> Iterator[Note]:
        """Yield the lines for the journal about a *transition* that is about to begin."""
        count = sum(1 for action in transition.actions if action.kind is not ActionKind.PSEUDO)
        if not count:
            return
        yield Note("controller", f"transition {self.number} actions={count}")
        started = {step.resource or "" for step in transition.actions if step.task == "start"}
        active = {
            self.cluster_state.name_of(id): [*filter(node.history.may_run, started)]
            for id, node in self.cluster_state.node_table.nodes.items()
        }
        for text, is_fencing in transition_lines.lines_of(transition, active):
            if is_fencing:
                yield Note("controller", text, Priority.WARNING, "fencing")
            else:
                yield Note("controller", text, Priority.NOTICE)


def _is_partial(transition: Transition) -> bool:
    """Return whether *transition* omits actions that can be planned only with its results."""
    # A guest whose history is deleted for its new agent counts as stopped until it is probed.
    successors = GUEST_AGENTS.intersection(SUCCESSORS.values())
    hands_over_guest = any(
        action.task in ("delete", "lrm_delete") and action.agent in successors
        for action in transition.actions
    )
    return hands_over_guest or has_reprobes(transition) or needs_next_plan(transition)
