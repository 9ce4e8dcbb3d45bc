"""Connects this node's fencer to the rest of the cluster.

The replicated log records the fencing *cases* (numbered requests to fence a node), and the DC
assigns each to a member. This module passes such orders to the `Fencer`, and its results to the
other members and the log. A case applies to one *boot*, that is, one run of the target's daemon.

The survivor of a two-node cluster has no quorum and fences under the *solo rule* instead
(`solo_fencing.py`); that is connected here too. It may continue alone once the log has accepted a
*proof*: an entry which records that its partner's boot was fenced.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import devices_of
from pcsx.daemon.effects import Effect, Kill, LoadAgent, Spawn
from pcsx.daemon.fencing.case_json import fencing_of
from pcsx.daemon.fencing.fencer import (
    CancelFencing,
    FenceDone,
    Fencer,
    FencerEvent,
    FenceTarget,
    HandOverFencing,
)
from pcsx.daemon.fencing.interrupted_reboots import InterruptedReboots
from pcsx.daemon.fencing.level_patterns import LevelPatterns
from pcsx.daemon.fencing.pair import Pair
from pcsx.daemon.fencing.power_poll import PollPower
from pcsx.daemon.fencing.silent_nodes import SilentNodes
from pcsx.daemon.fencing.solo_fencing import SoloEffect
from pcsx.daemon.fencing.switch_on import CASE as SWITCH_ON
from pcsx.daemon.fencing.unattended_nodes import UnattendedNodes
from pcsx.daemon.fencing.unfencing import unfencers
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort, ProposalCallback, ReplyCallback
from pcsx.daemon.ports.part import (
    FencingEnded,
    MemberPart,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import messages
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import FenceClosed, FencedAlone
from pcsx.daemon.state.messages import FenceResult
from pcsx.daemon.state.sbd_readers import SbdReaders
from pcsx.ring import port
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Reach
from pcsx.values import Now, earlier


class MemberFencing(MemberPart):
    """Connects this node's fencer to the log, the view and the solo rule."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        fencer: Fencer,
        pair: Pair,
        proposals: Proposals,
        member_port: MemberPort,
        job_ids: Callable[[EventHandler], Iterator[int]],
    ) -> None:
        self._cluster_state = cluster_state
        self._ring = ring
        self._member_port = member_port
        self._proposals = proposals
        self.fencer = fencer
        self.pair = pair
        fencer.known.sbd_readers = SbdReaders(cluster_state)

        self._results: dict[int, FenceResult] = {}
        """Results of the cases that this node carried out, until the log has closed the cases."""
        self._waiters: dict[int, list[ReplyCallback]] = {}

        self.silent = SilentNodes(cluster_state, ring, fencer, proposals, member_port, fences=self)
        self._interrupted_reboots = InterruptedReboots(cluster_state, fencer, proposals)
        self._unattended = UnattendedNodes(
            cluster_state, fencer, proposals, member_port, self.silent.is_querier_for
        )
        self._patterns = LevelPatterns(cluster_state, fencer.known, job_ids)
        self.asked: dict[int, tuple[str, list[ReplyCallback]]] = {}
        """By target, the action that is being proposed to the log, and the clients that wait for
        it.
        """

    @property
    def results(self) -> tuple[FenceResult, ...]:
        """Return the results of this node's cases that the log has not closed."""
        return tuple(result for _, result in sorted(self._results.items()))

    @property
    def deadline_ms(self) -> int | None:
        """Return when `after_event` must be called again, even if no event arrives."""
        due_ms = earlier(self._interrupted_reboots.deadline_ms, self._patterns.deadline_ms)
        return earlier(self.pair.deadline_ms(), earlier(due_ms, self._unattended.deadline_ms))

    def tick(self, now: Now) -> list[Effect]:
        """Mark the timers that are due. The work is done in `after_event`."""
        self._unattended.tick(now)
        return []

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of orders to fence, of closed cases, and of returning nodes."""
        return {
            messages.FenceOrder: self.order,
            FencingEnded: self._on_case_closed,
            StatusStored: self._on_node_status,
        }

    def read_settings(self, cib: Cib) -> None:
        """Pass the devices of *cib* to the fencer, and tell the ring whether fencing is enabled."""
        self.fencer.known.load_lazily(partial(devices_of, cib))
        self._ring.require_fencing(self._cluster_state.fencing)

    def executors(self, target: int, action: str) -> list[int]:
        """Return the members that could do *action* to *target*, those with a device first.

        A node does not fence itself, but it may have to unfence itself. A member that is being
        fenced comes last, as it could lose its power before it has switched the target on again.
        """
        name = self._cluster_state.name_of(target)
        devices = set(self.fencer.known.devices_on_any_node(name))
        if not devices:
            return []
        configured = [device for id in devices if (device := self.fencer.known.devices.get(id))]

        # A node is ruled out only if it is banned from all of the devices.
        banned_nodes = set[str]()
        if configured:
            banned_nodes = set.intersection(*(set(device.banned) for device in configured))

        is_ready = self.fencer.is_ready(name)

        being_fenced = self._cluster_state.ledger.being_fenced

        def preference(id: int) -> tuple[bool, bool, bool, int]:
            # A node that just entered the view has not reported its devices yet.
            node_state = self._cluster_state.node_table.nodes.get(id)
            has_device = node_state is not None and bool(devices & set(node_state.devices))
            is_prepared = is_ready and id == self._cluster_state.me
            return (id in being_fenced, not is_prepared, not has_device, id)

        candidates = [
            id
            for id in self._cluster_state.members
            if id != target and self._cluster_state.name_of(id) not in banned_nodes
        ]
        candidates.sort(key=preference)
        if action == "on" and target in self._cluster_state.members:
            return unfencers(self.fencer.known, devices, target, candidates)
        return candidates

    def has_heartbeats(self, case: int, target: str) -> bool:
        """Return whether heartbeats still arrive from the boot of *target* that *case* must end."""
        node = self._cluster_state.config.named(target)
        record = self._cluster_state.ledger.fencings.get(case)
        reach = self._cluster_state.reach.get(node.id) if node is not None else None
        if record is None or reach is None or reach.reach is not Reach.UP:
            return False
        return reach.boot.counter <= record.boot

    def later_boot(self, case: int, target: str) -> int:
        """Return the new boot counter if the lost *target* of *case* has restarted, or else 0."""
        record = self._cluster_state.ledger.fencings.get(case)
        lost = (record.target, record.boot) if record is not None and record.lost else None
        if self.pair.solo.owns(case):
            lost = self._ring.log.solo.target
        reach = self._cluster_state.reach.get(self._cluster_state.id_of(target))
        if lost is None or reach is None or reach.reach is not Reach.UP:
            return 0
        _, lost_boot = lost
        return reach.boot.counter if reach.boot.counter > lost_boot else 0

    def is_peer_fencing(self, case: int, target: str) -> bool:
        """Return whether another member may be fencing *target*, for this or an earlier case.

        A member that has rejoined may still be carrying out an order from before it was lost. Only
        its first status report shows that, so the answer is True until all members have reported.
        Cases of the solo rule, which have negative numbers, do not wait for the target's report,
        only for those of the other (non-voting) members.
        """
        cluster_state = self._cluster_state
        if case >= 0 and not cluster_state.all_heard:
            return True
        node = cluster_state.id_of(target)
        for id in cluster_state.members:
            if id == cluster_state.me or (case < 0 and id == node):
                continue
            node_state = cluster_state.node_table.nodes.get(id)
            if node_state is None or not node_state.present:
                return True
            records = map(cluster_state.ledger.fencings.get, node_state.fencing)
            if any(record is not None and record.target == node for record in records):
                return True
        return False

    def _on_node_status(self, status: StatusStored, now: Now) -> list[Effect]:
        """Cancel this node's cases against a lost node that has reported its status again."""
        effects: list[Effect] = []
        for case in self._cluster_state.ledger.open_cases():
            if case.lost and case.target == status.node and case.case in self.fencer.cases:
                effects += self.cancel_case(case.case, now)
        return effects

    def cancel_case(self, case: int, now: Now) -> list[Effect]:
        """Cancel *case*, unless its agent has already been called."""
        return self.step(CancelFencing(case), now)

    def order(self, order: messages.FenceOrder, now: Now) -> list[Effect]:
        """Carry out a case if this node was ordered to, or else give it up to the node that was."""
        if order.executor != self._cluster_state.me:
            return self.step(HandOverFencing(order.case), now)
        if order.target == self._cluster_state.name and order.action != "on":
            return []  # `member/watchdog_keeper.py` resets this machine
        if (result := self._results.get(order.case)) is not None:
            # The DC that repeats the order was not in charge yet when the result was reported.
            return self._member_port.multicast(result, now)

        case = self._cluster_state.ledger.fencings.get(order.case)
        target = self._cluster_state.config.named(order.target)
        # The target was to be fenced only because it was lost, and it has rejoined since.
        if (
            case is not None
            and target is not None
            and case.lost
            and self._cluster_state.is_online(target.id)
            and self._cluster_state.reaches(target.id) is not Reach.DOWN
        ):
            return self._member_port.multicast(FenceResult(order.case, False, "void", "", 0), now)

        boot = case.boot if case is not None else 0
        if target is not None:
            is_member = target.id in self._cluster_state.members
        else:
            remote = self._cluster_state.node_table.nodes.get(
                self._cluster_state.id_of(order.target)
            )
            is_member = remote is not None and remote.present

        fence = FenceTarget(
            case=order.case,
            target=order.target,
            action=order.action,
            timeout_ms=order.timeout_ms,
            delay_ms=order.delay_ms,
            term=order.term,
            boot=boot,
            is_member=is_member,
        )
        return self.step(self._clear_boot_unless_down(fence), now)

    def _clear_boot_unless_down(self, fence: FenceTarget) -> FenceTarget:
        """Return *fence* with boot 0 unless its target is down.

        The fencer then ignores power reports, which may be about another machine.
        """
        is_silent = (
            self._cluster_state.reaches(self._cluster_state.id_of(fence.target)) is Reach.DOWN
        )
        return fence if is_silent else replace(fence, boot=0)

    def step(self, event: FencerEvent, now: Now) -> list[Effect]:
        """Pass *event* to the fencer, and carry out its effects."""
        effects: list[Effect] = []
        for effect in self.fencer.step(event, now):
            match effect:
                # Requests without a log entry have negative numbers; see `POWER_ON_CASE_MAX`.
                case FenceDone(case) if case == SWITCH_ON:
                    effects += self.pair.on_power_on_result(effect, now)
                case FenceDone(case) if case < SWITCH_ON:
                    effects += self._interrupted_reboots.on_power_on_result(effect, now)
                case FenceDone(case) if self.pair.solo.owns(case):
                    effects += self.apply_solo_effects(self.pair.solo.step(effect, now), now)
                case FenceDone(case, ok, reason, device, took_ms):
                    result = FenceResult(case, ok, reason, device, took_ms)
                    effects += self._announce_result(result, now)
                case Spawn() | LoadAgent() | Kill() | port.Note():
                    effects.append(effect)
        return effects

    def _announce_result(self, result: FenceResult, now: Now) -> list[Effect]:
        """Report how a case of the log has ended, and keep a success until the log has it."""
        record = self._cluster_state.ledger.fencings.get(result.case)
        if result.ok and (record is None or not record.verdict):
            self._results[result.case] = result

        effects = list(self._member_port.multicast(result, now))
        # The lost node may be the coordinator that would have to order that message.
        if self.silent.is_early(result.case):
            report = dc.FenceReported(self._cluster_state.me, result)
            effects += self._member_port.control(report, now)

        if result.ok:
            effects += self._prove_by_case(result, now)
        return effects

    def _prove_by_case(self, result: FenceResult, now: Now) -> list[Effect]:
        """Submit a successful case as proof for the solo rule, as a lone node cannot commit it."""
        case = self._cluster_state.ledger.fencings.get(result.case)
        is_open_power_off = case is not None and not case.verdict and case.action != "on"
        if case is None or not is_open_power_off or self._ring.log.solo.partner != case.target:
            return []
        fact = FenceClosed(
            case=case.case,
            verdict="done",
            reason=result.reason,
            device=result.device,
            executor=self._cluster_state.me,
            took_ms=result.took_ms,
            wall_s=now.wall_s,
        )
        return self._proposals.prove(case.target, case.boot, fact, lambda _, __: [], now)

    def wait_for_case(self, case: int, answer: ReplyCallback) -> None:
        """Call *answer* with the result of *case* once it is closed."""
        self._waiters.setdefault(case, []).append(answer)

    def _on_case_closed(self, ended: FencingEnded, now: Now) -> list[Effect]:
        """Handle a case that the log has closed."""
        number = ended.case
        self._results.pop(number, None)
        case = self._cluster_state.ledger.fencings.get(number)
        if case is None:
            return []
        self._interrupted_reboots.on_case_closed(case, now)
        effects: list[Effect] = []
        if number in self.fencer.cases:
            # The case was closed by another proof while it waited here, and the target may be up
            # again.
            effects += self.cancel_case(number, now)
        if case.verdict == "done" and case.action != "on" and self._cluster_state.leading:
            effects += self._proposals.refuse(case.target, case.boot, now)
        effects += self._drop_closed_cases(now)
        for answer in self._waiters.pop(number, ()):
            effects += answer(fencing_of(case, self._cluster_state), True)
        return effects + self._member_port.control(dc.CaseClosed(number), now)

    def _drop_closed_cases(self, now: Now) -> list[Effect]:
        """Drop the cases that the log closed together with another one for the same node."""
        effects: list[Effect] = []
        fencings = self._cluster_state.ledger.fencings
        for number in [n for n in self.fencer.cases if n in fencings and fencings[n].verdict]:
            effects += self.cancel_case(number, now)
        for number in [n for n in self._waiters if n in fencings and fencings[n].verdict]:
            for answer in self._waiters.pop(number):
                effects += answer(fencing_of(fencings[number], self._cluster_state), True)
        return effects

    # --- the solo rule ----------------------------------------------------------------------------

    def after_event(self, now: Now) -> list[Effect]:
        """Run the checks that follow each event: power, interrupted reboots, the solo rule."""
        effects = self._patterns.refresh_matches(now) + self.silent.check_power(now)
        for effect in self._interrupted_reboots.power_on_targets(now):
            effects += self.step(effect, now) if isinstance(effect, FenceTarget) else [effect]
        if self.pair.is_solo_rule_active:
            effects += self._run_solo_rule(now)
        effects += self._unattended.check_power(now)
        polled = frozenset((*self.pair.nodes_to_poll, *self._unattended.polled))
        if polled != self.fencer.poll.targets:
            effects += self.step(PollPower(polled), now)
        return effects

    def _run_solo_rule(self, now: Now) -> list[Effect]:
        solo_effects = self.pair.solo.step(self.pair.gather_inputs(now), now)
        return self.apply_solo_effects([*solo_effects, *self.pair.power_on_if_needed(now)], now)

    def apply_solo_effects(self, solo_effects: list[SoloEffect], now: Now) -> list[Effect]:
        """Carry out the effects of the solo rule."""
        effects: list[Effect] = []
        for effect in solo_effects:
            match effect:
                case port.RecordFenceIntent():
                    effects += self._member_port.step_ring(effect, now)
                case FenceTarget():
                    effects += self.step(self._clear_boot_unless_down(effect), now)
                case CancelFencing():
                    effects += self.step(effect, now)
                case port.FenceProof():
                    proven = self.pair.solo.proven
                    assert proven is not None
                    by = f"the surviving node {self._cluster_state.name}"
                    effects += self.prove(self.pair.log_entry(proven, by=by), now)
                case port.Note():
                    effects.append(effect)
        return effects

    def prove(
        self, fact: FencedAlone, now: Now, callback: ProposalCallback | None = None
    ) -> list[Effect]:
        """Propose *fact* as proof of fencing. If the log accepts it, this node continues alone."""

        def on_proposed(answer: port.Proposed, later: Now) -> list[Effect]:
            effects = self.apply_solo_effects(self.pair.solo.step(answer, later), later)
            if answer.refusal:
                effects.append(
                    port.Note("solo", f"the fencing confirmation was rejected: {answer.refusal}")
                )
            return effects + (callback(answer, later) if callback is not None else [])

        return self._proposals.prove(fact.target, fact.boot, fact, on_proposed, now)
