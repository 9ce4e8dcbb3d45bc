"""States as the daemon reports them: made up, and those of a real failover."""

import json
from pathlib import Path

EMPTY = {
    "reserve": {"state": "unknown", "text": "", "problems": []},
    "unpromoted": [],
    "not_meant_to_run": [],
}
FAILOVER = [
    (round(at_s * 1000), EMPTY | state)
    for at_s, state in json.loads(Path(__file__).with_name("failover.json").read_text())
]
"""What n1 of three nodes saw while n3, which ran the group `service`, was killed and came back."""


def node(name: str, **facts: object) -> dict:
    """Return a node that is online, but for *facts*."""
    fields = {
        "name": name,
        "type": "member",
        "state": "online",
        "online": True,
        "lost": False,
        "unclean": False,
        "pending": False,
        "standby": False,
        "maintenance": False,
        "dc": False,
        "running": 0,
        "reach": "up",
        "why": "",
        "since_s": 0,
    }
    return fields | facts


def service(id: str, *nodes: str, kind: str = "primitive", parts: tuple = (), **facts) -> dict:
    """Return a resource that runs on *nodes*, or one that holds *parts*."""
    fields = {"id": id, "kind": kind, "managed": True, "disabled": False, "active": bool(nodes)}
    if parts:
        return fields | {"children": list(parts)} | facts
    more = {
        "name": id.partition(":")[0],
        "agent": "ocf:pcsx:dummy",
        "nodes": list(nodes),
        "role": "Started" if nodes else "Stopped",
        "failed": False,
        "blocked": False,
        "pending": "",
    }
    return fields | more | facts


def state(nodes: list, services: list, problems: tuple = (), **cluster: object) -> dict:
    """Return the state of a quorate cluster with fencing, but for *cluster*."""
    known = {
        "name": "web",
        "me": "n1",
        "quorate": True,
        "maintenance": False,
        "votes": len(nodes),
        "needed_votes": len(nodes) // 2 + 1,
        "version": "1",
        "fencing": {"required": True, "devices": 1, "open": []},
    }
    return EMPTY | {
        "cluster": known | cluster,
        "nodes": nodes,
        "resources": services,
        "problems": list(problems),
    }
