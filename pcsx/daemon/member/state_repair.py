"""Repairs a node whose state has diverged, because it could not apply a committed log entry.

The node stops using its state (the *ledger*) and fetches a snapshot from another member. Its
resources keep running meanwhile, because the DC's orders do not depend on this node's state. If no
member of a quorum can apply the entry, they all skip it, so that it cannot block the cluster
permanently.

This component also publishes the attribute `LOG`, which says why a node is not fully replicating
the log: divergence, a failed disk, or a lost log (the Raft role `amnesiac`).
"""

from collections.abc import Mapping
from typing import Final

from pcsx.cib.changes.replica import Diverged
from pcsx.daemon.effects import Effect
from pcsx.daemon.member.state_writer import StateWriter
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import (
    EntryFailed,
    LedgerRestored,
    MemberPart,
    NewsHandler,
)
from pcsx.daemon.state.node_states import LOG
from pcsx.daemon.state.readiness_reports import DIVERGED, NO_VOTE
from pcsx.ring import port
from pcsx.ring.ring import Ring
from pcsx.text.split_brain import force_new_advice
from pcsx.values import Now

FETCH_RETRY_MS: Final = 5_000
"""Interval in ms between requests for another member's state."""

ABSENT_WAIT_MS: Final = 60_000
"""Longest wait in ms for absent voters, if no member has a usable state."""


class StateRepair(MemberPart):
    """Detects that this node's state does not match the log, and fetches the cluster's."""

    def __init__(
        self, state_writer: StateWriter, ring: Ring, own_report: OwnReport, member_port: MemberPort
    ) -> None:
        self._state_writer = state_writer
        self._cluster_state = state_writer.cluster_state
        self._ring = ring
        self._own_report = own_report
        self._member_port = member_port
        self._due_ms: int | None = None
        self._diverged_at = 0
        """The index of the entry that could not be applied."""
        self._term = 0
        """The term of the entry `_diverged_at`."""
        self._since_ms = 0
        self._fault = ""
        self._skipped_text = ""
        """The entry that was skipped, and the reason, as text."""
        self._disk_trouble = ""
        self.notice = ""
        """Any other notice for `pcsx status`, as text that follows this node's name."""

    @property
    def deadline_ms(self) -> int | None:
        """Return when to request a snapshot; None while this node's state is valid."""
        return self._due_ms

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a failed entry, and of a restored ledger."""
        return {EntryFailed: self._mark_diverged, LedgerRestored: self._on_restored}

    def _mark_diverged(self, failed: EntryFailed, now: Now) -> list[Effect]:
        """Stop using this node's state, and request the leader's.

        This node still acknowledges and stores entries, but applies none until it is repaired.
        """
        index = failed.index
        error = failed.error
        self._state_writer.set_applied(index - 1)
        self._state_writer.set_diverged(True)
        self._diverged_at = index
        self._term = failed.term
        self._fault = str(error) if isinstance(error, Diverged) else f"{error!r}"
        self._due_ms = self._since_ms = now.ms
        text = (
            f"this node's state does not match the replicated log at entry {index}: {self._fault}"
        )
        note = port.Note("cib", text)
        return [note, *self._member_port.step_ring(port.MarkDiverged(), now), *self.report_log(now)]

    def tick(self, now: Now) -> list[Effect]:
        """Request the leader's state, or another member's; skip the entry if none has one."""
        others = [id for id in self._cluster_state.members if id != self._cluster_state.me]
        self._due_ms = now.ms + FETCH_RETRY_MS
        if self._have_all_diverged(others, now):
            return self._skip_entry(now)
        if not others or not self._cluster_state.quorum.quorate:
            return []
        leader = self._cluster_state.leader
        source = leader if leader in others else others[0]
        return [port.FetchSnapshot(source, index=0)]  # 0 requests its current state

    def _have_all_diverged(self, others: list[int], now: Now) -> bool:
        """Return whether a quorum is present and none of its members has a usable state.

        An absent voter may have one, so it is waited for, at most `ABSENT_WAIT_MS`.
        """
        nodes = self._cluster_state.node_table.nodes
        if not all(id in nodes and DIVERGED in nodes[id].attributes for id in others):
            return False
        voters = self._ring.log.voters
        members = self._ring.log.with_witness(self._cluster_state.members)
        if not self._cluster_state.diverged or not voters.have_quorum(members):
            return False
        return members.issuperset(voters.ids) or now.ms - self._since_ms >= ABSENT_WAIT_MS

    def _skip_entry(self, now: Now) -> list[Effect]:
        """Skip the entry that cannot be applied, and continue from the state before it."""
        index = self._diverged_at
        ledger = self._cluster_state.ledger
        self._skipped_text = (
            f"skipped entry {index} of the replicated log, because it cannot be applied: "
            f"{self._fault}"
        )
        self._state_writer.set_applied(index)
        ledger.replica.forget_pending()
        # Restoring a snapshot of the unchanged ledger at *index* resumes the log after that entry.
        snapshot = port.Snapshot(index, self._term, self._cluster_state.config, ledger.snapshot())
        note = port.Note("cib", f"this node {self._skipped_text}")
        return [note, *self._member_port.step_ring(port.RepairState(snapshot), now)]

    def install_snapshot(self, snapshot: port.Snapshot | None, now: Now) -> list[Effect]:
        """Use the fetched state, unless it is older than the entry that could not be applied."""
        if (
            not self._cluster_state.diverged
            or snapshot is None
            or snapshot.index < self._diverged_at
        ):
            return []
        return self._member_port.step_ring(port.RepairState(snapshot), now)

    def disk_changed(self, trouble: port.DiskTrouble, now: Now) -> list[Effect]:
        """Report to all members that this node's disk hangs, has failed, or works again."""
        self._disk_trouble = trouble.text
        return self.report_log(now)

    def report_log(self, now: Now) -> list[Effect]:
        """Publish whether and why this node is not fully replicating the log."""
        text = self._skipped_text or self.notice
        if self._cluster_state.diverged:
            text = "has a state that differs from the cluster's, and is fetching it again"
        elif self._disk_trouble:
            text = self._disk_trouble
        elif self._ring.log.status(now).role == "amnesiac":
            text = self._lost_log_text()
        lacks_vote = self._disk_trouble or self._ring.log.status(now).role == "amnesiac"
        attributes = {
            LOG: text,
            NO_VOTE: "1" if lacks_vote else "",
            DIVERGED: "1" if self._cluster_state.diverged else "",
        }
        return self._own_report.send(attributes, now)

    def _lost_log_text(self) -> str:
        """Return the status text for this node's lost log, with advice if no leader may exist."""
        # Count nodes, not votes: without the log, the votes are those of an old snapshot.
        count = max(len(self._cluster_state.config.nodes), len(self._cluster_state.members))
        if count == 1:
            return (
                "has lost its copy of the replicated log, and no other node has one. Restore its "
                "state directory from a backup. If you have no backup, destroy the cluster, set "
                "it up again, and load a saved configuration"
            )
        text = (
            "has lost its copy of the replicated log, and cannot vote until it has fetched a new "
            "one from the leader"
        )
        if count > 2:
            return text
        name = self._cluster_state.name
        return (
            f"{text}. If the other node is running too and no leader is elected, run `pcsx cluster "
            f"stop` on {name} and continue on the other node. {force_new_advice([name])}, and then "
            f"`pcsx cluster rejoin` on {name}"
        )

    def _on_restored(self, _news: LedgerRestored, now: Now) -> list[Effect]:
        """Mark the state as valid again."""
        effects: list[Effect] = []
        if self._cluster_state.diverged:
            self._state_writer.set_diverged(False)
            self._due_ms = None
            effects.append(port.Note("cib", "this node's state matches the cluster's again"))
        return effects + self.report_log(now)
