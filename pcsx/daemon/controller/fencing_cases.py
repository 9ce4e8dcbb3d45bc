"""The DC's side of fencing: from a transition's fence action to a committed result.

A *case* is a numbered request to fence one *boot* (run of the daemon) of a node. Its *intent* is
committed to the replicated log before any device is called, so that a new DC can continue it.
`FencingActions` opens a case for each fence action, and completes the action when the case is
closed as `done`, `failed` or `void` (no longer needed).

`FencingCases` assigns each open case to a member that can fence the target, its *executor*. If that
member fails, is lost or does not respond in time, the next one is tried, and finally the target
itself: a member is ordered to reset itself, and a lost node's watchdog lease is left to expire.

A case is `lost` if its target is fenced for being unreachable; it becomes void if the target
returns in time. A target that still responds is fenced for a *cause*, such as a failed stop. It is
a *broken standby* if it, and not the resource, is at fault (`state/broken_standbys.py`).
"""

from collections.abc import Callable, Iterator
from dataclasses import field, replace
from typing import Final

from pcsx.cib.nodes.fencing import devices_of
from pcsx.common.lean import dataclass
from pcsx.daemon.controller.failed_resources import cause_of, must_wait, standby_failure
from pcsx.daemon.controller.fencing_backoff import FencingBackoff
from pcsx.daemon.ports.controller import CommitFact, MulticastOrder, ReplanNeeded, RunStep
from pcsx.daemon.state.broken_standbys import StandbyFailed
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.failure_fencings import FencingCause
from pcsx.daemon.state.lease_records import LEASE_DEVICE
from pcsx.daemon.state.ledger import FenceClosed, FenceIntent, Fencing
from pcsx.daemon.state.messages import CEDED, AttributesChanged, FenceOrder, FenceResult
from pcsx.daemon.state.sbd_readers import SbdReaders
from pcsx.daemon.state.takeover_wait import watchdog_deadline_ms
from pcsx.pe.transition import GraphAction
from pcsx.pe.transitions.run import ActionConfirmed, Fail, Postpone, TransitionRun
from pcsx.ring.port import Note, ViewId
from pcsx.ring.quorum import longest_keep_ms
from pcsx.ring.transport.frames import Boot, Reach
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now, parse_duration_ms

type CaseEffect = MulticastOrder | CommitFact | Note
type FencingStep = CaseEffect | RunStep | ReplanNeeded
"""An effect, the result of a transition's action, or a request for a new transition."""

RECHECK_MS: Final = 200
"""How often a case that waits for another one is checked again, in ms."""


class FencingActions:
    """The fencing actions of the running transitions, from their start to their end.

    *has_postponed* returns whether a transition has an action that cannot be done now.
    """

    def __init__(self, cluster_state: ClusterState, has_postponed: Callable[[], bool]) -> None:
        self._cluster_state = cluster_state
        self._has_postponed = has_postponed
        self.backoff = FencingBackoff()
        self._waiting: dict[int, list[tuple[TransitionRun, GraphAction]]] = {}
        """For each target, the actions that wait until it is fenced, each with its run."""
        self._proposed_targets: set[int] = set()
        """Targets whose intent is proposed and not yet committed."""

    @property
    def is_unsettled(self) -> bool:
        """Return whether an intent is proposed and not yet committed."""
        return bool(self._proposed_targets)

    @property
    def has_waiting(self) -> bool:
        """Return whether any action waits for a fencing."""
        return bool(self._waiting)

    @property
    def deadlines_ms(self) -> list[int]:
        """Return when each fencing that has failed is tried again."""
        return [self.backoff.until_ms(target) for target in self._targets_in_backoff()]

    @property
    def wait_texts(self) -> list[str]:
        """Return a text for users about each fencing that waits after a failure."""
        return [
            self.backoff.wait_text(id, self._cluster_state.name_of(id))
            for id in self._targets_in_backoff()
        ]

    def _targets_in_backoff(self) -> list[int]:
        """Return the nodes that must be fenced, but whose fencing waits after a failure."""
        open_cases = {case.target for case in self._cluster_state.ledger.open_cases()}
        return [id for id in sorted(self._waiting) if id not in open_cases | self._proposed_targets]

    def forget(self, run: TransitionRun) -> None:
        """Forget the actions of *run* that have timed out, or all of them if the run has ended."""
        for target, waiting in list(self._waiting.items()):
            waiting[:] = [
                (owner, action)
                for owner, action in waiting
                if owner is not run or (action.id in run.in_flight and not run.over)
            ]
            if not waiting:
                del self._waiting[target]

    def clear(self) -> None:
        """Forget the proposed intents, which may never be answered."""
        self._proposed_targets.clear()

    def begin(
        self, run: TransitionRun, action: GraphAction, target: int, now: Now
    ) -> list[CommitFact | RunStep]:
        """Make *action* wait for a case against *target*, which is 0 if it has been removed."""
        state = self._cluster_state
        if not target or not state.quorum.quorate:
            return [RunStep(run, Postpone(action.id))]
        if _fence_action(action) != "on" and state.is_clean_down(target):
            return [RunStep(run, ActionConfirmed(action.id))]
        self._waiting.setdefault(target, []).append((run, action))
        if target not in state.members:
            self.backoff.note_absence(target)
        return [] if self.backoff.is_delayed(target, now) else self._propose_case(target, now)

    def _propose_case(self, target: int, now: Now) -> list[CommitFact | RunStep]:
        """Commit the intent to fence *target*, unless that is done or under way."""
        run, action = self._waiting[target][0]
        state = self._cluster_state
        fence_action = _fence_action(action)
        if state.ledger.open_case(target) is not None or target in self._proposed_targets:
            return []

        cause = cause_of(run.transition, target, state, now) if fence_action != "on" else None
        # A responsive node is not fenced during another fencing, or while quorum depends on it.
        if cause is not None and must_wait(cause, state, self._proposed_targets):
            return [RunStep(run, Postpone(action.id)) for run, action in self._waiting.pop(target)]

        node_state = state.node_table.nodes.get(target)
        boot = state.newest_boot(target)
        # The limit includes a margin of 20%.
        limit_ms = (run.transition.fencing_timeout_ms + SbdReaders(state).limit_ms) * 12 // 10
        lost = node_state is None or not node_state.present
        origin = cluster_author(state.name)
        wall_s = now.wall_s
        delay_ms = parse_duration_ms(action.meta_value("priority-fencing-delay", "")) or 0

        self._proposed_targets.add(target)
        broken = standby_failure(cause, state) if cause is not None else None
        if broken is not None and broken.is_repeated:
            fence_action = "off"  # after a reboot it would only be fenced again
        intent = FenceIntent(
            target,
            boot,
            action=fence_action,
            limit_ms=limit_ms,
            lost=lost,
            by=origin,
            wall_s=wall_s,
            delay_ms=delay_ms,
        )
        return [*map(CommitFact, _reasons(cause, broken)), CommitFact(intent)]

    def on_case_opened(self, number: int) -> None:
        """Note that the intent of case *number* is committed."""
        self._proposed_targets.discard(self._cluster_state.ledger.fencings[number].target)

    def resume(self, now: Now) -> Iterator[FencingStep]:
        """Retry the fencing of nodes whose backoff has expired, or end it in an aborted run."""
        for target in self._targets_in_backoff():
            if not (waiting := self._waiting.get(target)):
                continue
            first_run, _ = waiting[0]
            if first_run.aborted:
                for run, action in self._waiting.pop(target):
                    yield RunStep(run, Postpone(action.id))
            elif not self.backoff.is_delayed(target, now):
                yield from self._propose_case(target, now)

    def on_case_closed(self, number: int, now: Now) -> Iterator[FencingStep]:
        """End the actions that waited for case *number*, which the log has closed."""
        state = self._cluster_state
        case = state.ledger.fencings[number]
        verdict = "cancelled" if case.verdict == "void" else case.verdict
        reason = f": {case.reason}" if case.reason else ""
        text = f"fencing of {state.name_of(case.target)} {verdict}{reason}"
        if case.device == LEASE_DEVICE:
            text = f"the lease of {state.name_of(case.target)} has expired"
        yield Note("controller", text, code=f"fencing:{case.verdict}")

        # A case that unfences a node does not complete an action that fences it, and vice versa.
        waiting = self._waiting.pop(case.target, [])
        is_on = case.action == "on"
        ended = [entry for entry in waiting if (_fence_action(entry[1]) == "on") == is_on]
        if others := [entry for entry in waiting if (_fence_action(entry[1]) == "on") != is_on]:
            self._waiting[case.target] = others
            yield from self._propose_case(case.target, now)

        if case.verdict == "done":
            self.backoff.reset(case.target)
            if is_on and ended:
                _, first_action = ended[0]
                yield _unfencing_attributes(case.target, first_action, now)
        elif case.verdict == "failed":
            attempts_max = state.options.fencing_attempts_max
            is_member = case.target in state.members
            self.backoff.record_failure(
                case.target, case.reason, now, attempts_max=attempts_max, is_member=is_member
            )

        if self._has_postponed() or state.ledger.failure_fencings.kept_off:
            # Replan before a resource starts that has now reached its fencing limit.
            yield ReplanNeeded(text)

        is_done = case.verdict == "done" and (is_on or case.boot >= state.newest_boot(case.target))
        # Only `done` proves that the target is down, and only for the boots that the case names.
        # Confirming a void case, or one for an older boot, would start resources twice.
        for run, action in ended:
            yield RunStep(run, ActionConfirmed(action.id) if is_done else Fail(action.id, text))
        if not ended:
            yield ReplanNeeded(text)


def _reasons(
    cause: FencingCause | None, broken: StandbyFailed | None
) -> Iterator[FencingCause | StandbyFailed]:
    """Yield the log entries that say why a responsive node is fenced."""
    if cause is None:
        return
    # A broken standby must not count against the resource, which would be suspended everywhere.
    node_faults = broken.failures if broken is not None else ()
    counted = tuple(failure for failure in cause.failures if failure not in node_faults)
    if broken is not None:
        yield broken
    if counted:
        yield replace(cause, failures=counted)


def _fence_action(action: GraphAction) -> str:
    return action.meta_value("stonith_action", "reboot")


def _unfencing_attributes(target: int, action: GraphAction, now: Now) -> MulticastOrder:
    """Return the attributes that record with which devices *action* has unfenced *target*."""
    pairs = (
        ("#digests-all", action.meta_value("digests-all")),
        ("#digests-secure", action.meta_value("digests-secure")),
        ("#node-unfenced", str(now.wall_s)),
    )
    return MulticastOrder(AttributesChanged(target, pairs))


@dataclass(slots=True)
class _CaseProgress:
    """The DC's progress on an open case, which `advance` acts on again at *timeout_at_ms*."""

    executor: int
    """0 if nobody has the case: it awaits assignment, the watchdog, or the commit of its end."""
    timeout_at_ms: int
    boot: Boot | None = None
    """The executor's boot. A later boot knows nothing of the case."""
    tried: set[int] = field(default_factory=set)
    """The members that have been given the case. `_assign_executor` skips them."""
    reset_deadline_ms: int = 0
    """When the target's watchdog lease will have expired, in ms; 0: not waiting for that."""
    wait_began_ms: int = 0
    """When the wait for the watchdog began."""
    announced_in: ViewId | None = None
    """The view in which the executor was last announced to all members."""
    view: ViewId | None = None
    """The view in which the executor was last known to have the case."""


class FencingCases:
    """The open fencing cases, and which member carries out each.

    *executors* returns the nodes that can do a fencing action to a target, the best first.
    *last_contact_ms* returns when a node last had contact with a leader, if that is known.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        executors: Callable[[int, str], list[int]],
        last_contact_ms: Callable[[int], int | None] = lambda _node: None,
    ) -> None:
        self._cluster_state = cluster_state
        self._executors = executors
        self._last_contact_ms = last_contact_ms
        self._cases: dict[int, _CaseProgress] = {}
        self._early_successes: dict[int, tuple[int, FenceResult]] = {}
        """The successes that were reported before this node became the DC, by case."""

    @property
    def deadlines_ms(self) -> list[int]:
        """Return the time limit of each case."""
        return [case.timeout_at_ms for case in self._cases.values()]

    def clear(self) -> None:
        """Delete all cases, because another node is in charge now."""
        self._cases.clear()

    def remember_success(self, node: int, result: FenceResult) -> None:
        """Store a success, so that the target is not fenced again if this node becomes the DC."""
        fencings = self._cluster_state.ledger.fencings
        successes = dict(self._early_successes)
        if result.ok:
            successes[result.case] = (node, result)

        # Keep only those whose case is still open.
        self._early_successes = {
            number: success
            for number, success in successes.items()
            if number in fencings and not fencings[number].verdict
        }

    def advance(self, now: Now) -> list[CaseEffect]:
        """Make sure that each open case has an executor; drop the cases that the log closed.

        The log may close one case together with another one for the same node.

        A case without progress is new, or was opened by an earlier DC. A member whose status lists
        the case (`running_on`) keeps it; otherwise it is assigned, or is void if its lost target is
        back. A case with progress waits for its time limit, or for the target's watchdog.

        A closed case stays open here until that entry is committed. Its progress gets a new time
        limit meanwhile, so that the next call does not close or assign it again.
        """
        effects: list[CaseEffect] = []
        while self._early_successes:
            _, (node, result) = self._early_successes.popitem()
            effects += self.handle_result(node, result, now)

        still_open = self._cluster_state.ledger.open_cases()
        for closed in self._cases.keys() - {case.case for case in still_open}:
            del self._cases[closed]

        for case in still_open:
            effects += self._advance_case(case, now)
        return effects

    def _advance_case(self, case: Fencing, now: Now) -> list[CaseEffect]:
        cluster_state = self._cluster_state
        progress = self._cases.get(case.case)
        running_on = [
            id
            for id in cluster_state.members
            if case.case in cluster_state.node_table.nodes[id].fencing
        ]

        if progress is not None and progress.executor == case.target and case.action != "on":
            return self._await_own_reset(case, progress, now)

        if progress is not None and (
            self._has_new_boot(progress) or self._was_dropped(progress, running_on)
        ):
            # No result will come from this executor, but it may be assigned the case again.
            progress.tried.discard(progress.executor)
            if not running_on and case.lost and self._is_target_back(case):
                progress = None  # handled like a new case below, which closes it as void
            else:
                # reassigned below
                progress.executor = 0
                progress.timeout_at_ms = now.ms

        effects: list[CaseEffect] = []
        if self._is_target_removed(case):
            if progress is None or progress.timeout_at_ms <= now.ms:
                self._cases[case.case] = _CaseProgress(0, now.ms + case.limit_ms)
                effects.append(self._close_case(case, "void", "the node was removed", now))
            return effects
        if progress is None:
            return self._take_up_case(case, running_on, now)

        if progress.executor in running_on:
            effects += self._announce_executor(progress, case, running_on)
        if progress.reset_deadline_ms:
            effects += self._await_watchdog(case, progress, now)
        elif progress.timeout_at_ms <= now.ms:
            effects += self._replace_executor(case, progress, running_on, now)
        return effects

    def _take_up_case(self, case: Fencing, running_on: list[int], now: Now) -> list[CaseEffect]:
        """Adopt the executor of a case without progress, or else close or assign the case."""
        effects: list[CaseEffect] = []
        if running_on:
            self._cases[case.case] = progress = self._new_progress(running_on[0], case, now)
            effects += self._announce_executor(progress, case, running_on)
        elif case.lost and self._is_target_back(case):
            effects.append(
                self._close_case(case, "void", "the node is sending heartbeats again", now)
            )
            self._cases[case.case] = _CaseProgress(0, now.ms + case.limit_ms)
        else:
            self._cases[case.case] = progress = _CaseProgress(executor=0, timeout_at_ms=0)
            effects += self._assign_executor(case, progress, now)
        return effects

    def _replace_executor(
        self, case: Fencing, progress: _CaseProgress, running_on: list[int], now: Now
    ) -> list[CaseEffect]:
        """Hand a case whose time is up to a member that is carrying it out, or assign it again."""
        effects: list[CaseEffect] = []
        if running_on and progress.executor not in running_on:
            progress.executor = running_on[0]
            progress.boot = self._boot_of(running_on[0])
            progress.timeout_at_ms = now.ms + case.limit_ms
            effects += self._announce_executor(progress, case, running_on)
        else:
            if progress.executor:
                progress.tried.add(progress.executor)
            effects += self._assign_executor(case, progress, now, "timed out waiting for a result")
        return effects

    def _is_target_removed(self, case: Fencing) -> bool:
        """Return whether the target of *case* was removed from the cluster."""
        return not self._cluster_state.knows(case.target)

    def _is_target_back(self, case: Fencing) -> bool:
        """Return whether the target of *case* is in the view, and is no *ghost*.

        A ghost is still in the view with a boot that the log has recorded as ended.
        """
        node = self._cluster_state.node_table.nodes.get(case.target)
        return (
            node is not None
            and node.present
            and case.target in self._cluster_state.members
            and self._cluster_state.reaches(case.target) is not Reach.DOWN
            and not self._cluster_state.is_ghost(case.target)
        )

    def _new_progress(self, executor: int, case: Fencing, now: Now) -> _CaseProgress:
        boot = self._boot_of(executor)
        limit_ms = now.ms + case.limit_ms
        return _CaseProgress(executor, limit_ms, boot, {executor}, view=self._view_id)

    @property
    def _view_id(self) -> ViewId | None:
        return self._cluster_state.view.id if self._cluster_state.view is not None else None

    def _boot_of(self, node: int) -> Boot | None:
        node_state = self._cluster_state.node_table.nodes.get(node)
        return node_state.boot if node_state is not None else None

    def _has_new_boot(self, progress: _CaseProgress) -> bool:
        """Return whether the executor of a case is in the view with a new boot.

        It may have restarted between two views, so that no view was without it.
        """
        node_state = self._cluster_state.node_table.nodes.get(progress.executor)
        if node_state is None or not node_state.present or progress.boot is None:
            return False
        return node_state.boot != progress.boot

    def _was_dropped(self, progress: _CaseProgress, running_on: list[int]) -> bool:
        """Return whether the executor's status in this view has neither the case nor its result.

        Its report of a failure was then lost together with an earlier view.
        """
        view = self._cluster_state.view
        if (
            not progress.executor
            or progress.executor not in self._cluster_state.members
            or view is None
        ):
            return False
        return progress.view != view.id and progress.executor not in running_on

    def _announce_executor(
        self, progress: _CaseProgress, case: Fencing, running_on: list[int]
    ) -> list[CaseEffect]:
        """Remind all members, once per view, which of several executors keeps *case*.

        There are several when a lost executor returns with the case still running. It then kills
        its fence agent.
        """
        view = self._cluster_state.view
        if len(running_on) < 2 or view is None or progress.announced_in == view.id:
            return []
        progress.announced_in = view.id
        order = self._order(case, progress.executor)
        name = self._cluster_state.name_of(progress.executor)
        return [
            MulticastOrder(order),
            Note("controller", f"fencing request {case.case} is now assigned only to {name}"),
        ]

    def _order(self, case: Fencing, executor: int) -> FenceOrder:
        target = self._cluster_state.name_of(case.target)
        return FenceOrder(
            term=self._cluster_state.term,
            case=case.case,
            executor=executor,
            target=target,
            action=case.action,
            timeout_ms=case.limit_ms,
            delay_ms=case.delay_ms,
        )

    def _assign_executor(
        self, case: Fencing, progress: _CaseProgress, now: Now, why: str = ""
    ) -> list[CaseEffect]:
        """Assign *case* to the next executor, or else wait for the watchdog, or else fail it."""
        candidates = self._executors(case.target, case.action)
        if self._can_reset_itself(case):
            candidates = [*candidates, case.target]
        untried = [id for id in candidates if id not in progress.tried]

        # With no executor left, wait for the target's watchdog. The target keeps running for part
        # of this wait, so a shorter one would start its resources elsewhere too early.
        if not untried and (deadline_ms := self._reset_deadline_ms(case, now.ms)) is not None:
            progress.executor = 0
            progress.wait_began_ms = now.ms
            progress.reset_deadline_ms = progress.timeout_at_ms = deadline_ms
            wait_ms = deadline_ms - now.ms
            name = self._cluster_state.name_of(case.target)
            text = f"waiting up to {wait_ms} ms for the watchdog lease of {name} to expire"
            return [Note("controller", text)]

        if not untried:
            reason = why or "no online node has a fence device for it"
            progress.timeout_at_ms = now.ms + case.limit_ms
            return [self._close_case(case, "failed", reason, now)]

        executor = untried[0]
        if self._risks_mutual_fencing(case, executor):
            progress.executor = 0
            progress.timeout_at_ms = now.ms + RECHECK_MS
            return []

        progress.executor = executor
        progress.boot = self._boot_of(executor)
        progress.view = self._view_id
        progress.tried.add(executor)
        progress.timeout_at_ms = now.ms + case.limit_ms

        order = self._order(case, executor)
        target = self._cluster_state.name_of(case.target)
        executor_name = self._cluster_state.name_of(executor)
        note = (
            f"fencing request {case.case}: asking {executor_name} to fence {target} ({case.action})"
        )
        return [MulticastOrder(order), Note("controller", note)]

    def _can_reset_itself(self, case: Fencing) -> bool:
        """Return whether the target is a member that can be ordered to end the boot of *case*."""
        state = self._cluster_state
        if case.lost or case.action == "on" or case.target not in state.members:
            return False
        return case.boot == state.newest_boot(case.target) and state.can_reset_itself(case.target)

    def _await_own_reset(
        self, case: Fencing, progress: _CaseProgress, now: Now
    ) -> list[CaseEffect]:
        """Wait until the target, which was ordered to reset itself, is gone. It cannot report."""
        state = self._cluster_state
        is_same_member = case.target in state.members and not self._has_new_boot(progress)
        if is_same_member and now.ms < progress.timeout_at_ms:
            if progress.view == self._view_id:
                return []
            progress.view = self._view_id  # the order may have been lost with the last view
            return [MulticastOrder(self._order(case, case.target))]

        progress.executor = 0
        if self._has_restarted(case):
            return self._close_by_watchdog(case, progress, now)
        return self._assign_executor(case, progress, now, "it did not reset itself")

    def _has_restarted(self, case: Fencing) -> bool:
        """Return whether a target that was ordered to reset itself is back with a later boot.

        Its resources are probed again, so this does not rest on the reset having happened.
        """
        node = self._cluster_state.node_table.nodes.get(case.target)
        return not case.lost and node is not None and node.present and node.boot.counter > case.boot

    def _risks_mutual_fencing(self, case: Fencing, executor: int) -> bool:
        """Return whether *case* must wait, so that no two members power each other off.

        It waits for an earlier case that fences its *executor*, or that its target is carrying out.
        """
        if case.action == "on" or case.target not in self._cluster_state.members:
            return False
        return any(
            earlier.target == executor
            or (earlier.case in self._cases and self._cases[earlier.case].executor == case.target)
            for earlier in self._cluster_state.ledger.open_cases()
            if earlier.case < case.case and earlier.action != "on"
        )

    def _reset_deadline_ms(self, case: Fencing, began_ms: int) -> int | None:
        """Return when the target's services must have stopped; None if that is not certain.

        The wait began at *began_ms*. docs/internals/watchdogs.md explains why it is long enough.
        """
        state = self._cluster_state
        if case.action == "on" or case.target in state.members:
            return None
        if case.target in state.ledger.remotes.by_id:
            return None  # its watchdog does not depend on quorum

        # The target may have been a member again since the wait began.
        lost_ms = max(began_ms, state.lost_ms.get(case.target, 0))
        contact_ms = self._last_contact_ms(case.target)
        if contact_ms is None:
            contact_ms = lost_ms

        deadline_ms = watchdog_deadline_ms(
            state.watchdog_of(case.target),
            wanted_ms=devices_of(state.ledger.replica.cib).watchdog_ms(state.name_of(case.target)),
            keep_ms=longest_keep_ms(state.config),
            contact_ms=contact_ms,
        )
        if deadline_ms is None:
            return None

        # After an outage of the whole network, all leases have expired long ago. A node that is a
        # moment slower to return must not have its services moved, and its daemon restarted.
        return max(deadline_ms, lost_ms + state.config.timers.down_ms)

    def _await_watchdog(self, case: Fencing, progress: _CaseProgress, now: Now) -> list[CaseEffect]:
        """Close *case* once the target's lease has expired, or the target returns."""
        if self._has_restarted(case):
            return self._close_by_watchdog(case, progress, now)

        # Heartbeats are not enough. A node that a broken path keeps out of the view sends them too,
        # but it loses its lease and stops its services.
        if case.target in self._cluster_state.members:
            if not case.lost and not self._cluster_state.all_heard:
                progress.timeout_at_ms = now.ms + RECHECK_MS  # its status shows which boot it is
                return []

            progress.reset_deadline_ms = 0
            progress.timeout_at_ms = now.ms + case.limit_ms
            return [self._close_case(case, "void", "the node is sending heartbeats again", now)]
        if now.ms < progress.reset_deadline_ms:
            progress.timeout_at_ms = progress.reset_deadline_ms
            return []

        # The target may have returned so briefly that this was not called in between. That is
        # enough to renew its quorum, or to withdraw its watchdog.
        progress.reset_deadline_ms = 0
        deadline_ms = self._reset_deadline_ms(case, progress.wait_began_ms)
        if deadline_ms is None:
            return self._assign_executor(case, progress, now)
        if now.ms < deadline_ms:
            progress.reset_deadline_ms = progress.timeout_at_ms = deadline_ms
            return []
        return self._close_by_watchdog(case, progress, now)

    def _close_by_watchdog(
        self, case: Fencing, progress: _CaseProgress, now: Now
    ) -> list[CaseEffect]:
        progress.reset_deadline_ms = 0
        progress.timeout_at_ms = now.ms + case.limit_ms
        reason = "its watchdog lease has expired" if case.lost else "it was ordered to reset itself"
        result = FenceResult(case.case, True, reason, "watchdog", 0)
        return [self._close_case(case, "done", result.reason, now, result)]

    def _close_case(
        self, case: Fencing, verdict: str, reason: str, now: Now, result: FenceResult | None = None
    ) -> CommitFact:
        executor = self._cases[case.case].executor if case.case in self._cases else 0
        return CommitFact(
            FenceClosed(
                case=case.case,
                verdict=verdict,
                reason=reason,
                device=result.device if result is not None else "",
                executor=executor,
                took_ms=result.took_ms if result is not None else 0,
                wall_s=now.wall_s,
            )
        )

    def handle_result(self, node: int, result: FenceResult, now: Now) -> list[CaseEffect]:
        """Handle the *result* from *node*: close the case, or give it to another member.

        Its `reason` is a text for users, except for two codes: `CEDED`, and `void` if the executor
        has cancelled the case, as when the target is back.
        """
        case = self._cluster_state.ledger.fencings.get(result.case)
        if case is None or case.verdict:
            return []

        progress = self._cases.setdefault(case.case, self._new_progress(node, case, now))
        if result.reason == CEDED:  # it gave way to another executor, and has not failed
            progress.tried.discard(node)
        if (
            not result.ok
            and node != progress.executor
            and progress.executor in self._cluster_state.members
        ):
            return []  # the case has been reassigned since

        progress.boot = self._boot_of(node)
        progress.view = self._view_id
        progress.executor = node

        if result.ok:
            progress.timeout_at_ms = now.ms + case.limit_ms
            return [self._close_case(case, "done", result.reason, now, result)]
        if self._is_target_removed(case):
            return [self._close_case(case, "void", "the node was removed", now)]
        if result.reason == "void":
            return [
                self._close_case(case, "void", "the node is sending heartbeats again", now, result)
            ]
        return self._assign_executor(case, progress, now, result.reason)

    def members_changed(self, now: Now) -> None:
        """Expire the cases whose executor is lost, so that they are reassigned."""
        for case in self._cases.values():
            if case.executor and case.executor not in self._cluster_state.members:
                case.timeout_at_ms = now.ms
