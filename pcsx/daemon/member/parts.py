"""The registry of a member's components (*parts*), with their timers and handlers.

A part can have a timer, handle messages from other nodes, and subscribe to *news*: committed log
entries and local notifications. `ports/part.py` defines the base class.
"""

from collections.abc import Callable
from typing import Protocol

from pcsx.daemon.effects import Effect
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.ports.part import MemberPart, MessageHandler, NewsHandler
from pcsx.values import Now, Tick


class _Timed(Protocol):
    @property
    def deadline_ms(self) -> int | None: ...


class Parts:
    """Passes ticks, messages and news to the parts, in the order of their registration."""

    def __init__(self) -> None:
        self._timers: list[tuple[_Timed, Callable[[Now], list[Effect]]]] = []
        self._message_handlers: dict[type, list[MessageHandler]] = {}
        self._news_handlers: dict[type, list[NewsHandler]] = {}

    def add[P: MemberPart](self, part: P) -> P:
        """Register *part*, and return it."""
        # Skip parts without a timer, because every step reads all deadlines.
        if type(part).deadline_ms is not MemberPart.deadline_ms:
            self._timers.append((part, part.tick))
        for kind, handler in part.message_handlers().items():
            self._message_handlers.setdefault(kind, []).append(handler)
        for kind, subscriber in part.news_handlers().items():
            self.subscribe(kind, subscriber)
        return part

    def add_machine[T: _Timed](self, machine: T, handler: EventHandler) -> T:
        """Register a state *machine* whose ticks go to *handler*, and return it."""
        self._timers.append((machine, lambda now: handler(Tick(), now)))
        return machine

    def subscribe(self, kind: type, handler: NewsHandler) -> None:
        """Subscribe *handler* to the news of class *kind*."""
        self._news_handlers.setdefault(kind, []).append(handler)

    @property
    def deadline_ms(self) -> int | None:
        """Return the earliest deadline of all parts."""
        due_ms: int | None = None
        for part, _ in self._timers:
            part_due_ms = part.deadline_ms
            if part_due_ms is not None and (due_ms is None or part_due_ms < due_ms):
                due_ms = part_due_ms
        return due_ms

    def tick(self, now: Now) -> list[Effect]:
        """Give a tick to each part whose deadline has come."""
        effects: list[Effect] = []
        for part, tick in self._timers:
            if (due_ms := part.deadline_ms) is not None and due_ms <= now.ms:
                effects += tick(now)
        return effects

    def receive(self, sender: int, message: object, now: Now) -> list[Effect]:
        """Pass a *message* of the node *sender* to the parts that handle its kind."""
        effects: list[Effect] = []
        for handler in self._message_handlers.get(message.__class__, ()):
            effects += handler(sender, message, now)
        return effects

    def publish(self, news: object, now: Now) -> list[Effect]:
        """Pass *news* to the parts that subscribe to its class."""
        effects: list[Effect] = []
        for handler in self._news_handlers.get(news.__class__, ()):
            effects += handler(news, now)
        return effects
