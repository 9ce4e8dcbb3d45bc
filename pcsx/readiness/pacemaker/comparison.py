"""Find the node failures that pcsx would handle worse than the Pacemaker that it takes over.

All nodes are online at a takeover, and each gets one vote. So three or more keep quorum without any
one of them, and one of two continues by fencing the other.
"""

from collections.abc import Iterator
from enum import Enum, auto
from typing import NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.nodes.fence_reach import is_configured_for
from pcsx.cib.nodes.fencing import devices_of
from pcsx.cib.nodes.members import members_of
from pcsx.cib.properties.cluster_options import QuorumPolicy, cluster_options
from pcsx.cib.resources.duplicable import duplicable_resources
from pcsx.cib.resources.stop_time import stop_rules_of
from pcsx.common.assessment import Grade
from pcsx.readiness.fence_readiness import FenceDeviceFacts
from pcsx.readiness.forecast import LossForecaster, plan_losses
from pcsx.readiness.pacemaker.facts import PacemakerForecast
from pcsx.readiness.pacemaker.fencing import grader_for
from pcsx.readiness.pacemaker.settling import settle
from pcsx.values import count_of


class RegressionCause(Enum):
    """Why pcsx would do worse. After a `WAIT`, the services do recover."""

    UNFENCED_PAIR = auto()
    NO_STOP_WITHOUT_QUORUM = auto()
    FENCING = auto()
    PLACEMENT = auto()
    WAIT = auto()


class FailoverRegression(NamedTuple):
    """*services* that Pacemaker would recover at once from the loss of *node*, but pcsx not."""

    node: str
    services: list[str]
    cause: RegressionCause
    why: str


def find_regressions(theirs: PacemakerForecast, probed: Cib) -> Iterator[FailoverRegression]:
    """Compare Pacemaker's forecast with that for the CIB *probed*, which pcsx would have."""
    settled, work, _ = settle(probed, theirs.plans.work.wall)
    ours = plan_losses(LossForecaster(settled, work, ()))
    duplicable = duplicable_resources(probed)

    for id, node in members_of(probed):
        if node in theirs.stranded:
            continue
        lost_anyway = {entry["service"] for entry in theirs.plans.forecast["down"].get(node, ())}
        for entry in ours["down"].get(node, ()):
            if (service := entry["service"]) not in lost_anyway:
                yield FailoverRegression(node, [service], RegressionCause.PLACEMENT, entry["why"])

        # A standby counts too, because it has the service after the next switchover.
        exposed = [
            service
            for group in ours["takeovers"]
            if group["standbys"] and node in (*group["on"], *group["standbys"])
            for service in group["services"]
            if service not in lost_anyway
            if not duplicable.issuperset(ours["members"].get(service) or [service])
        ]
        if exposed and (obstacle := _find_obstacle(probed, count_of(id), node)):
            yield FailoverRegression(node, exposed, *obstacle)


def _find_obstacle(cib: Cib, id: int, node: str) -> tuple[RegressionCause, str] | None:
    options = cluster_options(cib)
    others = [name for _, name in members_of(cib) if name != node]
    if options.fencing_enabled:
        config = devices_of(cib)
        devices = {
            device.id: FenceDeviceFacts(
                is_configured_for(device, node),
                device.banned,
                unusable="",
                is_broken=False,
                is_sbd=device.is_sbd,
                may_report_power=True,
                running_on=(),
            )
            for device in config.devices
        }
        fencing = grader_for(node, others, config.levels_for(node), devices).assess()
        return (RegressionCause.FENCING, fencing.why) if fencing.grade is Grade.FAILS else None

    if len(others) == 1:
        if options.unsafe_two_node and options.no_quorum_policy is QuorumPolicy.IGNORE:
            return None
        return RegressionCause.UNFENCED_PAIR, "two nodes need fencing or a witness"
    if options.unfenced_takeover == "never" or not stop_rules_of(cib).stops_on(id):
        why = "fencing is off, and a node without quorum might keep its services running"
        return RegressionCause.NO_STOP_WITHOUT_QUORUM, why
    return RegressionCause.WAIT, "fencing is off, and a lost node needs time to stop its services"
