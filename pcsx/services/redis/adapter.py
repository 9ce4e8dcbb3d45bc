"""The state of a Redis or Valkey server. `ocf:pcsx:redis` describes its server the same way."""

import os
import re
from typing import Final

from pcsx.common.health import AgentHealth, critical, warning
from pcsx.services.ocf.instance import ObservedInstance
from pcsx.services.redis.config import Settings, value_of

from .agent.client import Info, LocalClient, NoAnswer, Rejected, read_settings

_MEMORY_MARGIN: Final = 1.25
"""A replica ignores `maxmemory`, so even with the primary's limit it is slightly above that."""
_CHANGEABLE: Final = (
    "dbfilename",
    "save",
    "stop-writes-on-bgsave-error",
    "min-replicas-to-write",
    "masteruser",
    "masterauth",
    "requirepass",
)
"""The settings that the health depends on, and that `CONFIG SET` changes without the file."""
_FULL: Final = "has reached maxmemory"
_FEW_REPLICAS: Final = "has fewer replicas than min-replicas-to-write"
_REFUSALS: Final = {
    "OOM": _FULL,
    "NOREPLICAS": _FEW_REPLICAS,
    "MISCONF": "cannot write its AOF or its snapshot",
}


def observe(instance: ObservedInstance) -> AgentHealth:
    """Return the state of the server that `ocf:heartbeat:redis` runs."""
    params = instance.params
    default = "/etc/redis.conf" if os.path.isfile("/etc/redis.conf") else "/etc/redis/redis.conf"
    config = params.get("config", default)
    settings = read_settings(config)
    path = f"{params.get('rundir', '/var/run/redis')}/{params.get('socket_name', 'redis.sock')}"

    # Without the socket, which systemd may have deleted, the agent cannot control the server.
    try:
        client = LocalClient(settings, "", path)
        info = client.info()
        health = describe_server(info, client)
    except (NoAnswer, Rejected) as error:
        # Such a server is alive, so the agent's failing monitor must not get it stopped.
        is_alive = isinstance(error, Rejected) and error.kind != "BUSY"
        return describe_error(error, config).with_replica({"serves": is_alive})

    if (info["role"] == "master") != instance.is_promoted:
        return health.with_replica({"serves": False, "is_current": False})

    # A link through a firewall that drops packets stays up for a minute, but the pings stop.
    ping_s = int(value_of(settings, "repl-ping-replica-period", "10"))
    if int(info.get("master_last_io_seconds_ago", 0)) > ping_s + 2:
        health = health.plus(warning("receives nothing from its primary"))
        health = health.with_replica({"is_current": False})

    # After a restart from its AOF, a server has no offset.
    offset = int(info["master_repl_offset"])
    return health.with_replica({"position": [offset] if offset else None})


def describe_server(info: Info, client: LocalClient) -> AgentHealth:
    """Return the health of the server that has answered *info* to *client*."""
    running = client.settings | client.running_settings(*_CHANGEABLE)
    is_primary = info["role"] == "master"
    faults = _try_write(client) if is_primary and info["loading"] == "0" else None
    if faults is None:
        faults = _predict_refusals(info, running)
    health = _describe_present(info, running, faults)
    health = health.plus(_compare_storage(info, running, client.settings))
    if (can_log_in := _can_log_in_as_replica(client, running)) is None:
        health = health.plus(warning("has a masterauth that cannot be checked"))
    elif not can_log_in:
        health = health.plus(warning("has a masterauth that does not match its password"))
    return health if is_primary else health.plus(_check_replica(info, client))


def _try_write(client: LocalClient) -> list[str] | None:
    """Return why the primary does not accept a write; None if the agent may not try one."""
    try:
        # This passes every check that a client's write does, but creates and replicates nothing.
        client.call("SETRANGE", "pcsx:probe", "0", "")
    except NoAnswer:
        return ["does not complete writes, as during a CLIENT PAUSE"]
    except Rejected as error:
        if error.is_forbidden:
            return None
        if error.kind != "WRONGTYPE":
            return [_REFUSALS.get(error.kind, f"refuses writes with the error {error.kind}")]
    return []


def _check_replica(info: Info, client: LocalClient) -> AgentHealth:
    health = AgentHealth()
    if info.get("slave_read_only") == "0":
        health = warning("accepts writes that will be lost; set replica-read-only to yes")
    if (is_allowed := client.is_allowed("REPLICAOF", "nobody", "nowhere")) is None:
        text = "may not be promotable, because REPLICAOF cannot be checked"
        return health.plus(warning(text)).with_replica({"serves": None})
    if not is_allowed:
        text = "cannot be promoted, because REPLICAOF is disabled or forbidden"
        return health.plus(warning(text)).with_replica({"serves": False})
    return health


def _compare_storage(info: Info, running: Settings, file: Settings) -> AgentHealth:
    """Warn if the server writes other files than its next start would load."""
    if value_of(running, "dbfilename", "dump.rdb") != value_of(file, "dbfilename", "dump.rdb"):
        return warning("runs with another dbfilename than its file has")
    if "1" in (info["loading"], info.get("master_sync_in_progress")):
        return AgentHealth()  # the AOF is off meanwhile
    has_aof = info["aof_enabled"] == "1"
    wants_aof = value_of(file, "appendonly").lower() == "yes"
    if wants_aof and not has_aof:
        return warning(
            "is running without its AOF despite `appendonly yes`, so a power failure would lose "
            "writes. Run CONFIG SET appendonly yes, or restart the servers one at a time"
        )
    if has_aof and not wants_aof:
        return warning("runs with another appendonly than its file has")
    return AgentHealth()


def _can_log_in_as_replica(client: LocalClient, running: Settings) -> bool | None:
    """Return whether the other servers, which have the same passwords, would accept this one.

    An open link survives a wrong `masterauth`, so it would show only after the next promotion.
    """
    user = value_of(running, "masteruser")
    password = value_of(running, "masterauth")
    if user:
        return client.accepts(user, password)
    return value_of(running, "requirepass") == password or client.accepts(password)


def _count_needed_copies(settings: Settings) -> int:
    minimum = value_of(settings, "min-replicas-to-write", "0")
    return 1 + (int(minimum) if minimum.isdecimal() else 0)


def _memory_share(info: Info) -> float:
    """Return the used share of `maxmemory`; 0 if there is no limit."""
    used = int(info["used_memory"]) - int(info["mem_not_counted_for_evict"])
    return used / limit if (limit := int(info["maxmemory"])) else 0


def _predict_refusals(info: Info, settings: Settings) -> list[str]:
    """Return why a server on which no write can be tried would refuse one as the primary."""
    needs = _count_needed_copies(settings)
    policy = info["maxmemory_policy"]
    has_expiring_keys = re.search(",expires=[1-9]", " ".join(info.values()))
    can_evict = policy.startswith("allkeys") or (policy != "noeviction" and has_expiring_keys)
    stops_writes = value_of(settings, "stop-writes-on-bgsave-error", "yes") == "yes"
    obstacles = {
        "is loading its data": info["loading"] == "1",
        _FULL: _memory_share(info) >= 1 and not can_evict,
        "cannot write its AOF": info["aof_last_write_status"] != "ok",
        "cannot save its snapshot": info["rdb_last_bgsave_status"] != "ok"
        and stops_writes
        and settings.get("save") != [""],
        _FEW_REPLICAS: info["role"] == "master"
        and int(info.get("min_slaves_good_slaves", needs)) < needs - 1,
    }
    return [text for text, applies in obstacles.items() if applies]


def _describe_present(info: Info, settings: Settings, faults: list[str]) -> AgentHealth:
    """Return the health that *info* shows. The texts have no figures that change all the time."""
    is_primary = info["role"] == "master"
    is_linked = info.get("master_link_status") == "up"
    is_loading = info["loading"] == "1"
    is_syncing = info.get("master_sync_in_progress") == "1"
    is_too_small = not is_primary and _memory_share(info) > _MEMORY_MARGIN

    role = AgentHealth("primary" if is_primary else "replica")
    if not (is_primary or is_linked or is_loading):
        link = "is synchronizing with" if is_syncing else "is not connected to"
        role = role.plus(warning(f"{link} its primary"))
    if is_too_small:
        role = role.plus(warning("has far more data than its maxmemory allows as the primary"))

    return role.plus(warning(*faults)).with_replica(
        {
            # A replica's memory is full whenever the primary's is, and it must still take over.
            "serves": not (faults if is_primary else is_loading),
            "is_current": is_primary or (is_linked and not is_too_small),
            "needs": _count_needed_copies(settings),
            "is_excluded": info.get("slave_priority") == "0",
        }
    )


def describe_error(error: NoAnswer | Rejected, config: str) -> AgentHealth:
    """Return the health of a running server that did not answer INFO."""
    if isinstance(error, NoAnswer):
        return warning("is busy or does not respond").with_replica({"serves": False})
    if error.kind == "BUSY":
        return warning("is busy with a script").with_replica({"serves": False})
    if "max number of clients" in str(error):  # the open connections still work
        return critical("refuses new clients (max number of clients reached)").with_replica({})
    is_login = error.kind == "NOAUTH"
    reason = f"it rejects the password in {config}" if is_login else f"it replies '{error}'"
    return warning(f"is running, but cannot be monitored because {reason}").with_replica({})
