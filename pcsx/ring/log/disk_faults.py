"""Detects and reports failed or hung state disks (docs/internals/ring.md 6.5).

A node whose disk has failed does not vote or lead again until its daemon restarts, and reports the
failure to the other members every second. In a two-node cluster, that report allows the other node
to continue as the only voter without fencing it (the *solo rule*).

A hung disk is reported too, and members with working disks respond. The node abandons its disk only
if the log cannot make progress while waiting for it, and those members can continue without it. A
storage outage that affects all nodes at once therefore costs no votes.
"""

from collections import Counter
from typing import Final

from pcsx.ring.log.raft import Log
from pcsx.ring.messages import DiskHealth, DiskReport
from pcsx.ring.port import DiskReturned, DiskTrouble, Note, Priority
from pcsx.ring.quorum import keep_ms
from pcsx.values import Now

REPORT_MS: Final = 1000
"""Interval between reports of a failed or hung disk."""
ANSWERS_NEEDED: Final = 3
"""Number of reports that a member must answer before its disk is considered to be working.

Disks that hung together recover at almost the same moment, and a single answer could fall in
between.
"""


class DiskFaults:
    """Monitors the disk that stores *log*, and exchanges disk reports with the other members."""

    def __init__(self, log: Log) -> None:
        self._log = log
        self._out = log.out
        self._stalled_since_ms: int | None = None
        """Since when writes have been pending without any of them completing."""
        self._report_ms: int | None = None
        """When the next report is due, or None if the disk is working."""
        self._answers = Counter[int]()
        """How many reports of the current hang each member has answered."""

    @property
    def deadline_ms(self) -> int | None:
        """When `settle` is due."""
        if self._report_ms is not None or self._stalled_since_ms is None:
            return self._report_ms
        return self._stalled_since_ms + keep_ms(self._log.voters.timers)

    @property
    def must_abandon_disk(self) -> bool:
        """Whether the hung disk is blocking the log, and the others can continue without it."""
        if not self._answers or self._out.failed:
            return False
        log = self._log
        # The others commit without this node, so it can wait for its disk at no cost.
        if log.voters.have_quorum(log.members.keys() - {log.me}):
            return False
        # If all disks hung together and every node abandoned its own, no voter would be left.
        working = {node for node in log.members if self._answers[node] >= ANSWERS_NEEDED}
        return log.solo.partner in working or log.voters.have_quorum(log.with_witness(working))

    def settle(self, now: Now) -> None:
        """At the end of a step, detect a hang, and send a report if one is due."""
        log = self._log
        out = self._out
        if self._stalled_since_ms is None and out.is_writing:
            self._stalled_since_ms = now.ms
        due_ms = self.deadline_ms
        if due_ms is None or now.ms < due_ms:
            return
        if self._report_ms is None:
            text = f"has not completed a write for {keep_ms(log.voters.timers) // 1000} s"
            out.emit(Note("log", f"the disk {text}", Priority.ERROR))
            out.emit(DiskTrouble(f"has a hung state disk, which {text}. Check the node's storage"))
        self._report_ms = now.ms + REPORT_MS
        health = DiskHealth.FAILED if out.failed else DiskHealth.HANGS
        out.send(sorted(log.members.keys() - {log.me}), DiskReport(health))

    def on_write_done(self) -> None:
        """Record that the disk has completed a write."""
        if self._out.failed:  # it was abandoned while it was hung
            self._out.emit(DiskReturned())
            return
        if self._report_ms is not None:
            self._out.emit(Note("log", "the disk has recovered", Priority.NOTICE))
            self._out.emit(DiskTrouble(""))
        self._stalled_since_ms = self._report_ms = None
        self._answers.clear()

    def on_failure(self, reason: str, now: Now) -> None:
        """Start reporting that the disk has failed for *reason*."""
        self._report_ms = now.ms
        self._keep_quorum()
        text = (
            f"has a failed state disk and is not voting: {reason}. Repair the disk, and reboot "
            "the node if it does not resume voting within a minute"
        )
        self._out.emit(DiskTrouble(text))

    def receive(self, sender: int, report: DiskReport, now: Now) -> None:
        """Handle the *report* of a member."""
        match report.health:
            case DiskHealth.FAILED:
                self._member_failed(sender, now)
            case DiskHealth.HANGS:
                since_ms = self._stalled_since_ms
                if self._log.can_vote and (since_ms is None or now.ms - since_ms < REPORT_MS):
                    self._out.send((sender,), DiskReport(DiskHealth.WORKS))
            case DiskHealth.WORKS if self._report_ms is not None:
                self._answers[sender] += 1

    def _member_failed(self, node: int, now: Now) -> None:
        log = self._log
        is_new = not log.has_failed_disk(node)
        log.failed_disks[node] = log.members[node]
        if log.solo.partner == node:
            self._keep_quorum()
            log.solo.go_solo_if_partner_lost_disk(now)
        if is_new:
            log.reconfiguration.disk_failed(node)

    def _keep_quorum(self) -> None:
        """Keep quorum for as long as a follower would, although this leader is stepping down."""
        seen = self._log.seen_lease
        seen.confirmed_ms = max(seen.confirmed_ms, self._log.confirmed_ms or 0)
