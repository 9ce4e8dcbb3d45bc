"""Decide whether the other nodes keep quorum without a node, and would recover its services."""

from collections.abc import Collection, Iterator, Mapping
from typing import NamedTuple

from pcsx.common.assessment import Assessment, Grade
from pcsx.common.readiness_model import LossFacts, MemberFaults, Obstacle
from pcsx.readiness.fence_readiness import FenceGrader, FencingFacts
from pcsx.ring.config import WITNESS
from pcsx.ring.quorum import Voters
from pcsx.text.listing import listed


class RecoveryFacts(NamedTuple):
    """The state of the cluster that decides whether it can recover from the loss of a node."""

    voters: Voters
    is_quorate: bool
    names: Mapping[int, str]
    """The online members and remote nodes, by id."""
    faults: Mapping[int, MemberFaults]
    """The faults of each online member."""
    without_vote: Collection[int]
    """The members whose disk hangs or has failed, or whose log is lost."""
    is_beside_pacemaker: bool
    is_in_maintenance: bool
    needs_confirmation: Collection[int]
    """The members whose services start elsewhere only once someone confirms that they are off."""


class LossAnalysis:
    """Finds the obstacles to recovering from the loss of each node."""

    def __init__(self, facts: RecoveryFacts) -> None:
        self._facts = facts
        self._faults = facts.faults
        self._voters = facts.voters
        self._bad_paths = _find_bad_paths(facts)
        self._unable_to_vote = {
            id
            for id, faults in facts.faults.items()
            if faults["disk"] or faults["slow"] or id in facts.without_vote
        }

    @property
    def needs_witness(self) -> bool:
        """Return whether the members have quorum only with the vote of the witness."""
        is_voting = self._voters.has_witness and self._facts.is_quorate
        able_voters = self._faults.keys() - self._unable_to_vote
        return is_voting and not self._voters.have_quorum(able_voters)

    def analyse(
        self, id: int, fencing: FencingFacts | None, faulty_devices: list[str]
    ) -> LossFacts:
        """Return the facts about the loss of the node *id*. *fencing* is None if it is disabled."""
        grader = None if fencing is None else FenceGrader(fencing)
        assessment = None if grader is None else grader.assess()
        obstacle = self._quorum_obstacle(id) or self._recovery_obstacle(id)
        is_unfenceable = False
        if obstacle is None and fencing and assessment and assessment.grade is Grade.FAILS:
            command = "" if fencing.is_reported_as_uncovered else assessment.next
            obstacle = Obstacle(f"it cannot be fenced, because {assessment.why}", command)
            is_unfenceable = True
        return {
            "name": self._facts.names[id],
            "remote": id not in self._faults,
            "obstacle": obstacle,
            "is_unfenceable": is_unfenceable,
            "doubts": [*self._link_doubts(id)],
            "fencing": assessment,
            "fence_ways": [] if grader is None else grader.usable_levels,
            "faulty_devices": faulty_devices,
        }

    def _link_doubts(self, id: int) -> Iterator[Assessment]:
        """Yield a doubt for each unreliable path that the survivors of *id* would depend on.

        The status already reports the link as a problem, so these suggest no command.
        """
        for path in self._bad_paths:
            if id not in path or len(self._faults) == 2:  # two nodes could fence each other
                names = listed([self._facts.names[end] for end in path])
                yield Assessment(Grade.SUSPECT, f"there is no reliable link between {names}")

    def _quorum_obstacle(self, id: int) -> Obstacle | None:
        others = self._faults.keys() - {id}
        if not self._facts.is_quorate:
            return Obstacle("there is no quorum")
        if not others:
            return Obstacle("no other node is online")

        able_voters = others - self._unable_to_vote
        if any(not self._faults[voter]["witness"] for voter in able_voters):
            able_voters.add(WITNESS)
        if self._has_quorum(able_voters):
            return None

        if not self._has_quorum(others | {WITNESS}):
            are_all_online = all(
                voter in self._faults for voter in self._voters.ids if voter != WITNESS
            )
            why = "the other nodes have too few votes for quorum"
            return Obstacle(why, "pcsx quorum status" if are_all_online else "")

        non_voters = [self._facts.names[voter] for voter in sorted(others & self._unable_to_vote)]
        if self._voters.has_witness and WITNESS not in able_voters:
            non_voters.append("the witness")
        return Obstacle(f"quorum is lost: {listed(non_voters)} cannot vote", "pcsx quorum status")

    def _has_quorum(self, nodes: set[int]) -> bool:
        """Return whether *nodes* could continue. In a two-node cluster one node can, by fencing."""
        return self._voters.have_quorum(nodes) or not nodes.isdisjoint(self._voters.pair)

    def _recovery_obstacle(self, id: int) -> Obstacle | None:
        if self._facts.is_beside_pacemaker:
            return Obstacle("services are not recovered while Pacemaker is running")
        if self._facts.is_in_maintenance:
            return Obstacle("services are not recovered while the cluster is in maintenance mode")
        why = "its services would start elsewhere only after you confirm that the node is off"
        return Obstacle(why) if id in self._facts.needs_confirmation else None


def _find_bad_paths(facts: RecoveryFacts) -> list[tuple[int, ...]]:
    """Return the pairs of members between which every link is down or loses packets."""
    ids = {facts.names[id]: id for id in facts.faults}
    bad_links: dict[tuple[int, ...], set[int]] = {}
    for id, faults in facts.faults.items():
        for link in (*faults["links"], *faults["lossy"], *faults["narrow"]):
            if (peer := ids.get(link.peer)) is not None and peer != id:
                bad_links.setdefault(tuple(sorted((id, peer))), set()).add(link.number)
    return [
        path
        for path, links in sorted(bad_links.items())
        if len(links) >= min(len(facts.voters.config.node(end).addresses) for end in path)
    ]
