"""Predict what Corosync and Pacemaker would do after the loss of each node."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import describe_fencing_doubt, pacemaker_version
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.model import Node, WorkingSet
from pcsx.readiness.assessment import Assessment, Grade
from pcsx.readiness.forecast import DetailedForecast, plan_losses
from pcsx.readiness.model import LossFacts, Obstacle, Readiness, ReadinessFacts, StartReport
from pcsx.readiness.pacemaker.fencing import PacemakerFencing, SbdDaemonConfig
from pcsx.readiness.pacemaker.quorum import CorosyncVotes, assumed_votes
from pcsx.readiness.pacemaker.settling import settle
from pcsx.readiness.reports import empty_report, find_failing_starts
from pcsx.readiness.verdict import assess_readiness
from pcsx.text.listing import listed

_QUORUM_COMMAND: Final = "pcsx quorum status"
_WITHOUT_QUORUM: Final = {
    QuorumPolicy.STOP: "all services stop",
    QuorumPolicy.FREEZE: "nothing is recovered",
    QuorumPolicy.DEMOTE: "all services stop or are demoted",
    QuorumPolicy.FENCE: "the other nodes fence themselves",
}
_VERSION_DEPENDENT: Final = (
    "rsc_location/rule[@role='Started']/..",
    "rsc_colocation[@with-rsc-role='Master'][@score='-INFINITY']",
    "rsc_colocation[@with-rsc-role='Promoted'][@score='-INFINITY']",
)
"""Constraints that some releases before 3.0 read differently; see docs/internals/scheduler.md."""


class StackFacts(NamedTuple):
    """What is known about the cluster apart from its CIB."""

    votes: CorosyncVotes | None = None
    sbd: SbdDaemonConfig | None = None
    reports: Mapping[str, StartReport] = {}
    """The start checks of the nodes that could be examined."""
    missing_fence_agents: Collection[tuple[str, str]] = ()
    """Each fence agent that such a node lacks, with that node."""


class PacemakerForecast(NamedTuple):
    """The verdict, with the *facts* and the *plans* that it rests on."""

    readiness: Readiness
    facts: ReadinessFacts
    plans: DetailedForecast
    stranded: Mapping[str, list[str]]
    """The services that an obstacle would leave down, by the node that is lost."""
    pending_actions: list[str]
    """What Pacemaker is about to do. The forecast starts from their result."""
    stale_nodes: list[str]
    """The offline nodes that corosync.conf does not list."""


def predict_failovers(cib: Cib, wall: datetime, stack: StackFacts) -> PacemakerForecast:
    """Return the failover readiness of the Pacemaker cluster whose CIB, with status, is *cib*."""
    settled, work, pending = settle(cib, wall)
    plans = plan_losses(settled, work, find_failing_starts(stack.reports))
    analysis = _Analysis(plans, stack)
    hosts = (node for node in plans.work.nodes if node.name in plans.forecast["down"])
    facts = ReadinessFacts(
        nodes=[analysis.analyse(node) for node in hosts],
        readiness={name: stack.reports.get(name) or empty_report() for name in analysis.online},
        checked=analysis.online,
        forecast={**plans.forecast, "basis": "", "fault": ""},
        faults={},
        health={},
        health_fields={},
        replicas={},
        failed_moves={},
        extra_copies=[],
        needs_witness=False,
        is_single_node=False,
        has_services=True,
        lacks_fence_device=False,
    )
    readiness = assess_readiness(facts)
    readiness["unknown"] = [*analysis.list_unchecked(), *readiness["unknown"]]
    if doubt := describe_fencing_doubt(cib):
        _withdraw_verdict(readiness, doubt)
        pending = []
    elif settled is not cib:
        readiness["unknown"].insert(0, "Pacemaker's pending actions are assumed to succeed")
    # Without running an agent nothing can be verified, which is no reason to alarm anyone.
    are_all_safe = all(node["survives"] for node in readiness["nodes"])
    if readiness["state"] == "whole" and are_all_safe and readiness["answer"] != "will-fail":
        readiness["text"] = "tolerates 1 node failure (simulated)"
        if not readiness["services"]:
            readiness["text"] = "no service to fail over"
        readiness["answer"] = "unverified"
        readiness["why"] = "no agent or fence device was run"
    return PacemakerForecast(
        readiness, facts, plans, analysis.stranded, pending, analysis.stale_nodes
    )


def _withdraw_verdict(readiness: Readiness, why: str) -> None:
    readiness["state"] = "unknown"
    readiness["text"] = "failover readiness unknown"
    readiness["answer"] = "unverified"
    readiness["why"] = why
    readiness["problems"] = []
    readiness["services"] = []
    readiness["fencing"] = []
    readiness["nodes"] = [
        {**loss, "survives": None, "answer": "unverified", "why": why, "down": [], "next": ""}
        for loss in readiness["nodes"]
    ]


class _Analysis:
    """Finds what quorum and fencing mean for the loss of each node."""

    def __init__(self, plans: DetailedForecast, stack: StackFacts) -> None:
        self._plans = plans
        self._stack = stack
        self._work = plans.work
        self._members = [node.name for node in plans.work.nodes if not node.is_pcmk_remote]
        self.online = [n.name for n in plans.work.nodes if n.online and not n.is_pcmk_remote]
        known = stack.votes.votes.keys() if stack.votes else set[str]()
        # Names that do not match even for the online nodes prove nothing.
        is_comparable = bool(self.online) and known >= {*self.online}
        self.stale_nodes = [name for name in self._members if is_comparable and name not in known]
        self._members = [name for name in self._members if name not in self.stale_nodes]
        self.stranded: dict[str, list[str]] = {}
        self._votes = stack.votes or assumed_votes(self._members)
        self._fencing = PacemakerFencing(
            plans.work, plans.forecast["failed_devices"], stack.sbd, stack.missing_fence_agents
        )

    def analyse(self, node: Node) -> LossFacts:
        others = [name for name in self.online if name != node.name]
        obstacle = self._find_obstacle(node, others)
        fencing = None
        is_unfenceable = False
        if self._work.options.fencing_enabled:
            fencing = self._fencing.assess(node.name, others)
            if obstacle is None and fencing.grade is Grade.FAILS:
                # The status already warns of a cluster that has no device at all.
                command = fencing.next if self._work.fencing_available else ""
                why = f"it cannot be fenced, because {fencing.why}"
                obstacle = Obstacle(why, command)
                is_unfenceable = True
        if obstacle is not None:
            self.stranded.setdefault(node.name, services_only_on(self._plans, node.name))
        return LossFacts(
            name=node.name,
            remote=node.is_pcmk_remote,
            obstacle=obstacle,
            fencing=fencing,
            is_unfenceable=is_unfenceable,
            doubts=[*self._doubt_promotions(node.name)],
            fence_ways=[],
            faulty_devices=[],
        )

    def _find_obstacle(self, node: Node, others: list[str]) -> Obstacle | None:
        options = self._work.options
        votes = self._votes
        needs_quorum = options.no_quorum_policy is not QuorumPolicy.IGNORE
        if not others:
            return Obstacle("no other node is online")
        if needs_quorum and not self._work.quorate:
            return Obstacle("nothing is recovered, because there is no quorum")
        if options.maintenance_mode:
            return Obstacle("services are not recovered while the cluster is in maintenance mode")
        if node.is_pcmk_remote:
            return None
        if self._stack.votes and votes.is_two_node and self._fencing.is_diskless_sbd:
            self._strand_all(node)
            why = "sbd resets the other node too, because two_node needs an SBD disk"
            return Obstacle(why, "pcsx stonith sbd status")
        if not needs_quorum or votes.has_quorum_without(node.name, self.online):
            return None
        if options.no_quorum_policy is not QuorumPolicy.FREEZE:
            self._strand_all(node)
        why = (
            f"quorum is lost ({votes.count(others)} of {votes.needed} required votes), and "
            f"{_WITHOUT_QUORUM[options.no_quorum_policy]}"
        )
        if votes.has_device and not votes.device_votes:
            return Obstacle(f"{why}; the quorum device is not voting", _QUORUM_COMMAND)
        if len(self._members) == votes.expected == 2 and not votes.tie_breakers:
            why += "; corosync.conf has neither two_node nor a quorum device"
        # The status already warns of a node that is offline.
        return Obstacle(why, _QUORUM_COMMAND if self.online == self._members else "")

    def _strand_all(self, lost: Node) -> None:
        groups = self._plans.forecast["takeovers"]
        self.stranded[lost.name] = [service for group in groups for service in group["services"]]

    def _doubt_promotions(self, lost: str) -> Iterator[Assessment]:
        """Yield a doubt for each promotion of an instance that has no promotion score yet."""
        for service, successors in self._plans.forecast["successors"].items():
            node = successors.get(lost)
            if node and node not in _hosts_of(self._work, service):
                why = (
                    f"no running replica of {service} can be promoted, and a new one on {node} "
                    "might not get a promotion score"
                )
                yield Assessment(Grade.SUSPECT, why, f"pcsx why {service}")

    def list_unchecked(self) -> Iterator[str]:
        work = self._work
        stack = self._stack
        if stack.votes is None and work.options.no_quorum_policy is not QuorumPolicy.IGNORE:
            rule = "two_node" if self._votes.is_two_node else "one vote for each node"
            yield f"corosync.conf is not available, so {rule} is assumed"
        if self._votes.has_device and self._votes.device_votes:
            yield "the quorum device is assumed to vote for the remaining nodes"
        if work.options.fencing_enabled and self._fencing.devices:
            yield "the fence devices were not queried"
        if work.options.have_watchdog:
            yield "SBD's watchdogs and disks were not read"
            if stack.sbd is None:
                yield "SBD's settings are not available"
        if names := [name for name in self.online if name not in stack.reports]:
            yield f"the agents, files and disks on {listed(names)} were not examined"
        if self._plans.forecast["successors"]:
            yield "agents can change their promotion scores during a failover"
        if pacemaker_version(work.cib.cib).startswith(("1.", "2.")):
            for path in _VERSION_DEPENDENT:
                for element in work.cib.cib.tree.iterfind(f"configuration/constraints/{path}"):
                    yield f"Pacemaker before 3.0 might read {element.get('id')} differently"


def services_only_on(plans: DetailedForecast, node: str) -> list[str]:
    """Return the services that are running, or are promoted, on *node* and nowhere else."""
    groups = (group for group in plans.forecast["takeovers"] if group["on"] == [node])
    return [service for group in groups for service in group["services"]]


def _hosts_of(work: WorkingSet, service: str) -> set[str]:
    return {node.name for rsc in work.by_id[service].walk() for node in rsc.active} | {
        node.name for node in work.nodes if node.is_bundle
    }
