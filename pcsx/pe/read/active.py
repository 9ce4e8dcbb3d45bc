"""Record where resources are active, and whether remote and guest nodes are online.

A remote or guest node is reached through a *connection* resource. For a guest node, the
connection's *launcher* is the container or virtual machine that the node runs in.
"""

from pcsx.pe.explain.notes import note
from pcsx.pe.model import (
    Bundle,
    MultipleActive,
    Node,
    Primitive,
    Requires,
    Resource,
    ResourceGroup,
    Role,
    WorkingSet,
)
from pcsx.pe.reasons import Why
from pcsx.pe.scores import add_node_score
from pcsx.values import INFINITY


def add_active(work: WorkingSet, rsc: Primitive, node: Node, *, failed: bool) -> None:
    """Record that *rsc* is active on *node*, and handle activity on several nodes."""
    if node in rsc.active:
        return
    rsc.active.append(node)
    node.running.append(rsc)
    if rsc.priority and not failed:
        _raise_priority(rsc, node)
    if node.in_maintenance:
        rsc.managed = False
        rsc.maintenance = True
    if not rsc.managed:
        add_node_score(rsc, node, INFINITY)
        note(work, Why.UNMANAGED, rsc, node, "by configuration or maintenance")
        _add_to_ancestors(rsc, node, skip_duplicate=False)
        return
    if len(rsc.active) > 1:
        _handle_multiple_active(work, rsc)
    _add_to_ancestors(rsc, node, skip_duplicate=True)


def _add_to_ancestors(rsc: Resource, node: Node, *, skip_duplicate: bool) -> None:
    """Add *node* to the active nodes of the resources that contain *rsc*.

    Each unmanaged member adds its node again. So a group may have more active nodes than it should,
    and the order in which instances are placed depends on this number, as in Pacemaker.
    """
    parent = rsc.parent
    while parent is not None:
        if not (skip_duplicate and node in parent.active):
            parent.active.append(node)
        parent = parent.parent


def _raise_priority(rsc: Primitive, node: Node) -> None:
    amount = rsc.priority + (1 if rsc.role == Role.PROMOTED else 0)
    node.priority += amount
    # A guest's priority also counts for its host, because fencing the host ends the guest.
    if node.is_guest:
        assert node.connection is not None and node.connection.launcher is not None
        for host in node.connection.launcher.active:
            host.priority += amount


def counted_active(rsc: Resource) -> list[Node]:
    """Return the nodes that are counted to decide whether *rsc* is active more than once."""
    if rsc.requires >= Requires.FENCING:
        return rsc.active
    return [node for node in rsc.active if node.online and not node.unclean]


def _handle_multiple_active(work: WorkingSet, rsc: Primitive) -> None:
    count = len(counted_active(rsc))
    if count < 2:
        return
    note(work, Why.MULTIPLE_ACTIVE, rsc, None, count, rsc.multiple_active.value)
    if rsc.multiple_active == MultipleActive.STOP_ONLY:
        rsc.allowed = dict.fromkeys(work.nodes, -INFINITY)
    elif rsc.multiple_active == MultipleActive.BLOCK:
        block(rsc)
        parent = rsc.parent
        if (
            isinstance(parent, ResourceGroup | Bundle)
            and parent.multiple_active == MultipleActive.BLOCK
        ):
            for member in parent.children:
                block(member)


def block(rsc: Resource) -> None:
    """Block *rsc*: the cluster does nothing with it until an administrator acts."""
    rsc.managed = False
    rsc.blocked = True


def update_remote_online_status(node: Node) -> None:
    """Set whether a Pacemaker Remote node is online, from the state of its connection."""
    connection = node.connection
    if connection is None:
        node.online = False
        return

    launcher = connection.launcher
    if connection.role == Role.STARTED:
        node.online = True
        if connection.next_role == Role.STOPPED:
            node.shutting_down = True

    if launcher is not None and launcher.failed:
        node.online = False
        node.to_be_reset = True
    elif connection.failed:
        node.online = False
    elif connection.role == Role.STOPPED or (
        launcher is not None and launcher.role == Role.STOPPED
    ):
        node.online = False
        node.to_be_reset = False
    elif launcher is not None and len(connection.active) == 1:
        host = connection.active[0]
        # The guest's host is lost, so the guest must be treated as lost too.
        if not host.online and host.unclean:
            node.online = False
            node.to_be_reset = True
