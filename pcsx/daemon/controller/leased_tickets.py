"""Revokes the tickets of booth, the geo-cluster ticket manager, when a whole site restarts.

A *site* is one cluster. booth grants a ticket to one site at a time, for a period (the *lease*),
and stores that in the ticket's attributes. Tickets without `expires` are not booth's.

The log keeps a grant through the loss of all nodes, but meanwhile booth may have given the ticket
to another site. boothd expects a restarted cluster to have no grants, and grants again what the
site still holds. The lease attributes are deleted too, whichever site held the lease; otherwise
boothd would consider it lost, and claim a revoked ticket.
"""

from pcsx.cib.state.tickets import EXPIRES, LEASE, WORDS
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import TicketDecided
from pcsx.daemon.state.left_running import is_record
from pcsx.text.released_texts import cluster_author
from pcsx.values import Now, count_of


def revocations(cluster_state: ClusterState, now: Now) -> list[TicketDecided]:
    """Return the revocations to commit before the DC admits a node (lets it run resources).

    There are none if a member is admitted already, because then the site has kept running. If a
    daemon left its resources running, as for an upgrade, only expired leases are revoked.
    """
    ledger = cluster_state.ledger
    view = cluster_state.view
    if view is None or any(ledger.boots.is_admitted(m.node, m.boot.counter) for m in view.members):
        return []
    # The record of such resources is stored as a ticket with a reserved name.
    has_left_running = any(map(is_record, ledger.tickets))
    by = cluster_author(cluster_state.name)
    wall_s = now.wall_s
    return [
        TicketDecided(name, WORDS["revoke"], dropped=LEASE, forgotten=False, by=by, wall_s=wall_s)
        for name, state in sorted(ledger.tickets.items())
        if EXPIRES in state and not (has_left_running and count_of(state[EXPIRES]) > wall_s)
    ]
