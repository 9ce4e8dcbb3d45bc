"""Ends timed and temporary configuration changes when their timers expire (`state/timers.py`).

Both kinds are *trials* in the ledger. A *timed* change is undone at its deadline unless a user
confirms it. A *temporary* change belongs to a running command, and is undone when that command
stops renewing its *lease*. A trial is *superseded* once later changes have overwritten all of it.

The leader undoes a trial that is due, or cancels the timer of a superseded one.

The location constraints of a failover drill are temporary too. A real failure ends them at once.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import astuple
from datetime import datetime
from functools import partial
from typing import Final

from pcsx.cib.changes.authors import VERIFIED, is_holder
from pcsx.cib.changes.replica import Change, ChangeCommitted, Proposal, propose
from pcsx.cib.edit.procedures import DRILL_PREFIX, has_drill_bans, is_drilling
from pcsx.cib.security.subject import Subject
from pcsx.common.status_model import PendingUndo
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.part import (
    BecameLeader,
    CibApplied,
    MemberPart,
    MessageHandler,
    NewsHandler,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.routing.leader_requests import LeaderRequest, LeaderRequests
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import ChangeConfirmed, CibChange, DeadlineMoved, Ledger
from pcsx.daemon.state.messages import OperationFinished, RemoteGone
from pcsx.daemon.state.node_states import NodeTable, failed
from pcsx.daemon.state.timers import Timer, Timers
from pcsx.errors import Conflict, PcsxError
from pcsx.protocol import Cleanup, Request
from pcsx.ring.port import Note, Proposed, Regular
from pcsx.text.released_texts import AUTOMATIC_UNDO
from pcsx.values import Now

AUTHOR: Final = "pcsx"


class TimedUndo(MemberPart):
    """Undoes the changes that were not confirmed in time, or whose command has ended."""

    def __init__(
        self, cluster_state: ClusterState, proposals: Proposals, to_leader: LeaderRequests
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._to_leader = to_leader
        self._timers = Timers()

    @property
    def deadline_ms(self) -> int | None:
        """Return when the next change is due."""
        return self._timers.deadline_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of changes and their timers, of an election and of a lost member."""
        changes = dict.fromkeys(
            (CibApplied, ChangeConfirmed, DeadlineMoved), lambda _, now: self.sync_deadlines(now)
        )
        return {
            **changes,
            BecameLeader: self._restart_leases,
            Regular: lambda view, now: self._end_drill(now) if view.left else [],
        }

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
        if ledger.trials and is_drilling(cib):
            # Expire each change whose undo would leave the configuration without the drill.
            for name in self._timers.by_name:
                with suppress(PcsxError):
                    if not is_drilling(self._timers.undone(ledger, name, cib)):
                        self._timers.expire(name, now)
        return []

    def _restart_leases(self, _news: BecameLeader, now: Now) -> list[Effect]:
        """Give each command a full lease, because its renewals went to the previous leader."""
        for name in self._timers.by_name:
            self._timers.renew(name, now)
        return []

    def renew(self, client: str, user: str, extra_ms: int, now: Now) -> None:
        """Renew the leases of the temporary changes that *user* has made as *client*.

        Root may renew anybody's, as the runner of a job does for the job's user.
        """
        for name, timer in self._timers.by_name.items():
            change = timer.record.change if timer.record else None
            if change is not None and change.client_id == client and user in (change.user, "root"):
                self._timers.renew(name, now, extra_ms)

    def sync_deadlines(self, now: Now) -> list[Effect]:
        """Synchronise with the unconfirmed changes in the ledger."""
        self._timers.sync(self._cluster_state.ledger, now)
        return []

    def tick(self, now: Now) -> list[Effect]:
        """End the changes that are due."""
        state = self._cluster_state
        effects = list[Effect]()
        # The ledger may be ahead of the last notification. A timer that has just been cancelled or
        # extended must not fire.
        self._timers.sync(state.ledger, now)
        for name in self._timers.due(now):
            if state.leading:
                fact, text = undo_trial(state.ledger, self._timers, name, now, origin=state.name)
                effects.append(Note("cib", text))
                if fact is not None:
                    on_proposed = partial(self._on_proposed, fact, self._timers.by_name[name])
                    effects += self._proposals.propose(fact, now, on_proposed)
        return effects

    def _send(self, request: Request, now: Now) -> list[Effect]:
        caller = Subject(AUTHOR).to_text()
        return self._to_leader.ask(LeaderRequest(request, caller, lambda *_: []), now)

    def _on_proposed(
        self, fact: CibChange | ChangeConfirmed, timer: Timer, answer: Proposed, now: Now
    ) -> list[Effect]:
        if not answer.index and isinstance(fact, CibChange):
            self._cluster_state.ledger.replica.forget_pending(Change.from_bytes(fact.change))

        is_undone = answer.is_committed and isinstance(fact, CibChange)
        if not (is_undone and timer.record and VERIFIED in timer.record.change.client_id):
            return []
        # The command has died, so nobody else clears the failures that keep its services down.
        since_s = datetime.fromisoformat(timer.record.change.wall).timestamp()
        ids = stopped_by_failures(self._cluster_state.node_table, since_s)
        return [effect for id in ids for effect in self._send(Cleanup(id, strict=True), now)]


def stopped_by_failures(table: NodeTable, since_s: float) -> list[str]:
    """Return the resources that have failed since *since_s*, and are stopped on all nodes."""
    histories = [node.history for node in table.nodes.values()]
    records = (record for history in histories for record in history.records())
    ids = {record.resource for record in records if failed(record) and record.changed_s >= since_s}
    # After a failed stop the resource may still be active, so a cleanup could run it twice.
    return sorted(id for id in ids if not any(history.may_run(id) for history in histories))


def is_temporary(ledger: Ledger, name: str) -> bool:
    """Return whether the unconfirmed change *name* belongs to a command, which means to revert it.

    Nobody should be advised to keep such a change. The drills of release 0.4 have no lease.
    """
    try:
        return _is_temporary_trial(ledger.history.find(name).change)
    except PcsxError:
        return False


def _is_temporary_trial(change: Change) -> bool:
    return is_holder(change.client_id) or DRILL_PREFIX.encode() in change.patch


def temporary_changes(ledger: Ledger) -> dict[str, tuple[int, ...] | None]:
    """Return the version at which each temporary change ended; None for one that is pending."""
    ends = {name: astuple(end) for name, end in ledger.trial_ends.items()}
    return {
        record.name: ends.get(record.name)
        for record in ledger.history.newest()
        if (record.name in ends or record.name in ledger.trials)
        and _is_temporary_trial(record.change)
    }


def pending_undos(ledger: Ledger) -> list[PendingUndo]:
    """Return the changes that wait for a user's confirmation, the most urgent first."""
    known = {record.name for record in ledger.history.newest()} if ledger.trials else set()
    return [
        {"change": name, "undo_at_s": until_s}
        for name, until_s in sorted(ledger.trials.items(), key=lambda trial: trial[::-1])
        if name in known and not is_temporary(ledger, name)
    ]


def undo_trial(
    ledger: Ledger, timers: Timers, name: str, now: Now, *, origin: str
) -> tuple[CibChange | ChangeConfirmed | None, str]:
    """Return the log entry that ends the expired trial *name*, and a journal line.

    A change that conflicts with later ones stays, and is recorded as confirmed. The entry is None
    if the undo must be retried.
    """
    try:
        validated = ledger.replica.judge(_undo_proposal(ledger, timers, name, now, origin=origin))
    except Conflict as conflict:
        why = f"it conflicts with later changes: {conflict}"
        return ChangeConfirmed(name, why), f"cannot undo {name}"
    except PcsxError as error:
        return None, f"cannot undo {name} now: {error}"
    if isinstance(validated, ChangeCommitted):
        text = f"change {name} has already been reverted or overwritten"
        return ChangeConfirmed(name, "nothing is left to undo"), text
    is_abandoned = timers.by_name[name].is_temporary
    why = "its command has ended" if is_abandoned else "it was not confirmed in time"
    return CibChange(validated.to_bytes(), ends=name), f"undoing {name}, because {why}"


def _undo_proposal(ledger: Ledger, timers: Timers, name: str, now: Now, *, origin: str) -> Proposal:
    current = ledger.replica.tip
    why = "its command has ended" if timers.by_name[name].is_temporary else "not confirmed in time"
    return propose(
        current,
        timers.undone(ledger, name, current),
        user=AUTHOR,
        command=f"{AUTOMATIC_UNDO.format(change=name)} ({why})",
        wall=now.wall.isoformat(timespec="seconds"),
        client_id=f"trial-{name}",
        seq=1,
        origin=origin,
        force=("*",),
    )
