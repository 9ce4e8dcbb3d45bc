"""The recipe `redis`: a primary with replicas, and a virtual IP for the primary.

The password stays in each node's redis.conf, where the agent reads it.
"""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.properties import properties
from pcsx.cib.edit.tree import by_id
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.redis import readiness
from pcsx.shell.services.recipes.part import DatabasePart, Gathered
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import (
    Values,
    choose_protection,
    filled,
    invalid_value,
    nodes_in,
    service_values,
)
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    UNTIL_DEMOTION,
    WITH_PRIMARY,
    PrimaryAddress,
)
from pcsx.shell.services.virtual_ip.parts_readers import READER_VALUES, ReaderAddress

_VALUES: Final = f"""ip=: the virtual IPs of the primary, separated by commas
    {ADDRESS_VALUES}
    {READER_VALUES}
    config=/etc/redis/redis.conf: the configuration file; detected automatically if possible
    program=/usr/bin/redis-server: the server binary; detected automatically if possible
    port=6379: the port; read from the configuration if it is set there
    user=redis: the account that runs the server; valkey if Valkey is detected
    encryption=: none, to replicate in clear text
    tls_port=: the port for encrypted replication; by default, port plus 10000
    persistence=: none, to leave appendonly as it is in the configuration file
    agent=: pcsx, or heartbeat for the stock agent (default: pcsx, or that of an earlier run)"""

_SERVER: Final = """
primitive ${id}-server ocf:pcsx:redis params config=$config bin=$program port=$port user=$user \\
?encryption  encryption=$encryption \\
?tls_port  tls_port=$tls_port \\
?persistence  persistence=$persistence \\
  meta migration-threshold=3 failure-timeout=1min \\
  op start timeout=120s op stop timeout=120s op promote timeout=120s op demote timeout=120s \\
  op notify timeout=90s op monitor interval=2s role=Promoted timeout=60s \\
  op monitor interval=3s role=Unpromoted timeout=60s"""
# Releases up to 0.4 have created this, so running the recipe again must not change it.
_STOCK_SERVER: Final = """
primitive ${id}-server ocf:heartbeat:redis params config=$config bin=$program port=$port \\
  wait_last_known_master=true meta migration-threshold=1 failure-timeout=1min \\
  pcsx-check-1="interval=5s misses=6 timeout=5s -- $client ping" \\
  pcsx-check-2="interval=10s misses=12 role=Unpromoted timeout=10s -- '$link_check'" \\
  op start timeout=300s op stop timeout=120s op promote timeout=120s op demote timeout=120s \\
  op notify timeout=90s op monitor interval=5s role=Promoted timeout=60s \\
  op monitor interval=10s role=Unpromoted timeout=60s"""
_CLONE: Final = "\nclone $id ${id}-server meta promotable=true notify=true"
_FORMER_ORDER: Final = (
    "order ${address}-before-demote Optional: ${address}:stop ${id}:demote symmetrical=false"
)
"""The order of the stock agent, and of releases up to 0.5. Both together would be a cycle."""

_CONFIGS: Final = ("/etc/redis/redis.conf", "/etc/redis.conf", "/etc/redis/default.conf")
_VALKEY_CONFIG: Final = "/etc/valkey/valkey.conf"
_CLIENT: Final = "redis-cli -s /var/run/redis/redis.sock"
"""The client command, with the socket that the stock agent configures for the server."""
_STOCK_SETTINGS: Final = (
    f"*/nvpair[@name='wait_last_known_master' or contains(@value, '{_CLIENT}')]"
)
_EMPTY_DUMP_SIZE: Final = 100
"""Largest size of the dump of a server that never had data, in bytes."""


def _is_adopted(values: Values, node: MachineFacts) -> bool:
    return node.name in values.get("adopted", "").split()


def _data_needs(values: Values, node: MachineFacts, settings: Values) -> Iterator[Unmet]:
    """Yield an error if starting, or a power failure, would lose the node's data."""
    dump = _data_file_path(settings, "dbfilename", "dump.rdb")
    aof_paths = (
        _data_file_path(settings, "appenddirname", "appendonlydir"),
        _data_file_path(settings, "appendfilename", "appendonly.aof"),
    )
    has_dump = node.size(dump) > _EMPTY_DUMP_SIZE
    has_aof = any(map(node.kind, aof_paths))

    if values.get("is_update") and values["agent"] == "heartbeat" and (has_dump or has_aof):
        yield Unmet(f"the primary would overwrite {posixpath.dirname(dump)}. Move its files aside")

    # Beside a primary, the advice below would put older data into service. The agent's inspection
    # reports such files.
    has_dump = has_dump and not (values.get("adopted") or values.get("is_update"))
    if settings.get("appendonly") != "yes":
        # The bundled agent turns it on, and converts the snapshot.
        if values["agent"] == "heartbeat" and values["persistence"] != "none":
            yield Unmet(
                "appendonly is off, so a cluster-wide power failure would lose all writes since "
                "the last snapshot. Turn it on, or specify persistence=none"
            )
    elif has_dump and not has_aof:
        yield Unmet(
            f"Redis would start empty, because it does not read {dump} when appendonly is on. "
            "Start Redis with appendonly off, run CONFIG SET appendonly yes, and stop Redis once "
            "the AOF rewrite has finished"
        )

    if has_dump and not values.get("last_primary") and len(nodes_in(values)) != 1:
        yield Unmet(
            f"{dump} contains data that may be overwritten when this node syncs with the initial "
            "primary. To keep the data, run the recipe with only this node in nodes=, then run it "
            "again with all nodes and --idempotent --update"
        )


def _data_file_path(settings: Values, name: str, default: str) -> str:
    return posixpath.join(settings.get("dir", "/var/lib/redis"), settings.get(name, default))


def _choose_protections(values: Values) -> dict[str, str]:
    return {
        "encryption": choose_protection(values, "encryption", "tls"),
        "persistence": choose_protection(values, "persistence", "aof"),
    }


class _Servers(DatabasePart):
    agent = "ocf:pcsx:redis"
    text = _SERVER + _CLONE

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        paths = (values["config"], *_CONFIGS, _VALKEY_CONFIG)
        config = next((path for path in paths if node.kind(path) == "file"), "")
        name = "valkey" if config.startswith("/etc/valkey/") else "redis"
        defaults = {
            "config": config,
            "program": node.program(f"{name}-server"),
            "user": name,
            "port": readiness.read_settings(node, config).get("port", "6379"),
        }
        return {name: value for name, value in defaults.items() if value}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        if cib is None:
            return {}, []

        id = f"{values['id']}-server"
        server = by_id(cib.tree, id)
        agent = values["agent"] or ("" if server is None else server.get("provider", ""))
        if agent == "pcsx" and server is not None and server.xpath(_STOCK_SETTINGS):
            text = f"{id} has settings that work only with the stock agent"
            hint = "Follow 'Switch from the stock agent' in the manual's page on Redis."
            raise invalid_value("agent", text, hint)

        known = properties(cib)
        has_former_order = by_id(cib.tree, f"{values['id']}-ip-before-demote") is not None
        members = [
            node.get("uname", "")
            for node in cib.tree.iterfind("configuration/nodes/node")
            if node.get("type") != "remote"
        ]
        return {
            "agent": agent,
            "keeps_order": "true" if has_former_order else "",
            "is_update": "" if server is None else "true",
            "members": " ".join(members),
            "last_primary": known.get(f"{id}-data-status") or known.get(f"{id}_REPL_INFO", ""),
        }, []

    def inspection_parameters(self, values: Values, given: Values) -> Values:
        if values["agent"] == "heartbeat":
            return {}
        parameters = {name: values[name] for name in ("config", "port", "user")}
        return parameters | {"bin": values["program"]} | _choose_protections(values)

    def derive(self, values: Values) -> Values:
        if values["agent"] not in ("", "pcsx", "heartbeat"):
            raise invalid_value("agent", "agent must be pcsx or heartbeat")
        wants_reads = any(values.get(name) for name in ("read_ip", "read_via", "max_lag"))
        if wants_reads and values["agent"] == "heartbeat":
            raise invalid_value("agent", "reads from replicas need agent=pcsx")

        protections = _choose_protections(values)
        if protections["encryption"] == "tls" and values["agent"] == "heartbeat":
            text = "the stock agent replicates in clear text"
            raise invalid_value("agent", text, "Omit agent=, or specify encryption=none.")

        login = f"sed -n s/^[[:blank:]]*requirepass/auth/p {values['config']}"
        states = "-e link_status:up -e sync_in_progress:1 -e master_host:no-such-master"
        return protections | {
            "client": _CLIENT,
            "link_check": f"({login}; echo info replication) | {_CLIENT} | grep -q {states} "
            "|| ! echo the replica is not connected to its primary",
        }

    def lines(self, values: Values) -> Iterator[str]:
        server = _STOCK_SERVER if values["agent"] == "heartbeat" else _SERVER
        return filled(server + _CLONE, values)

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        config = values["config"]
        if not node.program(values["program"]):
            install = needs.install(node, "redis-server", red_hat="redis", suse="redis")
            yield Unmet(f"the program {values['program']} is not installed", install)
            return

        unit = readiness.unit_of(node, config)
        if _is_adopted(values, node):  # stopping it could lose its data
            fix = f"systemctl disable {unit}"
            yield from (unmet._replace(fix=fix) for unmet in needs.not_enabled(node, unit))
        else:
            yield from needs.left_to_cluster(node, unit)
        yield from needs.names_resolve(node, nodes_in(values) or values.get("members", "").split())

        yield from needs.path(node, config, "file")
        if node.kind(config) != "file":
            return
        yield from readiness.replication_settings(
            node, config, values["port"], values["ip"], is_running=_is_adopted(values, node)
        )
        yield from _data_needs(values, node, readiness.read_settings(node, config))

    def conflicts(self, values: Values, nodes: Sequence[MachineFacts]) -> Iterator[str]:
        nodes_by_password: dict[str, list[str]] = {}
        for node in nodes:
            if password := readiness.read_settings(node, values["config"]).get("requirepass"):
                nodes_by_password.setdefault(password, []).append(node.name)

        if len(nodes_by_password) > 1:
            places = ", another on ".join(
                " and ".join(names) for names in nodes_by_password.values()
            )
            yield (
                f"requirepass in {values['config']} must be the same on all nodes, but there is "
                f"one password on {places}"
            )


class _Address(PrimaryAddress):
    """The virtual IP does not wait for the promotion. That is safe, as a replica refuses writes."""

    ties = (WITH_PRIMARY, UNTIL_DEMOTION)

    def list_ties(self, values: Values) -> Sequence[str]:
        is_former = values["agent"] == "heartbeat" or values.get("keeps_order")
        return (WITH_PRIMARY, _FORMER_ORDER) if is_former else self.ties


def _advice(values: Values) -> str:
    port = "" if values["port"] == "6379" else f" -p {values['port']}"
    return f"Connect to the primary: redis-cli -h {values['client_ip']}{port} --askpass"


RECIPE: Final = Recipe(
    "redis",
    "Redis with asynchronous replicas, and a virtual IP for the primary",
    service_values(_VALUES),
    parts=(_Servers(), _Address(), ReaderAddress()),
    advice=_advice,
)
