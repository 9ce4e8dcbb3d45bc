"""Replicas that were removed from their bundle, or with it, and may still run.

The configuration does not tell any more that such a node is inside a container. The history of its
connection must, or the scheduler would stop the container beside the service, and fence the node.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from pcsx.cib.remote import containers_of
from pcsx.cib.status import NodeStateRecord


def with_containers(
    states: list[NodeStateRecord], removed: Collection[str]
) -> list[NodeStateRecord]:
    """Return *states* with the container in each history of a connection to the nodes *removed*."""
    if not removed:
        return states
    known = {each.id for state in states for each in state.resources}
    containers = {name: id for name in removed for id in containers_of(name) if id in known}
    return [
        replace(
            state,
            resources=tuple(
                replace(each, container=containers[each.id]) if each.id in containers else each
                for each in state.resources
            ),
        )
        for state in states
    ]
