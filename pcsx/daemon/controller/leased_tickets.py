"""Revokes booth's tickets when a whole site starts anew.

The log keeps a grant through the loss of all nodes, and meanwhile booth may give the ticket to
another site. boothd expects a new cluster to have no grant, and grants again what is still its own.
The lease goes too, whoever had it: boothd would take it for lost, and claim a revoked ticket.
"""

from __future__ import annotations

from typing import Final

from pcsx.cib.tickets import WORDS
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.daemon.state.left_running import is_record
from pcsx.values import Now, count_of

EXPIRES: Final = "expires"
"""booth's attribute for the end of the lease, in seconds since 1970."""
LEASE: Final = ("owner", EXPIRES, "term")


def revocations(cluster_state: ClusterState, now: Now) -> list[TicketDecided]:
    """Return the facts to commit before an admission, if no member has been admitted yet.

    A daemon that left its resources running, as for an upgrade, keeps a lease that has not ended.
    """
    ledger, view = cluster_state.ledger, cluster_state.view
    if view is None or any(ledger.boots.is_admitted(m.node, m.boot.counter) for m in view.members):
        return []
    runs_on = any(map(is_record, ledger.tickets))
    by, wall_s = f"the cluster, from {cluster_state.name}", int(now.wall.timestamp())
    return [
        TicketDecided(name, WORDS["revoke"], LEASE, False, by, wall_s)
        for name, state in sorted(ledger.tickets.items())
        if EXPIRES in state and not (runs_on and count_of(state[EXPIRES]) > wall_s)
    ]
