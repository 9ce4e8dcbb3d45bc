"""What is known about a Pacemaker cluster apart from its CIB."""

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from pcsx.common.readiness_model import StartReport
from pcsx.readiness.pacemaker.fencing import FenceFailure, SbdDaemonConfig
from pcsx.readiness.pacemaker.quorum import CorosyncVotes


class StackFacts(NamedTuple):
    """The settings of Corosync and sbd, and the fencer's history; each is None if it is unknown."""

    votes: CorosyncVotes | None = None
    sbd: SbdDaemonConfig | None = None
    failed_fencings: Sequence[FenceFailure] | None = None
    reports: Mapping[str, StartReport] = {}
    """The start checks of the nodes that could be examined."""
    missing_agents: Collection[tuple[str, str]] = ()
    """Each resource whose agent such a node lacks, with that node."""
    missing_fence_agents: Collection[tuple[str, str]] = ()
    """Each fence agent that such a node lacks, with that node."""
