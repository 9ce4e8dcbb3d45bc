"""Cluster-wide locks with fencing tokens: at most one holder, and strictly increasing tokens.

A client requests a lock with a totally ordered message. The *arbiter* (the Raft leader) grants it
with a SAFE message, but only while its view (the current membership) has quorum and every voter
outside the view is known to have stopped: otherwise a client there might still believe that it
holds the lock. A grant takes effect on delivery, if the lock is still free. All members therefore
agree, even though the arbiter can change at any moment. The token is (view epoch, sequence number),
which always increases because the epochs of quorate views do.

A node without quorum treats its own locks as lost. The other nodes treat them as held until that
node's daemon is known to have exited.
"""

from collections.abc import Collection
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.ring.services.service_messages import (
    Asked,
    Freed,
    Granted,
    HolderEnded,
    Holding,
    Process,
    ServiceState,
)

NAME_MAX: Final = 128
LOCKS_MAX: Final = 1024
"""Largest number of locks and waiting clients in a cluster; a node refuses more."""

Token = tuple[int, int]


@dataclass(frozen=True, slots=True)
class Grant:
    """*process* holds the lock *name* from now on, with *token*."""

    name: str
    process: Process
    token: Token


@dataclass(frozen=True, slots=True)
class Free:
    """*process* no longer holds the lock *name*. *lost* means that it did not release the lock."""

    name: str
    process: Process
    lost: bool


@dataclass(frozen=True, slots=True)
class SendLockMessage:
    """The arbiter must send *word* as a SAFE message."""

    word: Granted | HolderEnded


type LocksEffect = Grant | Free | SendLockMessage


@dataclass(slots=True)
class LockState:
    """One lock: its holder (or None) and token, and the waiting processes in order."""

    holder: Process | None
    token: Token
    waiting: list[Process]


class Locks:
    """All locks, as every member of the view stores them; *me* is this node."""

    def __init__(self, me: int) -> None:
        self._me = me
        self._locks: dict[str, LockState] = {}
        self._nodes: frozenset[int] = frozenset()
        self._sent: set[tuple[str, Process] | int] = set()
        """Messages that this arbiter has sent and not received yet."""

    def table(self) -> list[tuple[str, LockState]]:
        """Return all locks by name."""
        return sorted(self._locks.items())

    def count(self) -> int:
        """Return the number of holders and waiting clients."""
        return sum(1 + len(lock.waiting) for lock in self._locks.values())

    def of_node(self, node: int) -> tuple[Holding, ...]:
        """Return the locks that processes of *node* hold or wait for."""
        return tuple(holding for holding in self._holdings() if holding.process.node == node)

    def of_others(self) -> tuple[Holding, ...]:
        """Return the locks that are held by processes on nodes outside the view."""
        return tuple(
            holding
            for holding in self._holdings()
            if holding.process.node not in self._nodes and holding.epoch
        )

    def _holdings(self) -> list[Holding]:
        holdings = []
        for name, lock in self.table():
            if lock.holder is not None:
                holdings.append(Holding(name, lock.holder, *lock.token))
            holdings += [Holding(name, process, 0, 0) for process in lock.waiting]
        return holdings

    def view_changed(self, nodes: Collection[int]) -> list[LocksEffect]:
        """Start a view of *nodes*.

        Waiters on other nodes are dropped; locks held there stay held.
        """
        self._nodes = frozenset(nodes)
        self._sent.clear()
        for lock in self._locks.values():
            lock.waiting = [process for process in lock.waiting if process.node in nodes]
        return self._drop_unused_locks()

    def quorum_lost(self) -> list[LocksEffect]:
        """Treat the locks of this node's clients as lost: another partition may grant them."""
        effects: list[LocksEffect] = []
        for name, lock in self.table():
            if lock.holder is not None and lock.holder.node == self._me:
                effects.append(Free(name, lock.holder, True))
                lock.holder = None
            lock.waiting = [process for process in lock.waiting if process.node != self._me]
        return effects + self._drop_unused_locks()

    def hear(
        self,
        sender: int,
        message: Asked | Granted | Freed | HolderEnded | ServiceState,
        token: Token,
    ) -> list[LocksEffect]:
        """Handle an ordered message, delivered at *token* = (epoch, sequence number)."""
        effects: list[LocksEffect] = []
        match message:
            case Asked(name, process) if process.node == sender:
                lock = self._locks.setdefault(name, LockState(None, (0, 0), []))
                if process != lock.holder and process not in lock.waiting:
                    lock.waiting.append(process)
            case Granted(name, process):
                self._sent.discard((name, process))
                effects += self._apply_grant(name, process, token)
            case Freed(name, process) if process.node == sender:
                effects += self._apply_release(name, process)
            case HolderEnded(node):
                self._sent.discard(node)
                effects += self._release_locks_of_node(node)
            case ServiceState(locks=locks, others=others):
                effects += self._replace_state(sender, locks, others)
        return effects + self._drop_unused_locks()

    def pass_over(self, grant: Granted) -> None:
        """Ignore a grant that must not take effect. The arbiter will send it again."""
        self._sent.discard((grant.name, grant.process))

    def arbitrate(self, *, may_grant: bool, over: Collection[int]) -> list[LocksEffect]:
        """Return the messages that the arbiter must send. *over* are the stopped nodes."""
        if not may_grant:
            return []
        effects: list[LocksEffect] = []
        for name, lock in self.table():
            holder = lock.holder
            if holder is not None and holder.node in over and holder.node not in self._nodes:
                effects += self._send_once(holder.node, HolderEnded(holder.node))
            elif holder is None and lock.waiting:
                first = lock.waiting[0]
                effects += self._send_once((name, first), Granted(name, first))
        return effects

    def _send_once(
        self, key: tuple[str, Process] | int, message: Granted | HolderEnded
    ) -> list[LocksEffect]:
        if key in self._sent:
            return []
        self._sent.add(key)
        return [SendLockMessage(message)]

    def _apply_grant(self, name: str, process: Process, token: Token) -> list[LocksEffect]:
        lock = self._locks.get(name)
        # The arbiter may have changed since it sent the grant. Without this check, two grants for
        # the same lock would both take effect.
        if lock is None or lock.holder is not None or process not in lock.waiting:
            return []
        assert token > lock.token, f"the token decreased from {lock.token} to {token}"
        lock.waiting.remove(process)
        lock.holder = process
        lock.token = token
        return [Grant(name, process, token)]

    def _apply_release(self, name: str, process: Process) -> list[LocksEffect]:
        lock = self._locks.get(name)
        if lock is None:
            return []
        if process in lock.waiting:
            lock.waiting.remove(process)
        if lock.holder != process:
            return []
        lock.holder = None
        return [Free(name, process, False)]

    def _release_locks_of_node(self, node: int) -> list[LocksEffect]:
        effects: list[LocksEffect] = []
        # The node has rejoined since the message was sent, and reports its own locks.
        if node in self._nodes:
            return effects
        for name, lock in self.table():
            if lock.holder is not None and lock.holder.node == node:
                effects.append(Free(name, lock.holder, True))
                lock.holder = None
        return effects

    def _replace_state(
        self, sender: int, locks: tuple[Holding, ...], others: tuple[Holding, ...]
    ) -> list[LocksEffect]:
        """Adopt the locks of *sender*'s clients, and those that it reports for lost nodes.

        A `Holding` with epoch 0 is a waiting request.
        """
        effects: list[LocksEffect] = []
        held = {(holding.name, holding.process) for holding in locks if holding.epoch}
        requests = [holding for holding in locks if not holding.epoch]
        for name, lock in self.table():
            holder = lock.holder
            if holder is not None and holder.node == sender and (name, holder) not in held:
                effects.append(Free(name, holder, True))
                lock.holder = None
            lock.waiting = [process for process in lock.waiting if process.node != sender]

        # Record the reported holders, and then queue the sender's requests again.
        for holding in (*locks, *others):
            if holding.epoch and (holding.process.node == sender or holding in others):
                self._record_holder(holding)
        for holding in requests:
            lock = self._locks.setdefault(holding.name, LockState(None, (0, 0), []))
            if holding.process.node == sender and holding.process != lock.holder:
                lock.waiting.append(holding.process)
        return effects

    def _record_holder(self, holding: Holding) -> None:
        """Record a reported holder. If two holders are reported, the higher token wins."""
        lock = self._locks.setdefault(holding.name, LockState(None, (0, 0), []))
        token = (holding.epoch, holding.place)
        if token > lock.token:
            lock.holder = holding.process
            lock.token = token

    def _drop_unused_locks(self) -> list[LocksEffect]:
        """Forget locks without a holder or waiting clients.

        Their tokens are forgotten too: the next token has a later view or a later sequence number.
        """
        idle = [name for name, lock in self._locks.items() if not lock.holder and not lock.waiting]
        for name in idle:
            del self._locks[name]
        return []
