"""The cluster under test: how it is set up, and what it must look like once all is healed."""

import json
import re
from collections.abc import Callable, Iterable
from xml.etree.ElementTree import canonicalize

from tests.storm.lab import NOT_ANSWERED, Lab, Line, Node, until

REGISTERS = ("r0", "r1", "r2")
WATCHED = ("plain", "g1", "g2", "g3", "app", "vm", "first", "second", "temp")
"""Services that run once and have a monitor."""
ORDERS = (
    ("g1", "g2", True),
    ("g2", "g3", True),
    ("db.promoted", "app", True),
    ("first", "second", False),
)
"""The orders of services, and whether each pair shares a node."""
TIMEOUT_S = 15


def must(node: Node, command: str) -> str:
    """Return the output of a command that has to succeed."""
    status, text = node.pcsx(command, 180)
    if status:
        raise RuntimeError(f"{node.name}: pcsx {command}: {status}: {text}")
    return text


def configuration(lab: Lab, fillers: int, *, notify: bool, ordered: bool) -> str:
    """Return the services in crm's language."""
    monitor = "ocf:storm:Service op monitor interval=4s"
    lines = [f"primitive {name} {monitor}" for name in WATCHED if name != "vm"]
    lines += [f"primitive f{number} ocf:storm:Service" for number in range(fillers)]
    lines += [
        f"primitive vm {monitor} meta allow-migrate=true",
        f"primitive db {monitor} op monitor interval=3s role=Promoted",
        f"clone db-clone db meta promotable=true notify={str(notify).lower()}",
        "group grp g1 g2 g3" if ordered else "group grp g3 g2 g1",
        "colocation app-with-db inf: app db-clone:Promoted",
        "order db-then-app Mandatory: db-clone:promote app:start",
        "colocation second-apart -10: second first",
        "order first-then-second Mandatory: first second",
        f"op_defaults timeout={TIMEOUT_S}s",
        "rsc_defaults failure-timeout=12s",
        "property registers: " + " ".join(f"{name}=none" for name in REGISTERS),
    ]
    return "\n".join(lines) + "\n"


def found(lab: Lab, profile: str, text: str) -> None:
    """Boot all nodes, and make them a cluster with a fence device and the configuration *text*."""
    for node in lab.machines:
        node.power("start", mains=True)
    assert until(lambda: all(node.path("/run/pcsx/pcsx.sock").exists() for node in lab.nodes), 90)
    first = lab.nodes[0]
    must(first, "cluster setup storm " + " ".join(f"{n.name}={n.address}" for n in lab.nodes))
    if profile != "standard":
        must(first, f"quorum update profile={profile}")
    if lab.witness:
        where = f"--state-dir /run/state/pcsx --address {lab.witness.address}"
        token = json.loads(must(lab.witness, f"witness token {where} --json"))["token"]
        must(first, f"quorum witness add {token}")
    (lab.place / "storm.crm").write_text(
        "primitive power stonith:fence_storm params "
        f"pcmk_host_list={','.join(node.name for node in lab.nodes)} "
        "pcmk_off_timeout=12s pcmk_reboot_timeout=12s op monitor interval=60s\n"
        "property node-action-limit=16 load-threshold=100000%\n"  # the host's load is not a node's
        f"{text}"
    )
    must(first, "config load /run/storm/storm.crm --force")


def running(lines: Iterable[Line]) -> dict[str, set[str]]:
    """Return the nodes on which each service really runs after *lines*."""
    where: dict[str, set[str]] = {}
    for line in lines:
        follow(where, line)
    return where


def follow(where: dict[str, set[str]], line: Line) -> None:
    """Bring *where* up to date with *line*."""
    match line.words:
        case ("up", service, *_):
            where.setdefault(service, set()).add(line.who)
        case ("down", service, *_):
            where[service].discard(line.who)
        case ("off", *_):
            for nodes in where.values():
                nodes.discard(line.who)


def leader(lab: Lab) -> Node | None:
    """Return the DC, as the first node that answers with quorum sees it."""
    for node in lab.nodes:
        try:
            cluster = node.ask("status", 1)["cluster"]
        except NOT_ANSWERED:
            continue
        if cluster["quorate"] and cluster["dc"]:
            return lab[cluster["dc"]]
    return None


def unsettled(lab: Lab, fillers: int) -> str:
    """Return what is not yet as it should be in a healthy cluster, or nothing."""
    real = running(lab.history.lines())
    once = (*WATCHED, "db.promoted", *(f"f{number}" for number in range(fillers)))
    wrong = [name for name in once if len(real.get(name, ())) != 1]
    wrong += ["db"] if len(real.get("db", ())) != len(lab.nodes) else []
    wrong += [b for a, b, same in ORDERS if same and real.get(a) != real.get(b)]
    if wrong:
        return "; ".join(f"{name} runs on {sorted(real.get(name, ()))}" for name in wrong[:6])
    shared: dict[str, object] = {}
    return membership_unsettled(lab) or _check_nodes(lab, lambda node: _differs(node, real, shared))


def membership_unsettled(lab: Lab) -> str:
    """Return which node does not answer, misses a member or still has work as the DC, if any."""
    return _check_nodes(lab, lambda node: _check_membership(node, len(lab.nodes)))


def _check_nodes(lab: Lab, check: Callable[[Node], str]) -> str:
    for node in lab.nodes:
        try:
            if why := check(node):
                return f"{node.name}: {why}"
        except NOT_ANSWERED as error:
            return f"{node.name}: {error}"
    return ""


def _check_membership(node: Node, count: int) -> str:
    status = node.ask("status")
    well = [each for each in status["nodes"] if each["online"]]
    cluster = status["cluster"]
    if len(well) != count or not cluster["quorate"] or cluster["votes"] < count:
        return (
            f"sees {len(well)} nodes online, {cluster['votes']} votes: {cluster['quorum_reason']}"
        )
    if cluster["dc"] == node.name and not cluster["rest"]["rested"]:
        return f"is not at rest: {cluster['waits_for']}"
    return ""


def _differs(node: Node, real: dict[str, set[str]], shared: dict[str, object]) -> str:
    whole = node.ask("cib")["cib"]
    views = {
        "configuration": canonicalize(node.ask("cib", bare=True, fresh=True)["cib"]),
        "store": node.ask("store-get", prefix="view.")["entries"],
        "attributes": sorted(re.findall(r'name="storm" value="([^"]*)"', whole)),
    }
    for name, value in views.items():
        if shared.setdefault(name, value) != value:
            return f"shows other {name} than n1"
    state = node.ask("state").get("state")
    if state is None:
        return "is planning"
    shown: dict[str, set[str]] = {}
    for top in state["resources"]:
        for each in top.get("children", [top]):
            shown.setdefault(each["name"], set()).update(each["nodes"])
            if each["role"] == "Promoted":
                shown.setdefault("db.promoted", set()).update(each["nodes"])
    return "; ".join(
        f"shows {name} on {sorted(shown.get(name, ()))}, but it runs on {sorted(nodes)}"
        for name, nodes in real.items()
        if shown.get(name, set()) != nodes
    )
