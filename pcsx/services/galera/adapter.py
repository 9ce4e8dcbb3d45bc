"""The adapter for `ocf:heartbeat:galera`. A server runs only while its instance is promoted."""

from typing import Final

from pcsx.common.health import AgentHealth, ReplicaState, warning
from pcsx.services.galera.adapter_client import GaleraClient, ServerDown, ServerState
from pcsx.services.galera.adapter_pair import adjust_pair, has_half_of_votes
from pcsx.services.ocf.instance import ObservedInstance

_DONOR: Final = "2"
_SYNCED: Final = "4"
"""Values of `wsrep_local_state`. A backup's read lock causes the former too."""
_READ_TIMEOUT_S: Final = 2.0
_DOWN: Final = ReplicaState(serves=False, is_current=False)


def observe(instance: ObservedInstance) -> AgentHealth:
    """Return the state of the server, after preparing it for the loss of its only peer."""
    if not instance.is_promoted:
        return AgentHealth("has not joined yet")

    client = GaleraClient(instance.params, instance.timeout_s)
    try:
        server = client.read_state()
    except ServerDown:
        return warning("its server does not accept connections").with_replica(_DOWN)
    except TimeoutError:
        # As with a hung disk. The virtual IP can move only until the recovery of the server begins.
        return warning("its server does not respond").with_replica({"serves": False})
    if server["wsrep_on"] != "ON":
        return warning("replicates no commits, because wsrep_on is off").with_replica(_DOWN)

    server, can_go_on_alone = adjust_pair(client, server, instance)
    if server["wsrep_cluster_status"] != "Primary":
        return warning("is not in the primary component").with_replica(_DOWN)

    size = int(server["wsrep_cluster_size"])
    state = server["wsrep_local_state"]
    summary = f"{server['wsrep_local_state_comment'].lower()}, cluster size {size}"
    replica = ReplicaState(
        # A donor has received every commit, although it may not have applied all of them.
        is_current=state in (_SYNCED, _DONOR),
        members=size,
        is_vital=has_half_of_votes(server) and not can_go_on_alone,
    )

    if state != _SYNCED:
        return warning(summary).with_replica(replica | {"serves": False})
    if server["read_only"] != "OFF" or server["wsrep_reject_queries"] != "NONE":
        text = f"{summary}, but read_only or wsrep_reject_queries is set"
        return warning(text).with_replica(replica | {"serves": False})

    is_flowing = _can_read_causally(client)
    if can_go_on_alone and size == 2 and not is_flowing:
        text = "commits are waiting, because the other server is not responding"
        return AgentHealth(text, "critical", replica={})
    is_stalled = not is_flowing and not _has_committed_since(client, server)
    if is_stalled and server["wsrep_local_recv_queue"] != "0":  # a deadlock, or a long DDL
        text = f"{summary}, but has stopped applying commits"
        return warning(text).with_replica(replica | {"serves": False})

    # The monitor's account may use one connection more than the limit. The open ones still work.
    if int(server["Threads_connected"]) > int(server["max_connections"]):
        text = f"{summary}, but refuses new clients, because max_connections is reached"
        return AgentHealth(text, "critical", replica=replica | {"serves": True})
    if is_stalled:
        # No other server commits either, so the virtual IP must not move.
        text = f"{summary}, but commits are stalled, as during a schema change"
        return AgentHealth(text, "critical", replica=replica | {"serves": True})
    return AgentHealth(summary, replica=replica | {"serves": True})


def _has_committed_since(client: GaleraClient, earlier: ServerState) -> bool:
    return client.read_state()["wsrep_last_committed"] != earlier["wsrep_last_committed"]


def _can_read_causally(client: GaleraClient) -> bool:
    """Return whether all members answer, and this one applies what they have committed."""
    try:
        client.query("SET wsrep_sync_wait = 1; SELECT 1", _READ_TIMEOUT_S)
    except OSError:
        return False
    return True
