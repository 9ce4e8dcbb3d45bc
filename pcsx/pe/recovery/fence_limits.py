"""Limits on fencing a responsive node because a resource has failed on it (`on-fail=fence`).

The node is spared if quorum depends on it, if it has no fence device, or if the resource is "kept
off": it has already had nodes fenced twice, and is not started again until it is cleaned up. The
resource is blocked instead. The daemon passes these limits to the scheduler as node attributes.
"""

from collections.abc import Iterator

from pcsx.cib.state.status import FOUND_RUNNING, HOLDS_QUORUM, KEPT_OFF, KEPT_OUT, WATCHDOG_ONLY
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, OnFail, Primitive, Resource, WorkingSet
from pcsx.pe.read.operations import on_fail
from pcsx.pe.reasons import Why
from pcsx.pe.scores import ban


def reason_to_spare(rsc: Primitive, node: Node) -> str:
    """Return why *node* must not be fenced for a failure of *rsc*, or "" if it can be."""
    if node.unclean or not node.online:
        return ""
    if cause := node.attrs.get(KEPT_OFF + rsc.base_id):
        return (
            f"it has failed on {node.name}, and that node will not be fenced again because {cause}"
        )
    if WATCHDOG_ONLY in node.attrs:
        return f"it has failed on {node.name}, and only a fence device can fence a responsive node"
    if HOLDS_QUORUM in node.attrs:
        return f"it has failed on {node.name}, and that node cannot be fenced without losing quorum"
    return ""


def describe_spared(work: WorkingSet, node: Node) -> list[str]:
    """Return a sentence for each failed resource that is blocked because *node* is spared."""
    reasons = {
        rsc.base_id: reason_to_spare(rsc, node)
        for rsc, failed_on, _ in fencing_failures(work)
        if failed_on is node
    }
    return [f"{id} is blocked: {why}." for id, why in reasons.items() if why]


def fencing_causes(work: WorkingSet, node: Node) -> list[str]:
    """Return the failures for which *node* is fenced, each as `RESOURCE ACTION`."""
    tasks = {
        rsc.base_id: task
        for rsc, failed_on, task in fencing_failures(work)
        if failed_on is node and not rsc.blocked
    }
    return [f"{id} {task}" for id, task in sorted(tasks.items())]


def calls_for_fencing(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* has a failure on *node* whose `on-fail` is `fence`."""
    return any(
        failed is rsc and failed_on is node for failed, failed_on, _ in fencing_failures(work)
    )


def fencing_failures(work: WorkingSet) -> Iterator[tuple[Primitive, Node, str]]:
    """Yield the failures on online nodes whose `on-fail` is `fence`: resource, node, action."""
    for failure in work.failures:
        task = failure.operation.task
        interval_ms = failure.operation.interval_ms
        if on_fail(work, failure.rsc, task, interval_ms) == OnFail.FENCE:
            yield failure.rsc, failure.node, task


def kept_off_causes(node: Node) -> dict[str, str]:
    """Return the resources that are kept off *node*, each with the cause."""
    return {
        name.removeprefix(KEPT_OFF): cause
        for name, cause in node.attrs.items()
        if name.startswith(KEPT_OFF)
    }


def kept_out_advice(work: WorkingSet) -> dict[str, tuple[str, str]]:
    """Return the explanation and the commands for each broken standby that was powered off."""
    values = {
        name.removeprefix(KEPT_OUT): value
        for node in work.nodes
        for name, value in node.attrs.items()
        if name.startswith(KEPT_OUT)
    }
    entries = {}
    for name, value in sorted(values.items()):
        mark, _, ids = value.partition(" ")
        if resources := [work.by_base_id[id][0] for id in ids.split() if work.by_base_id.get(id)]:
            entries[name] = _kept_out_entry(name, resources, is_running=mark == FOUND_RUNNING)
    return entries


def _kept_out_entry(name: str, resources: list[Resource], *, is_running: bool) -> tuple[str, str]:
    """Return why the node *name* is kept out, and the commands that let it join for a repair."""
    ids = " and ".join(rsc.base_id for rsc in resources)
    if is_running:  # without the probe, the second instance would keep running unnoticed
        text = (
            f"Node {name} was powered off, because it was running {ids} outside the cluster's "
            f"control and could not stop it. Boot {name} in rescue mode, and keep {ids} from "
            "starting at boot."
        )
        return text, f"pcsx why --fenced {name}"
    commands = (
        f"pcsx constraint location add repair-{top}-on-{name} {top} {name} -INFINITY "
        "resource-discovery=never"
        for top in dict.fromkeys(rsc.topmost.id for rsc in resources)
    )
    text = (
        f"Node {name} was powered off, because {ids} could not be probed or stopped there. Unless "
        f"{name} starts {ids} at boot, exclude it with the following constraint, power it on, "
        "repair it, and delete the constraint."
    )
    return text, "\n".join(commands)


def describe_kept_out(work: WorkingSet, node: Node) -> list[str]:
    """Return why *node* is kept out and what to run, if it is a broken standby."""
    if (entry := kept_out_advice(work).get(node.name)) is None:
        return []
    text, commands = entry
    return [text, *(f"Run: {command}" for command in commands.splitlines())]


def ban_kept_off(work: WorkingSet, node: Node) -> None:
    """Ban the resources that are kept off from *node*, unless they are healthy or blocked there."""
    for id, cause in kept_off_causes(node).items():
        instances = [rsc for rsc in work.by_base_id.get(id, ()) if isinstance(rsc, Primitive)]
        if any(node in rsc.active and (rsc.blocked or not rsc.failed) for rsc in instances):
            continue
        for rsc in instances:
            ban(rsc, node)
            if not rsc.active or rsc.failed:
                note(work, Why.KEPT_OFF, rsc, node, id, cause)
