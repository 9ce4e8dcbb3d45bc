"""The fence race of a two-node cluster: which node fences first, and how long the other waits.

A power-off request that a fence device has accepted (an *order*) cannot be withdrawn. If both nodes
send theirs before the first one takes effect, both lose power and nobody is left to power them on.
So the nodes take turns, and a turn lasts until the device must have cut the power. Both nodes
compute the same schedule from facts that they shared before they lost contact. `turn_guard.py`
keeps a node's agents within its turn.

For example, with the default timing the first node has the 15 s after the loss, and the second node
the next 15 s. From then on they alternate, with a pause of 10 s (`cut_ms`) before each turn.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import cycle
from typing import Final

from pcsx.cib.nodes.fence_delays import delay_base_ms, delay_max_ms, fixed_delay_ms
from pcsx.cib.nodes.fencing import Device
from pcsx.common.lean import dataclass
from pcsx.daemon.state.ledger import Fencing

POWER_CUT_MS: Final = 10_000
"""Time that any device is given to cut the power, from the start of its agent."""
POWER_CUT_MAX_MS: Final = 60_000
"""Upper limit of a measured time, which may include an agent that hung."""
MARGIN_MS: Final = 5_000
"""Added to each turn, because the nodes do not notice the loss at the same moment."""
SKEW_MS: Final = 1_500
"""The part of the margin in which no agent runs. The rest is for the status call and for delays."""
START_MS: Final = 1_000
"""Minimum time from the start of an attempt to its order, to store the intent and query status."""
RETRY_LENGTHS: Final = ("double", "single", "full", "single", "single")
"""The lengths of the turns after the first round, repeated. A full turn lasts as long as the
agent's timeout, so that a slow device fences in the end. Most are short, because a device that
returns during one node's turn is of no use to the other node until that turn is over."""
MEASUREMENTS: Final = 3
"""How many of a device's most recent fencing durations are considered."""


@dataclass(frozen=True, slots=True)
class DeviceTiming:
    """How long the devices of one level take to switch a node off, in ms."""

    fixed_delay_ms: int = 0
    """`pcmk_delay_base` and the agent's own `delay`."""
    random_delay_ms: int = 0
    """The longest delay that `pcmk_delay_max` adds."""
    cut_ms: int = POWER_CUT_MS
    check_ms: int = 0
    """The time that a slow status call before the order needs beyond the margin."""

    @property
    def lead_ms(self) -> int:
        """Return the longest time that delays and a slow status call add before the order."""
        return self.fixed_delay_ms + self.random_delay_ms + self.check_ms

    @property
    def turn_ms(self) -> int:
        """Return the time from the decision to fence until the target is certainly off."""
        return self.lead_ms + self.cut_ms + MARGIN_MS


@dataclass(frozen=True, slots=True)
class RaceParticipant:
    """One node of the two, with the *timing* of the devices by which it fences the other."""

    timing: DeviceTiming
    was_leader: bool
    priority_delay_ms: int = 0
    """`priority-fencing-delay` if this node's resources have the lower priority, else 0."""


@dataclass(frozen=True, slots=True)
class FenceTurn:
    """One turn of a node.

    An attempt starts between *start_ms* and *last_start_ms*, and queries its device's status for at
    most *check_ms*. Its agent starts by *order_by_ms*, and is killed at *end_ms*. If *has_pause* is
    set, the other node then waits until a last-moment order has taken effect.
    """

    start_ms: int
    last_start_ms: int
    order_by_ms: int
    end_ms: int
    check_ms: int
    has_pause: bool


@dataclass(frozen=True, slots=True)
class Schedule:
    """The turns of one node, which is the *first* or the *second* to fence.

    The second waits *yield_ms* for its first turn. *timeout_ms* is the longest time that a level of
    devices may need.
    """

    first: DeviceTiming
    second: DeviceTiming
    yield_ms: int
    is_first: bool
    timeout_ms: int

    def turns(self, lost_ms: int) -> Iterator[FenceTurn]:
        """Yield this node's turns indefinitely, given that the other node was lost at *lost_ms*."""
        first = self.first
        second = self.second
        # The opening turn has a pause only if configured delays leave room for one: it would
        # delay each failover from a hung leader.
        room_ms = self.yield_ms + second.fixed_delay_ms
        has_pause = room_ms - first.cut_ms >= first.turn_ms
        if self.is_first:
            end_ms = lost_ms + room_ms - SKEW_MS - (first.cut_ms if has_pause else 0)
            yield replace(_turn(first, lost_ms, first.turn_ms), end_ms=end_ms, has_pause=has_pause)
        else:
            yield _turn(second, lost_ms + self.yield_ms, second.turn_ms)

        # After the first round, the nodes alternate, with a pause of `cut_ms` after each turn.
        start_ms = lost_ms + self.yield_ms + second.turn_ms + second.cut_ms
        for length in cycle(RETRY_LENGTHS):
            for timing, is_mine in ((first, self.is_first), (second, not self.is_first)):
                length_ms = self._length_ms(timing, length)
                if is_mine:
                    yield _turn(timing, start_ms, length_ms)
                start_ms += length_ms + timing.cut_ms

    def next_turn(self, lost_ms: int, earliest_ms: int) -> FenceTurn:
        """Return the first turn in which an attempt can start at *earliest_ms* or later."""
        return next(turn for turn in self.turns(lost_ms) if earliest_ms <= turn.last_start_ms)

    def _length_ms(self, timing: DeviceTiming, length: str) -> int:
        if length == "single":
            return timing.turn_ms
        double_ms = 2 * timing.turn_ms
        if length == "full":
            return max(double_ms, timing.check_ms + self.timeout_ms + MARGIN_MS)
        return double_ms


def _turn(timing: DeviceTiming, start_ms: int, length_ms: int) -> FenceTurn:
    end_ms = start_ms + length_ms - SKEW_MS
    order_by_ms = end_ms - timing.cut_ms
    check_ms = timing.check_ms + MARGIN_MS - SKEW_MS
    last_start_ms = order_by_ms - timing.lead_ms - START_MS
    return FenceTurn(start_ms, last_start_ms, order_by_ms, end_ms, check_ms, has_pause=True)


@dataclass(frozen=True, slots=True)
class Turns:
    """When a node may fence: *delay_ms* after the loss, then by *schedule* (None: at any time)."""

    delay_ms: int = 0
    schedule: Schedule | None = None

    def without_first(self, partner_turn_ms: int) -> Turns:
        """Return the turns of a node that would go first, but lets its partner do so."""
        if self.schedule is None:
            return Turns(partner_turn_ms)

        # Timed from a loss at 0, the start of the second turn is its delay.
        turns = self.schedule.turns(lost_ms=0)
        next(turns)
        second_turn = next(turns)
        return Turns(second_turn.start_ms, self.schedule)


def timing_of(
    level: Sequence[Device], target: str, history: Iterable[Fencing], *, status_ms: int = 0
) -> DeviceTiming:
    """Return how long the devices of *level* take to switch *target* off, one after the other.

    *history* has past fencings, the newest first. *status_ms* is the usual time of a status call.
    """
    fixed_ms = sum(fixed_delay_ms(device, target) for device in level)
    random_ms = sum(
        delay_max_ms(device, target) - delay_base_ms(device, target) for device in level
    )
    if all(device.is_sbd for device in level):
        # sbd's agent does not write once it finds the other node's message in its own slot.
        return DeviceTiming(fixed_ms, random_ms, 0)

    device_ids = ",".join(device.id for device in level)
    durations = [
        case.took_ms - case.delay_ms - fixed_ms
        for case in history
        # A reason marks a fencing that did not use these devices as usual: the node had no power.
        if case.verdict == "done" and case.action != "on" and case.device == device_ids
        if not case.reason
    ]

    # An agent logs in, reads the state and switches: up to three calls before the power is cut.
    # A measured time gets a margin of 25%, here and below.
    measured_ms = max([3 * status_ms, *(ms * 5 // 4 for ms in durations[:MEASUREMENTS])])
    cut_ms = max(POWER_CUT_MS * len(level), min(measured_ms, POWER_CUT_MAX_MS))
    # Only the part of a status call that does not fit into the margin lengthens the turn.
    check_ms = max(0, min(status_ms * 5 // 4, POWER_CUT_MAX_MS) - (MARGIN_MS - SKEW_MS - START_MS))
    return DeviceTiming(fixed_ms, random_ms, cut_ms, check_ms)


def turns_of(
    me: RaceParticipant, partner: RaceParticipant, timeout_ms: int = POWER_CUT_MAX_MS
) -> Turns:
    """Return when *me* may fence *partner*. *timeout_ms* is the longest time that a level needs."""
    first, second = sorted((me, partner), key=_rank)
    delay_ms = _yield_ms(second, first)
    # Retries also use turns: a device that recovers must not get both orders at once.
    schedule = Schedule(first.timing, second.timing, delay_ms, first is me, timeout_ms)
    return Turns(0 if first is me else delay_ms, schedule)


def _rank(racer: RaceParticipant) -> tuple[int, bool]:
    """Return a key that sorts the first node first, by configured delays and then leadership."""
    return racer.priority_delay_ms + racer.timing.fixed_delay_ms, not racer.was_leader


def _yield_ms(second: RaceParticipant, first: RaceParticipant) -> int:
    """Return how long *second* waits, so that it sends no order during the turn of *first*."""
    return max(second.priority_delay_ms, first.timing.turn_ms - second.timing.fixed_delay_ms)
