"""Lets the scheduler drain guest nodes and bundle replicas that are no longer configured.

Such a node runs inside a resource: a virtual machine or a container. Once the node is removed, the
configuration no longer links the two. The link is therefore added to the history of the node's
connection resource. Without it, the scheduler would probe the machine inside itself, stop it at the
same time as the services in it, and ask a fence device to fence the node.
"""

from collections.abc import Container
from dataclasses import replace

from pcsx.cib.nodes.remote import containers_of
from pcsx.cib.state.status import NodeStateRecord
from pcsx.daemon.state.remote_registry import RemoteRegistry


def with_containers(
    states: list[NodeStateRecord], remotes: RemoteRegistry, configured: Container[str]
) -> list[NodeStateRecord]:
    """Return *states* with `container` set for the connections that are not *configured*."""
    containers = {name: id for name, id in remotes.machines.items() if name not in configured}
    if replicas := [entry.name for entry in remotes.inside if entry.name not in configured]:
        ids = {history.id for state in states for history in state.resources}
        containers |= {name: id for name in replicas for id in containers_of(name) if id in ids}
    if not containers:
        return states
    return [
        replace(
            state,
            resources=tuple(
                replace(history, container=containers[history.id])
                if history.id in containers
                else history
                for history in state.resources
            ),
        )
        for state in states
    ]
