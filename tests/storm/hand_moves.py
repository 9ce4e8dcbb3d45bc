"""The administrator's move of a service by hand, while the cluster leaves it alone."""

from typing import Final

from tests.storm.cluster import follow
from tests.storm.lab import NOT_ANSWERED, Lab, Node
from tests.storm.lab import SERVICE as AGENT

SERVICE: Final = "plain"
WAYS: Final = (
    ("maintenance on", 'name="maintenance-mode" value="true"', "maintenance off"),
    ("resource unmanage plain", 'name="is-managed" value="false"', "resource manage plain"),
)
"""The command that has the cluster leave it alone, its trace in the CIB, and the reverse."""


def move_by_hand(lab: Lab, target: Node) -> None:
    """Stop `SERVICE` where it runs, and start it on *target*.

    The cluster must have stopped managing the service.
    """
    where: dict[str, set[str]] = {}
    for line in lab.history.lines():
        follow(where, line)
    sources = where.get(SERVICE, set())
    if len(sources) != 1 or target.name in sources or not _is_member(target):
        return
    if not _run_agent(lab[min(sources)], "end"):
        return
    # Nobody can probe a node that has rebooted and has not joined yet, so the copy must not stay.
    if _run_agent(target, "begin") and _is_member(target):
        return
    while target.init and not _run_agent(target, "end") and target.path("/run/services").exists():
        continue


def _run_agent(node: Node, word: str) -> bool:
    return node.run(AGENT, word, SERVICE, "hand", seconds=20)[0] == 0


def _is_member(node: Node) -> bool:
    try:
        status = node.ask("status", 5)
    except NOT_ANSWERED:
        return False
    online = {each["name"] for each in status["nodes"] if each["online"]}
    return status["cluster"]["quorate"] and node.name in online
