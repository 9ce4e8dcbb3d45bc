"""Placement of a bundle: first its containers, then the service in them, then its roles."""

from pcsx.pe.assign.colocated import link
from pcsx.pe.assign.dispatch import assign, assigns
from pcsx.pe.assign.initial_scores import too_many_failures
from pcsx.pe.assign.instances import compare_instances, distribute
from pcsx.pe.model import (
    Bundle,
    BundleReplica,
    Colocation,
    Node,
    Resource,
    ResourceKind,
    WorkingSet,
)
from pcsx.pe.scores import NEVER, score_lines
from pcsx.pe.sorting import merge_sorted
from pcsx.values import INFINITY


@assigns(ResourceKind.BUNDLE)
def assign_bundle(
    work: WorkingSet, rsc: Resource, prefer: Node | None, reversible: bool
) -> Node | None:
    """Assign the bundle's containers like clone instances, and everything else to their nodes.

    A second call adds the score lines again, but moves nothing.
    """
    assert isinstance(rsc, Bundle)
    if rsc.being_assigned:
        return None
    rsc.being_assigned = True

    if work.show_scores:
        work.score_lines += score_lines("pcmk__bundle_assign", rsc)

    containers: list[Resource] = [replica.container for replica in rsc.replicas]
    distribute(
        work,
        rsc,
        merge_sorted(containers, compare_instances(work, rsc)),
        max_total=len(containers),
        max_per_node=rsc.replicas_per_host,
    )

    for replica in rsc.replicas:
        _assign_replica(work, rsc, replica)

    if rsc.inner is not None:
        nodes = {replica.node for replica in rsc.replicas}
        for node in rsc.inner.allowed:
            rsc.inner.allowed[node] = 0 if node in nodes else NEVER
        assign(work, rsc.inner)

    rsc.being_assigned = False
    rsc.is_assigned = True
    return None


def _assign_replica(work: WorkingSet, bundle: Bundle, replica: BundleReplica) -> None:
    """Assign the address, the connection and the service of one replica."""
    if replica.ip is not None:
        assign(work, replica.ip)

    connection = replica.connection
    child = replica.child
    bundle_node = replica.node
    if connection is None or child is None or bundle_node is None:
        return

    host = replica.container.assigned
    # If the container runs on a remote node, its connection must run on the same cluster node as
    # the connection to that node.
    if host is not None and host.connection is not None:
        link(Colocation(f"{connection.id}-with-{host.name}", INFINITY, connection, host.connection))
    assign(work, connection)

    if child.is_assigned:
        return
    for node in child.allowed:
        if node is not bundle_node:
            child.allowed[node] = NEVER
        elif not too_many_failures(work, child, node):
            child.allowed[node] = INFINITY

    assert bundle.inner is not None
    bundle.inner.being_assigned = True
    assign(work, child, prefer=bundle_node)
    bundle.inner.being_assigned = False
