"""Routes the result of an asynchronous task to the callback that is waiting for it.

Each stream, child process, disk task and worker job has a number, and its events carry it. A
component gets its numbers from `Owners.numbers`, which registers its callback as their owner.
"""

from collections.abc import Callable, Iterator
from itertools import count
from typing import Any, Final

from pcsx.daemon import events
from pcsx.daemon.effects import Effect
from pcsx.values import Now

EventHandler = Callable[[Any, Now], list[Effect]]
"""A function that handles an event and returns the effects."""

_NUMBER_OF: Final[dict[type, Callable[[Any], int]]] = {
    events.ChildExited: lambda event: int(event.child),
    events.StatusComputed: lambda event: int(event.job),
    events.Searched: lambda event: int(event.job),
    events.LossesSimulated: lambda event: int(event.job),
    events.StartsChecked: lambda event: int(event.job),
    events.PlanTried: lambda event: int(event.job),
    events.StateWritten: lambda event: int(event.job),
    events.StateRead: lambda event: int(event.job),
    events.Stored: lambda event: int(event.ticket),
    events.KeyRead: lambda event: int(event.ticket),
    events.HardwareInspected: lambda event: int(event.ticket),
    events.Resolved: lambda event: int(event.ticket),
    events.StreamOpened: lambda event: int(event.stream),
    events.StreamData: lambda event: int(event.stream),
    events.StreamClosed: lambda event: int(event.stream),
}
"""How to read the number of each kind of event that has one."""
_MORE_FOLLOW: Final = (events.StreamOpened, events.StreamData)
"""Events that may be followed by others with the same number."""


class Owners:
    """The numbers in use, and the callback that owns each."""

    def __init__(self) -> None:
        self._next = count(2, 2)
        """Even numbers. Streams that other machines open have odd ones."""
        self._callbacks: dict[int, EventHandler] = {}

    def numbers(self, callback: EventHandler) -> Iterator[int]:
        """Yield new numbers; *callback* receives the events that carry them."""
        while True:
            yield self.number(callback)

    def number(self, callback: EventHandler) -> int:
        """Return a new number; *callback* receives the event that carries it."""
        number = next(self._next)
        self._callbacks[number] = callback
        return number

    def own(self, number: int, callback: EventHandler) -> None:
        """Register *callback* for the events of stream *number*, which another machine opened."""
        self._callbacks[number] = callback

    def find(self, event: events.Event) -> EventHandler | None:
        """Return the owner of *event*'s number, or None if it has no number or no owner."""
        number_of = _NUMBER_OF.get(event.__class__)
        if number_of is None:
            return None
        if event.__class__ in _MORE_FOLLOW:
            return self._callbacks.get(number_of(event))
        return self._callbacks.pop(number_of(event), None)
