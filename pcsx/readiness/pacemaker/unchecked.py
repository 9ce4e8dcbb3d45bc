"""Name everything that the forecast for a Pacemaker cluster assumes, but has not tested."""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.pacemaker.of_pacemaker import pacemaker_version
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.model import WorkingSet
from pcsx.readiness.pacemaker.fencing import PacemakerFencing
from pcsx.readiness.pacemaker.losses import DetailedForecast
from pcsx.readiness.pacemaker.quorum import CorosyncVotes
from pcsx.readiness.pacemaker.stack import StackFacts
from pcsx.text.listing import listed

_VERSION_DEPENDENT: Final = (
    "rsc_location/rule[@role='Started']/..",
    "rsc_colocation[@with-rsc-role='Master'][@score='-INFINITY']",
    "rsc_colocation[@with-rsc-role='Promoted'][@score='-INFINITY']",
)
"""Constraints that some releases before 3.0 read differently; see docs/internals/scheduler.md."""


def list_unchecked(
    plans: DetailedForecast, stack: StackFacts, votes: CorosyncVotes, fencing: PacemakerFencing
) -> Iterator[str]:
    """Yield a sentence for each assumption. *votes* are those that the forecast has used."""
    work = plans.work
    if stack.votes is None and work.options.no_quorum_policy is not QuorumPolicy.IGNORE:
        rule = "two_node" if votes.is_two_node else "one vote for each node"
        yield f"corosync.conf is not available, so {rule} is assumed"
    if votes.has_device and votes.device_votes:
        yield "the quorum device is assumed to vote for the remaining nodes"

    if work.options.fencing_enabled and fencing.devices:
        yield "the fence devices were not queried"
    if work.options.fencing_enabled and stack.failed_fencings is None:
        yield "the fence history is not available, so earlier attempts might have failed"
    if work.options.have_watchdog:
        yield "SBD's watchdogs and disks were not read"
        if stack.sbd is None:
            yield "SBD's settings are not available"

    yield from _list_untested_starts(plans, stack)
    if plans.forecast["successors"]:
        yield "agents can change their promotion scores during a failover"
    yield from _list_version_doubts(work)
    yield "failures of storage, of the clients' network, or of several nodes were not simulated"


def _list_untested_starts(plans: DetailedForecast, stack: StackFacts) -> Iterator[str]:
    online = [node.name for node in plans.work.nodes if node.online and not node.is_pcmk_remote]
    if names := [name for name in online if name not in stack.reports]:
        yield f"the agents, files and disks on {listed(names)} were not examined"

    # Only a program of the service can tell whether its configuration works, and none is run. So
    # a node that has passed its checks can still lack a certificate, for example.
    for name in stack.reports:
        groups = (group for group in plans.forecast["takeovers"] if name in group["standbys"])
        if services := [service for group in groups for service in group["services"]]:
            yield (
                f"the configuration of {listed(services)} was not tested on {name}, because no "
                "agent or server is run"
            )


def _list_version_doubts(work: WorkingSet) -> Iterator[str]:
    cib = work.cib.cib
    if pacemaker_version(cib).startswith(("1.", "2.")):
        for path in _VERSION_DEPENDENT:
            for element in cib.tree.iterfind(f"configuration/constraints/{path}"):
                yield f"Pacemaker before 3.0 might read {element.get('id')} differently"
