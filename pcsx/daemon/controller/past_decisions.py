"""Keeps the input and result of recent scheduler runs, like Pacemaker's pe-input files.

`pcsx why`, `transition` and `simulate` replay these records (*decisions*). Each has a number that
increases on this node. They are compressed, limited in number, and stored on disk to survive a
restart.
"""

import json
import zlib
from collections.abc import Iterable
from datetime import datetime
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.effects import WriteDecision
from pcsx.daemon.events import Planned
from pcsx.pe.transition import ActionKind

KEPT_MAX: Final = 100
KEPT_BYTES_MAX: Final = 16 << 20
INTERRUPTED: Final = "interrupted because the daemon exited"
_MOVES: Final = frozenset(
    ("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "reload-agent")
)


@dataclass(slots=True)
class Decision:
    """One scheduler run: its input (*read*, the compressed CIB), its time, and its result."""

    number: int
    wall: datetime
    read: bytes
    actions: int = 0
    outcome: str = ""
    """Empty while the transition runs, then `complete` or the reason why it was stopped."""
    transition: bytes = b""
    fenced: tuple[str, ...] = ()
    """The nodes that the transition fences."""
    moved: tuple[str, ...] = ()
    """The resources that the transition starts, stops, promotes, demotes or migrates."""

    def document(self) -> str:
        """Return the CIB that the scheduler read, as XML text."""
        return zlib.decompress(self.read).decode()

    def transition_json(self) -> str:
        """Return the transition (`pe/transition_json.py`), or "" if the scheduler failed."""
        return zlib.decompress(self.transition).decode() if self.transition else ""

    def head(self) -> bytes:
        """Return the header of the stored record: all fields but the CIB and the transition."""
        value = {
            "number": self.number,
            "wall": self.wall.isoformat(),
            "read": len(self.read),
            "result": len(self.transition),
            "actions": self.actions,
            "outcome": self.outcome,
            "fenced": self.fenced,
            "moved": self.moved,
        }
        return json.dumps(value).encode()

    @classmethod
    def restored(cls, head: bytes, body: bytes) -> Decision:
        """Return the stored decision; raise `ValueError` if it is incomplete."""
        value = json.loads(head)
        try:
            size = value["read"]
            if len(body) != size + value["result"]:
                raise ValueError(f"unexpected size of {len(body)} bytes")
            return cls(
                number=value["number"],
                wall=datetime.fromisoformat(value["wall"]),
                read=body[:size],
                actions=value["actions"],
                outcome=value["outcome"] or INTERRUPTED,
                transition=body[size:],
                fenced=tuple(value["fenced"]),
                moved=tuple(value["moved"]),
            )
        except (KeyError, TypeError) as error:
            raise ValueError(str(error)) from error


def packed(text: bytes) -> bytes:
    """Return *text* in the compressed form that is stored."""
    return zlib.compress(text, 1)


def _names(names: Iterable[str | None]) -> tuple[str, ...]:
    return tuple(sorted({name for name in names if name}))


class Decisions:
    """The last decisions of this node, the newest last, up to `KEPT_MAX` and `KEPT_BYTES_MAX`."""

    def __init__(self, kept: Iterable[tuple[bytes, bytes]] = ()) -> None:
        """Load the stored decisions, each a header and a body. Incomplete ones are skipped."""
        self.kept: list[Decision] = []
        for head, body in kept:
            try:
                self.kept.append(Decision.restored(head, body))
            except ValueError:
                continue
        self.kept.sort(key=lambda decision: decision.number)
        self._job_times: dict[int, datetime] = {}
        self._number = self.kept[-1].number if self.kept else 0

    def record_job(self, job: int, wall: datetime) -> None:
        """Record the wall time for which *job* schedules."""
        self._job_times = {job: wall}

    def store_failure(self, planned: Planned) -> list[WriteDecision]:
        """Store the input of a scheduler run that failed, so that the bug can be reproduced."""
        self._number += 1
        return self._store(planned, planned.failure)

    def store_decision(self, planned: Planned, *, after: int) -> tuple[int, list[WriteDecision]]:
        """Store the decision if it has any action; return its number, which is above *after*."""
        self._number = max(self._number, after) + 1
        return self._number, self._store(planned, "")

    def store_outcome(self, number: int, aborted: str) -> list[WriteDecision]:
        """Store how the transition of decision *number* ended."""
        for decision in reversed(self.kept):
            if decision.number == number:
                decision.outcome = aborted or "complete"
                return [WriteDecision(number, decision.head(), None)]
        return []

    def _store(self, planned: Planned, outcome: str) -> list[WriteDecision]:
        wall = self._job_times.pop(planned.job, None)
        transition = planned.transition
        if wall is None or (transition is not None and not transition.actions):
            return []
        decision = Decision(self._number, wall, planned.read, outcome=outcome)
        if transition is not None:
            decision.actions = len(transition.actions)
            decision.transition = planned.decided
            real_actions = [
                action for action in transition.actions if action.kind is not ActionKind.PSEUDO
            ]
            decision.fenced = _names(a.node for a in real_actions if a.task == "stonith")
            decision.moved = _names(a.resource for a in real_actions if a.task in _MOVES)
        self.kept.append(decision)
        evicted = []
        while len(self.kept) > KEPT_MAX or self._size() > KEPT_BYTES_MAX:
            evicted.append(self.kept.pop(0).number)
        body = decision.read + decision.transition
        return [WriteDecision(decision.number, decision.head(), body, tuple(evicted))]

    def _size(self) -> int:
        """Return the size without the oldest decision, so that the only one is never evicted."""
        return sum(len(decision.read) + len(decision.transition) for decision in self.kept[1:])
