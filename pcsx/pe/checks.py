"""Determine where each health check must run, and report the results in the status.

The checks are run by the *checker*, a clone with an instance on each node, which stores their
results in node attributes.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from pcsx.cib.checks import (
    CHECKER,
    CHECKER_CLONE,
    FAILS,
    HOLDS,
    PREFIX,
    ConfiguredCheck,
    is_network_kind,
)
from pcsx.pe.model import Node, Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.failures import fail_count
from pcsx.pe.transition import REPORTED
from pcsx.values import score_of

HOLD_PREFIX: Final = "pcsx-hold-checks-"
"""With a resource's id, the node attribute by which its agent suspends its health checks."""


def is_checker(rsc: Resource) -> bool:
    """Return whether *rsc* is the clone that runs the checks, or an instance of it."""
    return rsc.base_id in (CHECKER, CHECKER_CLONE)


def instances_on(work: WorkingSet, configured: ConfiguredCheck, node: Node) -> list[Primitive]:
    """Return the active instances on *node* that *configured* applies to, given its `role`."""
    role = configured.check.option("role")
    return [
        rsc
        for rsc in work.by_base_id.get(configured.resource, ())
        if isinstance(rsc, Primitive) and node in rsc.active
        if not role or (rsc.role == Role.PROMOTED) == (role == "Promoted")
    ]


def steady_since(work: WorkingSet, configured: ConfiguredCheck, node: Node) -> int | None:
    """Return the call id of the last operation that changed the checked service on *node*.

    Return None if the service must not be checked there now, because it is stopped, has a pending
    operation, has already failed, is unmanaged, or its agent has suspended the checks.
    """
    if node.attrs.get(HOLD_PREFIX + configured.resource):
        return None
    instances = instances_on(work, configured, node)
    if work.history is None or not instances or node.in_maintenance:
        return None
    if any(rsc.pending_task or rsc.failed or not rsc.managed for rsc in instances):
        return None
    entries = (entry for rsc in instances for entry in work.history.operations(node, rsc))
    return max((entry.call_id for entry in entries if not entry.interval_ms), default=0)


def has_failed_checks_too_often(work: WorkingSet, rsc: Primitive, node: Node) -> bool:
    """Return whether *rsc* has reached its threshold on *node* only because of health checks."""
    names = (rsc.history_name or rsc.id, rsc.base_id)
    counts = (node.attrs.get(f"fail-count-{name}#{REPORTED}_0") for name in names)
    reported = score_of(next(filter(None, counts), "0"))
    if not reported or rsc.failure_ignored or not any(key.startswith(PREFIX) for key in rsc.meta):
        return False
    total = fail_count(work, rsc, node, launched=True)
    return total - reported < rsc.migration_threshold <= total and rsc.migration_threshold > 0


def check_objects(work: WorkingSet, checks: Sequence[ConfiguredCheck]) -> list[dict[str, Any]]:
    """Return *checks* as JSON for the status, with the nodes where each passes or fails."""
    online = [node for node in work.nodes if node.online and not node.unclean]
    nodes_with_checker = {node for rsc in work.by_base_id.get(CHECKER, ()) for node in rsc.active}
    objects = []
    for configured in checks:
        check = configured.check
        running = [node for node in online if instances_on(work, configured, node)]
        expected = [
            node for node in running if node.available and not work.options.maintenance_mode
        ]
        reporting_nodes = online if check.is_of_network else running
        results = {node.name: node.attrs.get(configured.attribute) for node in reporting_nodes}
        objects.append(
            {
                "resource": configured.resource,
                "check": check.label,
                "kind": check.kind,
                "nodes": [node.name for node in running],
                "number": configured.name.removeprefix(PREFIX),
                "warning_only": check.is_warning_only,
                "passes": [name for name, result in results.items() if result == HOLDS],
                "fails": [name for name, result in results.items() if result == FAILS],
                "unchecked": [node.name for node in expected if node not in nodes_with_checker],
            }
        )
    return objects


def is_cut_off(check: Mapping[str, Any]) -> bool:
    """Return whether a network check fails on every node on which its resource is running."""
    is_required = is_network_kind(check["kind"]) and not check.get("warning_only")
    return is_required and bool(check["nodes"]) and {*check["nodes"]} <= {*check["fails"]}


def check_problems(objects: Sequence[Mapping[str, Any]]) -> Iterator[tuple[str, str, str]]:
    """Yield severity, text and next command for each problem in the `check_objects`."""
    failing: dict[tuple[str, str], list[Mapping[str, Any]]] = {}
    for entry in objects:
        if entry["fails"] and not is_network_kind(entry["kind"]):
            id, nodes = entry["resource"], ", ".join(entry["fails"])
            text = f"The health check {entry['check']} of {id} is failing on {nodes}"
            yield (
                "warning",
                f"{text}, where {id} is still running.",
                f"pcsx resource check run {id}",
            )
        elif entry["fails"]:
            failing.setdefault((entry["check"], ", ".join(entry["fails"])), []).append(entry)
    for (check, nodes), entries in failing.items():
        cut_off = [*filter(is_cut_off, entries)]
        names = [entry["resource"] for entry in cut_off or entries]
        resource_list = ", ".join(names[:3]) + (
            f" and {len(names) - 3} more" if len(names) > 3 else ""
        )
        command = f"pcsx resource check run {names[0]}"
        if cut_off:
            text = (
                f"The health check {check} is failing on {nodes}, so clients might not reach "
                f"{resource_list}."
            )
            yield "critical", text, command
        else:
            yield (
                "warning",
                f"The health check {check} of {resource_list} is failing on {nodes}.",
                command,
            )
    if unchecked := sorted({node for entry in objects for node in entry["unchecked"]}):
        text = (
            f"Health checks are not running on {', '.join(unchecked)}. They require pcsx 0.3 or "
            f"later and a running instance of the clone {CHECKER_CLONE}."
        )
        yield "warning", text, f"pcsx why {CHECKER_CLONE}"
