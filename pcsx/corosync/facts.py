"""The nodes, membership and quorum state that the Corosync emulation reports to programs."""

from typing import Any

from pcsx.common.lean import dataclass
from pcsx.common.status_model import StatusReply
from pcsx.replies import QuorumReply


@dataclass(frozen=True, slots=True)
class NodeFact:
    """A configured node, with an address for each link."""

    id: int
    name: str
    votes: int
    addresses: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ClusterFacts:
    """The configured nodes, and the current membership and quorum state as node *me* sees them.

    *epoch* and *coordinator* form the ring id. *votes*, *expected* and *needed* are the total
    votes, the expected votes and the votes required for quorum.
    """

    me: int
    cluster: str = ""
    nodes: tuple[NodeFact, ...] = ()
    members: tuple[int, ...] = ()
    epoch: int = 0
    coordinator: int = 0
    quorate: bool = False
    votes: int = 0
    expected: int = 0
    needed: int = 0
    flags: frozenset[str] = frozenset()
    witness: bool = False
    """Whether a witness votes; programs see it as a quorum device."""
    silence_ms: int = 3000
    """How long without a heartbeat until a node is considered lost, in ms."""

    def node(self, id: int) -> NodeFact | None:
        """Return the node *id*; 0 means this node."""
        return next((node for node in self.nodes if node.id == (id or self.me)), None)


def read_facts(status: StatusReply, quorum: QuorumReply, update: dict[str, Any]) -> ClusterFacts:
    """Build the facts from the daemon's replies and the latest *update* from `QuorumWatch`.

    In a two-node cluster, pcsx suspends the vote of a lost node until it returns (`owed`). Corosync
    would still count that vote, so it is added back here.
    """
    votes = {node["name"]: int(node["votes"]) + int(node["owed"]) for node in quorum["nodes"]}
    suspended_votes = sum(int(node["owed"]) for node in quorum["nodes"])
    flags = frozenset(update["flags"])
    if suspended_votes and sum(votes.values()) == 2:
        flags |= {"two_node"}

    nodes = tuple(
        NodeFact(
            int(node["id"]),
            str(node["name"]),
            votes.get(node["name"], 0),
            tuple(_host(address) for address in node["addresses"]),
        )
        for node in status["nodes"]
        if node.get("id") and node.get("addresses")
    )

    ids = {node.name: node.id for node in nodes}
    epoch, coordinator = update["view"] or (0, 0)
    return ClusterFacts(
        me=ids[status["cluster"]["me"]],
        cluster=str(status["cluster"]["name"]),
        nodes=tuple(sorted(nodes, key=lambda node: node.id)),
        members=tuple(sorted(ids[name] for name in update["members"] if name in ids)),
        epoch=int(epoch),
        coordinator=int(coordinator),
        quorate=bool(update["quorate"]),
        votes=int(update["votes"]),
        expected=int(update["expected_votes"]) + suspended_votes,
        needed=int(update["needed_votes"]),
        flags=flags,
        witness=quorum.get("witness") is not None,
        silence_ms=quorum.get("failure_timeout_ms", 3000),
    )


def _host(address: str) -> str:
    return address.rpartition(":")[0].strip("[]")
