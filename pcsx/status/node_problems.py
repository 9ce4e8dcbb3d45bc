"""The problems of single nodes in the status: why one is absent, or cannot run resources."""

from collections.abc import Iterator
from datetime import datetime

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status, StatusNode
from pcsx.status.fencing_status import left_running_problem, unclean_problem
from pcsx.status.resource_problems import has_stopped_services


def node_problems(node: StatusNode, status: Status) -> Iterator[Problem]:
    """Report what is wrong with *node*, or why it is not available."""
    name = node["name"]
    if node.get("log"):
        yield _problem(node, kinds.LOG_FAULT, f"Node {name} {node['log']}.")
    if node.get("tools"):
        yield _problem(
            node,
            kinds.TOOLS_UNUSABLE,
            f"Agents on node {name} cannot call crm_attribute and other tools, so resources "
            f"cannot be promoted there: {node['tools']}.",
        )

    if node.get("why") == "died" and node.get("held_out"):
        yield _problem(node, kinds.DAEMON_FAILED, f"Node {name} is {node['held_out']}.")
        if not node["unclean"]:
            return
    if node.get("broken_paths"):
        text = (
            f"Node {name} is running, but is excluded from the cluster: {node['broken_paths']}. "
            "Repair that network path."
        )
        yield _problem(node, kinds.NODE_EXCLUDED, text)
        if not node["unclean"] and not node["lost"]:
            return

    has_left_running = node.get("left_running") and (node["lost"] or not node["unclean"])
    may_hold_services = not status["cluster"]["fencing"].get("all_duplicable")
    if may_hold_services and not (has_left_running or node["lost"] or node["unclean"]):
        yield from _unconfirmed_problems(node, status)

    if has_left_running:
        yield left_running_problem(node, status)
    elif node["lost"] and may_hold_services:
        yield _lost_problem(node, status["at"])
    elif node["unclean"]:
        yield unclean_problem(node, status)
    elif node["pending"]:
        yield _problem(node, kinds.NODE_JOINING, f"Node {name} is joining.")
    elif problem := _offline_problem(node) or _administrative_problem(node, status):
        yield problem

    if node["health"]:
        yield _problem(
            node, kinds.NODE_UNHEALTHY, f"The health of node {name} is {node['health']}."
        )


def _problem(node: StatusNode, kind: kinds.ProblemKind, text: str) -> Problem:
    return new_problem(kind, text, nodes=[node["name"]])


def _offline_problem(node: StatusNode) -> Problem | None:
    """Report why *node* is offline. A guest node that is merely stopped is no problem."""
    name = node["name"]
    if node["online"]:
        return None

    if node.get("must_rejoin"):
        text = (
            f"Node {name} is offline, and force-new was used to restart the cluster without it. "
            f"The node will not rejoin automatically. Start pcsx on {name}, and run the following "
            "command there."
        )
        return _problem(node, kinds.NODE_MUST_REJOIN, text)
    if node.get("held_out"):
        return _problem(node, kinds.NODE_HELD_OUT, f"Node {name} is {node['held_out']}.")
    if node.get("reach") == "up":
        text = (
            f"Node {name} is sending heartbeats, but is not a member. To see why, log in to that "
            "node and run pcsx status."
        )
        return _problem(node, kinds.NODE_NOT_MEMBER, text)

    if node["type"] == "guest":
        return None
    if node.get("why", "left") != "left":
        text = (
            f"Node {name} is offline. Power it on, and it will rejoin automatically. If it is "
            "already up, check pcsx status and journalctl -u pcsx on that node."
        )
        return _problem(node, kinds.NODE_OFFLINE, text)

    if node["type"] != "remote":
        return _problem(node, kinds.NODE_STOPPED, f"Node {name} is offline.")
    if node.get("unseen"):
        text = (
            f"Node {name} has not been connected since the cluster started, and might be "
            "running services. They will not start until its "
            "connection does, or until you confirm that it is off."
        )
        return _problem(node, kinds.REMOTE_UNSEEN, text)
    return _problem(node, kinds.REMOTE_OFFLINE, f"Node {name} is offline.")


def _administrative_problem(node: StatusNode, status: Status) -> Problem | None:
    """Report that *node* is in standby or in maintenance."""
    name = node["name"]
    if node["standby"]:
        return _problem(node, kinds.NODE_STANDBY, f"Node {name} is in standby.")
    if not node["maintenance"]:
        return None

    if node["type"] == "guest" and "manager" in status:
        text = f"Node {name}, or the resource that provides it, is in maintenance or unmanaged."
        return {**_problem(node, kinds.NODE_MAINTENANCE, text), "next": "pcsx status --full"}
    return _problem(node, kinds.NODE_MAINTENANCE, f"Node {name} is in maintenance.")


def _unconfirmed_problems(node: StatusNode, status: Status) -> Iterator[Problem]:
    """Report a node that cannot be fenced and is not known to be off, although it shows as offline.

    Either it has not come online since the cluster started, or it is the lost one of two nodes.
    """
    name = node["name"]
    fencing = status["cluster"]["fencing"]
    solo = fencing.get("solo")
    why = node.get("takeover_why")
    wait_s = node.get("takeover_s")

    if not fencing["required"] and solo and (solo["partner"], solo["state"]) == (name, "no-device"):
        state = "is lost"
        why = "a two-node cluster needs fencing to fail over"
    elif why and node.get("unseen"):
        state = "has not come online"
    else:
        return

    text = f"Node {name} {state}, and might still be running services."
    if wait_s is not None:
        text += f" Services will start after a wait of {wait_s} s."
        kind = kinds.START_PENDING if has_stopped_services(status) else kinds.FAILOVER_PENDING
        yield new_problem(kind, text, nodes=[name])
        return
    text += f" They will not start until it is back, or until you confirm that it is off ({why})."
    yield new_problem(kinds.NODE_LOST, text, nodes=[name])


def _lost_problem(node: StatusNode, at: str) -> Problem:
    """Report when the services of a lost node start elsewhere, or what they wait for."""
    name = node["name"]
    wait_s = node.get("takeover_s")
    if wait_s is None:
        why = node.get("takeover_why")
        reason = f" ({why})" if why else ""
        return new_problem(
            kinds.NODE_LOST,
            f"Node {name} is lost, and its services will not start elsewhere until you confirm "
            f"that it is off{reason}.",
            nodes=[name],
        )

    left_s = node.get("since_s", 0) + wait_s - int(datetime.fromisoformat(at).timestamp())
    when = f"in {left_s} s" if left_s > 0 else "shortly"
    text = f"Node {name} is lost; its services will start elsewhere {when}."
    return new_problem(kinds.FAILOVER_PENDING, text, nodes=[name])
