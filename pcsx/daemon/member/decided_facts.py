"""Committed log entries: applied to the ledger, then acted on by this node."""

from __future__ import annotations

from datetime import datetime
from functools import partial
from typing import Final

from pcsx.cib import Cib
from pcsx.cib.agents import agents_of, traced_of
from pcsx.cib.cluster_options import QuorumPolicy
from pcsx.cib.fencing import devices_of
from pcsx.cib.replica import Change
from pcsx.cib.stop_time import stopping_of
from pcsx.daemon.effects import Effect
from pcsx.daemon.executor.agent_metadata import MetadataReader
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.fencing.member_fencing import Fences
from pcsx.daemon.keys.member_keys import Keys
from pcsx.daemon.member.alert_events import AlertEvents
from pcsx.daemon.member.answers import is_fencing_required
from pcsx.daemon.member.shutdown import Shutdown
from pcsx.daemon.member.state_bytes import States
from pcsx.daemon.member.state_repair import StateRepair
from pcsx.daemon.member.unconfirmed_changes import UnconfirmedChanges, taken_back
from pcsx.daemon.ports import controller as dc
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state import ledger, left_running, tokens
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.failure_fencings import CausesForgotten
from pcsx.daemon.state.ledger import (
    LEFT,
    BootEnded,
    ChangeConfirmed,
    CibChange,
    FenceClosed,
    FencedAlone,
    FenceIntent,
)
from pcsx.daemon.state.takeover_wait import Takeover
from pcsx.lean import dataclass
from pcsx.redact import redacted_command
from pcsx.ring import port
from pcsx.ring.quorum import keep_ms
from pcsx.ring.ring import Ring
from pcsx.values import Now

LATE_S: Final = 60
"""A change older than this many seconds is noted with its time."""


@dataclass(slots=True)
class DecidedFacts:
    """Applies committed entries, and has each part follow the configuration."""

    cluster_state: ClusterState
    ring: Ring
    local: LocalNode
    metadata_reader: MetadataReader
    takeover: Takeover
    trials: UnconfirmedChanges
    alert_events: AlertEvents
    proposals: Proposals
    keys: Keys
    fences: Fences
    shutdown: Shutdown
    state_repair: StateRepair
    states: States
    member_port: MemberPort
    told: int = 0
    """The newest entry on disk at the start. An earlier boot has written the notes up to it."""
    moved: bool = False
    """Whether changes of the CIB were applied that the parts do not follow yet."""

    def committed(self, index: int, term: int, payload: bytes, now: Now) -> list[Effect]:
        """Apply entry *index* of the log. An invalid entry does not end the daemon."""
        if self.cluster_state.diverged:
            return []  # the state that will be fetched contains the entry
        try:
            fact = ledger.decode(payload)
        except Exception as error:
            return self.state_repair.mistrust(index, term, error, now)
        # The end of a case may be proposed twice, as its executor reports repeatedly.
        old = (
            self.cluster_state.ledger.fencings.get(fact.case)
            if isinstance(fact, FenceClosed)
            else None
        )
        effects = [] if isinstance(fact, CibChange) else self.follow_configuration(now)
        try:
            self.cluster_state.ledger.apply(index, fact)
        except Exception as error:  # `Diverged`, or an unforeseen error
            return [*effects, *self.state_repair.mistrust(index, term, error, now)]
        match fact:
            case CibChange():
                self.moved = True
                change = self.cluster_state.ledger.history.find("last").change
                effects.append(port.Note("cib", _line(change, now), port.Priority.NOTICE))
            case tokens.TokenMade() | tokens.TokenUsed():
                pass
            case tokens.KeyPrepared() | tokens.KeyActive() | tokens.KeyRetired():
                effects.append(port.Note("keys", f"committed: {type(fact).__name__}"))
                effects += self.keys.decided(now)
            case ChangeConfirmed(name, why):
                self.trials.follow(self.cluster_state.ledger.trials, now)
                effects.append(port.Note("cib", f"change {name} is confirmed: {why}"))
            case FenceIntent():
                effects += self.member_port.control(dc.CaseOpened(index), now)
            case FenceClosed(case) if old is None or not old.verdict:
                effects += self.fences.closed(case, now)
            case FenceClosed():
                pass
            case FencedAlone():
                effects += self.fences.closed(index, now)
            case ledger.TicketDecided():
                effects += self._ticketed(fact, now)
            case CausesForgotten(resources):
                text = f"fencings do not count against {' '.join(resources)} any more"
                effects += [port.Note("node", text), *self.member_port.control(dc.Stir(text), now)]
            case ledger.Unblocked(by):
                effects.append(port.Note("node", f"{by} ended the wait for all voters"))
            case ledger.Reformed(by):
                effects.append(port.Note("node", f"{by} began the cluster anew"))
            case BootEnded(node, boot, why):
                self.cluster_state.node_table.over(node, boot)
                if why != LEFT and self.cluster_state.leading:
                    effects += self.proposals.refuse(node, boot, now)
                effects += self.member_port.control(
                    dc.Stir(f"node {node} is confirmed down: {why}"), now
                )
            case ledger.Admitted(node):
                effects += self.member_port.control(dc.Stir(f"node {node} was admitted"), now)
        if index <= self.told:
            effects = [effect for effect in effects if not isinstance(effect, port.Note)]
        return effects + self.proposals.applied(index)

    @property
    def deadline_ms(self) -> int | None:
        """Return when the parts must follow the configuration: at once if it has changed."""
        return 0 if self.moved else None

    def follow_configuration(self, now: Now) -> list[Effect]:
        """Have each part follow the present configuration; once for several changes in a row."""
        if not self.moved:
            return []
        self.moved = False
        self.trials.follow(self.cluster_state.ledger.trials, now)
        effects = self.read_configuration()
        effects += self.metadata_reader.want(agents_of(self.cluster_state.ledger.replica.cib), now)
        effects += self.shutdown.guard(now)
        why = dc.Stir("the configuration changed", paced=True, anew=True)
        return effects + self.member_port.control(why, now)

    def _ticketed(self, fact: ledger.TicketDecided, now: Now) -> list[Effect]:
        """Note a changed ticket, and have the cluster scheduled again at once."""
        if left_running.is_record(fact.ticket):
            text = left_running.told(fact)
            return [
                port.Note("cib", text),
                *self.member_port.control(dc.Stir(text, anew=True), now),
            ]
        pairs = " ".join(f"{name}={value}" for name, value in fact.put)
        what = "is forgotten" if fact.forgotten else pairs or f"loses {' '.join(fact.dropped)}"
        text = f"ticket {fact.ticket} {what}"
        stirred = self.member_port.control(dc.Stir(text, anew=True), now)
        return [port.Note("cib", f"{fact.by}: {text}"), *stirred]

    def restore(self, state: bytes, now: Now) -> list[Effect]:
        """Replace the ledger by the one in *state*, a snapshot's."""
        restored = self.states.restored(state)
        self.cluster_state.ledger = restored
        mended = self.state_repair.restored(now)
        self.trials.follow(restored.trials, now)
        turned = self.keys.decided(now)
        unread = self.read_configuration()
        asked = self.metadata_reader.want(agents_of(restored.replica.cib), now)
        guarded = self.shutdown.guard(now)
        stirred = self.member_port.control(dc.Stir("a snapshot was taken over"), now)
        waited = self.proposals.applied(restored.index)
        return [*mended, *turned, *unread, *asked, *guarded, *stirred, *waited]

    def read_configuration(self) -> list[Effect]:
        """Have each part read its settings from the configuration.

        A part that cannot read them keeps its last ones. An exception here would end the daemon
        again at each start.
        """
        cib = self.cluster_state.ledger.replica.cib
        notes: list[Effect] = []
        for read in (self._read_fencing, self._read_traces, self._read_alerts, self._read_stopping):
            try:
                read(cib)
            except Exception as error:
                what = read.__name__.removeprefix("_read_")
                text = (
                    f"cannot read the configuration for {what}, the last one stays in use: "
                    f"{error!r}"
                )
                notes.append(port.Note("cib", text))
        self.takeover.timed(keep_ms(self.cluster_state.config.timers))
        return notes

    def _read_fencing(self, cib: Cib) -> None:
        self.fences.fencer.known.follow(partial(devices_of, cib))
        self.cluster_state.fencing = is_fencing_required(cib)
        self.ring.require_fencing(self.cluster_state.fencing)

    def _read_traces(self, cib: Cib) -> None:
        self.local.executor.traced = traced_of(cib)

    def _read_alerts(self, cib: Cib) -> None:
        listed = cib.section("alerts")  # `tree` would first have to be built as a whole
        self.alert_events.alerts.wanted = listed is not None and listed.find("alert") is not None

    def _read_stopping(self, cib: Cib) -> None:
        policy = self.cluster_state.options.no_quorum_policy
        if not self.cluster_state.fencing or policy is QuorumPolicy.FENCE:
            self.shutdown.rules = stopping_of(cib)
            self.takeover.configured(self.shutdown.rules)

    def end_trials(self, now: Now) -> list[Effect]:
        """Undo, as the leader, the changes that were not confirmed in time."""
        effects: list[Effect] = []
        for name in self.trials.due(now):
            if not self.cluster_state.leading:
                continue
            fact, text = taken_back(
                self.cluster_state.ledger, name, now, origin=self.cluster_state.name
            )
            effects.append(port.Note("cib", text))
            if fact is not None:
                effects += self.proposals.decide(fact, now, partial(self._end_of_trial, fact))
        return effects

    def _end_of_trial(
        self, fact: CibChange | ChangeConfirmed, answer: port.Proposed, _: Now
    ) -> list[Effect]:
        if not answer.index and isinstance(fact, CibChange):
            self.cluster_state.ledger.replica.forget_pending(Change.from_bytes(fact.change))
        return []


def _line(change: Change, now: Now) -> str:
    """Return the journal line for *change*: author, command, version, and its time if it is old."""
    where = f"@{change.origin}" if change.origin else ""
    text = f"{change.user}{where}: {redacted_command(change.command)} -> {change.version}"
    is_late = (now.wall - datetime.fromisoformat(change.wall)).total_seconds() > LATE_S
    return f"{text}, at {change.wall}" if is_late else text
