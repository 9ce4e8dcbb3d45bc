"""The state of the connection to a remote node, and the cluster node that runs its actions."""

from enum import Enum
from typing import Final

from pcsx.pe.model import Action, Node, Primitive, Role

_GOING_DOWN: Final = frozenset(("cancel", "stop", "demote", "migrate_to", "migrate_from"))


class ConnectionState(Enum):
    """The state of the connection to a remote node."""

    UNKNOWN = "unknown"
    """Not connected yet, or fenced and waiting to be reconnected."""
    ALIVE = "alive"
    RESTING = "resting"
    """The connection is moving to another host, and the node can run no action until then."""
    FAILED = "failed"
    """The connection is lost and will not be recovered."""
    STOPPED = "stopped"


def connection_state(node: Node) -> ConnectionState:
    """Return the state of the connection to a Pacemaker Remote node."""
    rsc = node.connection
    assert rsc is not None
    host = rsc.active[0] if rsc.active else None
    if rsc.next_role == Role.STOPPED or rsc.assigned is None:
        return _state_without_host(node, rsc, host)
    if host is None:
        return ConnectionState.UNKNOWN
    if host.unclean or not host.online:
        return ConnectionState.RESTING
    if len(rsc.active) > 1 and rsc.partial_source is not None and rsc.partial_target is not None:
        return ConnectionState.RESTING
    return ConnectionState.ALIVE


def _state_without_host(node: Node, rsc: Primitive, host: Node | None) -> ConnectionState:
    if host is not None and host.unclean:
        return ConnectionState.FAILED
    if not rsc.failed:
        return ConnectionState.STOPPED
    # The node was fenced, and the cluster will try to reconnect after `reconnect_interval`.
    if (
        rsc.next_role == Role.STOPPED
        and rsc.reconnect_ms
        and node.remote_fenced
        and node.attrs.get("shutdown", "0") == "0"
    ):
        return ConnectionState.UNKNOWN
    return ConnectionState.FAILED


def router_of(action: Action) -> Node | None:
    """Return the cluster node that runs *action* on behalf of its remote or guest node."""
    node = action.node
    if node is None or not node.is_pcmk_remote or action.task == "stonith":
        return None
    rsc = node.connection
    if rsc is None:
        return None
    old_host = rsc.active[0] if rsc.active else None
    new_host = rsc.assigned
    if old_host is None or new_host is None or old_host is new_host:
        return old_host or new_host
    task = action.task
    if task == "notify":
        task = action.meta.get("notify_operation", task)
    is_partial_migration = rsc.partial_target is not None and rsc.launcher is None
    return old_host if task in _GOING_DOWN and not is_partial_migration else new_host
