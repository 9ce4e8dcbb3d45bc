"""Records in the log which health checks have never passed, and clears a removed check's failures.

A check that has not passed since it was added or changed is *unproven*. It may be mistyped, so its
failure only warns (`checker/main.py`). The log lists the unproven checks rather than the proven
ones, so that a check from an earlier release keeps protecting its service.
"""

from collections.abc import Mapping

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.resources.health_checks import PASSED_PREFIX, configured
from pcsx.cib.state.history_names import history_ids
from pcsx.daemon.effects import Effect
from pcsx.daemon.ports.member import MemberPort
from pcsx.daemon.ports.part import (
    BecameLeader,
    CibApplied,
    LedgerRestored,
    MemberPart,
    MessageHandler,
    NewsHandler,
    StatusStored,
)
from pcsx.daemon.ports.proposals import Proposals
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import UnprovenChecks
from pcsx.daemon.state.messages import AttributesChanged, CleanupRequested
from pcsx.pe.transition import REPORTED
from pcsx.values import Now


class NewChecks(MemberPart):
    """Follows the checks on every member, and acts on the leader.

    Entries up to *logged_index* are replayed after a restart.
    """

    def __init__(
        self,
        cluster_state: ClusterState,
        proposals: Proposals,
        member_port: MemberPort,
        logged_index: int,
    ) -> None:
        self._cluster_state = cluster_state
        self._proposals = proposals
        self._member_port = member_port
        self._logged_index = logged_index
        self._checks = _recovering_checks(cluster_state.ledger.replica.cib)

    def news_handlers(self) -> Mapping[type, NewsHandler]:
        """Return the handlers of a new configuration, and of whatever may reveal a pass."""
        passes = dict.fromkeys((UnprovenChecks, BecameLeader, StatusStored), self._record_passes)
        return {CibApplied: self._on_cib_changed, LedgerRestored: self._on_restored, **passes}

    def message_handlers(self) -> Mapping[type, MessageHandler]:
        """Return the handler of the checks' results."""
        return {AttributesChanged: lambda _sender, change, now: self._record_passes(change, now)}

    def _on_restored(self, _news: LedgerRestored, _now: Now) -> list[Effect]:
        self._checks = _recovering_checks(self._cluster_state.ledger.replica.cib)
        return []

    def _on_cib_changed(self, news: CibApplied, now: Now) -> list[Effect]:
        state = self._cluster_state
        before = self._checks
        self._checks = _recovering_checks(state.ledger.replica.cib)
        # A replayed change is not new. Its check would lose the protection that it has earned.
        if not state.leading or state.ledger.index <= self._logged_index:
            return []
        effects: list[Effect] = []
        # An edited check has a new key, so it counts as removed and added.
        changed = {id for key, id in before.items() if key not in self._checks}
        # A deleted resource needs its history, or it would be forgotten before it is stopped.
        existing = changed & history_ids(state.ledger.replica.cib) if changed else set()
        for id in sorted(existing):
            # On all nodes (0), delete only the failures that were reported, as checks do.
            cleanup = CleanupRequested(node=0, resource=id, refresh=False, operation=REPORTED)
            effects += self._member_port.multicast(cleanup, now)
        added = tuple(sorted(self._checks.keys() - before.keys()))
        if added:
            effects += self._proposals.propose(UnprovenChecks(added, ()), now)
        return effects + self._record_passes(news, now)

    def _record_passes(self, _cause: object, now: Now) -> list[Effect]:
        """Drop the unproven checks that have passed on any node, or no longer exist."""
        state = self._cluster_state
        if not state.leading:
            return []
        nodes = state.node_table.nodes.values()
        dropped = tuple(
            key
            for key in sorted(state.ledger.unproven_checks)
            if key not in self._checks
            or any(PASSED_PREFIX + key in node.attributes for node in nodes)
        )
        return self._proposals.propose(UnprovenChecks((), dropped), now) if dropped else []


@by_sections("resources")
def _recovering_checks(cib: Cib) -> dict[str, str]:
    """Return the resource of each check that can restart its service, by the check's key."""
    return {entry.key: entry.resource for entry in configured(cib) if entry.check.can_restart}
