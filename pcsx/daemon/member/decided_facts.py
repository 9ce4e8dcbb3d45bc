"""Applies committed log entries, and notifies the member's other components (*parts*).

A *fact* is the decoded payload of an entry, and the *ledger* is the state machine that the entries
are applied to, as in Raft. A *case* is a fencing request, and a *boot* is one run of a node's
daemon.

Consecutive CIB changes are announced by a single `CibApplied`. It is published before any other
fact is applied, so that the parts never see that fact with older settings. An entry that cannot be
decoded or applied is published as `EntryFailed`; `state_repair.py` handles that.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Final

from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    CibApplied,
    EntryFailed,
    FencingEnded,
    LedgerRestored,
    MemberPart,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import ledger, left_running, tokens
from pcsx.daemon.state.failure_fencings import CausesForgotten
from pcsx.daemon.state.lease_records import LeaseExpired
from pcsx.daemon.state.ledger import (
    LEFT,
    BootEnded,
    ChangeConfirmed,
    CibChange,
    FenceClosed,
    FencedAlone,
    FenceIntent,
)
from pcsx.daemon.state.ownership import ClaimsChanged
from pcsx.ring import port
from pcsx.text.redact import redacted_command
from pcsx.values import Now

LATE_S: Final = 60
"""The journal line of a change that is older than this many seconds includes its time."""


class DecidedFacts(MemberPart):
    """Applies committed entries, and publishes them to the other parts.

    *readers* are the callbacks that read settings from the CIB, each with a name for the journal.
    Entries up to *logged_index* are replayed after a restart, and are not logged again.
    """

    def __init__(
        self,
        state_writer: StateWriter,
        proposals: Proposals,
        member_port: MemberPort,
        readers: Mapping[str, Callable[[Cib], None]],
        logged_index: int,
    ) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._readers = readers
        self._logged_index = logged_index
        self._has_pending_change = False
        """Whether the CIB has changed and the parts have not been notified yet."""
        self._read_settings()

    def committed(self, index: int, term: int, payload: bytes, now: Now) -> list[Effect]:
        """Apply entry *index* of the log. An invalid entry does not crash the daemon."""
        if self._cluster_state.diverged:
            return []  # the state that will be fetched contains the entry
        try:
            fact = ledger.decode(payload)
        except Exception as error:
            return self._member_port.publish(EntryFailed(index, term, error), now)

        # The end of a case may be committed twice, as its executor reports repeatedly. Only the
        # first counts, which is the one that finds the case without a verdict.
        case_before = None
        if isinstance(fact, FenceClosed):
            case_before = self._cluster_state.ledger.fencings.get(fact.case)

        effects = [] if isinstance(fact, CibChange) else self.publish_pending_change(now)
        try:
            self._state_writer.apply(index, fact)
        except Exception as error:  # `Diverged`, or an unforeseen error
            return [*effects, *self._member_port.publish(EntryFailed(index, term, error), now)]

        match fact:
            case CibChange():
                self._has_pending_change = True
                change = self._cluster_state.ledger.history.find("last").change
                effects.append(port.Note("cib", _journal_line(change, now), port.Priority.NOTICE))
            case tokens.KeyPrepared() | tokens.KeyActive() | tokens.KeyRetired():
                effects.append(port.Note("keys", f"committed: {type(fact).__name__}"))
            case ChangeConfirmed(name, why):
                effects.append(port.Note("cib", f"change {name} was confirmed: {why}"))
            case FenceIntent():
                effects += self._member_port.control(dc.CaseOpened(index), now)
            case FenceClosed(case) if case_before is None or not case_before.verdict:
                effects += self._on_case_closed(case, now)
            case FencedAlone():
                effects += self._on_case_closed(index, now)
            case LeaseExpired() if index in self._cluster_state.ledger.fencings:
                effects += self._on_case_closed(index, now)
            case ClaimsChanged():
                effects += self._member_port.control(dc.ClaimsCommitted(), now)
            case ledger.TicketDecided():
                effects += self._on_ticket_changed(fact, now)
            case CausesForgotten(resources):
                text = f"the fencing count for {' '.join(resources)} was reset"
                effects += [
                    port.Note("node", text),
                    *self._member_port.control(dc.ReplanNeeded(text), now),
                ]
            case ledger.Unblocked(by):
                effects.append(
                    port.Note("node", f"{by} cancelled the wait for all voters (wait_for_all)")
                )
            case ledger.ForcedNew(by):
                effects.append(port.Note("node", f"{by} restarted the cluster with force-new"))
            case BootEnded(node, boot, why):
                self._state_writer.end_boot(node, boot)
                if why != LEFT and self._cluster_state.leading:
                    effects += self._proposals.refuse(node, boot, now)
                effects += self._member_port.control(
                    dc.ReplanNeeded(f"node {node} is confirmed down: {why}"), now
                )
            case ledger.Admitted(node):
                effects += self._member_port.control(
                    dc.ReplanNeeded(f"node {node} was admitted"), now
                )

        effects += self._member_port.publish(fact, now)
        if index <= self._logged_index:
            effects = [effect for effect in effects if not isinstance(effect, port.Note)]
        return effects + self._proposals.applied(index)

    @property
    def deadline_ms(self) -> int | None:
        """Return 0 (at once) if the parts must be notified of a configuration change."""
        return 0 if self._has_pending_change else None

    def publish_pending_change(self, now: Now) -> list[Effect]:
        """Notify the parts of the current configuration; once for several changes in a row."""
        if not self._has_pending_change:
            return []
        self._has_pending_change = False
        return self._publish_cib_change(
            dc.ReplanNeeded("the configuration changed", paced=True, anew=True), now
        )

    def _publish_cib_change(self, replan: dc.ReplanNeeded, now: Now) -> list[Effect]:
        effects = [*self._read_settings(), *self._member_port.publish(CibApplied(), now)]
        return effects + self._member_port.control(replan, now)

    def _on_case_closed(self, number: int, now: Now) -> list[Effect]:
        case = self._cluster_state.ledger.fencings.get(number)
        if case is not None and case.verdict == "done" and case.action != "on":
            self._state_writer.end_boot(case.target, case.boot, fenced=True)
        return self._member_port.publish(FencingEnded(number), now)

    def _on_ticket_changed(self, fact: ledger.TicketDecided, now: Now) -> list[Effect]:
        """Log a ticket change, and request a new transition at once."""
        if left_running.is_record(fact.ticket):
            text = left_running.journal_line(fact)
            return [
                port.Note("cib", text),
                *self._member_port.control(dc.ReplanNeeded(text, anew=True), now),
            ]
        pairs = " ".join(f"{name}={value}" for name, value in fact.put)
        removal = f"no longer has {' '.join(fact.dropped)}"
        change = "state was deleted" if fact.forgotten else pairs or removal
        text = f"ticket {fact.ticket} {change}"
        replan = self._member_port.control(dc.ReplanNeeded(text, anew=True), now)
        return [port.Note("cib", f"{fact.by}: {text}"), *replan]

    def restore(self, restored: ledger.Ledger, now: Now) -> list[Effect]:
        """Replace the ledger by that of a snapshot."""
        self._state_writer.restore(restored)
        effects = self._member_port.publish(LedgerRestored(), now)
        effects += self._publish_cib_change(dc.ReplanNeeded("a snapshot was installed"), now)
        return effects + self._proposals.applied(restored.index)

    def _read_settings(self) -> list[Effect]:
        """Call each part that reads its settings from the configuration.

        A part that cannot read them keeps its previous ones. An exception here would crash the
        daemon again at every start, because the entry is committed.
        """
        cib = self._cluster_state.ledger.replica.cib
        notes: list[Effect] = []
        for subject, read in self._readers.items():
            try:
                read(cib)
            except Exception as error:
                text = (
                    f"cannot read the configuration for {subject}, so the previous one remains in "
                    f"use: {error!r}"
                )
                notes.append(port.Note("cib", text))
        return notes


def _journal_line(change: Change, now: Now) -> str:
    """Return the journal line for *change*: author, command, version, and its time if it is old."""
    where = f"@{change.origin}" if change.origin else ""
    text = f"{change.user}{where}: {redacted_command(change.command)} -> {change.version}"
    is_late = (now.wall - datetime.fromisoformat(change.wall)).total_seconds() > LATE_S
    return f"{text}, at {change.wall}" if is_late else text
