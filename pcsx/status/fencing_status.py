"""Status messages about absent nodes that may still be running services, and what to do."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, Literal

from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import (
    FailedFencing,
    FencingSummary,
    SoloNode,
    Status,
    StatusNode,
    StatusResource,
)

RESTART_S: Final = 20
"""How long a stopped daemon is assumed to be restarting, if its machine's power state is unknown.
"""
POWERED_RESTART_S: Final = 300
"""The same for a machine that is powered on, which might have rebooted or be hung."""

type FencingHold = Literal["maintenance", "unmanaged"]
"""Why the scheduler fences no node."""
_HOLD_TEXTS: Final[dict[FencingHold, str]] = {
    "maintenance": "Maintenance mode is delaying its fencing.",
    "unmanaged": "It will not be fenced while all resources are unmanaged or in maintenance.",
}


def describe_fencing(fencing: FencingSummary, name: str) -> str:
    """Describe the progress of fencing the node *name*; empty if it is not being fenced.

    *fencing* lists the `open` fencing requests, and the `failed` ones that are still unresolved.
    """
    is_in_progress = _is_in_progress(fencing, name)
    failed = _failure_of(fencing, name)
    if awaits_lease(fencing, name):
        return "The cluster is waiting for its lease to expire."
    if failed is None:
        return "Fencing is in progress." if is_in_progress else ""
    times = "once" if failed["times"] == 1 else f"{failed['times']} times"
    reason = (failed["reason"] or "the reason is unknown").removesuffix(".")
    retry_note = " Fencing is being retried." if is_in_progress else ""
    return f"Fencing has failed {times}: {reason}.{retry_note}"


def _failure_of(fencing: FencingSummary, name: str) -> FailedFencing | None:
    return next((case for case in fencing.get("failed", ()) if case["target"] == name), None)


def _is_in_progress(fencing: FencingSummary, name: str) -> bool:
    return any(case["target"] == name for case in fencing.get("open", ()))


def awaits_lease(fencing: FencingSummary, name: str) -> bool:
    """Return whether the lost node *name* is not being fenced, because its lease will expire."""
    # After a failure, an open case is a retry for a node whose watchdog is not trusted.
    return _failure_of(fencing, name) is None and any(
        case["target"] == name and case.get("is_lease_wait") for case in fencing.get("open", ())
    )


def _solo_without(fencing: FencingSummary, name: str) -> SoloNode | None:
    solo = fencing.get("solo")
    return solo if solo and solo["partner"] == name else None


def _is_delayed_by_hold(fencing: FencingSummary, name: str) -> bool:
    """Return whether the fencing of *name* depends on the scheduler, so that a hold delays it."""
    return _solo_without(fencing, name) is None and not _is_in_progress(fencing, name)


def confirm_advice(name: str) -> str:
    """Return the advice for a node *name* that cannot be fenced, as the end of a sentence."""
    return f"make sure that {name} is powered off and run `pcsx stonith confirm {name}`."


def _has_only_watchdogs(fencing: FencingSummary) -> bool:
    return bool(fencing.get("watchdog_timeout_ms")) and not fencing["devices"]


def fencing_explanation(
    fencing: FencingSummary, name: str, hold: FencingHold | None = None, *, is_online: bool = False
) -> str:
    """Return the state of the fencing of *name*, with advice; empty if nothing is known."""
    solo = _solo_without(fencing, name)
    progress = describe_fencing(fencing, name)
    confirm = confirm_advice(name)

    if solo and solo["state"] == "started-alone":
        return (
            f"This node started while {name} was offline, and therefore will not fence it. Start "
            f"{name}. {solo['warning']}. Only if you are sure that no other machine is running "
            f"this cluster, {confirm} This forces a new cluster that uses this node's "
            "configuration."
        )
    if solo and solo["state"] == "partner-stopped":
        return f"It was stopped cleanly, so it will not be fenced. Start it, or {confirm}"
    if solo and solo["state"] == "no-device":
        return f"No fence device can fence it from this node. To take over its services, {confirm}"

    if hold and _is_delayed_by_hold(fencing, name):
        return f"{_HOLD_TEXTS[hold]} Turn off maintenance mode, or {confirm}"
    if _has_only_watchdogs(fencing) and is_online and not progress:
        return (
            "It cannot be ordered to reset itself. Stop the failed resource on "
            f"{name} by hand and clean it up, or power {name} off."
        )

    if _failure_of(fencing, name) is not None:
        if _has_only_watchdogs(fencing):
            return f"Its watchdog is not known to have reset it. Start {name}, or {confirm}"
        return f"{progress} Repair the fence device, or {confirm}"
    if solo and solo["state"] == "waiting":
        moment = datetime.fromtimestamp(solo["next_attempt_s"]).astimezone()
        return (
            f"This node is waiting until {moment:%H:%M:%S}, so that the two nodes do not fence "
            "each other."
        )
    return progress


def fencing_hold_reason(*, is_maintenance: bool, is_managing: bool) -> FencingHold | None:
    """Return why the scheduler fences no node, if so. *is_managing*: a resource is managed."""
    if is_maintenance:
        return "maintenance"
    return None if is_managing else "unmanaged"


def unclean_problem(node: StatusNode, status: Status) -> Problem:
    """Report that *node* must be fenced, and why it has not been."""
    name = node["name"]
    cluster = status["cluster"]
    if awaits_lease(cluster["fencing"], name):
        text = (
            f"Node {name} is {node['state']}: its resources will start elsewhere once its lease "
            "has expired."
        )
        return new_problem(kinds.NODE_UNCLEAN, text, nodes=[name])

    is_managing = not status["resources"] or _has_managed(status["resources"])
    hold = fencing_hold_reason(is_maintenance=cluster["maintenance"], is_managing=is_managing)
    explanation = fencing_explanation(cluster["fencing"], name, hold, is_online=node["online"])
    text = (
        f"Node {name} is {node['state']}: it must be fenced before its resources start "
        f"elsewhere. {explanation}"
    )
    is_held = hold == "maintenance" and _is_delayed_by_hold(cluster["fencing"], name)
    kind = kinds.FENCING_IN_MAINTENANCE if is_held else kinds.NODE_UNCLEAN
    return new_problem(kind, text.rstrip(), nodes=[name])


def _has_managed(resources: Sequence[StatusResource]) -> bool:
    return any(
        top["managed"] or ("children" in top and _has_managed(top["children"])) for top in resources
    )


def lone_node_problems(status: Status) -> Iterator[Problem]:
    """Yield advice for a node that started without its partner, unless `unclean_problem` has it."""
    fencing = status["cluster"]["fencing"]
    solo = fencing.get("solo")
    if not solo or solo["state"] != "started-alone":
        return
    partner = solo["partner"]
    if not any(node["name"] == partner and node["unclean"] for node in status["nodes"]):
        text = fencing_explanation(fencing, partner)
        yield new_problem(kinds.STARTED_ALONE, text, nodes=[partner])


def left_running_problem(node: StatusNode, status: Status) -> Problem:
    """Describe what is known about the services that the stopped daemon of *node* left running."""
    name = node["name"]
    power = node.get("power")
    cluster = status["cluster"]
    ids = node["left_running"]
    opening = f"The daemon on {name} was stopped and left {', '.join(ids)} running"

    def problem(kind: kinds.ProblemKind, text: str) -> Problem:
        return new_problem(kind, text, nodes=[name], resources=ids)

    if power == "off":
        text = (
            f"{opening}, but its fence device reports that {name} is off, so nothing is running "
            "there."
        )
        if cluster["maintenance"]:
            text += " Maintenance mode is delaying the recovery of these services."
            return problem(kinds.RECOVERY_IN_MAINTENANCE, text)
        text = f"{text} {fencing_explanation(cluster['fencing'], name)}".rstrip()
        return problem(kinds.LEFT_RUNNING, text)
    absent_s = datetime.fromisoformat(status["at"]).timestamp() - node.get("since_s", 0)
    is_restarting = absent_s < (POWERED_RESTART_S if power == "on" else RESTART_S)
    evidence = (
        f"Its fence device reports that {name} is powered on"
        if power == "on"
        else f"No fence device reports the power state of {name}"
    )
    text = (
        f"{opening}. {evidence}, so the state of these services is unknown. Start the daemon, or "
        "confirm that the machine is off."
    )
    text = f"{text} {describe_fencing(cluster['fencing'], name)}".rstrip()
    return problem(kinds.DAEMON_RESTARTING if is_restarting else kinds.LEFT_RUNNING, text)
