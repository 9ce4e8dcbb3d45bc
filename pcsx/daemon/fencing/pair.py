"""What a node of a two-node cluster (a *pair*) knows about its partner.

Under the *solo rule*, the survivor of a pair may continue alone once it has fenced its partner.
`Pair` gathers the inputs for that from the cluster state, the ring and the fencer: whether the
partner is lost, and which node fences first (they take *turns* in a fence race). It decides
nothing. The Raft log determines which *boot* (run of the daemon) of the partner must be fenced, and
`SoloFencing` acts on it.
"""

from collections.abc import Iterable, Mapping

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fencing import priorities_of
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.common.lean import dataclass
from pcsx.daemon.executor.running import running_on
from pcsx.daemon.fencing.fence_race import (
    MARGIN_MS,
    SKEW_MS,
    RaceParticipant,
    Turns,
    timing_of,
    turns_of,
)
from pcsx.daemon.fencing.fencer import FenceDone, Fencer, FenceTarget
from pcsx.daemon.fencing.power_watch import Power
from pcsx.daemon.fencing.solo_fencing import ConfirmedFencing, SoloAttempt, SoloFencing, SoloInputs
from pcsx.daemon.fencing.switch_on import SwitchOn
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import FencedAlone, Fencing
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.solo_status import SoloStatus
from pcsx.ring.port import Note, SoloIntent
from pcsx.ring.quorum import has_quorum
from pcsx.ring.ring import Ring
from pcsx.ring.transport.frames import Reach, ReachReason
from pcsx.text.split_brain import force_new_advice
from pcsx.values import Now


@dataclass(frozen=True, slots=True)
class _Race:
    target: tuple[int, int]
    """The partner's id, and its boot that must be fenced."""
    turns: Turns
    partner_from_ms: int
    """The earliest time at which the other node may have sent its power-off request."""
    partner_turn_ms: int
    """The length of the other node's turn."""


class Pair:
    """The facts about the other node of a pair that the solo rule needs."""

    def __init__(
        self,
        cluster_state: ClusterState,
        ring: Ring,
        fencer: Fencer,
        intents: Iterable[SoloIntent] = (),
    ) -> None:
        self.solo = SoloFencing()
        self._switch_on = SwitchOn(intents)
        self._cluster_state = cluster_state
        self._ring = ring
        self._fencer = fencer
        self._stall_grace_until_ms = 0
        self._stall_overlap_until_ms = -1
        """Until when a loss that this node notices may have happened during its last stall."""
        self._last_inputs_ms = 0
        self._alone_since_ms = 0
        self._last_leader = 0
        self._race: _Race | None = None
        """The current race, fixed when the partner was lost: later changes are not known to both.
        """
        self._pending_power_off_until_ms = 0
        """Until when a power-off request from the other node's earlier race may take effect."""

    # --- notifications ---

    def record_stall(self, until_ms: int) -> None:
        """Record that this node stalled, and must not suspect its partner before *until_ms*."""
        self._stall_grace_until_ms = until_ms
        if until_ms:
            self._stall_overlap_until_ms = (
                until_ms + self._cluster_state.config.timers.down_ms + SKEW_MS
            )

    def view_changed(self, now: Now) -> None:
        """Record the time of a membership change, from which a missing partner is timed."""
        self._alone_since_ms = now.ms

    def record_leader(self, leader: int) -> None:
        """Store the last leader."""
        self._last_leader = leader or self._last_leader

    # --- inputs for the solo rule ---

    @property
    def is_solo_rule_active(self) -> bool:
        """Return whether the solo rule applies: the cluster is a pair, or work is unfinished."""
        is_busy = self.solo.is_active or self._race is not None or self._switch_on.is_needed
        return is_busy or bool(self._ring.log.solo.partner)

    def deadline_ms(self) -> int | None:
        """Return when the solo rule must be evaluated again, even if no event arrives."""
        if not self.is_solo_rule_active:
            return None
        due = [self.solo.deadline_ms, self._switch_on.deadline_ms]
        target = self._ring.log.solo.target
        if target is not None and self.solo.deadline_ms is None and not self.solo.is_active:
            lost_at_ms = max(self._lost_at_ms(target[0]) or 0, self._stall_grace_until_ms)
            # If the inputs were already gathered after that time, waiting longer changes nothing.
            due.append(lost_at_ms if lost_at_ms > self._last_inputs_ms else None)
        return min((moment for moment in due if moment is not None), default=None)

    def gather_inputs(self, now: Now) -> SoloInputs:
        """Return the current inputs for `SoloFencing`."""
        self._last_inputs_ms = now.ms
        target = self._ring.log.solo.target
        cib = self._cluster_state.ledger.replica.cib
        partner = target[0] if target is not None else self._ring.log.solo.partner
        name = self._cluster_state.name_of(partner) if partner else ""

        self._update_race(target, now)
        if target is None:
            return SoloInputs(None, name)

        assert self._race is not None
        action = cluster_options(cib).fencing_action
        lost_at_ms = self._lost_at_ms(partner)
        has_fence_device = cluster_options(cib).fencing_enabled and bool(
            self._fencer.known.candidates(name)
        )
        is_target_lost = (
            lost_at_ms is not None
            and now.ms >= lost_at_ms
            and now.ms >= self._stall_grace_until_ms
            # The partner may only have left our cluster, and still run services for Pacemaker.
            and not self._cluster_state.runs_pacemaker
        )

        return SoloInputs(
            target,
            name,
            is_target_lost=is_target_lost,
            has_fence_device=has_fence_device,
            delay_ms=self._delay_ms(self._race, now),
            schedule=self._race.turns.schedule,
            action=action,
            timeout_ms=self._fencer.limit_ms(name, action),
            has_no_power=bool(self._fencer.level_without_power(name, target[1], now))
            or self._fencer.poll.power(name) is Power.OFF,
            why_not=self._explain_inaction(
                name, lost_at_ms, has_fence_device=has_fence_device, now=now
            ),
        )

    @property
    def nodes_to_poll(self) -> tuple[str, ...]:
        """Return the partner's name while its power state could end a wait or extend a turn."""
        is_awaited = self.solo.is_waiting or self._fencer.is_near_end_of_turn
        target = self._ring.log.solo.target if is_awaited else None
        return (str(self._cluster_state.name_of(target[0])),) if target is not None else ()

    def power_on_if_needed(self, now: Now) -> list[FenceTarget | Note]:
        """Power the other node on if an earlier boot of this node may have left it off.

        If the other node had continued alone, the newest configuration would no longer be a pair.
        """
        log = self._ring.log
        boots = {node.id: node.boot for node in log.voters.newest.nodes}
        node = self._switch_on.target(boots)
        if not node or node in self._cluster_state.members or self._cluster_state.quorum.quorate:
            return []
        if has_quorum(log.voters.newest, [self._cluster_state.me]):
            return []  # this node continues alone, and the other may be off for repair

        name = self._cluster_state.name_of(node)
        cib = self._cluster_state.ledger.replica.cib
        if log.solo.target is not None or cluster_options(cib).fencing_action == "off":
            return []
        if not cluster_options(cib).fencing_enabled:
            return []
        if not self._fencer.known.uses_power_devices(name):
            return []

        return self._switch_on.power_on_if_due(
            name,
            lost_at_ms=self._lost_at_ms(node),
            timeout_ms=self._fencer.limit_ms(name, "on"),
            now=now,
        )

    def on_power_on_result(self, done: FenceDone, now: Now) -> list[Note]:
        """Handle the fencer's result for the request of `power_on_if_needed`."""
        return self._switch_on.on_result(done, now)

    def _lost_at_ms(self, partner: int) -> int | None:
        """Return when *partner* begins to count as certainly lost; None if it left cleanly.

        Silence, a hung brain and a panic count at once (0). In any other case, the failure timeout
        must pass first.
        """
        down_ms = self._cluster_state.config.timers.down_ms
        reach_state = self._cluster_state.reach.get(partner)
        if reach_state is None or reach_state.reach is not Reach.DOWN:
            return self._alone_since_ms + down_ms

        if reach_state.why in (ReachReason.LEFT, ReachReason.REMOVED):
            return None
        if reach_state.why in (ReachReason.SILENCE, ReachReason.BRAIN, ReachReason.PANIC):
            return 0  # it counts as lost already
        return reach_state.since_ms + down_ms

    # --- the fence race ---------------------------------------------------------------------------

    def _update_race(self, target: tuple[int, int] | None, now: Now) -> None:
        """End the race when the other node is back or gone, and begin one when it is lost."""
        race = self._race
        if race is not None and race.target != target:
            self._race = None
            is_back = self._ring.log.solo.subject == race.target
            # The partner's turn had begun, so its request may still take effect.
            if is_back and now.ms >= race.partner_from_ms:
                self._pending_power_off_until_ms = now.ms + race.partner_turn_ms
        if target is not None:
            self._race = self._race or self._begin_race(target, now)

    def _begin_race(self, target: tuple[int, int], now: Now) -> _Race:
        state = self._cluster_state
        partner = target[0]
        cib = state.ledger.replica.cib
        this_node = self._participant(state.me, partner, cib)
        other_node = self._participant(partner, state.me, cib)
        turns = turns_of(this_node, other_node, self._longest_level_ms(partner))
        reach = state.reach.get(partner)
        has_panicked = reach is not None and reach.why is ReachReason.PANIC
        if has_panicked or not self._fencer.known.devices_on_any_node(state.name):
            turns = Turns()  # the other node cannot fence
        elif not turns.delay_ms and (
            now.ms < self._pending_power_off_until_ms or state.me in state.ledger.being_fenced
        ):
            # A request to power this node off may be on its way: from before the link last came
            # back, or for a fencing case in the log. Going first now would leave both nodes off.
            turns = turns.without_first(other_node.timing.turn_ms)
        partner_from_ms = now.ms + turns_of(other_node, this_node).delay_ms - MARGIN_MS
        return _Race(target, turns, partner_from_ms, other_node.timing.turn_ms)

    def _delay_ms(self, race: _Race, now: Now) -> int:
        """Return how long this node waits for its first turn, if it notices the loss now."""
        turns = race.turns
        goes_first = turns.schedule is not None and not turns.delay_ms
        has_stalled = now.ms <= self._stall_overlap_until_ms
        if has_stalled and goes_first:
            # Skip the first turn: the other node may have noticed the loss long ago, and be in its
            # own turn by now.
            return turns.without_first(race.partner_turn_ms).delay_ms
        return turns.delay_ms

    def _longest_level_ms(self, partner: int) -> int:
        """Return the longest time that any level of either node may need, by the configuration.

        The longest turn lasts that long, or a slow fallback level would never finish.
        """
        state = self._cluster_state
        known = self._fencer.known
        times_ms = [0]
        for target in (str(state.name), str(state.name_of(partner))):
            single_devices = tuple((id,) for id in known.devices_on_any_node(target))
            for ids in known.devices.levels_for(target) or single_devices:
                devices = filter(None, map(known.devices.get, ids))
                level = [device for device in devices if not device.is_sbd]
                timeouts_ms = sum(
                    max(known.call_limit_ms(device, action) for action in ("off", "reboot"))
                    for device in level
                )
                times_ms.append(timing_of(level, target, ()).lead_ms + timeouts_ms)
        return max(times_ms)

    def _participant(self, node: int, other: int, cib: Cib) -> RaceParticipant:
        """Return *node* as a participant of the race, in which it fences *other*."""
        state = self._cluster_state
        known = self._fencer.known
        target = str(state.name_of(other))
        levels = known.devices.levels_for(target) or (known.devices_on_any_node(target)[:1],)
        level = [device for id in levels[0] if (device := known.devices.get(id))]

        # This node has timed only its partner's devices, so it assumes that its own are alike.
        partner = str(state.name_of(other if node == state.me else node))
        response_times = (
            self._fencer.power.response_ms(device, partner) for device in known.reaching(partner)
        )
        history = (case for _, case in sorted(state.ledger.fencings.items(), reverse=True))

        leader = self._last_leader if self._last_leader in (node, other) else min(node, other)
        priorities = priorities_of(cib)
        has_lower_priority = self._node_priority(node, priorities) < self._node_priority(
            other, priorities
        )
        timing = timing_of(
            level, target, history, status_ms=max(filter(None, response_times), default=0)
        )
        priority_delay_ms = 0
        if has_lower_priority:
            priority_delay_ms = cluster_options(cib).priority_fencing_delay_ms
        return RaceParticipant(
            timing, was_leader=node == leader, priority_delay_ms=priority_delay_ms
        )

    def _node_priority(self, node: int, priorities: dict[str, int]) -> int:
        node_state = self._cluster_state.node_table.nodes.get(node)
        if node_state is None:
            return 0
        return total_priority(node_state.history, priorities)

    # --- status texts and records ---

    def _explain_inaction(
        self, name: str, lost_at_ms: int | None, *, has_fence_device: bool, now: Now
    ) -> str:
        if lost_at_ms is None:
            return (
                f"{name} was stopped cleanly, so it will not be fenced. Start it, or confirm that "
                f"it is off with `pcsx stonith confirm {name}`"
            )
        if not has_fence_device:
            return (
                f"no fence device can fence {name}, and a two-node cluster fails over only when "
                "the other node is known to be off. Confirm that it is off with `pcsx stonith "
                f"confirm {name}`"
            )
        if now.ms < self._stall_grace_until_ms:
            return "this node has just recovered from a stall, and is waiting for heartbeats"
        return f"waiting for the failure timeout of {name} to expire"

    def describe(self, now: Now) -> str:
        """Return a status text: why this lone node is not running services, or what it is doing."""
        partner = self._ring.log.solo.partner
        if not partner or self._cluster_state.quorum.quorate:
            return ""
        name = self._cluster_state.name_of(partner)
        if partner in self._cluster_state.members:
            return ""
        if not self._ring.log.solo.is_admitted:
            return (
                f"this node started while {name} was offline, so it is not allowed to fence that "
                f"node. Start {name}. {force_new_advice([name])}"
            )
        self.solo.set_inputs(self.gather_inputs(now))
        return self.solo.describe(now)

    def status(self, now: Now) -> SoloStatus | None:
        """Return the state of fencing the lost partner; None unless this node is alone."""
        state = self._cluster_state
        solo = self.solo
        if state.quorum.quorate or not state.members:
            return None
        partner = self._ring.log.solo.partner
        if not partner or partner in state.members:
            return None

        if not self._ring.log.solo.is_admitted:
            return SoloStatus(partner, "started-alone")
        if self._lost_at_ms(partner) is None:
            return SoloStatus(partner, "partner-stopped")
        if not self._fencer.known.candidates(state.name_of(partner)) or not state.fencing:
            return SoloStatus(partner, "no-device")

        wait_ms = max(0, (solo.deadline_ms or 0) - now.ms)
        failure = solo.last_failure if solo.failures else None
        return SoloStatus(
            partner,
            "waiting" if solo.is_waiting else "fencing",
            next_attempt_s=int(now.wall.timestamp() + wait_ms / 1000) if solo.is_waiting else 0,
            running=self._attempt_as_case(solo.running) if solo.running is not None else None,
            last_failure=self._attempt_as_case(failure) if failure is not None else None,
            failures=solo.failures,
        )

    def unrecorded_cases(self) -> list[Fencing]:
        """Return the attempts that no log has recorded: the running one, and the failed ones."""
        attempts = [*filter(None, [self.solo.running]), *reversed(self.solo.failed)]
        return [self._attempt_as_case(attempt) for attempt in attempts]

    def _attempt_as_case(self, attempt: SoloAttempt) -> Fencing:
        state = self._cluster_state
        return Fencing(
            attempt.case,
            *attempt.target,
            attempt.action,
            limit_ms=0,
            lost=True,
            by=f"the surviving node {state.name}",
            began_s=attempt.began_s,
            verdict="failed" if attempt.ended_s else "",
            reason=attempt.reason,
            executor=state.me,
            took_ms=attempt.took_ms,
            ended_s=attempt.ended_s,
        )

    def log_entry(self, proven: ConfirmedFencing, *, by: str) -> FencedAlone:
        """Return the log entry for a fencing that was done without quorum."""
        return FencedAlone(
            target=proven.node,
            boot=proven.boot,
            action=proven.action,
            device=proven.device,
            executor=self._cluster_state.me,
            took_ms=proven.took_ms,
            by=by,
            began_s=proven.began_s,
            ended_s=proven.ended_s,
        )


def total_priority(history: NodeHistory, priorities: Mapping[str, int]) -> int:
    """Return the total priority of the resources in *history*; promoted ones count 1 more."""
    promoted = {
        instance.resource for instance in running_on("", history.records()) if instance.promoted
    }
    weight = 0
    for id in history.active:
        priority = priorities.get(id.partition(":")[0], 0)
        weight += priority + (1 if priority and id in promoted else 0)
    return weight
