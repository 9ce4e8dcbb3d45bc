"""The problems of single nodes in the status: why one is absent, or cannot run resources."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from pcsx.status.fencing_status import left_running_problem, unclean_problem
from pcsx.status.model import ProblemCode, Status, StatusNode, StatusProblem, new_problem


def node_problems(node: StatusNode, status: Status) -> Iterator[StatusProblem]:
    """Report what is wrong with *node*, or why it is not available."""
    name = node["name"]

    def warning(code: ProblemCode, text: str, command: str) -> StatusProblem:
        return new_problem(code, "warning", text, command, nodes=[name])

    if node.get("log"):
        yield warning("node-fault", f"Node {name} {node['log']}.", "pcsx ring status")
    if node.get("tools"):
        yield warning(
            "node-fault",
            f"Agents on node {name} cannot call crm_attribute and other tools, so resources "
            f"cannot be promoted there: {node['tools']}.",
            "findmnt -l | grep noexec",
        )
    if node.get("why") == "died" and node.get("held_out"):
        yield warning("node-offline", f"Node {name} is {node['held_out']}.", "pcsx ring status")
        if not node["unclean"]:
            return
    if node.get("broken_paths"):
        text = (
            f"Node {name} is running, but is excluded from the cluster: {node['broken_paths']}. "
            "Repair that network path."
        )
        yield warning("excluded", text, "pcsx ring links")
        if not node["unclean"] and not node["lost"]:
            return
    has_left_running = node.get("left_running") and (node["lost"] or not node["unclean"])
    if not (has_left_running or node["lost"] or node["unclean"]):
        yield from _unconfirmed_problems(node, status)
    if has_left_running:
        yield left_running_problem(node, status)
    elif node["lost"]:
        yield _lost_problem(node, status["at"])
    elif node["unclean"]:
        yield unclean_problem(node, status)
    elif node["pending"]:
        yield warning("node-joining", f"Node {name} is joining.", "pcsx status --watch")
    elif not node["online"] and node.get("must_rejoin"):
        text = (
            f"Node {name} is offline, and force-new was used to restart the cluster without it. "
            f"The node will not rejoin automatically. Start pcsx on {name}, and run the following "
            "command there."
        )
        yield warning("node-offline", text, "pcsx cluster rejoin")
    elif not node["online"] and node.get("held_out"):
        yield warning("node-offline", f"Node {name} is {node['held_out']}.", "pcsx ring links")
    elif not node["online"] and node.get("reach") == "up":
        text = (
            f"Node {name} is sending heartbeats, but is not a member. To see why, log in to that "
            "node and run pcsx status."
        )
        yield warning("node-offline", text, "pcsx ring status")
    elif not node["online"] and node["type"] != "guest" and node.get("why", "left") != "left":
        text = (
            f"Node {name} is offline. Power it on, and it will rejoin automatically. If it is "
            "already up, check pcsx status and journalctl -u pcsx on that node."
        )
        yield warning("node-offline", text, "pcsx status --watch")
    elif not node["online"] and node["type"] == "remote":
        if node.get("unseen"):
            text = (
                f"Node {name} has not been connected since the cluster started, and might be "
                "running services that are shown as stopped. They will not start until its "
                "connection does, or until you confirm that it is off."
            )
            yield warning("node-lost", text, f"pcsx why {name}\npcsx stonith confirm {name}")
        else:
            yield warning("node-offline", f"Node {name} is offline.", f"pcsx why {name}")
    elif not node["online"] and node["type"] != "guest":
        yield warning("node-offline", f"Node {name} is offline.", f"pcsx cluster start {name}")
    elif node["standby"]:
        yield warning("node-standby", f"Node {name} is in standby.", f"pcsx node unstandby {name}")
    elif node["maintenance"]:
        yield warning(
            "maintenance", f"Node {name} is in maintenance.", f"pcsx node unmaintenance {name}"
        )
    if node["health"]:
        yield warning(
            "node-fault",
            f"The health of node {name} is {node['health']}.",
            f"pcsx node attribute {name}",
        )


def _unconfirmed_problems(node: StatusNode, status: Status) -> Iterator[StatusProblem]:
    """Report a node that cannot be fenced and is not known to be off, although it shows as offline.

    Either it has not come online since the cluster started, or it is the lost one of two nodes.
    """
    name, fencing = node["name"], status["cluster"]["fencing"]
    solo, why, wait_s = fencing.get("solo"), node.get("takeover_why"), node.get("takeover_s")
    if not fencing["required"] and solo and (solo["partner"], solo["state"]) == (name, "no-device"):
        state, why = "is lost", "a two-node cluster needs fencing to fail over"
    elif why and node.get("unseen"):
        state = "has not come online"
    else:
        return
    text = f"Node {name} {state}, and might still be running services that are shown as stopped."
    if wait_s is not None:
        text += f" Services will start after a wait of {wait_s} s."
        yield new_problem("node-lost", "warning", text, "pcsx status --watch", nodes=[name])
        return
    text += f" They will not start until it is back, or until you confirm that it is off ({why})."
    yield new_problem("node-lost", "critical", text, f"pcsx stonith confirm {name}", nodes=[name])


def _lost_problem(node: StatusNode, at: str) -> StatusProblem:
    """Report when the services of a lost node start elsewhere, or what they wait for."""
    name, wait_s = node["name"], node.get("takeover_s")
    if wait_s is None:
        why = node.get("takeover_why")
        reason = f" ({why})" if why else ""
        return new_problem(
            "node-lost",
            "critical",
            f"Node {name} is lost, and its services will not start elsewhere until you confirm "
            f"that it is off{reason}.",
            f"pcsx stonith confirm {name}",
            nodes=[name],
        )
    left_s = node.get("since_s", 0) + wait_s - int(datetime.fromisoformat(at).timestamp())
    when = f"in {left_s} s" if left_s > 0 else "shortly"
    text = f"Node {name} is lost; its services will start elsewhere {when}."
    return new_problem("node-lost", "warning", text, "pcsx status --watch", nodes=[name])
