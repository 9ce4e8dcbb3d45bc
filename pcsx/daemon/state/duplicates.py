"""Describes the copies of duplicable resources, so that the scheduler can choose which stays."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from typing import Final

from pcsx.cib.state.copies import COPY, ServiceCopy
from pcsx.cib.state.transient import PRIVATE
from pcsx.daemon.state.node_states import NodeStatusTable, failed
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
