"""Read the cluster properties from the CIB into the scheduler's working set."""

from dataclasses import replace

from pcsx.cib.properties.cluster_options import QuorumPolicy, cluster_options
from pcsx.pe.model import WorkingSet


def read_options(work: WorkingSet) -> None:
    """Set the options of *work*, and whether fencing is available.

    `no-quorum-policy=fence` falls back to `stop` unless fencing is enabled and the partition has
    quorum or has had it before (`quorum_panic`).
    """
    options = cluster_options(work.cib.cib, work.wall, work.rule_changes_s)
    may_fence_itself = options.fencing_enabled and (work.quorum_panic or work.quorate)
    if options.no_quorum_policy is QuorumPolicy.FENCE and not may_fence_itself:
        options = replace(options, no_quorum_policy=QuorumPolicy.STOP)
    work.options = options
    work.has_fencing_hardware = options.have_watchdog
