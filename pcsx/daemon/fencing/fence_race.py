"""The fence race of a two-node cluster: which node fences first, and how long the other waits.

An order that a fence device has accepted cannot be withdrawn. If both nodes give theirs before the
first one takes effect, both lose power and nobody is left to switch them on. So the nodes take
turns, and a turn lasts until the device must have cut the power. Both nodes compute the same
schedule from facts that they shared before they lost contact.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from pcsx.cib.fencing import Device
from pcsx.daemon.fencing.device_params import delay_base_ms, delay_max_ms
from pcsx.daemon.state.ledger import Fencing
from pcsx.lean import dataclass
from pcsx.values import parse_duration_ms

POWER_CUT_MS: Final = 10_000
"""Time that any device is given to cut the power, from the start of its agent."""
POWER_CUT_MAX_MS: Final = 60_000
"""Upper limit of a measured time, which may include an agent that hung."""
MARGIN_MS: Final = 5_000
"""Added to each turn, because the nodes do not notice the loss at the same moment."""
MEASUREMENTS: Final = 3
"""How many of a device's last fencings count."""
LEGACY_WAIT_MS: Final = 1_000
"""How long a node of release 0.3 or earlier yields, unless it uses sbd."""


@dataclass(frozen=True, slots=True)
class DeviceTiming:
    """How long the devices of one level take to switch a node off, in ms."""

    fixed_delay_ms: int = 0
    """`pcmk_delay_base` and the agent's own `delay`."""
    random_delay_ms: int = 0
    """The most that `pcmk_delay_max` adds."""
    cut_ms: int = POWER_CUT_MS

    @property
    def turn_ms(self) -> int:
        """Return the time from the decision to fence until the target is certainly off."""
        return self.fixed_delay_ms + self.random_delay_ms + self.cut_ms + MARGIN_MS


@dataclass(frozen=True, slots=True)
class Racer:
    """One node of the two, with the *timing* of the devices by which it fences the other."""

    timing: DeviceTiming
    was_leader: bool
    priority_delay_ms: int = 0
    """`priority-fencing-delay` if this node's resources have the lower priority, else 0."""
    is_legacy: bool = False
    """Whether the node runs release 0.3 or earlier, which does not take turns."""


@dataclass(frozen=True, slots=True)
class Turns:
    """A node may fence *delay_ms* after the loss, and then every *period_ms* (0: at any time)."""

    delay_ms: int = 0
    period_ms: int = 0


def timing_of(
    level: Sequence[Device], target: str, history: Iterable[Fencing], *, status_ms: int = 0
) -> DeviceTiming:
    """Return how long the devices of *level* take to switch *target* off, one after the other.

    *history* has past fencings, the newest first. *status_ms* is the usual time of a status call.
    """
    fixed_ms = sum(
        delay_base_ms(device, target) + (parse_duration_ms(device.param("delay")) or 0)
        for device in level
    )
    random_ms = sum(
        delay_max_ms(device, target) - delay_base_ms(device, target) for device in level
    )
    if all(device.is_sbd for device in level):
        # sbd's agent does not write once it finds the other node's message in its own slot.
        return DeviceTiming(fixed_ms, random_ms, 0)
    names = ",".join(device.id for device in level)
    durations = [
        case.took_ms - case.delay_ms - fixed_ms
        for case in history
        # A reason marks a fencing that did not use these devices as usual: the node had no power.
        if case.verdict == "done" and case.action != "on" and case.device == names
        if not case.reason
    ]
    # An agent logs in, reads the state and switches: up to three calls before the power is cut.
    measured_ms = max([3 * status_ms, *(ms * 5 // 4 for ms in durations[:MEASUREMENTS])])
    cut_ms = max(POWER_CUT_MS * len(level), min(measured_ms, POWER_CUT_MAX_MS))
    return DeviceTiming(fixed_ms, random_ms, cut_ms)


def turns_of(me: Racer, partner: Racer) -> Turns:
    """Return when *me* may fence *partner*."""
    if me.is_legacy:
        return Turns(_legacy_wait_ms(me, partner))
    if partner.is_legacy:
        # Its wait is fixed. Unless that is long enough, only yielding keeps one node alive.
        waits_ms = _legacy_wait_ms(partner, me)
        if waits_ms + partner.timing.fixed_delay_ms >= me.timing.turn_ms:
            return Turns()
        return Turns(waits_ms + _yield_ms(me, partner))
    first, second = sorted((me, partner), key=_rank)
    delay_ms = _yield_ms(second, first)
    # Retries keep to the turns too: a device that comes back must not get both orders at once.
    return Turns(0 if first is me else delay_ms, delay_ms + second.timing.turn_ms)


def _rank(racer: Racer) -> tuple[int, bool]:
    """Return a key that sorts the first node first, by configured delays and then leadership."""
    return racer.priority_delay_ms + racer.timing.fixed_delay_ms, not racer.was_leader


def _yield_ms(second: Racer, first: Racer) -> int:
    """Return how long *second* waits, so that it gives no order during the turn of *first*."""
    return max(second.priority_delay_ms, first.timing.turn_ms - second.timing.fixed_delay_ms)


def _legacy_wait_ms(racer: Racer, other: Racer) -> int:
    """Return how long *racer* waits by the rule of release 0.3."""
    if racer.priority_delay_ms or other.priority_delay_ms:
        return racer.priority_delay_ms
    if racer.was_leader:
        return 0
    return LEGACY_WAIT_MS if racer.timing.cut_ms else MARGIN_MS
