"""Undoes configuration changes that were made on trial and not confirmed in time.

The replicated state (the *ledger*) holds these changes (*trials*) with their deadlines, and the
leader undoes them. The deadlines are wall-clock times, because a trial outlives leaders and
restarts. A wrong clock undoes a change too early or too late, but does no other harm.

The location constraints of a failover drill are such a change. A real failure undoes it at once.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, Final

from pcsx.cib.edit.upkeep import DRILL_PREFIX, has_drill_bans, is_drilling
from pcsx.cib.replica import Change, ChangeCommitted, propose
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.part import (
    CibApplied,
    MemberPart,
    MessageHandler,
    NewsHandler,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import ChangeConfirmed, CibChange, Ledger
from pcsx.daemon.state.messages import OperationFinished, RemoteGone
from pcsx.daemon.state.node_states import failed
from pcsx.errors import Conflict, PcsxError
from pcsx.ring.port import Note, Proposed, Regular
from pcsx.values import Now

AUTHOR: Final = "pcsx"
RETRY_MS: Final = 2000
"""Delay in ms before a failed undo (no quorum, another leader) is tried again."""


class UnconfirmedChanges:
    """The times at which changes are undone, by this node's own clock."""

    def __init__(self) -> None:
        self._due_ms: dict[str, int] = {}

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next change is due."""
        return min(self._due_ms.values(), default=None)

    def sync_deadlines(self, trials: Mapping[str, int], now: Now) -> None:
        """Synchronise with the ledger's *trials*: deadlines in seconds since the epoch, by name."""
        self._due_ms = {
            name: self._due_ms.get(name, _to_monotonic_ms(until_s, now))
            for name, until_s in trials.items()
        }

    def expire(self, name: str, now: Now) -> None:
        """Make the change *name* due now."""
        self._due_ms[name] = now.ms

    def due(self, now: Now) -> list[str]:
        """Return the changes to undo now. Each is returned again after `RETRY_MS`."""
        names = sorted(name for name, at_ms in self._due_ms.items() if at_ms <= now.ms)
        for name in names:
            self._due_ms[name] = now.ms + RETRY_MS
        return names


class TimedUndo(MemberPart):
    """Undoes, as the leader, the changes that were not confirmed in time."""

    def __init__(self, cluster_state: ClusterState, proposals: Proposals) -> None:
        self._cluster_state, self._proposals = cluster_state, proposals
        self._changes = UnconfirmedChanges()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next change is due."""
        return self._changes.deadline_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of new or confirmed changes, and of a lost member."""
        changes = dict.fromkeys(
            (CibApplied, ChangeConfirmed), lambda _, now: self.sync_deadlines(now)
        )
        return {**changes, Regular: lambda view, now: self._end_drill(now) if view.left else []}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handlers of the failures that end a drill."""
        return {
            OperationFinished: self._on_result,
            RemoteGone: lambda _sender, _gone, now: self._end_drill(now),
        }

    def _on_result(self, _sender: int, finished: OperationFinished, now: Now) -> list[Effect]:
        # Only bans are removed. Preferences stay, because they move the service back to its former
        # node.
        ledger = self._cluster_state.ledger
        blocks_recovery = (
            ledger.trials and failed(finished.record) and has_drill_bans(ledger.replica.cib)
        )
        return self._end_drill(now) if blocks_recovery else []

    def _end_drill(self, now: Now) -> list[Effect]:
        """Expire the constraints of a drill, whose process may have died with its node.

        They would keep a service off the surviving nodes, or move it again when a node returns.
        Every member does this, because the leader may be the node that was lost.
        """
        ledger = self._cluster_state.ledger
        cib = ledger.replica.cib
        for name in sorted(ledger.trials) if ledger.trials and is_drilling(cib) else ():
            with suppress(PcsxError):
                if not is_drilling(ledger.history.undone(cib, name)):
                    self._changes.expire(name, now)
        return []

    def sync_deadlines(self, now: Now) -> list[Effect]:
        """Synchronise with the unconfirmed changes in the ledger."""
        self._changes.sync_deadlines(self._cluster_state.ledger.trials, now)
        return []

    def tick(self, now: Now) -> list[Effect]:
        """Propose to undo the changes that are due."""
        state, effects = self._cluster_state, list[Effect]()
        for name in self._changes.due(now):
            if not state.leading:
                continue
            fact, text = undo_trial(state.ledger, name, now, origin=state.name)
            effects.append(Note("cib", text))
            if fact is not None:
                effects += self._proposals.propose(fact, now, partial(self._on_proposed, fact))
        return effects

    def _on_proposed(
        self, fact: CibChange | ChangeConfirmed, answer: Proposed, _: Now
    ) -> list[Effect]:
        if not answer.index and isinstance(fact, CibChange):
            self._cluster_state.ledger.replica.forget_pending(Change.from_bytes(fact.change))
        return []


def pending_undos(ledger: Ledger) -> list[dict[str, Any]]:
    """Return the changes that wait for a user's confirmation, the most urgent first.

    The locations of a drill are left out, because nobody should be advised to keep them.
    """
    pending = []
    for name, until_s in sorted(ledger.trials.items(), key=lambda trial: trial[::-1]):
        with suppress(PcsxError):  # the history no longer has it, so it cannot be undone
            if DRILL_PREFIX.encode() not in ledger.history.find(name).change.patch:
                pending.append({"change": name, "undo_at_s": until_s})
    return pending


def _to_monotonic_ms(until_s: int, now: Now) -> int:
    return now.ms + max(0, int((until_s - now.wall.timestamp()) * 1000))


def undo_trial(
    ledger: Ledger, name: str, now: Now, *, origin: str
) -> tuple[CibChange | ChangeConfirmed | None, str]:
    """Return the log entry that ends the expired trial *name*, and a journal line.

    A change that conflicts with later ones stays, and is recorded as confirmed. The entry is None
    if the undo must be retried.
    """
    replica = ledger.replica
    current = replica.tip
    try:
        undone = ledger.history.undone(current, name)
        proposal = propose(
            current,
            undone,
            user=AUTHOR,
            command=f"pcsx undo {name} (not confirmed in time)",
            wall=now.wall.isoformat(timespec="seconds"),
            client_id=f"trial-{name}",
            seq=1,
            origin=origin,
            force=("*",),
        )
        validated = replica.judge(proposal)
    except Conflict as conflict:
        return ChangeConfirmed(
            name, f"it conflicts with later changes: {conflict}"
        ), f"cannot undo {name}"
    except PcsxError as error:
        return None, f"cannot undo {name} now: {error}"
    if isinstance(validated, ChangeCommitted):
        return ChangeConfirmed(
            name, "nothing is left to undo"
        ), f"change {name} has already been reverted"
    return CibChange(
        validated.to_bytes(), ends=name
    ), f"undoing {name}, because it was not confirmed in time"
