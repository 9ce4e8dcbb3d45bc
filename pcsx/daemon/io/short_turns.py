"""Input and output for the node's `Shortcut`, without events, effects or a round of the loop."""

from __future__ import annotations

from collections.abc import Callable

from pcsx.daemon import events
from pcsx.daemon.effects import Effect, TellHeart
from pcsx.daemon.io.direct import DirectSockets
from pcsx.daemon.io.listener import Listener
from pcsx.daemon.io.quick_loop import Alarm
from pcsx.daemon.shortcut import Shortcut
from pcsx.ring.transport.frames import PeerMessage
from pcsx.values import Tick


class ShortTurns:
    """Gives what arrives to the shortcut, and sends its results.

    *feed* gets the events that must go the long way, and *perform* the effects that are rare.
    *fail* ends the process because of an exception.
    """

    def __init__(
        self,
        listener: Listener,
        feed: Callable[[events.Event], None],
        perform: Callable[[list[Effect]], None],
        fail: Callable[[BaseException], None],
    ) -> None:
        self._listener, self._feed, self._perform, self._fail = listener, feed, perform, fail
        self.direct = DirectSockets(self._hear)
        self.alarm = Alarm(self._tick)
        """The timers of the total order, while there is a shortcut."""
        self._shortcut: Shortcut | None = None

    def use(self, shortcut: Shortcut | None) -> None:
        """Use *shortcut* until the node's next step."""
        self._shortcut = shortcut
        self.alarm.due_ms = shortcut.order.deadline_ms if shortcut is not None else None

    def send(self, client: int, caller: events.Caller, data: bytes, now_ms: int) -> bytes:
        """Send the messages to groups with which a client's *data* begins; return the rest."""
        if (shortcut := self._shortcut) is not None:
            try:
                data = shortcut.send(client, caller, data, now_ms)
                self._let_go(shortcut)
            except BaseException as fault:
                self._fail(fault)
        return data

    def _hear(self, message: PeerMessage, now_ms: int) -> bool:
        shortcut = self._shortcut
        try:
            if shortcut is not None and shortcut.hear(message, now_ms):
                self._let_go(shortcut)
                return True
        except BaseException as fault:
            self._fail(fault)
        self._feed(events.HeartSays(message))
        return False

    def _tick(self, now_ms: int) -> None:
        shortcut = self._shortcut
        try:
            if shortcut is not None and shortcut.tick(now_ms):
                self._let_go(shortcut)
                return
        except BaseException as fault:
            self._fail(fault)
        self._feed(Tick())

    def _let_go(self, shortcut: Shortcut) -> None:
        """Send the packets first, because their way is the longer one."""
        if packets := shortcut.packets:
            for nodes, data in packets:
                if frames := self.direct.send(nodes, data):
                    self._perform([TellHeart(frame) for frame in frames])
            packets.clear()
        if replies := shortcut.replies:
            for client, packed in replies.items():
                self._listener.send(client, packed)
            replies.clear()
        if shortcut.has_effects:
            self._perform(shortcut.take_effects())
        self.alarm.due_ms = shortcut.order.deadline_ms
