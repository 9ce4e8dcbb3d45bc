"""Predict what Corosync and Pacemaker would do after the loss of each node."""

from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.pacemaker.of_pacemaker import describe_fencing_doubt
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.common import problem_kinds as kinds
from pcsx.common.assessment import Assessment, Grade
from pcsx.common.problems import Problem, new_problem
from pcsx.common.readiness_model import LossFacts, Obstacle, Readiness, ReadinessFacts
from pcsx.pe.model import Node, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.readiness.pacemaker.fencing import FenceFailure, PacemakerFencing
from pcsx.readiness.pacemaker.losses import (
    Casualty,
    DetailedForecast,
    Progress,
    StartError,
    StartErrors,
    simulate_losses,
)
from pcsx.readiness.pacemaker.quorum import assumed_votes
from pcsx.readiness.pacemaker.settling import settle
from pcsx.readiness.pacemaker.split import find_split_problem, loses_quorum_in_even_split
from pcsx.readiness.pacemaker.stack import StackFacts
from pcsx.readiness.pacemaker.unchecked import list_unchecked
from pcsx.readiness.reports import empty_report, find_failing_starts, is_fatal_start
from pcsx.readiness.verdict import assess_readiness

_CHECK_COMMAND: Final = "pcsx cluster check"
_QUORUM_COMMAND: Final = "pcsx quorum status"
_WITHOUT_QUORUM: Final = {
    QuorumPolicy.STOP: "all services stop",
    QuorumPolicy.FREEZE: "nothing is recovered",
    QuorumPolicy.DEMOTE: "all services stop or are demoted",
    QuorumPolicy.FENCE: "the other nodes fence themselves",
}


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
    doubt: str
    """Why nothing can be predicted; empty if the verdict stands."""
    has_fatal_tie: bool
    """Whether a split into two halves would leave neither with quorum."""


def predict_failovers(
    cib: Cib, wall: datetime, stack: StackFacts, progress: Progress | None = None
) -> PacemakerForecast:
    """Return the failover readiness of the Pacemaker cluster whose CIB, with status, is *cib*."""
    settled, work, pending = settle(cib, wall)
    plans = simulate_losses(settled, work, _list_start_faults(stack), progress)
    analysis = _Analysis(plans, stack)
    facts = analysis.gather_facts()

    readiness = assess_readiness(facts)
    unchecked = list_unchecked(plans, stack, analysis.votes, analysis.fencing)
    readiness["unknown"] = [*unchecked, *readiness["unknown"]]
    if split_problem := analysis.find_split_problem():
        readiness["problems"].append(split_problem)

    # `settle` has let all fencing succeed, although the history may say otherwise.
    unfenced = _list_unfenced(cib, wall, stack) if settled is not cib else []
    doubt = describe_fencing_doubt(cib) or (unfenced[0].text if unfenced else "")
    if doubt:
        _withdraw_verdict(readiness, doubt)
        pending = []
    elif settled is not cib:
        readiness["unknown"].insert(0, "Pacemaker's pending actions are assumed to succeed")
    readiness["problems"] += (
        _describe_failed_fencing(failure, is_waiting=failure in unfenced)
        for failure in analysis.failed_fencings.values()
    )

    # Without running an agent nothing can be verified, which is no reason to alarm anyone.
    are_all_safe = all(node["survives"] for node in readiness["nodes"])
    if readiness["state"] == "whole" and are_all_safe and readiness["answer"] != "will-fail":
        readiness["text"] = "tolerates 1 node failure (simulated)"
        if not readiness["services"]:
            readiness["text"] = "no service to fail over"
        readiness["answer"] = "unverified"
        readiness["why"] = "no agent or fence device was run"

    return PacemakerForecast(
        readiness,
        facts,
        plans,
        stranded=analysis.stranded,
        pending_actions=pending,
        stale_nodes=analysis.stale_nodes,
        doubt=doubt,
        has_fatal_tie=loses_quorum_in_even_split(work, analysis.votes, len(analysis.online)),
    )


def _list_start_faults(stack: StackFacts) -> StartErrors:
    faults = dict.fromkeys(stack.missing_agents, StartError.NO_AGENT)
    for resource, node in find_failing_starts(stack.reports):
        is_fatal = is_fatal_start(stack.reports, resource, node)
        faults.setdefault(
            (resource, node), StartError.NOT_CONFIGURED if is_fatal else StartError.GENERIC
        )
    return faults


def _list_unfenced(cib: Cib, wall: datetime, stack: StackFacts) -> list[FenceFailure]:
    """Return the failed fencing of the nodes that still have to be fenced."""
    if not stack.failed_fencings:
        return []
    unclean = {node.name for node in working_set(cib, wall).nodes if node.unclean}
    return [failure for failure in stack.failed_fencings if failure.target in unclean]


def _describe_failed_fencing(failure: FenceFailure, *, is_waiting: bool) -> Problem:
    if is_waiting:
        text = f"{failure.text}, so its services are not recovered. Fix the fence device."
    else:
        text = (
            f"{failure.text}. Fix and test the fence device, then clear the failure with "
            f"pcsx stonith history cleanup {failure.target}."
        )
    return new_problem(kinds.FENCING_FAILED, text, nodes=[failure.target])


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
        self.votes = stack.votes or assumed_votes(self._members)
        self.fencing = PacemakerFencing(
            plans.work, plans.forecast["failed_devices"], stack.sbd, stack.missing_fence_agents
        )

        # A mistyped name in a fence command fails too, and says nothing about the cluster.
        names = {node.name for node in plans.work.nodes}
        self.failed_fencings = {
            failure.target: failure
            for failure in stack.failed_fencings or ()
            if failure.target in names and plans.work.options.fencing_enabled
        }

    def gather_facts(self) -> ReadinessFacts:
        """Return the inputs of the verdict. This also fills `stranded`."""
        forecast = self._plans.forecast
        hosts = (node for node in self._work.nodes if node.name in forecast["down"])
        reports = self._stack.reports
        return ReadinessFacts(
            nodes=[self._analyse(node) for node in hosts],
            readiness={name: reports.get(name) or empty_report() for name in self.online},
            checked=self.online,
            forecast={**forecast, "basis": "", "fault": ""},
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
            held=[],
            reachability={},
        )

    def find_split_problem(self) -> Problem | None:
        """Return the harm that a split would do, now or once all members are back."""
        if not self._plans.forecast["takeovers"]:
            return None
        is_assumed = self._stack.votes is None
        return find_split_problem(
            self._work, self._members, self.votes, self.fencing, are_votes_assumed=is_assumed
        )

    def _analyse(self, node: Node) -> LossFacts:
        others = [name for name in self.online if name != node.name]
        obstacle = self._find_obstacle(node, others)
        doubts = [*self._doubt_promotions(node.name)]

        fencing = None
        is_unfenceable = False
        if self._work.options.fencing_enabled:
            fencing = self.fencing.assess(node.name, others)
            if obstacle is None and fencing.grade is Grade.FAILS:
                # The status already warns of a cluster that has no device at all.
                command = fencing.next if self._work.fencing_available else ""
                why = f"it cannot be fenced, because {fencing.why}"
                obstacle = Obstacle(why, command)
                is_unfenceable = True
            elif fencing.grade < Grade.SUSPECT and node.name in self.failed_fencings:
                # No command is suggested, because the failure is a problem of its own.
                fencing = Assessment(Grade.SUSPECT, self.failed_fencings[node.name].text)

        if obstacle is None and (casualties := self._plans.casualties.get(node.name)):
            obstacle = self._find_obstacle_after(node, casualties)
            doubts += (Assessment(Grade.SUSPECT, c.text, _CHECK_COMMAND) for c in casualties)
        if obstacle is not None:
            self.stranded.setdefault(node.name, services_only_on(self._plans, node.name))

        return LossFacts(
            name=node.name,
            remote=node.is_pcmk_remote,
            obstacle=obstacle,
            fencing=fencing,
            is_unfenceable=is_unfenceable,
            doubts=doubts,
            fence_ways=[],
            faulty_devices=[],
        )

    def _find_obstacle_after(self, node: Node, casualties: list[Casualty]) -> Obstacle | None:
        """Return why nothing recovers once the *casualties* have been fenced as well as *node*."""
        lost = {node.name, *(casualty.node for casualty in casualties)}
        policy = self._work.options.no_quorum_policy
        if lost.issuperset(self.online):
            consequence = "no node is left"
        elif policy is QuorumPolicy.IGNORE or self.votes.has_quorum_without(lost, self.online):
            return None
        else:
            consequence = f"quorum is lost, and {_WITHOUT_QUORUM[policy]}"

        self._strand_all(node)
        return Obstacle(f"{casualties[0].text}; then {consequence}", _CHECK_COMMAND)

    def _find_obstacle(self, node: Node, others: list[str]) -> Obstacle | None:
        options = self._work.options
        votes = self.votes
        needs_quorum = options.no_quorum_policy is not QuorumPolicy.IGNORE

        if not others:
            return Obstacle("no other node is online")
        if needs_quorum and not self._work.quorate:
            return Obstacle("nothing is recovered, because there is no quorum")
        if options.maintenance_mode:
            return Obstacle("services are not recovered while the cluster is in maintenance mode")
        if node.is_pcmk_remote:
            return None

        if self._stack.votes and votes.is_two_node and self.fencing.is_diskless_sbd:
            self._strand_all(node)
            why = "sbd resets the other node too, because two_node needs an SBD disk"
            return Obstacle(why, "pcsx stonith sbd status")
        if not needs_quorum or votes.has_quorum_without([node.name], self.online):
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


def services_only_on(plans: DetailedForecast, node: str) -> list[str]:
    """Return the services that are running, or are promoted, on *node* and nowhere else."""
    groups = (group for group in plans.forecast["takeovers"] if group["on"] == [node])
    return [service for group in groups for service in group["services"]]


def _hosts_of(work: WorkingSet, service: str) -> set[str]:
    return {node.name for rsc in work.by_id[service].walk() for node in rsc.active} | {
        node.name for node in work.nodes if node.is_bundle
    }
