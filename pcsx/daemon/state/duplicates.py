"""Describes the copies of a resource that runs twice, so that the scheduler keeps the right one."""

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Final

from pcsx.catalog.tables import KILLED_COPY_AGENTS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.edit.read import agents_everywhere
from pcsx.cib.state.copies import COPY, ServiceCopy
from pcsx.cib.state.transient import PRIVATE
from pcsx.daemon.state.node_states import DONE, NodeHistory, NodeStatusTable, failed
from pcsx.values import count_of

ISOLATION: Final = f"{PRIVATE}#isolation"
"""The attribute in which a node reports its `ServiceCopy.isolation` when it meets others again."""


def copy_attributes(
    nodes: Mapping[int, NodeStatusTable], duplicable: Collection[str]
) -> dict[int, dict[str, str]]:
    """Return the `COPY` attributes by node; none unless a *duplicable* resource runs twice."""
    active = {
        id: [resource for resource in duplicable if node.history.may_run(resource)]
        for id, node in nodes.items()
        if node.present
    }
    counts = Counter(resource for resources in active.values() for resource in resources)
    if max(counts.values(), default=0) < 2:
        return {}

    return {id: _describe_copies(nodes[id], resources) for id, resources in active.items()}


def stray_attributes(nodes: Mapping[int, NodeStatusTable], cib: Cib) -> dict[int, dict[str, str]]:
    """Return `COPY` attributes for the stacks and guests that run beside the cluster's own copy.

    A booting node finds such a copy. The scheduler stops only marked copies, and keeps the other.
    """
    present = {id: node.history for id, node in nodes.items() if node.present}
    strays: dict[int, list[str]] = {}
    for resource in _list_stacks_and_guests(cib):
        for id in _find_strays(present, resource):
            strays.setdefault(id, []).append(resource)

    return {id: _describe_copies(nodes[id], resources) for id, resources in strays.items()}


def runs_under_control(history: NodeHistory, resource: str) -> bool:
    """Return whether the cluster has started or monitored *resource*, and leaves it running."""
    newest = history.newest(resource)
    if newest is None or newest.status != DONE or failed(newest):
        return False

    # After a probe alone, nothing says which of two copies is the right one.
    is_controlled = bool(newest.interval_ms) or newest.task in ("start", "migrate_from")
    return is_controlled and history.is_running(resource)


def _find_strays(histories: Mapping[int, NodeHistory], resource: str) -> list[int]:
    """Return the nodes on which only a probe has found *resource*, while it runs on another."""
    hosts = {id: history for id, history in histories.items() if history.may_run(resource)}
    if len(hosts) < 2:
        return []

    # A guest that is being migrated, or whose migration has failed, is on two nodes for a reason.
    if any(any(history.sent_away(resource)) for history in hosts.values()):
        return []

    # A daemon that is restarted knows its own copy only by a probe too, but by an older one.
    controlled = [
        (last.task == "monitor", last.changed_s, id)
        for id, history in hosts.items()
        if runs_under_control(history, resource) and (last := history.last_action(resource))
    ]
    if not controlled:
        return []

    _, _, keeper = min(controlled)
    return [id for id in hosts if id != keeper and _is_only_probed(hosts[id], resource)]


def _is_only_probed(history: NodeHistory, resource: str) -> bool:
    """Return whether a probe has found *resource*, which the cluster may be stopping now."""
    records = history.slots(resource).values()
    tasks = {record.task for record in records if not record.interval_ms}
    return "monitor" in tasks and tasks <= {"monitor", "stop"}


@by_sections("resources")
def _list_stacks_and_guests(cib: Cib) -> tuple[str, ...]:
    names = {":".join(agent) for agent in KILLED_COPY_AGENTS}
    return tuple(id for id, agent in agents_everywhere(cib) if agent in names)


def _describe_copies(node: NodeStatusTable, resources: list[str]) -> dict[str, str]:
    isolation = count_of(node.attributes.get(ISOLATION, ""))
    attributes = {}
    for resource in sorted(resources):
        last = node.history.last_action(resource)

        # A failed stop must lead to its `on-fail`, and not be repeated for ever.
        if last is None or (last.task == "stop" and failed(last)):
            continue

        is_healthy = node.history.is_running(resource) and last.task != "stop"
        attributes[COPY + resource] = ServiceCopy(is_healthy, isolation, last.changed_s).value
    return attributes
