"""What can run in a cluster whose only means of fencing are the nodes' leases."""

from pcsx.catalog.model import LeaseScope
from pcsx.catalog.tables import lease_scope_of
from pcsx.cib.state.status import LEASE, LEASE_GAPS
from pcsx.common.lease_model import LeaseGap, decode_gaps
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, Primitive, Requires, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban


def lacks_fencing(work: WorkingSet, rsc: Primitive) -> bool:
    """Return whether fencing is required, but nothing could prove that *rsc* has stopped."""
    if not work.options.fencing_enabled or work.has_fencing_hardware:
        return False
    if not work.options.have_leases:
        return True

    is_guest = "remote-node" in rsc.meta
    is_uncovered = is_guest or lease_scope_of(rsc.agent) is LeaseScope.UNKNOWN
    return is_uncovered and rsc.requires >= Requires.FENCING


def ban_uncovered(work: WorkingSet, node: Node) -> None:
    """Keep resources from starting on *node* if they could never fail over from there."""
    options = work.options
    if not (options.fencing_enabled and options.have_leases) or work.has_fencing_hardware:
        return

    gaps = decode_gaps(node.attrs.get(LEASE_GAPS, ""))
    if LEASE in node.attrs and not gaps:
        return

    for rsc in (primitive for top in work.resources for primitive in top.primitives()):
        gap = gaps.get(rsc.base_id) if LEASE in node.attrs else LeaseGap.KERNEL
        if gap is None or gap is LeaseGap.NOT_RESTARTED or rsc.requires < Requires.FENCING:
            continue

        # Stopping it would turn a failover that may be needed some day into an outage now.
        if node.online and node not in rsc.active:
            ban(rsc, node)
            note(work, Why.NO_LEASE, rsc, node, gap.explanation)
