"""Transient attributes set through this node: applied at once, or after their dampening delay.

An attribute may be *dampened*, as in Pacemaker's attrd: a changed value is held for the attribute's
delay. Each further change restarts the delay, and at its end all held values are sent together. So
if several nodes lose a router at about the same time, they are compared after all have reported it.
"""

from collections.abc import Mapping

from pcsx.cib.state.transient import AttributeChange, Delay, FlushAttributes, Update
from pcsx.common.lean import dataclass
from pcsx.values import Now, Tick

type AttributeEvent = AttributeChange | Tick


@dataclass(frozen=True, slots=True)
class AttributesToSend:
    """Attributes of *node* to send to all members. An empty value deletes the attribute."""

    node: int
    pairs: tuple[tuple[str, str], ...]


@dataclass(slots=True)
class _DampenedValues:
    due_ms: int
    values: dict[int, str]


class Attributes:
    """Changed attributes of this node whose dampening delay is not over."""

    def __init__(self) -> None:
        self._delays: dict[str, int] = {}
        self._held: dict[str, _DampenedValues] = {}

    @property
    def deadline_ms(self) -> int | None:
        """Return when the first dampening delay ends."""
        return min((held.due_ms for held in self._held.values()), default=None)

    def step(self, event: AttributeEvent, now: Now) -> list[AttributesToSend]:
        """Handle *event*; return the attributes to send now."""
        match event:
            case Update(node, name, value, delay_ms):
                if delay_ms is not None:
                    self._delays[name] = delay_ms
                delay_ms = self._delays.get(name, 0)
                held = self._held.setdefault(name, _DampenedValues(now.ms, {}))

                # A monitor that repeats its value within the delay must not hold it back forever.
                is_repeated = held.values.get(node) == (value or "")
                due_ms = now.ms + delay_ms
                held.values[node] = value or ""
                held.due_ms = min(held.due_ms, due_ms) if is_repeated else due_ms
            case Delay(name, delay_ms):
                self._delays[name] = delay_ms
                if name in self._held:
                    self._held[name].due_ms = now.ms + delay_ms
            case FlushAttributes():
                for held in self._held.values():
                    held.due_ms = now.ms
            case Tick():
                pass
        return self._release_due(now)

    def _release_due(self, now: Now) -> list[AttributesToSend]:
        pairs: dict[int, list[tuple[str, str]]] = {}
        for name in sorted(self._held):
            if self._held[name].due_ms <= now.ms:
                for node, value in self._held.pop(name).values.items():
                    pairs.setdefault(node, []).append((name, value))
        return [AttributesToSend(node, tuple(changed)) for node, changed in sorted(pairs.items())]


def merged(reported: Mapping[str, str], attributes: Attributes, node: int) -> dict[str, str]:
    """Return the attributes of *node* with the held values, so that a client reads its writes."""
    values = dict(reported)
    for name, held in attributes._held.items():
        if node in held.values:
            values[name] = held.values[node]
    return {name: value for name, value in values.items() if value}
