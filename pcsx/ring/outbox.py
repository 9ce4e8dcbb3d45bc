"""Collects the effects of one step of the ring, and holds back those that depend on the disk.

The ring's components add messages to send, data to store, and messages that may only be sent once
that data is durable. At the end of a step, all the data is emitted as one `Persist` with a *ticket*
number. Dependent effects are released when the disk confirms that ticket. Tickets are confirmed in
order.
"""

from collections import deque
from collections.abc import Iterable
from dataclasses import replace

from pcsx.common.lean import dataclass
from pcsx.ring.config import WITNESS
from pcsx.ring.messages import MESSAGES, Message, encode
from pcsx.ring.port import (
    HardState,
    LogEntry,
    MachineEffect,
    Persist,
    SendFrame,
    Snapshot,
    SoloIntent,
    ToWitness,
)
from pcsx.ring.transport.frames import Transmit


@dataclass(frozen=True, slots=True)
class Durable:
    """What is on disk once a ticket has been confirmed."""

    hard: HardState
    last_index: int
    """Index of the last entry written with the ticket, or 0."""
    last_term: int
    snapshot_index: int


@dataclass(slots=True)
class _PendingWrite:
    ticket: int
    held: list[MachineEffect]
    durable: Durable


class Outbox:
    """The effects of the current step, and the effects that are waiting for the disk."""

    def __init__(self, hard: HardState) -> None:
        self.hard = hard
        """The newest hard state; the disk may still be writing it."""
        self.batching = False
        """Whether more events are queued. If so, messages are batched and sent after those events.
        """
        self.decided = (0, 0)
        """Index and term of the last committed entry; the next write stores them."""
        self.failed = False
        """Whether the disk has failed. If so, nothing more is written, and held effects are lost.
        """
        self.effects: list[MachineEffect] = []
        """The effects of this step that do not depend on the disk. Only `take` removes them."""

        self._held: list[MachineEffect] = []
        self._is_hard_dirty = False
        self._truncate_from = 0
        self._entries: list[LogEntry] = []
        self._snapshot: Snapshot | None = None
        self._intents: list[SoloIntent] = []
        self._ticket = 0
        self._pending_writes: deque[_PendingWrite] = deque()

    @property
    def in_flight(self) -> int:
        """The number of writes that the disk has not confirmed yet."""
        return len(self._pending_writes)

    @property
    def is_writing(self) -> bool:
        """Whether a write is in flight, or will be submitted at the end of this step."""
        return bool(self._pending_writes) or self._has_data

    @property
    def _has_data(self) -> bool:
        return bool(
            self._is_hard_dirty
            or self._truncate_from
            or self._entries
            or self._snapshot
            or self._intents
        )

    def emit(self, effect: MachineEffect) -> None:
        """Emit *effect* with this step."""
        self.effects.append(effect)

    def emit_durable(self, effect: MachineEffect) -> None:
        """Emit *effect* once everything submitted to the disk so far is durable."""
        self._held.append(effect)

    def send(self, nodes: Iterable[int], message: Message, *, direct: bool = False) -> None:
        """Send *message* with this step. With *direct*, it may bypass the heartbeat process."""
        if direct:  # never for the witness
            self.effects.append(SendFrame(Transmit(tuple(nodes), MESSAGES.encode(message), True)))
        else:
            self.effects += _send_effects(nodes, message)

    def send_durable(self, nodes: Iterable[int], message: Message) -> None:
        """Send *message* once everything submitted to the disk so far is durable."""
        self._held += _send_effects(nodes, message)

    def remember(
        self,
        *,
        term: int | None = None,
        voted_for: int | None = None,
        view_epoch: int | None = None,
        boot_counter: int | None = None,
    ) -> None:
        """Update the hard state. The term, epoch and boot counter must never decrease."""
        hard = self.hard
        new = replace(
            hard,
            term=hard.term if term is None else term,
            voted_for=hard.voted_for if voted_for is None else voted_for,
            view_epoch=hard.view_epoch if view_epoch is None else view_epoch,
            boot_counter=hard.boot_counter if boot_counter is None else boot_counter,
        )
        assert new.term >= hard.term, "the term decreased"
        assert new.view_epoch >= hard.view_epoch, "the view epoch decreased"
        assert new.boot_counter >= hard.boot_counter, "the boot counter decreased"
        # A second vote in one term could elect two leaders.
        assert new.term > hard.term or new.voted_for == hard.voted_for or not hard.voted_for
        if new != hard:
            self.hard = new
            self._is_hard_dirty = True

    def append(self, entries: Iterable[LogEntry]) -> None:
        """Write *entries* at the end of the log."""
        self._entries += entries

    def truncate(self, index: int) -> None:
        """Delete the entries from *index* on."""
        assert not self._entries, "truncate after append in the same step"
        self._truncate_from = min(index, self._truncate_from or index)

    def intend(self, intent: SoloIntent) -> None:
        """Write a record that this node is about to fence its peer in a two-node cluster."""
        self._intents.append(intent)

    def replace_snapshot(self, snapshot: Snapshot) -> None:
        """Write *snapshot* in place of the entries up to its index."""
        self._snapshot = snapshot

    def persisted(self, ticket: int) -> list[Durable]:
        """Release the effects held back for tickets up to *ticket*; return what is on disk."""
        confirmed = []
        while self._pending_writes and self._pending_writes[0].ticket <= ticket:
            write = self._pending_writes.popleft()
            self.effects += write.held
            confirmed.append(write.durable)
        return confirmed

    def fail(self) -> None:
        """Abandon the disk, and drop the effects that are waiting for it."""
        self.failed = True
        # Drop the held effects, which would acknowledge data that will never be on disk.
        self._pending_writes.clear()
        self._held.clear()

    def take(self) -> list[MachineEffect]:
        """Return the step's effects, the disk's first, and begin the next step."""
        effects = self.effects
        if self.failed:
            self._is_hard_dirty = False
            self._truncate_from = 0
            self._snapshot = None
            self._entries.clear()
            self._intents.clear()
            self._held.clear()
        elif self._has_data:
            effects = [self._persist(), *effects]
        # With nothing new to write, held effects wait for the last write in flight, because they
        # may depend on it.
        elif self._held and self._pending_writes:
            self._pending_writes[-1].held += self._held
            self._held = []
        elif self._held:
            effects += self._held
            self._held = []

        self.effects = []
        return effects

    def _persist(self) -> Persist:
        self._ticket += 1
        last = self._entries[-1] if self._entries else None
        persist = Persist(
            self._ticket,
            self.hard if self._is_hard_dirty else None,
            self._truncate_from,
            tuple(self._entries),
            self._snapshot,
            tuple(self._intents),
            self.decided,
        )

        durable = Durable(
            self.hard,
            last.index if last else 0,
            last.term if last else 0,
            self._snapshot.index if self._snapshot else 0,
        )
        self._pending_writes.append(_PendingWrite(self._ticket, self._held, durable))

        self._is_hard_dirty = False
        self._truncate_from = 0
        self._snapshot = None
        self._entries = []
        self._held = []
        self._intents = []
        return persist


def _send_effects(nodes: Iterable[int], message: Message) -> list[MachineEffect]:
    """Return the effects that send *message* to *nodes*, which may include the witness."""
    targets = tuple(nodes)
    if WITNESS in targets:
        others = [node for node in targets if node != WITNESS]
        return [ToWitness(encode(message)), *_send_effects(others, message)]
    return [SendFrame(Transmit(targets, encode(message)))] if targets else []
