"""Report in the status that this node's cluster address is not assigned to any local interface."""

from collections.abc import Iterator, Sequence

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status


def missing_address_advice(me: str, link: int, host: str, nodes: Sequence[str]) -> tuple[str, str]:
    """Return the message and the command for the node *me*, which lacks the address *host*."""
    effect = "no other node can join" if len(nodes) == 1 else "the other nodes cannot reach it"
    text = (
        f"The address {host} of node {me} (link {link}) is not assigned to any local interface, "
        f"so {effect}. Restore the address. If addresses have changed permanently, configure the "
        "new address of each affected node."
    )
    pairs = " ".join(f"{name}=ADDRESS" for name in nodes)
    return text, f"pcsx cluster link update {link} {pairs}"


def address_problems(status: Status) -> Iterator[Problem]:
    """Yield a problem for each missing address of the node that produced *status*."""
    cluster = status["cluster"]
    nodes = [node["name"] for node in status["nodes"] if node["type"] == "member"]
    for missing in cluster.get("missing_addresses", ()):
        text, command = missing_address_advice(
            cluster["me"], missing["link"], missing["host"], nodes
        )
        kind = kinds.MISSING_ADDRESS if cluster["quorate"] else kinds.ISOLATED_BY_ADDRESS
        yield new_problem(kind, text, nodes=[cluster["me"]], commands=command)
