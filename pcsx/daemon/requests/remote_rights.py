"""The restrictions on remote nodes, guest nodes and containers, which no ACL role can lift.

A member serves their requests, but they are not members and are less trusted. They may never make a
request about keys, tokens or membership, one that acts on the member's machine, or one that lasts
as long as a connection to the member's socket.
"""

from typing import Final

from pcsx import protocol as ask
from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import members
from pcsx.cib.security.agent_rights import AgentRights
from pcsx.cib.security.subject import AskingNode, Subject
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.errors import NotAuthorised

SERVED: Final = frozenset(
    (
        ask.GetStatus,
        ask.GetState,
        ask.NextChange,
        ask.GetCib,
        ask.Changes,
        ask.WaitIdle,
        ask.Transitions,
        ask.Diary,
        ask.FenceHistory,
        ask.AgentMetadata,
        ask.NodeInfo,
        ask.RingStatus,
        ask.RingStats,
        ask.QuorumInfo,
        ask.StoreGet,
        ask.LockList,
        ask.GroupList,
        ask.Tool,
        ask.Commit,
        ask.Confirm,
        ask.Cleanup,
        ask.FailResource,
        ask.TicketSet,
        ask.Fence,
        ask.ForgetFences,
        ask.GetEvents,
        ask.CipherStatus,
        ask.MoveDeadline,
        ask.RenewLease,
    )
)
"""The kinds of request that a remote node may send, subject to its rights."""


def check_remote_request(request: ask.Request, subject: Subject) -> None:
    """Raise `NotAuthorised` if *request* is only for cluster nodes, and *subject* is not on one."""
    if subject.node is not None and type(request) not in SERVED:
        raise NotAuthorised(
            subject.name, f"send the request '{request.do}'; run it on a cluster node"
        )


def is_for_own_resource(request: ask.Request, subject: Subject, cib: Cib) -> bool:
    """Return whether *request* comes from an agent and cleans up or fails its own resource."""
    if subject.node is None or not isinstance(request, ask.Cleanup | ask.FailResource):
        return False
    own = AgentRights(cib, subject.node).own
    return subject.is_privileged and request.resource.partition(":")[0] in own


def remote_node(cluster_state: ClusterState, node: int, container: str) -> AskingNode:
    """Return the origin of a request from the remote *node*, or from its *container* if given.

    The result lists the resources that run there, which its agents may manage.
    """
    name = cluster_state.name_of(node)
    hosts = cluster_state.remote_hosts()
    if container:
        host = hosts.get(container)
        if host is None or host.id != node:
            raise NotAuthorised(name, "send requests for a container that it does not host")
        return container_node(cluster_state, container)

    state = cluster_state.node_table.nodes.get(node)
    running = (*state.history.active, *state.starting) if state is not None else ()
    resources = {id.partition(":")[0] for id in running}

    # It runs the agents inside its bundles too. They must be able to set their promotion scores.
    for bundle_node, host in hosts.items():
        if host.id == node:
            resources.update(container_node(cluster_state, bundle_node).resources)
    return AskingNode(name, tuple(sorted(resources)))


def container_node(cluster_state: ClusterState, name: str) -> AskingNode:
    """Return the origin of a request from the bundle node *name*."""
    implied = cluster_state.implied.get(name)
    cib = cluster_state.ledger.replica.cib
    inside = members(cib, implied.resource) if implied is not None else ()
    return AskingNode(name, tuple(inside), is_container=True)
