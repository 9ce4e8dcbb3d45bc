"""The solo rule: the survivor of a two-node cluster fences its partner without quorum.

The Raft log (`ring/log`) decides which node and *boot* (run of its daemon) must be fenced before
this node may continue alone. `SoloFencing` carries that out: it waits for its turn, checks again,
has its intent written to disk, orders the fencer to act, and submits the proof to the log. See
docs/internals/ring.md, section 7.

Safety does not depend on clocks: the delay decides which node fences first, not which one is
allowed to. If the partner's heartbeats return before an agent was called, nothing is done. After
that, a success counts as proof as long as the log still needs one. `fence_race.py` computes the
delay and the turns, and the fencer keeps an attempt within its turn.
"""

from collections import deque
from dataclasses import replace
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.fencing.fence_race import FenceTurn, Schedule
from pcsx.daemon.fencing.fencer import CancelFencing, FenceDone, FenceTarget
from pcsx.ring.port import FenceIntentRecorded, FenceProof, Note, Proposed, RecordFenceIntent
from pcsx.values import Now, Tick

RETRY_MS: Final = 2_000
RETRY_MAX_MS: Final = 60_000
ATTEMPTS_MAX: Final = 20
"""How many failed attempts are kept for the fencing history."""


@dataclass(frozen=True, slots=True)
class SoloInputs:
    """The inputs of the solo rule, which `pair.py` gathers from the cluster state and the fencer.

    - *target*: the node and boot that must be fenced before this node may continue alone, or None.
    - *is_target_lost*: the target is certainly lost, and this node has not just stalled.
    - *has_fence_device*: fencing is enabled, and a device that this node can use may reach the
      target.
    - *delay_ms*: how long this node must wait before it fences.
    - *schedule*: this node's turns; None if it may fence at any time after the delay.
    """

    target: tuple[int, int] | None
    name: str = ""
    is_target_lost: bool = False
    has_fence_device: bool = False
    delay_ms: int = 0
    schedule: Schedule | None = None
    action: str = "reboot"
    timeout_ms: int = 60_000
    has_no_power: bool = False
    """Whether the devices report the target as off. It cannot fence then, so no delay is needed."""
    why_not: str = ""
    """Why nothing can be done yet, as text for users."""


type SoloEvent = SoloInputs | FenceIntentRecorded | FenceDone | Proposed | Tick
type SoloEffect = RecordFenceIntent | FenceTarget | CancelFencing | FenceProof | Note


@dataclass(frozen=True, slots=True)
class ConfirmedFencing:
    """A fencing that succeeded during this run of the daemon, with the fields for its log entry."""

    node: int
    boot: int
    action: str
    device: str
    took_ms: int
    began_s: int
    ended_s: int


@dataclass(frozen=True, slots=True)
class SoloAttempt:
    """A fencing that is under way, or has failed for *reason*. Without quorum no log records it."""

    case: int
    target: tuple[int, int]
    action: str
    began_s: int
    reason: str = ""
    took_ms: int = 0
    ended_s: int = 0


# --- states ---------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class _Idle:
    pass


@dataclass(frozen=True, slots=True)
class _Waiting:
    target: tuple[int, int]
    until_ms: int
    earliest_ms: int
    """When the wait ends if the target has no power. Otherwise it ends at *until_ms*."""
    status_prefix: str
    """How the status text begins: `will fence` or `will retry fencing`."""


@dataclass(frozen=True, slots=True)
class _RecordingIntent:
    target: tuple[int, int]
    ticket: int
    has_no_power: bool
    turn: FenceTurn | None


class SoloFencing:
    """The state machine of the survivor: wait, store the intent, fence, and submit the proof."""

    def __init__(self) -> None:
        self._state: _Idle | _Waiting | _RecordingIntent | SoloAttempt = _Idle()
        self._inputs = SoloInputs(None)
        self._lost_ms: int | None = None
        """When the other node was confirmed as lost. The turns are timed from then."""
        self._first_turn_ms = 0
        """When this node's first turn began or begins."""
        self._last_ticket = 0
        """Numbers the requests to store an intent. Negated, it is the case of the attempt."""
        self.failures = 0
        """How many attempts have failed since the other node was last lost."""
        self.last_failure: SoloAttempt | None = None
        self.failed: deque[SoloAttempt] = deque(maxlen=ATTEMPTS_MAX)
        """The last failed attempts of this boot, for the fencing history."""
        self.proven: ConfirmedFencing | None = None
        """The proof of the last successful fencing, until the log has taken it."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when the current wait ends."""
        if not isinstance(self._state, _Waiting):
            return None
        return self._state.earliest_ms if self._inputs.has_no_power else self._state.until_ms

    @property
    def is_waiting(self) -> bool:
        """Return whether this node waits for its turn."""
        return isinstance(self._state, _Waiting)

    @property
    def running(self) -> SoloAttempt | None:
        """Return the attempt that is under way."""
        return self._state if isinstance(self._state, SoloAttempt) else None

    @property
    def is_active(self) -> bool:
        """Return whether a wait, a write or a fencing is under way."""
        return not isinstance(self._state, _Idle)

    def set_inputs(self, inputs: SoloInputs) -> None:
        """Store the inputs for `describe`, without acting on them."""
        self._inputs = inputs

    def forget_failures(self, target: int) -> int:
        """Delete the failed attempts against *target* (0: any node); return their number."""
        forgotten = [attempt for attempt in self.failed if target in (0, attempt.target[0])]
        for attempt in forgotten:
            self.failed.remove(attempt)
        return len(forgotten)

    def owns(self, case: int) -> bool:
        """Return whether *case* belongs to the solo rule, whose numbers are below zero."""
        return case < 0

    def describe(self, now: Now) -> str:
        """Return what this node is doing about its partner, as text for users; empty if nothing."""
        name = self._inputs.name
        match self._state:
            case _Waiting(until_ms=until_ms, status_prefix=status_prefix):
                return f"{status_prefix} {name} in {max(0, until_ms - now.ms) / 1000:.1f} s"
            case _RecordingIntent():
                return f"preparing to fence {name}"
            case SoloAttempt():
                return f"fencing {name}"
        if self._inputs.target is not None:
            return self._inputs.why_not
        return ""

    def step(self, event: SoloEvent, now: Now) -> list[SoloEffect]:
        """Handle *event*; return the effects."""
        match event:
            case SoloInputs():
                self._inputs = event
                return self._evaluate(now)
            case Tick():
                return self._evaluate(now)
            case FenceIntentRecorded(ticket, refusal):
                return self._on_intent_recorded(ticket, refusal, now)
            case FenceDone():
                return self._on_fence_done(event, now)
            case Proposed():
                if event.index:  # the log has committed the proof
                    self.proven = None
                    self.failures = 0
                return []

    def _evaluate(self, now: Now) -> list[SoloEffect]:
        """Act on the inputs: cancel an obsolete attempt, wait for the turn, or store the intent."""
        inputs = self._inputs
        state = self._state
        fenceable_target = (
            inputs.target if inputs.is_target_lost and inputs.has_fence_device else None
        )

        # Reset the turns when the target returns, and time them from its next loss, even during an
        # attempt. The other node starts a new schedule whenever the link breaks again, and turns
        # from the old schedule would overlap with it.
        if inputs.target is None:
            self._lost_ms = None
            self.failures = 0
        elif fenceable_target is not None and self._lost_ms is None:
            self._lost_ms = now.ms
            self._first_turn_ms = now.ms + inputs.delay_ms

        match state:
            case SoloAttempt(case, target) if inputs.target != target:
                # An agent that may already have sent its request can still succeed.
                return [CancelFencing(case)]
            case SoloAttempt() | _RecordingIntent():
                return []
            case _ if fenceable_target is None:
                self._state = _Idle()
                return []
            case _Waiting(target) if target == fenceable_target and now.ms < (
                self.deadline_ms or 0
            ):
                return []

        assert fenceable_target is not None
        # A wait that has ended is checked again: after a stall, the turn may be over.
        if inputs.has_no_power or self._next_turn_ms(now.ms) <= now.ms:
            return self._record_intent(fenceable_target, now)
        return self._wait(fenceable_target, now.ms, "will fence", now)

    def _next_turn(self, earliest_ms: int) -> FenceTurn | None:
        """Return the turn for an attempt from *earliest_ms* on; None if there are no turns."""
        if self._inputs.schedule is None or self._lost_ms is None:
            return None
        return self._inputs.schedule.next_turn(self._lost_ms, max(earliest_ms, self._first_turn_ms))

    def _next_turn_ms(self, earliest_ms: int) -> int:
        """Return the first moment from *earliest_ms* on at which this node may begin to fence."""
        turn = self._next_turn(earliest_ms)
        return max(earliest_ms, self._first_turn_ms, turn.start_ms if turn else 0)

    def _wait(
        self, target: tuple[int, int], earliest_ms: int, status_prefix: str, now: Now
    ) -> list[SoloEffect]:
        self._state = _Waiting(target, self._next_turn_ms(earliest_ms), earliest_ms, status_prefix)
        wait_ms = self._state.until_ms - now.ms
        return [
            Note(
                "solo",
                f"{status_prefix} {self._inputs.name} in {wait_ms} ms, "
                "unless its heartbeats resume",
            )
        ]

    def _record_intent(self, target: tuple[int, int], now: Now) -> list[SoloEffect]:
        self._last_ticket += 1
        has_no_power = self._inputs.has_no_power
        turn = None if has_no_power else self._next_turn(now.ms)
        self._state = _RecordingIntent(target, self._last_ticket, has_no_power, turn)
        return [RecordFenceIntent(self._last_ticket, *target)]

    def _on_intent_recorded(self, ticket: int, refusal: str, now: Now) -> list[SoloEffect]:
        state = self._state
        if not isinstance(state, _RecordingIntent) or state.ticket != ticket:
            return []
        # The partner may have returned, or this node stalled, while the intent was being written.
        if refusal or self._inputs.target != state.target or not self._inputs.is_target_lost:
            self._state = _Idle()
            return []

        case = -self._last_ticket
        inputs = self._inputs
        self._state = SoloAttempt(case, state.target, inputs.action, now.wall_s)
        _, boot = state.target

        note = (
            f"fencing {inputs.name} ({inputs.action}) without quorum, because contact with its "
            f"daemon (run ID {boot}) was lost"
        )
        delay_ms = -1 if state.has_no_power else 0  # the devices' delays only decide the race
        fence = FenceTarget(
            case,
            inputs.name,
            inputs.action,
            inputs.timeout_ms,
            delay_ms,
            boot=boot,
            turn=state.turn,
        )
        return [Note("solo", note), fence]

    def _on_fence_done(self, done: FenceDone, now: Now) -> list[SoloEffect]:
        state = self._state
        if not isinstance(state, SoloAttempt) or state.case != done.case:
            return []
        self._state = _Idle()
        ended_s = now.wall_s

        if done.ok:
            node, boot = state.target
            self.proven = ConfirmedFencing(
                node,
                boot,
                action=state.action,
                device=done.device,
                took_ms=done.took_ms,
                began_s=state.began_s,
                ended_s=ended_s,
            )
            return [Note("solo", f"fencing of {self._inputs.name} is confirmed"), self.proof()]
        if done.reason == "void":
            return [
                Note(
                    "solo",
                    f"{self._inputs.name} is sending heartbeats again, so fencing has been "
                    "cancelled",
                )
            ]

        self.failures += 1
        failure = replace(state, reason=done.reason, took_ms=done.took_ms, ended_s=ended_s)
        self.last_failure = failure
        self.failed.append(failure)

        retry_ms = now.ms + min(RETRY_MS * self.failures, RETRY_MAX_MS)
        note = Note("solo", f"fencing of {self._inputs.name} failed: {done.reason}")
        if self._lost_ms is None:
            return [note]  # the other node is back
        return [note, *self._wait(state.target, retry_ms, "will retry fencing", now)]

    def proof(self) -> FenceProof:
        """Return the proof for the log. The caller adds a ticket and the record."""
        assert self.proven is not None
        return FenceProof(0, self.proven.node, self.proven.boot)
