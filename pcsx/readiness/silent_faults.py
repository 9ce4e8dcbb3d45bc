"""Status warnings for the members' latent ("silent") faults, such as one of two links being down.

They cause no outage yet. `daemon/readiness/local_faults.py` detects them; see `MemberFaults`.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from typing import Final, Literal

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.readiness_model import MemberFaults
from pcsx.text.listing import listed

_DISK_WARNINGS: Final = {
    "full": (
        "The state disk of {name} is full, so the node will lose its vote as soon as its log "
        "needs to grow. Free up some space on that disk.",
        kinds.STATE_DISK_FULL,
    ),
    "gone": (
        "The state directory of {name} was deleted. The node cannot store changes, and will no "
        "longer be a member after it restarts. Remove the node, then join it to the cluster again.",
        kinds.STATE_DELETED,
    ),
}
"""The text and the kind of problem for each `DiskFault`."""
_DOWN: Final = "is down. Check its cable, switch and firewall"
_LOSSY: Final = (
    "is losing packets, which can stall configuration changes and cause a node to be fenced. "
    "Check its cables, switch ports and bond members"
)
_NARROW: Final = (
    "is dropping large packets. Set the same MTU on these nodes and on every switch port between "
    "them"
)


def silent_problems(faults: Mapping[str, MemberFaults]) -> Iterator[Problem]:
    """Yield the status warnings for the *faults* of each member, by its name."""
    for name, node_faults in faults.items():
        if templates := _DISK_WARNINGS.get(node_faults["disk"]):
            text, kind = templates
            yield new_problem(kind, text.format(name=name), nodes=[name])
        if node_faults["slow"]:
            text = (
                f"The daemon on {name} has not responded for more than 5 s. The node will be "
                "fenced if the daemon is unresponsive for 30 s. Check that node's load and storage."
            )
            yield new_problem(kinds.DAEMON_SLOW, text, nodes=[name])
    if names := [name for name, node_faults in faults.items() if node_faults["witness"]]:
        text = (
            f"The witness is not responding to {listed(names)}. Start the witness, or check its "
            "network connection."
        )
        yield new_problem(kinds.WITNESS_SILENT, text, nodes=names)
    yield from _link_warnings(faults, "links", kinds.LINK_DOWN, _DOWN)
    yield from _link_warnings(faults, "lossy", kinds.LINK_LOSSY, _LOSSY)
    yield from _link_warnings(faults, "narrow", kinds.LINK_MTU, _NARROW)


def _link_warnings(
    faults: Mapping[str, MemberFaults],
    key: Literal["links", "lossy", "narrow"],
    kind: kinds.ProblemKind,
    description: str,
) -> Iterator[Problem]:
    """Yield a warning for each link that the members list under *key*, naming the likely culprit.

    If a's cable is pulled, a-b and a-c are both bad, and are reported as "from a to b and c".
    """
    pairs_by_link: dict[int, set[frozenset[str]]] = {}
    for name, node_faults in faults.items():
        for peer, number in node_faults[key]:
            if peer in faults and peer != name:
                pairs_by_link.setdefault(number, set()).add(frozenset((name, peer)))
    for number, pairs in sorted(pairs_by_link.items()):
        while pairs:  # take the node in most pairs; on a tie, the first by name
            occurrences = Counter(sorted(name for pair in pairs for name in pair))
            name = occurrences.most_common(1)[0][0]
            peers = sorted(peer for pair in pairs if name in pair for peer in pair - {name})
            pairs.difference_update([pair for pair in pairs if name in pair])
            text = f"Link {number} from {name} to {listed(peers)} {description}."
            yield new_problem(kind, text, nodes=[name, *peers])
