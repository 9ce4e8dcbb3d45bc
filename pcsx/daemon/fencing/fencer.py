"""This node's fencer: it calls the fence agents and reports one result for each case.

A *case* is a numbered request to fence a target node, and a *boot* is one run of the target's
daemon. The DC decides that the request is justified and assigns it to one node; `Fencer` is the
state machine that carries it out. It tries the target's fencing levels in order, or else each
device that can fence the target, until one succeeds.

The cluster starts the target's services elsewhere on a success, so success needs evidence: the
agent exited with status 0, the device reports the power as *off* if it can, and the target's
heartbeats have stopped. A trusted report that a silent target is off (`power_watch.py`) can replace
the agent's result. An unclear result is a failure.

Several helpers shorten a failover:

- `PowerWatch` queries the devices in advance. A target that is already off need not be powered off,
  and a level with an unresponsive device is tried last. If all levels fail, it queries them again.
- `LoadedAgents` starts the agents in advance.
- `OffWatch` queries a slow device while its agent is still running.
- `PowerPoll` polls the power state while something waits for an absent node.

The survivor of a two-node cluster fences without quorum (the *solo rule*). Both nodes may try that,
so they take *turns*, and `TurnGuard` limits when an agent may run.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import field, replace
from typing import Final

from pcsx.agents.invoke import Host
from pcsx.agents.outcome import outcome_of
from pcsx.agents.types import Exit, Invocation, Outcome
from pcsx.cib.nodes.fence_delays import delay_max_ms
from pcsx.cib.nodes.fencing import Device
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Kill, LoadAgent, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.fencing.device_agents import Metadata
from pcsx.daemon.fencing.device_params import (
    calls_max,
    drawn_delay_ms,
)
from pcsx.daemon.fencing.fence_race import MARGIN_MS, POWER_CUT_MS, FenceTurn
from pcsx.daemon.fencing.known_devices import MIN_CALL_MS, KnownDevices
from pcsx.daemon.fencing.loaded_agents import LoadedAgents
from pcsx.daemon.fencing.off_watch import OffWatch, SwitchingOff
from pcsx.daemon.fencing.power_poll import PollPower, PowerPoll
from pcsx.daemon.fencing.power_watch import (
    IS_OFF,
    IS_ON,
    REPLY_WAIT_MS,
    HealthyNodes,
    LostNodes,
    Power,
    PowerWatch,
    parse_power_state,
)
from pcsx.daemon.fencing.turn_guard import DROPPED, NO_ANSWER, OVERRAN, TurnGuard
from pcsx.daemon.fencing.unfencing import levels_to_switch_on, levels_to_unfence
from pcsx.daemon.state.messages import CEDED
from pcsx.ring.port import Note
from pcsx.text import released_texts
from pcsx.values import Now, Tick, count_of, earlier, parse_duration_ms

STORED_RESULTS_MAX: Final = 500
"""How many results are stored, to repeat them if a case is ordered again."""

POWER_ON_CASE_MAX: Final = -(1 << 31)
"""The highest of the case numbers that are reserved for powering a node on.

`switch_on.py` uses this number, and `interrupted_reboots.py` this number minus the target's id.
Such requests may be repeated, so their results are not stored. Cases of the solo rule count down
from -1, and those in the log are positive.
"""

DEFAULT_TRIES: Final = 2

SILENCE_MS: Final = 6000
"""Default time in ms after which a target that was switched off must be silent."""

RECHECK_MS: Final = 50
"""How often a waiting case checks again, for example whether its target is silent, in ms."""

PATTERN_MATCH_TIMEOUT_MS: Final = 1000
"""How long a case waits for the levels' target patterns to be matched, in ms."""

AGENT_EXIT_GRACE_MS: Final = 15_000
"""How long an agent may keep running after its target was reported off, in ms."""

STATUS_RETRY_MS: Final = 500
"""Pause between status calls while a device that has accepted *off* still reports *on*, in ms."""

CHECK_KILL_MS: Final = 500
"""A hung status call is killed this many ms before the deadline for the power-off request."""

NO_POWER: Final = released_texts.NO_POWER.wording()
"""The reason reported with a success when the target was already off."""


POWER_ACTIONS: Final = frozenset(("off", "on", "reboot"))


# --- events, besides ChildExited and Tick ---------------------------------------------------------


@dataclass(frozen=True, slots=True)
class FenceTarget:
    """A request to apply *action* (`off`, `reboot` or `on`) to *target* within *timeout_ms*.

    - *delay_ms* is added to the devices' own delays; a negative value disables all delays.
    - *term*: if set, no agent is called unless this node sees the leader's lease in that term.
    - *boot*: the target's last boot, set only if no member receives its heartbeats. It allows the
      devices' power reports to be used.
    - *is_member*: the target is in the cluster, so `on` means unfencing.
    - *turn*: set if the target may be fencing this node too. No power-off request is sent outside
      of the turn.
    """

    case: int
    target: str
    action: str
    timeout_ms: int
    delay_ms: int = 0
    term: int = 0
    boot: int = 0
    is_member: bool = False
    turn: FenceTurn | None = None


@dataclass(frozen=True, slots=True)
class CancelFencing:
    """Cancel the case, unless an agent has already been called.

    The result is a failure with the reason `void`, which means cancelled.
    """

    case: int


@dataclass(frozen=True, slots=True)
class HandOverFencing:
    """Give up the case and kill its agent, because it was reassigned to another member."""

    case: int


@dataclass(frozen=True, slots=True)
class AskDevices:
    """Query the devices that might be able to fence *target*, so that `can_fence` is definite."""

    target: str


type FencerEvent = (
    FenceTarget
    | CancelFencing
    | HandOverFencing
    | AskDevices
    | LostNodes
    | HealthyNodes
    | PollPower
    | ChildExited
    | Tick
)


# --- effects, besides Spawn, LoadAgent, Kill and Note ---------------------------------------------


@dataclass(frozen=True, slots=True)
class FenceDone:
    """The result of a case: *ok* and the *device* (or devices) that did it, or the *reason*."""

    case: int
    ok: bool
    reason: str
    device: str
    took_ms: int


type FencerEffect = Spawn | LoadAgent | Kill | FenceDone | Note


# --- internal state ---


@dataclass(frozen=True, slots=True)
class _Step:
    """One call of a device's agent. The level fails if a required step fails."""

    device: str
    action: str
    is_required: bool = True


@dataclass(slots=True)
class _Case:
    fence: FenceTarget
    began_ms: int
    levels: list[tuple[str, ...]]
    """The levels that are left to try, each as the ids of its devices."""
    is_unmatched: bool = False
    """Whether *levels* is provisional, because the levels' target patterns are not matched yet."""
    are_levels_selected: bool = False
    """Whether *levels* were narrowed to those that suit the action."""
    steps: list[_Step] = field(default_factory=list)
    level: tuple[str, ...] = ()
    """The level that is being tried; *steps* are its remaining calls."""
    child: int = 0
    """The id of the running agent, or 0."""
    current_step: _Step | None = None
    tries: int = 0
    until_ms: int = 0
    """The time limit of the present step, including its retries."""
    wake_ms: int | None = None
    delayed: set[str] = field(default_factory=set)
    """The devices of this level whose delay has been applied."""
    has_called_agent: bool = False
    silent_by_ms: int | None = None
    """When the target's heartbeats must have stopped, once all devices have powered it off."""
    off_by_ms: int | None = None
    """When the devices of the level must report *off*, in ms, once one has still reported *on*."""
    earliest_power_on_ms: int = 0
    """The earliest time for *on*: by then, an *off* whose effect cannot be observed has taken
    effect.
    """
    is_reported: bool = False
    """Whether success was reported. The steps that are left only switch the target on again."""
    contradiction: str = ""
    """Why the level's reported success is not trusted. The level fails after its `on` steps."""
    failures: list[str] = field(default_factory=list)
    has_refreshed_reports: bool = False
    """Whether the devices were queried again after all levels had failed."""
    success_reason: str = ""
    """The reason that is reported with a success."""
    later_boot: int = 0
    """A newer boot of the target that was seen before the power-off; it must fall silent too."""
    rejoin_deadline_ms: int | None = None
    """Until when to wait for that boot to rejoin, which cancels the case."""
    guard: TurnGuard | None = None
    """Set while the case is bound to a turn."""


class Fencer:
    """Carries out the fencing cases of this node with its fence devices.

    *children* yields ids for child processes. *metadata* is shared, and fills up as the agents'
    metadata is read. The callbacks return:

    - *sees_lease*: whether this node sees the leader's lease in a term.
    - *has_heartbeats*: whether heartbeats still arrive from the boot that a case must end.
    - *is_peer_fencing*: whether another member may be fencing the target too. This node then waits.
    - *is_metadata_loading*: whether the metadata of an agent is still being read.
    - *later_boot*: the target's newer boot, if one sends heartbeats instead of the lost one, or 0.
    """

    def __init__(
        self,
        host: Host,
        *,
        children: Iterator[int],
        metadata: Metadata,
        sees_lease: Callable[[int, Now], bool] | None = None,
        has_heartbeats: Callable[[int, str], bool] | None = None,
        is_peer_fencing: Callable[[int, str], bool] | None = None,
        is_metadata_loading: Callable[[str], bool] = lambda _agent: False,
        later_boot: Callable[[int, str], int] = lambda _case, _target: 0,
    ) -> None:
        self.host = host
        self._children = children
        self.known = KnownDevices(host, children, metadata)
        self._sees_lease = sees_lease
        self._has_heartbeats = has_heartbeats
        self._is_peer_fencing = is_peer_fencing
        self._is_metadata_loading = is_metadata_loading
        self._later_boot = later_boot
        self.silence_ms = SILENCE_MS

        self._cases: dict[int, _Case] = {}
        self._results: dict[int, FenceDone] = {}
        self._failed_turns: Counter[tuple[int, tuple[str, ...]]] = Counter()
        """How often each level has failed in a turn, by the boot of the target."""

        self.power = PowerWatch(
            children,
            self.known.reaching,
            self._power_query,
            self.known.metadata_of,
            self._is_in_use,
        )
        self.poll = PowerPoll(children, self.known, self.power)
        self._off_watch: OffWatch = OffWatch(children, self.known, self.power)
        self._preloaded = LoadedAgents(children, self._off_calls)

    # --- queries ---

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next delay ends, or when a helper is due."""
        wakes = [case.wake_ms for case in self._cases.values() if case.wake_ms is not None]
        others_ms = earlier(self.power.check_due_ms, self._preloaded.deadline_ms)
        others_ms = earlier(others_ms, self.poll.deadline_ms)
        return earlier(earlier(min(wakes, default=None), others_ms), self._off_watch.deadline_ms)

    @property
    def cases(self) -> tuple[int, ...]:
        """Return the numbers of the cases that this node is carrying out, sorted."""
        return tuple(sorted(self._cases))

    @property
    def unanswered(self) -> tuple[int, ...]:
        """Return the cases whose result was not reported yet, sorted.

        In the others the target is off, and is only being switched on again.
        """
        return tuple(sorted(number for number, case in self._cases.items() if not case.is_reported))

    @property
    def has_begun_switching(self) -> bool:
        """Return whether a node might be left powered off if this node abandoned its cases."""
        return any(case.has_called_agent or case.is_reported for case in self._cases.values())

    @property
    def is_near_end_of_turn(self) -> bool:
        """Return whether an agent will soon be killed, unless its target is reported as off."""
        return any(_is_polled_in_turn(case) for case in self._cases.values())

    def is_ready(self, target: str) -> bool:
        """Return whether this node is prepared to fence *target*, which is missing heartbeats.

        That is so if a device has reported its power, or if an agent is preloaded and no device has
        failed to respond.
        """
        if self.power.has_report(target):
            return True
        return self._preloaded.waits_for(target) and not self.power.has_failed(target)

    def level_without_power(self, target: str, boot: int, now: Now) -> tuple[str, ...]:
        """Return the devices that report that *target*, lost in its boot *boot*, is off, or ()."""
        if self.power.lost.get(target) != boot:
            return ()
        return self.power.level_without_power(
            self.known.current_levels(target, now), target, boot, now
        )

    def _is_in_use(self, id: str) -> bool:
        """Return whether a call occupies device *id*, so that a power query must wait."""
        calls = self._count_calls(id)
        device = self.known.devices.get(id)
        if device is not None and calls_max(device) != 1:
            # An agent that nears the end of its turn must not block the poll that could save it.
            calls -= sum(_is_polled_in_turn(c) for c in self._cases.values() if _device_of(c) == id)
        return self._off_watch.has_running_trial(id) or self.poll.is_calling(id) or bool(calls)

    def _power_query(self, device: Device, target: str) -> Invocation | None:
        status_call = None if device.is_sbd else self.known.status_call(device.id, target)
        return None if status_call is None else status_call.invocation

    def _off_calls(self, target: str, now: Now) -> Iterator[tuple[Device, Invocation]]:
        """Yield the calls that would switch *target* off, each with its device."""
        for id in (id for level in self.known.current_levels(target, now) for id in level):
            device = self.known.devices.get(id)
            if device is None or self.known.current_reach(device, target, now) is False:
                continue
            invocation = self.known.invocation(device, "off", MIN_CALL_MS, target)
            if not isinstance(invocation, Outcome):
                yield device, invocation

    def limit_ms(self, target: str, action: str) -> int:
        """Return the longest time that fencing *target* may take, with all levels and delays."""
        total = 0
        for level in self.known.configured_levels(target):
            for step in filter(_takes_time, self._plan_steps(level, action)):
                device = self.known.devices.get(step.device)
                if device is not None:
                    total += self.known.call_limit_ms(device, step.action) + delay_max_ms(
                        device, target
                    )
        return max(total, self.known.devices.timeout_ms) * 12 // 10  # a margin of 20%

    # --- event handling ---

    def step(self, event: FencerEvent, now: Now) -> list[FencerEffect]:
        """Handle *event*; return the effects."""
        match event:
            case FenceTarget():
                effects = self._open_case(event, now)
            case CancelFencing(case):
                effects = self._cancel(case, now)
            case HandOverFencing(case):
                effects = self._hand_over(case, now)
            case AskDevices(target):
                effects = [*self.known.refresh(target, now)]
            case LostNodes():
                effects = [
                    *self._off_watch.end_trials(),
                    *self.power.set_lost_nodes(event, now),
                    *self._preloaded.set_lost_nodes(self.power.lost, now),
                ]
            case HealthyNodes():
                effects = [*self.power.check(event, now)]
                names = [name for name, _ in event.nodes]
                if queries := self.known.query_unknown_reach(names, now):
                    self.power.schedule_power_check(now)
                    effects += queries
                if not effects and not self._cases and not self.power.lost:
                    effects += self._off_watch.start_trial(names, now)
            case PollPower():
                effects = [*self.poll.set_targets(event)]
            case ChildExited(child, exit) if self.poll.owns(child):
                self.poll.on_query_exit(child, exit, now)
                effects = []
            case ChildExited(child, exit) if self._off_watch.owns(child):
                self._off_watch.on_query_exit(child, exit, now)
                effects = []
            case ChildExited(child, exit) if self.power.owns(child):
                effects = [*self.power.on_query_exit(child, exit, now)]
            case ChildExited(child, exit) if self.known.owns(child):
                self.known.on_query_exit(child, exit, now)
                effects = []
            case ChildExited(child, exit):
                effects = self._on_agent_exit(child, exit, now)
            case Tick():
                self.power.tick(now)
                effects = [*self._preloaded.tick(now)]

        return [*effects, *self._advance_all(now), *self.poll.call_due_devices(now)]

    def _open_case(self, fence: FenceTarget, now: Now) -> list[FencerEffect]:
        assert fence.action in POWER_ACTIONS, fence.action
        if fence.case in self._results:
            return [self._results[fence.case]]
        if fence.case in self._cases:
            return []
        self._cases[fence.case] = case = _Case(
            fence, now.ms, self.known.current_levels(fence.target, now)
        )
        case.is_unmatched = self.known.devices.is_unmatched(fence.target)
        case.guard = TurnGuard(fence.turn) if fence.turn is not None else None

        # A target that is already off needs no delay.
        is_delayed = fence.delay_ms > 0 and fence.action != "on"
        if is_delayed and not self._find_level_without_power(case, now):
            case.wake_ms = now.ms + fence.delay_ms
        if not case.levels:
            case.failures.append("no fence device can reach it")
        names = " ".join(",".join(level) for level in case.levels)
        text = f"request {fence.case}: {fence.action} {fence.target} using {names or 'no device'}"
        return [*self._off_watch.end_trials(), Note("fencer", text)]

    def _plan_steps(self, level: tuple[str, ...], action: str) -> list[_Step]:
        """Return the calls that perform *action* with all devices of *level*.

        A reboot is *off* and then *on* if the devices can do both, because the target's services
        can start elsewhere as soon as it is off. Several devices are several power supplies: all
        are switched off before the first is switched on.
        """
        if action == "on":
            return [_Step(id, action) for id in level]
        if action == "reboot" and len(level) == 1 and self.known.reboots_in_one_call(level[0]):
            return [_Step(id, action) for id in level]

        offs = [_Step(id, "off") for id in level]
        offs += [_Step(id, "status") for id in level if self.known.reports_state(id)]
        if action == "off":
            return offs
        # Access to storage is restored only when the node rejoins.
        power_on_ids = [
            id
            for id in level
            if self.known.has_action_or_unknown(id, "on") and not self.known.cuts_storage(id)
        ]
        return offs + [_Step(id, "on", is_required=False) for id in power_on_ids]

    # --- advancing cases ---

    def _advance_all(self, now: Now) -> list[FencerEffect]:
        """Continue all cases as far as possible."""
        effects: list[FencerEffect] = []
        for number in list(self._cases):
            effects += self._advance(number, now)
        agents = [
            agent for case in self._cases.values() if (agent := self._running_power_off(case))
        ]
        return effects + self._off_watch.query_due_devices(agents, now)

    def _advance(self, number: int, now: Now) -> list[FencerEffect]:
        """Continue case *number* until it ends, or must wait for an agent, a timer or another case.

        A case takes one level at a time from `levels`, and runs that level's `steps`. Success is
        reported once the required steps are done and the target is silent. The case then stays open
        for its optional steps, which power the target on again. A failed level is dropped, and when
        none is left, `_conclude_by_power_state` decides.
        """
        effects: list[FencerEffect] = []
        while (case := self._cases.get(number)) is not None:
            if case.child:
                return effects + self._confirm_off_early(case, now) + self._enforce_turn(case, now)
            if case.wake_ms is not None and now.ms < case.wake_ms:
                break
            case.wake_ms = None
            if self._is_queued(number, case):
                break

            if self._has_unreported_success(case):
                # A device with a wrong plug reports success while the target keeps running.
                # Accepting that would start the target's services a second time.
                if not self._is_silent(case, now):
                    effects += self._await_silence(case, now)
                    continue
                effects.append(self._succeed(number, now))
            elif case.steps:
                step_effects = self._begin_step(case, case.steps[0], now)
                if step_effects is None:
                    break
                effects += step_effects
            elif case.is_reported:
                del self._cases[number]
            elif case.contradiction:
                effects += self._fail_level(case, case.contradiction)
            elif case.is_unmatched:
                if self._awaits_patterns(case, now):
                    case.wake_ms = now.ms + RECHECK_MS
                    break
                case.levels = self.known.current_levels(case.fence.target, now)
                case.is_unmatched = False
            elif case.levels:
                if self._awaits_power(case, now) or self._awaits_metadata(case):
                    case.wake_ms = now.ms + RECHECK_MS
                    break
                if case.fence.action == "on" and not case.are_levels_selected:
                    self._select_levels_for_on(case)
                else:
                    effects += self._next_level(case, now)
            else:
                final_effects = self._conclude_by_power_state(case, now)
                if final_effects is None:
                    case.wake_ms = now.ms + RECHECK_MS
                    break
                effects += final_effects
        return effects

    # --- while an agent switches the target off ---

    def _running_power_off(self, case: _Case) -> SwitchingOff | None:
        """Return the running power-off of *case*, if its one device's report can confirm it."""
        step = case.current_step
        fence = case.fence
        if not case.child or step is None or step.action != "off" or len(case.level) > 1:
            return None
        # While `check_until_ms` is set, the child is the status call that precedes the power-off.
        if case.guard is not None and case.guard.check_until_ms is not None:
            return None
        if case.is_reported or case.failures or self.power.lost.get(fence.target) != fence.boot:
            return None
        device = self.known.devices.get(step.device)
        if device is None or self._count_calls(device.id) > 1:
            return None
        return SwitchingOff(device, fence.target, fence.boot)

    def _confirm_off_early(self, case: _Case, now: Now) -> list[FencerEffect]:
        """Report success once the device says *off*, and kill the agent if it runs on too long."""
        if case.is_reported and case.wake_ms is not None and now.ms >= case.wake_ms:
            case.wake_ms = None
            return [Kill(case.child)]
        if (
            self._running_power_off(case) is None
            or self._find_level_without_power(case, now) != case.level
        ):
            return []
        number = case.fence.case
        device = case.level[0]
        # The running agent's result no longer matters, and the status step is not needed.
        case.current_step = _Step(device, "off", is_required=False)
        case.steps = [case.current_step, *(step for step in case.steps if not step.is_required)]
        case.wake_ms = now.ms + AGENT_EXIT_GRACE_MS
        text = (
            f"request {number}: {device} reports that {case.fence.target} is off; the fence agent "
            "is still running"
        )
        return [Note("fencer", text), self._succeed(number, now)]

    # --- turns of a two-node fence race ---

    def _guard_of(self, case: _Case, step: _Step) -> TurnGuard | None:
        """Return the guard of *case* if *step* must stay within a turn."""
        device = self.known.devices.get(step.device)
        if case.is_reported or step.action not in ("off", "reboot"):
            return None
        # sbd's agent does not write once it finds the other node's message in its own slot.
        return None if device is not None and device.is_sbd else case.guard

    def _begin_in_turn(
        self, case: _Case, guard: TurnGuard, device: Device, step: _Step, now: Now
    ) -> list[FencerEffect]:
        """Begin *step*, or the status call before it, unless the turn forbids that."""
        fence = case.fence
        order_ms = now.ms + (parse_duration_ms(device.param("delay")) or 0)
        if why := guard.refusal(order_ms, is_first_of_level=device.id == case.level[0]):
            return self._fail_level(case, f"{device.id}: {why}")
        if guard.is_withdrawn and device.id == case.level[0]:
            return self._fail_level(
                case, f"{device.id}: {fence.target} is sending heartbeats again"
            )

        guard.is_watching = False
        if self._has_recent_reply(device, fence, guard.turn, now):
            guard.answered.setdefault(device.id, True)
        status_call = self.known.status_call(device.id, fence.target)
        if (
            device.id in guard.answered
            or status_call is None
            or not self._has_action(device, status_call.action)
        ):
            return self._call_agent(case, device, step, now)

        guard.check_until_ms = now.ms + guard.turn.check_ms
        if guard.turn.has_pause and device.id == case.level[0]:
            # A device whose status call hangs must still get its power-off request.
            spare_ms = guard.turn.order_by_ms - order_ms - CHECK_KILL_MS
            guard.check_until_ms = min(guard.check_until_ms, now.ms + spare_ms)

        case.child = next(self._children)
        case.current_step = step
        case.tries = 0
        kills = [*self.power.release_device(device.id, now), *self.poll.release_device(device.id)]
        return [*kills, Spawn(case.child, status_call.invocation, "fence")]

    def _has_recent_reply(
        self, device: Device, fence: FenceTarget, turn: FenceTurn, now: Now
    ) -> bool:
        """Return whether a recent reply lets the attempt skip its status call."""
        if turn.has_pause:
            return self.poll.has_just_answered(device.id, fence.target, now)
        # The opening turn needs an answer from after the link broke.
        return self.power.power(device.id, fence.target, fence.boot, now) is Power.ON

    def _has_action(self, device: Device, action: str) -> bool:
        """Return whether the agent's metadata is known and lists *action*."""
        metadata = self.known.metadata_of(device.id)
        return metadata is not None and metadata.has_action(action)

    def _enforce_turn(self, case: _Case, now: Now) -> list[FencerEffect]:
        """Kill the agent of *case* if its time is up, or schedule the next check."""
        guard = self._guard_of(case, case.current_step) if case.current_step else None
        if guard is None or guard.kill_reason:
            return []

        fence = case.fence
        has_restarted = self._later_boot(fence.case, fence.target)
        if guard.check_until_ms is None and (
            has_restarted or self.poll.power(fence.target) is Power.OFF
        ):
            # The target cannot fence any more, so the agent may take its time to verify.
            case.guard = case.wake_ms = None
            return []

        case.wake_ms = guard.next_check_ms(now.ms)
        if now.ms < case.wake_ms:
            return []
        if guard.check_until_ms is None:
            return _kill_agent(case, guard, OVERRAN)
        # Do not wait for the exit, because an agent that logs out of a dead device takes long.
        kill = Kill(case.child)
        return [
            kill,
            *self._finish_status_check(case, guard, None),
            *self._advance(fence.case, now),
        ]

    def _finish_status_check(
        self, case: _Case, guard: TurnGuard, exit: Exit | None
    ) -> list[FencerEffect]:
        """Handle the end of the status call before an order; *exit* is None if it was too late."""
        device = _device_of(case)
        case.child = 0
        case.wake_ms = None
        case.current_step = None
        guard.check_until_ms = None
        guard.answered[device] = exit is not None and parse_power_state(exit) is not Power.SILENT
        if exit is None and not guard.turn.has_pause:
            # Give up the level, because an agent would wait for the device too. Its request could
            # arrive at the end of the turn, and take effect after the other node has sent its own.
            self._failed_turns[case.fence.boot, case.level] += 1
            return self._fail_level(case, f"{device}: {NO_ANSWER}")
        return []

    def _cancel_in_turn(self, case: _Case, guard: TurnGuard, now: Now) -> list[FencerEffect]:
        """Send no further power-off request, because the target is sending heartbeats again."""
        if guard.is_withdrawn:
            return []
        guard.is_withdrawn = True
        case.levels.clear()
        # If the link breaks again, the other node allows only one short turn for earlier requests.
        guard.turn = replace(guard.turn, end_ms=min(guard.turn.end_ms, now.ms + POWER_CUT_MS))
        if (
            not case.child
            or case.current_step is None
            or self._guard_of(case, case.current_step) is None
        ):
            return []
        # `answered` is False only for a device that did not respond to its status call.
        if guard.kill_reason or guard.answered.get(case.current_step.device, True):
            return []
        # Kill the agent. It most likely still waits for its device, and would fence a healthy
        # member.
        return _kill_agent(case, guard, DROPPED)

    # --- choosing a level by the target's power state ---

    def _find_level_without_power(self, case: _Case, now: Now) -> tuple[str, ...]:
        """Return the devices that report that the target has no power; empty if it may have."""
        fence = case.fence
        if fence.action == "on" or case.failures or not self._is_silent(case, now):
            return ()
        return self.level_without_power(fence.target, fence.boot, now)

    def _power_states(self, case: _Case, level: tuple[str, ...], now: Now) -> set[Power]:
        return {self.power.power(id, case.fence.target, case.fence.boot, now) for id in level}

    def _awaits_power(self, case: _Case, now: Now) -> bool:
        """Return whether a power report is pending for the first level that may be responsive."""
        if case.fence.action == "on" or now.ms - case.began_ms >= REPLY_WAIT_MS:
            return False
        for level in case.levels:
            powers = self._power_states(case, level, now)
            if Power.ASKED in powers:
                return True
            if Power.SILENT not in powers:
                return False
        return False

    def _awaits_patterns(self, case: _Case, now: Now) -> bool:
        """Return whether the case still waits for the levels' target patterns to be matched."""
        is_unmatched = self.known.devices.is_unmatched(case.fence.target)
        return is_unmatched and now.ms < case.began_ms + PATTERN_MATCH_TIMEOUT_MS

    def _awaits_metadata(self, case: _Case) -> bool:
        """Return whether the case needs `on` from an agent whose metadata is still being read."""
        action = case.fence.action
        for level in case.levels:
            needs_on = action == "on" or (action == "reboot" and len(level) > 1)
            if not needs_on:
                continue

            for id in level:
                device = self.known.devices.get(id)
                if device and self._is_metadata_loading(device.agent):
                    return True
        return False

    def _select_levels_for_on(self, case: _Case) -> None:
        target = case.fence.target
        case.are_levels_selected = True
        if case.fence.is_member:
            is_here = target == self.host.node
            case.levels = levels_to_unfence(self.known, case.levels, is_here=is_here)
        else:
            case.levels = levels_to_switch_on(self.known, case.levels)
        if not case.levels:
            case.failures.append(
                f"only {target} itself can perform this action, and it must be a cluster member "
                "to do so"
            )

    def _next_level(self, case: _Case, now: Now) -> list[FencerEffect]:
        """Begin the next level. Levels whose devices respond come first."""
        case.silent_by_ms = case.off_by_ms = None
        case.delayed.clear()
        number = case.fence.case
        if level := self._find_level_without_power(case, now):
            return self._accept_power_loss(case, level)

        responsive_levels = [
            level
            for level in case.levels
            if Power.SILENT not in self._power_states(case, level, now)
        ]
        case.level = (responsive_levels or case.levels)[0]
        if case.guard is not None:
            # Prefer the level that has failed in the fewest turns. One that uses up each turn would
            # otherwise keep the others from ever being tried.
            case.level = min(
                responsive_levels + case.levels,
                key=lambda ids: self._failed_turns[case.fence.boot, ids],
            )

        skipped = case.levels[: case.levels.index(case.level)]
        case.levels.remove(case.level)
        case.steps = self._plan_steps(case.level, case.fence.action)
        if not skipped:
            return []

        names = " ".join(",".join(level) for level in skipped)
        case.success_reason = f"{names} did not respond"
        device_ids = ",".join(case.level)
        return [
            Note(
                "fencer",
                f"request {number}: {names} is not responding; trying {device_ids} first",
            )
        ]

    def _accept_power_loss(self, case: _Case, level: tuple[str, ...]) -> list[FencerEffect]:
        """Count *level*, which reports the target as off, as a success. Only *on* is left to do."""
        case.level = level
        case.success_reason = NO_POWER
        case.levels.clear()
        plan = self._plan_steps(level, case.fence.action)
        power_on_steps = [step for step in plan if step.action in ("on", "reboot")]
        case.steps = [_Step(step.device, step.action, is_required=False) for step in power_on_steps]
        number = case.fence.case
        target = case.fence.target
        text = f"request {number}: {target} is already off according to {','.join(level)}"
        return [Note("fencer", text)]

    def _conclude_by_power_state(self, case: _Case, now: Now) -> list[FencerEffect] | None:
        """End a case whose levels have all failed; return None if it must wait for a device.

        The target may be off nevertheless. Some devices refuse to power off a machine that has no
        power, and some report an error for a request that they have carried out.
        """
        fence = case.fence
        ids = tuple(
            device.id for device in self.power.devices_with_baseline(fence.target, fence.boot)
        )
        # A target that sends heartbeats is running, so an *off* would be about another machine.
        if not ids or fence.action == "on" or not self._is_silent(case, now):
            return [self._fail(fence.case, now)]

        has_time = now.ms < case.began_ms + fence.timeout_ms

        # Query the devices again once they are free. The earlier reports are outdated, because the
        # failed agents may have switched the power.
        if not case.has_refreshed_reports:
            if case.has_called_agent and not any(map(self._is_in_use, ids)):
                case.has_refreshed_reports = True
                return [*self.power.refresh_reports(fence.target, fence.boot, now)]
            if case.has_called_agent and has_time:
                return None
            return [self._fail(fence.case, now)]

        if level := self.level_without_power(fence.target, fence.boot, now):
            # The failed request may still be queued in the device, and would undo an early *on*.
            case.earliest_power_on_ms = now.ms + POWER_CUT_MS + MARGIN_MS
            return self._accept_power_loss(case, level)
        if has_time and Power.ASKED in self._power_states(case, ids, now):
            return None
        return [self._fail(fence.case, now)]

    # --- the end of a level ---

    def _has_unreported_success(self, case: _Case) -> bool:
        """Return whether the target is off and this was not reported yet."""
        if not case.level or case.current_step or case.is_reported or case.contradiction:
            return False
        return not any(step.is_required for step in case.steps)

    def _is_silent(self, case: _Case, now: Now) -> bool:
        """Return whether the target is silent, as it must be once it is off."""
        number = case.fence.case
        target = case.fence.target
        if case.fence.action == "on" or self._has_heartbeats is None:
            return True
        if case.later_boot and self._later_boot(number, target) == case.later_boot:
            return False
        return not self._has_heartbeats(number, target)

    def _await_silence(self, case: _Case, now: Now) -> list[FencerEffect]:
        """Wait for the target to become silent. If it does not in time, the level has failed."""
        if case.silent_by_ms is None:
            case.silent_by_ms = now.ms + self.silence_ms
        if now.ms < case.silent_by_ms:
            case.wake_ms = now.ms + RECHECK_MS
            return []
        device_ids = ",".join(case.level)
        # The devices may have switched off another machine, so they first switch it on again.
        case.contradiction = (
            f"{device_ids}: the device reports that the power is off, but {case.fence.target} is "
            "still sending heartbeats"
        )
        return []

    def _is_queued(self, number: int, case: _Case) -> bool:
        """Return whether *case* must wait, because cases for one target run one at a time.

        The case that has called an agent goes first, or else the one with the lowest number.
        """
        return not case.has_called_agent and any(
            other.has_called_agent or other.fence.case < number
            for other in self._other_cases_of_target(case)
        )

    def _other_cases_of_target(self, case: _Case) -> list[_Case]:
        """Return the other cases that have the target of *case*."""
        cases = self._cases.values()
        target = case.fence.target
        return [other for other in cases if other is not case and other.fence.target == target]

    def _begin_step(self, case: _Case, step: _Step, now: Now) -> list[FencerEffect] | None:
        """Begin *step*, or the device query that must precede it; return None if it must wait."""
        device = self.known.devices.get(step.device)
        target = case.fence.target
        if device is None:
            return self._fail_level(case, f"fence device {step.device} does not exist")
        if unusable := self.known.unusable_for(device, target):
            return self._fail_level(case, f"{device.id}: {unusable.why}")

        can_reach = self.known.current_reach(device, target, now)
        if can_reach is None:
            queries = self.known.query_reach(
                device,
                target,
                now,
                lambda dev, action: self._time_budget_ms(case, dev, _Step(dev.id, action), now),
            )
            return None if queries is None else [*queries]
        if not can_reach:
            return self._fail_level(case, f"{device.id}: the device cannot fence {target}")

        if case.fence.action != "on" and not case.is_reported and step.device not in case.delayed:
            case.delayed.add(step.device)
            delay_ms = 0
            if case.fence.delay_ms >= 0:
                delay_ms = drawn_delay_ms(device, target, case=case.fence.case, node=self.host.node)
            if delay_ms:
                case.wake_ms = now.ms + delay_ms
                return None
        if step.action == "on" and now.ms < case.earliest_power_on_ms:
            case.wake_ms = case.earliest_power_on_ms
            return None

        # Two members that switch one target could interleave: a late `on` from one would undo the
        # `off` that the other has reported as a success.
        if self._is_peer_fencing is not None and self._is_peer_fencing(case.fence.case, target):
            case.wake_ms = now.ms + RECHECK_MS
            return None
        if self._is_busy(device):
            return None
        if self._awaits_target(case, now):
            case.wake_ms = now.ms + RECHECK_MS
            return None

        # An order from a deposed leader may be stale: the new leader may have readmitted the
        # target.
        if not case.has_called_agent and not self._has_valid_lease(case.fence, now):
            case.levels.clear()
            return self._fail_level(case, "STALE: cannot confirm the leader's lease")
        if guard := self._guard_of(case, step):
            return self._begin_in_turn(case, guard, device, step, now)
        return self._call_agent(case, device, step, now)

    def _awaits_target(self, case: _Case, now: Now) -> bool:
        """Return whether the lost target has restarted, and still has time to rejoin.

        This also records the new boot in *case*, and starts that time when it is first seen.
        """
        fence = case.fence
        if case.has_called_agent or fence.action == "on":
            return False
        case.later_boot = self._later_boot(fence.case, fence.target)
        if not case.later_boot:
            return False
        if case.rejoin_deadline_ms is None:
            case.rejoin_deadline_ms = now.ms + min(self.silence_ms // 2, fence.timeout_ms // 4)
        return now.ms < case.rejoin_deadline_ms

    def _has_valid_lease(self, fence: FenceTarget, now: Now) -> bool:
        if not fence.term or self._sees_lease is None:
            return True
        return self._sees_lease(fence.term, now)

    def _is_busy(self, device: Device) -> bool:
        return self._count_calls(device.id) >= (calls_max(device) or 1)

    def _count_calls(self, device: str) -> int:
        return sum(1 for case in self._cases.values() if case.child and _device_of(case) == device)

    def _call_agent(self, case: _Case, device: Device, step: _Step, now: Now) -> list[FencerEffect]:
        """Start or retry the agent for *step*. All tries of a step share one time limit."""
        if case.current_step is not step:
            case.current_step = step
            case.tries = 0
            case.until_ms = now.ms + self._time_budget_ms(case, device, step, now)

        left_ms = case.until_ms - now.ms
        if left_ms < MIN_CALL_MS and case.tries == 0:
            return self._fail_level(
                case, f"{device.id}: not enough time left to run the {step.action} action"
            )
        invocation = self.known.invocation(device, step.action, left_ms, case.fence.target)
        if isinstance(invocation, Outcome):
            return self._fail_level(case, f"{device.id}: {invocation.reason}")

        case.tries += 1
        case.has_called_agent = True
        if step.action == "off" and self._can_hide_late_order(case, device, now):
            case.earliest_power_on_ms = now.ms + POWER_CUT_MS + MARGIN_MS
        if self._guard_of(case, step) and case.tries == 1 and device.id == case.level[0]:
            # Count the turn as failed in advance; a success clears the count.
            self._failed_turns[case.fence.boot, case.level] += 1

        case.child = self._preloaded.take(device.id, case.fence.target)
        kills = [*self.power.release_device(device.id, now), *self.poll.release_device(device.id)]
        return [*kills, Spawn(case.child, invocation, "fence")]

    def _can_hide_late_order(self, case: _Case, device: Device, now: Now) -> bool:
        """Return whether *device* could report *off* while a request sent now is still queued.

        That happens if the agent returns early and the target is already off. The request would
        then take effect after the reboot's *on*, and leave the node off.
        """
        if not self.known.reports_state(device.id) or not self._is_silent(case, now):
            return False
        fence = case.fence
        power = self.poll.power(fence.target)
        if power is Power.UNKNOWN:
            power = self.power.power(device.id, fence.target, fence.boot, now)
        return power is not Power.ON

    def _time_budget_ms(self, case: _Case, device: Device, step: _Step, now: Now) -> int:
        """Return how long *step* may take: its own limit, or its share of the case's time.

        A device that hangs must leave time for the next level, or the second level would be
        useless. A step that switches a fenced target on again always has its own limit, as nothing
        waits for it.
        """
        own_ms = self.known.call_limit_ms(device, step.action)
        if case.is_reported:
            return own_ms
        left_ms = case.began_ms + case.fence.timeout_ms - now.ms
        later_steps = [other for other in case.steps if other is not step and _takes_time(other)]
        for level in case.levels:
            later_steps += [
                step for step in self._plan_steps(level, case.fence.action) if _takes_time(step)
            ]
        later_ms = sum(
            self.known.call_limit_ms(known, other.action)
            for other in later_steps
            if (known := self.known.devices.get(other.device)) is not None
        )

        # The time that is left is shared in proportion to the steps' own limits.
        share_ms = left_ms * own_ms // (own_ms + later_ms)
        return min(own_ms, share_ms)

    def _fail_level(self, case: _Case, why: str) -> list[FencerEffect]:
        """Give up the present level, so that the next one begins."""
        case.failures.append(why)
        case.steps = []
        case.level = ()
        case.current_step = None
        case.contradiction = ""
        return [Note("fencer", f"request {case.fence.case}: {why}")]

    # --- agent exits and case results ---

    def _on_agent_exit(self, child: int, exit: Exit, now: Now) -> list[FencerEffect]:
        """Finish or retry the step, or fail its level. A step left in `steps` is run again."""
        case = next((case for case in self._cases.values() if case.child == child), None)
        if case is None:
            return []

        guard = case.guard
        if guard is not None and guard.check_until_ms is not None:
            return self._finish_status_check(case, guard, exit)

        case.child = 0
        case.wake_ms = None
        step = case.current_step
        assert step is not None and case.steps[0] is step, f"child {child} of case {case}"
        if guard is not None and guard.kill_reason and not case.is_reported:
            # Whatever its exit status: an agent that was interrupted has verified nothing.
            why = guard.kill_reason
            guard.kill_reason = ""
            return self._fail_level(case, f"{step.device}: {step.action}: {why}")

        expected_code = IS_OFF if step.action == "status" else 0
        if exit.code == expected_code and not exit.timed_out:
            return self._finish_step(case, step)

        why = outcome_of("stonith", step.action, exit).reason
        if step.action == "status" and exit.code == IS_ON:
            if self._awaits_power_cut(case, step, now):
                case.wake_ms = now.ms + STATUS_RETRY_MS
                return []
            why = "the node is still powered on after the power-off request"

        if self._can_retry(case, step, now):
            text = f"request {case.fence.case}: {step.device} {step.action}: {why}; retrying"
            return [Note("fencer", text)]
        if step.is_required:
            return self._fail_level(case, f"{step.device}: {step.action}: {why}")
        failed = f"request {case.fence.case}: {step.device} {step.action}: {why}"
        text = f"{failed}; ignoring this error because the node is off"
        return [Note("fencer", text), *self._finish_step(case, step)]

    def _finish_step(self, case: _Case, step: _Step) -> list[FencerEffect]:
        case.steps.pop(0)
        case.current_step = None
        return []

    def _awaits_power_cut(self, case: _Case, step: _Step, now: Now) -> bool:
        """Return whether to wait for a device that has accepted *off* and still reports *on*.

        Some agents return before the power is cut. A failure here would send a second *off*, which
        could reach the node after it was switched on again, and leave it off. The first call starts
        the time limit, `off_by_ms`.
        """
        device = self.known.devices.get(step.device)
        if device is None or device.param("pcmk_status_retries"):
            return False
        if self.known.cuts_storage(device.id):
            return False
        case.off_by_ms = case.off_by_ms or now.ms + POWER_CUT_MS + MARGIN_MS
        return now.ms + STATUS_RETRY_MS < min(case.off_by_ms, case.until_ms - MIN_CALL_MS)

    def _can_retry(self, case: _Case, step: _Step, now: Now) -> bool:
        if case.is_reported and step.action == "off":
            return False
        device = self.known.devices.get(step.device)
        text = "" if device is None else device.param(f"pcmk_{step.action}_retries")
        tries = count_of(text, DEFAULT_TRIES)
        return case.tries < tries and case.until_ms - now.ms >= MIN_CALL_MS

    def _succeed(self, number: int, now: Now) -> FencerEffect:
        """Report that the target is off. The remaining steps continue."""
        case = self._cases[number]
        case.is_reported = True
        case.levels.clear()
        self._failed_turns.clear()
        for other in self._other_cases_of_target(case):
            # Delay the earlier cases for this target: the solo rule accepts this result as its
            # proof, and cancels its own case in the meantime.
            if other.fence.case < number:
                other.wake_ms = max(other.wake_ms or 0, now.ms + RECHECK_MS)
        device_ids = ",".join(case.level)
        return self._store_result(
            FenceDone(number, True, case.success_reason, device_ids, now.ms - case.began_ms)
        )

    def _fail(self, number: int, now: Now) -> FencerEffect:
        case = self._cases[number]
        reason = "; ".join(dict.fromkeys(case.failures))
        return self._close_case(FenceDone(number, False, reason, "", now.ms - case.began_ms))

    def _cancel(self, number: int, now: Now) -> list[FencerEffect]:
        case = self._cases.get(number)
        if case is None or case.is_reported:
            return []
        if case.has_called_agent:
            return self._cancel_in_turn(case, case.guard, now) if case.guard else []
        status_calls = [Kill(case.child)] if case.child else []
        cancelled = FenceDone(number, False, "void", "", now.ms - case.began_ms)
        return [*status_calls, self._close_case(cancelled)]

    def _hand_over(self, number: int, now: Now) -> list[FencerEffect]:
        """Drop the case and kill its agent. The case may be assigned to this node again later."""
        case = self._cases.get(number)
        if case is None or case.is_reported:
            return []
        del self._cases[number]
        effects: list[FencerEffect] = [
            Note("fencer", f"request {number}: reassigned to another node")
        ]
        if case.child:
            effects.append(Kill(case.child))
        return [*effects, FenceDone(number, False, CEDED, "", now.ms - case.began_ms)]

    def end_agents(self) -> list[Kill]:
        """Kill all fence agents, because this node is leaving and others take over its cases.

        An agent that kept running could fence a node long after that node has rejoined.
        """
        running = [Kill(case.child) for case in self._cases.values() if case.child]
        return running + self._preloaded.end()

    def _close_case(self, done: FenceDone) -> FenceDone:
        del self._cases[done.case]
        return self._store_result(done)

    def _store_result(self, done: FenceDone) -> FenceDone:
        if done.case <= POWER_ON_CASE_MAX:
            return done
        self._results[done.case] = done
        while len(self._results) > STORED_RESULTS_MAX:
            del self._results[next(iter(self._results))]
        return done


def _takes_time(step: _Step) -> bool:
    """Return whether time must be reserved for *step*. A status call is quick."""
    return step.is_required and step.action != "status"


def _kill_agent(case: _Case, guard: TurnGuard, reason: str) -> list[FencerEffect]:
    """Kill the agent of *case*. Its level fails for *reason* once the agent has exited."""
    guard.kill_reason = reason
    case.wake_ms = None
    return [Kill(case.child)]


def _is_polled_in_turn(case: _Case) -> bool:
    """Return whether the device is polled in parallel with the running agent of *case*."""
    is_running = bool(case.child) and not case.is_reported
    return is_running and case.guard is not None and case.guard.is_watching


def _device_of(case: _Case) -> str:
    return case.current_step.device if case.current_step else ""
