"""Tells the fencing cases that only wait for a lease from those that fence a node.

With watchdog fencing, a node that is cut off stops its services before its lease expires, and is
reset only if it cannot. The other nodes do not learn which happened. So users are told that its
lease has expired, and never that it was fenced.
"""

from functools import cached_property
from typing import Final

from pcsx.cib.nodes.fence_reach import has_only_watchdog
from pcsx.cib.nodes.fencing import Devices, devices_of
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.lease_records import LEASE_DEVICE
from pcsx.daemon.state.ledger import Fencing
from pcsx.text.released_texts import BY_CLUSTER

WATCHDOG_DEVICE: Final = "watchdog"
"""The device of a case that was completed without a fence agent."""


def is_expired_lease(case: Fencing) -> bool:
    """Return whether *case* was completed by waiting until the lease of a lost node had expired."""
    # A node that was not lost has reset itself on the DC's order, which is a real fencing.
    return case.lost and case.verdict == "done" and case.device in (WATCHDOG_DEVICE, LEASE_DEVICE)


class LeaseCases:
    """Classifies cases by the present configuration, which it reads at most once."""

    def __init__(self, cluster_state: ClusterState) -> None:
        self._cluster_state = cluster_state

    def is_lease_wait(self, case: Fencing) -> bool:
        """Return whether *case* is or was a wait for a lease. A case that failed never is."""
        if case.verdict in ("done", "failed"):
            return is_expired_lease(case)
        return case.lost and case.action != "on" and self._has_only_watchdog(case.target)

    def is_without_effect(self, case: Fencing) -> bool:
        """Return whether *case* is a wait that the cluster began, and ended before the expiry."""
        # A user who requested a fencing needs to see what became of it.
        return case.verdict == "void" and BY_CLUSTER.matches(case.by) and self.is_lease_wait(case)

    def _has_only_watchdog(self, node: int) -> bool:
        state = self._cluster_state
        is_remote = node in state.ledger.remotes.by_id
        if not state.options.watchdog_timeout_ms or is_remote or not state.knows(node):
            return False
        return has_only_watchdog(state.name_of(node), self._devices)

    @cached_property
    def _devices(self) -> Devices:
        return devices_of(self._cluster_state.ledger.replica.cib)
