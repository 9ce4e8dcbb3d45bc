"""The recipe `redis`: a primary with replicas, and a virtual IP for the primary."""

import posixpath
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from pcsx.apps.keys import Texts, Values, invalid_value
from pcsx.cib.edit.nodes import remote_names
from pcsx.cib.edit.properties import properties
from pcsx.cib.edit.read import node_names
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.redis import readiness
from pcsx.services.redis.build import AGENT, STOCK_CLIENT, RedisSpec
from pcsx.shell.services.databases.recipe import DatabaseRecipe
from pcsx.shell.services.recipes.recipe import Site

_CONFIGS: Final = ("/etc/redis/redis.conf", "/etc/redis.conf", "/etc/redis/default.conf")
_VALKEY_CONFIG: Final = "/etc/valkey/valkey.conf"
_EMPTY_DUMP_SIZE: Final = 100
"""Largest size of the dump of a server that never had data, in bytes."""


class _RedisRecipe(DatabaseRecipe[RedisSpec]):
    agent = AGENT

    def detect(self, spec: RedisSpec, node: MachineFacts) -> Texts:
        paths = (spec.config, *_CONFIGS, _VALKEY_CONFIG)
        config = next((path for path in paths if node.kind(path) == "file"), "")
        name = "valkey" if config.startswith("/etc/valkey/") else "redis"
        defaults = {
            "config": config,
            "program": node.program(f"{name}-server"),
            "user": name,
            "port": readiness.read_settings(node, config).get("port", "6379"),
        }
        return {name: value for name, value in defaults.items() if value}

    def resolve(self, spec: RedisSpec, site: Site) -> RedisSpec:
        id = spec.server_id
        server = site.configured.find(id)
        spec = replace(
            super().resolve(spec, site),
            agent=spec.agent or ("" if server is None else server.get("provider")),
            encryption=spec.encryption or site.choose_protection(id, "encryption", "tls"),
            persistence=spec.persistence or site.choose_protection(id, "persistence", "aof"),
        )

        if spec.is_stock and spec.serves_reads:
            raise invalid_value("agent", "reads from replicas need agent=pcsx")
        if spec.is_stock and spec.encryption == "tls":
            text = "the stock agent replicates in clear text"
            raise invalid_value("agent", text, "Omit agent=, or specify encryption=none.")

        has_stock_checks = any(STOCK_CLIENT in text for text in site.configured.meta(id).values())
        has_stock_params = "wait_last_known_master" in site.configured.params(id)
        if not spec.is_stock and (has_stock_checks or has_stock_params):
            text = f"{id} has settings that work only with the stock agent"
            hint = "Follow 'Switch from the stock agent' in the manual's page on Redis."
            raise invalid_value("agent", text, hint)
        return spec

    def inspection_parameters(self, spec: RedisSpec, given: Values) -> Texts:
        if spec.is_stock:
            return {}
        return {
            "config": spec.config,
            "port": str(spec.port),
            "user": spec.user,
            "bin": spec.program,
            "encryption": spec.encryption,
            "persistence": spec.persistence,
        }

    def needs(self, spec: RedisSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        if node.program(spec.program):
            yield from _check_server(spec, node, site)
        else:
            install = needs.install(node, "redis-server", red_hat="redis", suse="redis")
            yield Unmet(f"the program {spec.program} is not installed", install)
        yield from super().needs(spec, node, site)

    def conflicts(self, spec: RedisSpec, nodes: Sequence[MachineFacts]) -> Iterator[str]:
        nodes_by_password: dict[str, list[str]] = {}
        for node in nodes:
            if password := readiness.read_settings(node, spec.config).get("requirepass"):
                nodes_by_password.setdefault(password, []).append(node.name)

        if len(nodes_by_password) > 1:
            places = ", another on ".join(map(" and ".join, nodes_by_password.values()))
            yield (
                f"requirepass in {spec.config} must be the same on all nodes, but there is "
                f"one password on {places}"
            )

    def advise(self, spec: RedisSpec) -> Iterator[str]:
        port = "" if spec.port == 6379 else f" -p {spec.port}"
        yield f"Connect to the primary: redis-cli -h {spec.first_ip or 'ADDRESS'}{port} --askpass"
        yield from super().advise(spec)


def _check_server(spec: RedisSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
    is_adopted = node.name in spec.adopted
    # The packaged server could take the port, even if it reads another file.
    default_config = _VALKEY_CONFIG if "valkey" in spec.config else _CONFIGS[0]
    units = readiness.packaged_units(node, spec.config)
    (unit,) = units or readiness.packaged_units(node, default_config)
    if is_adopted:  # stopping it could lose its data
        fix = f"systemctl disable {unit}"
        yield from (unmet._replace(fix=fix) for unmet in needs.not_enabled(node, unit))
    else:
        yield from needs.left_to_cluster(node, unit)

    cib = site.cib
    members = [name for name in node_names(cib) if name not in remote_names(cib)] if cib else []
    yield from needs.names_resolve(node, list(spec.nodes) or members)

    yield from needs.path(node, spec.config, "file")
    if node.kind(spec.config) == "file":
        yield from readiness.replication_settings(
            node, spec.config, str(spec.port), spec.first_ip, is_running=is_adopted
        )
        yield from _check_data(spec, node, site)


def _check_data(spec: RedisSpec, node: MachineFacts, site: Site) -> Iterator[Unmet]:
    """Yield an error if starting, or a power failure, would lose the node's data."""
    settings = readiness.read_settings(node, spec.config)
    dump = _data_file_path(settings, "dbfilename", "dump.rdb")
    aof_paths = (
        _data_file_path(settings, "appenddirname", "appendonlydir"),
        _data_file_path(settings, "appendfilename", "appendonly.aof"),
    )
    has_dump = node.size(dump) > _EMPTY_DUMP_SIZE
    has_aof = any(map(node.kind, aof_paths))

    is_update = site.configured.has(spec.server_id)
    if is_update and spec.is_stock and (has_dump or has_aof):
        yield Unmet(f"the primary would overwrite {posixpath.dirname(dump)}. Move its files aside")

    # Beside a primary, the advice below would put older data into service. The agent's inspection
    # reports such files.
    has_dump = has_dump and not (spec.adopted or is_update)
    if settings.get("appendonly") != "yes":
        # The bundled agent turns it on, and converts the snapshot.
        if spec.is_stock and spec.persistence != "none":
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

    if has_dump and not _knows_last_primary(spec, site) and len(spec.nodes) != 1:
        yield Unmet(
            f"{dump} contains data that may be overwritten when this node syncs with the initial "
            "primary. To keep the data, run the recipe with only this node in nodes=, then run it "
            "again with all nodes and --idempotent --update"
        )


def _knows_last_primary(spec: RedisSpec, site: Site) -> bool:
    known = properties(site.cib) if site.cib else {}
    return any(known.get(spec.server_id + suffix) for suffix in ("-data-status", "_REPL_INFO"))


def _data_file_path(settings: Texts, name: str, default: str) -> str:
    return posixpath.join(settings.get("dir", "/var/lib/redis"), settings.get(name, default))


RECIPE: Final = _RedisRecipe(
    RedisSpec, "Redis with asynchronous replicas, and a virtual IP for the primary"
)
