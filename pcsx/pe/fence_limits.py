"""Limits on fencing a responsive node because a resource has failed on it (`on-fail=fence`).

The node is spared if quorum depends on it, or if the resource is "kept off": it has already had
nodes fenced twice, and is not started again until it is cleaned up. The resource is blocked
instead. The daemon passes these limits to the scheduler as transient node attributes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from pcsx.cib.document import Cib
from pcsx.cib.status import HOLDS_QUORUM, KEPT_OFF
from pcsx.cib.unsupported_agents import reader_reports, sbd_devices, unusable_devices
from pcsx.pe.model import Node, OnFail, Primitive, WorkingSet
from pcsx.pe.notes import note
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
    if HOLDS_QUORUM in node.attrs:
        return f"it has failed on {node.name}, and that node cannot be fenced without losing quorum"
    return ""


def describe_spared(work: WorkingSet, node: Node) -> list[str]:
    """Return a sentence for each failed resource that is blocked because *node* is spared."""
    reasons = {
        rsc.base_id: reason_to_spare(rsc, node)
        for rsc, failed_on, _ in _fencing_failures(work)
        if failed_on is node
    }
    return [f"{id} is blocked: {why}." for id, why in reasons.items() if why]


def fencing_causes(work: WorkingSet, node: Node) -> list[str]:
    """Return the failures for which *node* is fenced, each as `RESOURCE ACTION`."""
    tasks = {
        rsc.base_id: task
        for rsc, failed_on, task in _fencing_failures(work)
        if failed_on is node and not rsc.blocked
    }
    return [f"{id} {task}" for id, task in sorted(tasks.items())]


def calls_for_fencing(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* has a failure on *node* whose `on-fail` is `fence`."""
    return any(
        failed is rsc and failed_on is node for failed, failed_on, _ in _fencing_failures(work)
    )


def _fencing_failures(work: WorkingSet) -> Iterator[tuple[Primitive, Node, str]]:
    """Yield the failures on online nodes whose `on-fail` is `fence`: resource, node, action."""
    for failure in work.failures:
        task, interval_ms = failure.operation.task, failure.operation.interval_ms
        if on_fail(work, failure.rsc, task, interval_ms) == OnFail.FENCE:
            yield failure.rsc, failure.node, task


def _kept_off(node: Node) -> dict[str, str]:
    """Return the resources that are kept off *node*, each with the cause."""
    return {
        name.removeprefix(KEPT_OFF): cause
        for name, cause in node.attrs.items()
        if name.startswith(KEPT_OFF)
    }


def ban_kept_off(work: WorkingSet, node: Node) -> None:
    """Ban the resources that are kept off from *node*, unless they are healthy or blocked there."""
    for id, cause in _kept_off(node).items():
        instances = [rsc for rsc in work.by_base_id.get(id, ()) if isinstance(rsc, Primitive)]
        if any(node in rsc.active and (rsc.blocked or not rsc.failed) for rsc in instances):
            continue
        for rsc in instances:
            ban(rsc, node)
            if not rsc.active or rsc.failed:
                note(work, Why.KEPT_OFF, rsc, node, id, cause)


def limits_object(work: WorkingSet, cib: Cib) -> dict[str, list[dict[str, str]]]:
    """Return the resources that are kept off, postponed fencings, and unusable fence devices."""
    unusable = unusable_devices(cib) if work.options.fencing_enabled else {}
    devices = (rsc for top in work.resources for rsc in top.primitives() if rsc.is_fence_device)
    has_others = bool(unusable) and any(
        rsc.base_id not in unusable and not _uses_template(cib, rsc, unusable) for rsc in devices
    )
    has_others |= work.options.watchdog_timeout_ms != 0
    kept_off = {id: cause for node in work.nodes for id, cause in _kept_off(node).items()}
    return {
        "kept_off": [{"resource": id, "cause": cause} for id, cause in sorted(kept_off.items())],
        "postponed": [
            {"node": node.name, "resource": rsc.base_id, "action": task}
            for rsc, node, task in _fencing_failures(work)
            if rsc.base_id not in kept_off and reason_to_spare(rsc, node)
        ],
        "unusable": [
            {
                "device": id, "why": fault.why, "advice": fault.advice, "text": fault.sentence(id),
                "severity": "warning" if has_others else "critical",
            }
            for id, fault in unusable.items()
        ],
        "disk_faults": [
            {"node": name, "fault": report.fault}
            for name, report in (reader_reports(cib) if sbd_devices(cib) else {}).items()
            if report is not None and report.fault
        ],
    }  # fmt: skip


def _uses_template(cib: Cib, rsc: Primitive, templates: Collection[str]) -> bool:
    users = cib.tree.iterfind("configuration/resources//primitive[@template]")
    return any(
        primitive.get("id") == rsc.base_id and primitive.get("template") in templates
        for primitive in users
    )


def limit_problems(
    limits: Mapping[str, list[dict[str, str]]], reported: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Yield severity, text and next command for *limits*, except for what is already *reported*."""
    for entry in limits.get("kept_off", ()):
        id = entry["resource"]
        text = f"{id} is suspended, because {entry['cause']}."
        if not any(sentence.startswith(text) for sentence in reported):
            text += (
                " Until you clean it up, it will not be started and will not cause any more "
                "fencing."
            )
            yield "warning", text, f"pcsx resource cleanup {id}"
    for entry in limits.get("postponed", ()):
        text = (
            f"Node {entry['node']} was not fenced after the failed {entry['action']} of "
            f"{entry['resource']}, because the other nodes would lose quorum without it."
        )
        yield "critical", text, "pcsx quorum status"
    for entry in limits.get("unusable", ()):
        text = f"Fence device {entry['text']}. {entry['advice']}"
        yield entry["severity"], text, "pcsx stonith test"
    for entry in limits.get("disk_faults", ()):
        text = f"Node {entry['node']} cannot read all of its SBD disks: {entry['fault']}."
        yield "warning", text, "pcsx stonith sbd status"
