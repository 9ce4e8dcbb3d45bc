"""Polls fence devices for the power state of absent nodes, while something is waiting for them.

Unlike the results of `PowerWatch`, these prove nothing: the device may never have reported the node
as on. An *off* only ends a wait, and the node is then fenced as usual.
"""

from collections.abc import Iterator
from typing import Final

from pcsx.agents.types import Exit
from pcsx.common.lean import dataclass
from pcsx.daemon.effects import Kill, Spawn
from pcsx.daemon.fencing.known_devices import KnownDevices
from pcsx.daemon.fencing.power_watch import Power, PowerWatch, cuts_power, parse_power_state
from pcsx.values import Now

INTERVAL_MIN_MS: Final = 1_000
INTERVAL_MAX_MS: Final = 15_000
"""The interval is a quarter of the time for which the node has been polled, within these limits."""
FAILED_INTERVAL_MAX_MS: Final = 300_000
"""The limit after a failed call, because a BMC may lock an account that fails often."""
BUSY_MS: Final = 200
"""Retry delay for a device that is busy with another call."""
RECENT_MS: Final = 6_000
"""For how long a reply counts as evidence that the device is reachable."""


@dataclass(frozen=True, slots=True)
class PollPower:
    """Replaces the set of nodes whose devices are polled."""

    targets: frozenset[str]


@dataclass(slots=True)
class _Poll:
    began_ms: int
    due_ms: int
    child: int = 0
    """The id of the call that is running; 0 if none is."""
    power: Power = Power.UNKNOWN
    repeats: int = 0
    """How many consecutive replies were *power*."""


class PowerPoll:
    """The repeated status calls, by device and node."""

    def __init__(self, children: Iterator[int], known: KnownDevices, watch: PowerWatch) -> None:
        self._children = children
        self._known = known
        self._watch = watch
        self._polls: dict[tuple[str, str], _Poll] = {}
        self._reachable_until_ms: dict[tuple[str, str], int] = {}
        self.targets: frozenset[str] = frozenset()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next call is due."""
        return min((poll.due_ms for poll in self._polls.values() if not poll.child), default=None)

    def owns(self, child: int) -> bool:
        """Return whether *child* is one of these calls."""
        return any(poll.child == child for poll in self._polls.values())

    def is_calling(self, device: str) -> bool:
        """Return whether a call to *device* is under way."""
        return any(poll.child for (id, _), poll in self._polls.items() if id == device)

    def has_just_answered(self, device: str, target: str, now: Now) -> bool:
        """Return whether *device* recently answered about *target*, even if polling has ended."""
        return now.ms < self._reachable_until_ms.get((device, target), 0)

    def power(self, target: str, *, repeats: int = 1) -> Power:
        """Return `ON`, `OFF` or `UNKNOWN` for *target*.

        It is off if no device reports on, and all devices of a level, which may feed several power
        supplies, have reported off *repeats* times in a row.
        """
        polls = {id: poll for (id, name), poll in self._polls.items() if name == target}
        if any(poll.power is Power.ON for poll in polls.values()):
            return Power.ON
        off = {
            id for id, poll in polls.items() if poll.power is Power.OFF and poll.repeats >= repeats
        }
        is_off = bool(off) and any(
            off.issuperset(level) for level in self._known.configured_levels(target)
        )
        return Power.OFF if is_off else Power.UNKNOWN

    def set_targets(self, event: PollPower) -> list[Kill]:
        """Set the nodes to poll, and kill the calls for all others."""
        self.targets = event.targets
        ended = [self._polls.pop(key) for key in list(self._polls) if key[1] not in self.targets]
        return [Kill(poll.child) for poll in ended if poll.child]

    def call_due_devices(self, now: Now) -> list[Spawn]:
        """Start the status calls that are due."""
        for target in sorted(self.targets):
            for id in self._known.candidates(target):
                if (id, target) not in self._polls and self._can_report(id, target):
                    self._polls[id, target] = _Poll(now.ms, now.ms)

        effects = []
        for (id, target), poll in list(self._polls.items()):
            if poll.child or now.ms < poll.due_ms:
                continue
            status_call = (
                self._known.status_call(id, target) if self._can_report(id, target) else None
            )
            if status_call is None:
                poll.power = Power.UNKNOWN
                poll.due_ms = now.ms + INTERVAL_MAX_MS
            elif self._watch.is_idle(id):
                poll.child = next(self._children)
                effects.append(Spawn(poll.child, status_call.invocation, "fence"))
            else:
                poll.due_ms = now.ms + BUSY_MS
        return effects

    def _can_report(self, id: str, target: str) -> bool:
        device = self._known.devices.get(id)
        if device is None or not cuts_power(device, self._known.metadata_of(id), target):
            return False
        # A device with a wrong plug always says off, and would end every wait at once.
        return not device.is_sbd and not self._watch.has_wrong_plug(device, target)

    def release_device(self, device: str) -> list[Kill]:
        """Kill the calls to *device*: it is needed for fencing, and may serve only one caller."""
        effects = []
        for (id, _), poll in self._polls.items():
            if id == device and poll.child:
                effects.append(Kill(poll.child))
                poll.child = 0
        return effects

    def on_query_exit(self, child: int, exit: Exit, now: Now) -> None:
        """Store the result of the call *child*, and schedule the next call."""
        key, poll = next(item for item in self._polls.items() if item[1].child == child)
        power = parse_power_state(exit)
        self._reachable_until_ms[key] = 0 if power is Power.SILENT else now.ms + RECENT_MS
        if power is Power.UNKNOWN and not exit.stdout.strip() and not exit.stderr.strip():
            # UNKNOWN means exit status 2 (off) without "OFF" in the output. A failing interpreter
            # exits with 2 too, but prints an error, so no output at all means that the agent has
            # answered by its status alone. A wrong guess only ends a wait, and proves no fencing.
            power = Power.OFF
        poll.repeats = poll.repeats + 1 if power is poll.power else 1
        poll.child = 0
        poll.power = power
        interval_ms = min((now.ms - poll.began_ms) // 4, INTERVAL_MAX_MS)
        if power is Power.SILENT:
            backoff_ms = INTERVAL_MIN_MS << min(poll.repeats, 10)
            interval_ms = min(backoff_ms, FAILED_INTERVAL_MAX_MS)
        poll.due_ms = now.ms + max(INTERVAL_MIN_MS, interval_ms)
