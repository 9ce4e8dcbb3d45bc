"""Saves a member's transient attributes as they change, and checks the inherited ones.

`executor/carryover.py` has the rules. A *boot* is one run of the daemon. A new boot inherits the
attributes of an earlier one, `Carryover.origin`, and discards them if that boot was fenced or its
resources were recovered elsewhere. `origin` is 0 once that is decided.
"""

from pcsx.daemon.effects import Effect, SaveAttributes
from pcsx.daemon.executor.attributes import Attributes, merged
from pcsx.daemon.executor.local_node import LocalNode
from pcsx.daemon.ports.own_report import OwnReport
from pcsx.daemon.ports.part import MemberPart
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.ring.port import Note
from pcsx.values import Now


class AttributeKeeper(MemberPart):
    """Keeps the attributes of *boot* for the next one. *dampened* has the delayed changes."""

    def __init__(
        self,
        cluster_state: ClusterState,
        boot: int,
        local: LocalNode,
        dampened: Attributes,
        own_report: OwnReport,
    ) -> None:
        self._cluster_state = cluster_state
        self._boot = boot
        self._local = local
        self._carryover = local.carryover
        self._dampened = dampened
        self._own_report = own_report

    def begin(self, saved: str, now: Now) -> list[Effect]:
        """Restore the attributes from the file content *saved*, before the first status is sent."""
        return [self._local.inherit(saved, self._cluster_state.config.cluster, self._boot, now)]

    @property
    def deadline_ms(self) -> int | None:
        """Return a time in the past if there is something to save or to check."""
        is_due = self._carryover.is_changed or (self._carryover.origin and self._is_admitted)
        return 0 if is_due else None

    @property
    def _is_admitted(self) -> bool:
        """Return whether the log is applied up to this boot's admission, with earlier fencings."""
        return self._cluster_state.ledger.boots.is_admitted(self._cluster_state.me, self._boot)

    def tick(self, now: Now) -> list[Effect]:
        """Save the attributes. Once the log allows it, keep or discard the inherited ones."""
        effects: list[Effect] = []
        if self._carryover.origin and self._is_admitted:
            effects += self._check_inherited(now)
        return [*effects, self._carryover.save(self._local.attributes, now)]

    def _check_inherited(self, now: Now) -> list[Effect]:
        me = self._cluster_state.me
        ledger = self._cluster_state.ledger
        carryover = self._carryover
        is_fenced = any(
            case.target == me and case.boot >= carryover.origin
            for case in ledger.fencings.values()
            if case.verdict == "done" and case.action != "on"
        )
        is_recovered = carryover.is_recovered(ledger.boots.over.get(me, 0))
        if not (deletions := carryover.settle(is_fenced=is_fenced or is_recovered)):
            return []
        text = "discarded the transient attributes, because the cluster had declared this node down"
        return [Note("node", text), *self._own_report.send(dict(deletions), now)]

    def refresh(self, now: Now) -> list[Effect]:
        """Save the attributes again if that is due. Called every few seconds."""
        return self.tick(now) if self._carryover.is_due(now) else []

    def end(self, now: Now, *, is_clean: bool) -> SaveAttributes:
        """Save the attributes for the last time, because this boot is about to end."""
        # An agent's stop deletes `pingd` with a delay, which outlasts the daemon.
        attributes = merged(self._local.attributes, self._dampened, self._cluster_state.me)
        is_drained = is_clean and not self._local.history.left_running
        return self._carryover.save(attributes, now, is_drained=is_drained)
