"""The recipe `pgsql`: PostgreSQL with the pgsql resource agent; replicas are created manually."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import DEBIAN, MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.pgsql import readiness
from pcsx.services.recipes.recipe import Recipe, Values, service_values

_DATA: Final = "/var/lib/pgsql/data"
_LOCK: Final = "/var/lib/pgsql/tmp/PGSQL.lock"

_VALUES: Final = f"""ip: the virtual IP of the primary
    pgdata={_DATA}: the data directory; detected automatically if possible
    bindir=/usr/bin: the directory containing psql and pg_ctl; detected automatically if possible
    nodes: the nodes, separated by commas
    config=: the path to postgresql.conf, if it is outside the data directory; detected on Debian
    socketdir=: the Unix socket directory; read from the configuration by default
    port=5432: the port; read from the configuration if it is set there
    logfile=: the server log; defaults to Debian's log file or a file next to the data directory
    repuser=postgres: the replication role"""

# The agent's validation appends to postgresql.conf, so readiness checks must not run it. Its
# monitors call many tools, and a timeout forces a rebuild of the primary, so their timeouts are
# long; the health check detects a frozen server instead.
_TEXT: Final = """
primitive ${id}-server ocf:heartbeat:pgsql params pgdata=$pgdata pgctl=$bindir/pg_ctl \\
  psql=$bindir/psql rep_mode=sync node_list="$node_list" master_ip=$ip repuser=$repuser \\
  pgport=$port logfile=$log \\
?config  config=$config \\
?socketdir  socketdir=$socketdir \\
  primary_conninfo_opt="keepalives_idle=10 keepalives_interval=5 keepalives_count=3" \\
  meta pcsx-skip-checks=agent \\
  pcsx-check-1="interval=5s timeout=20s -- $bindir/pg_isready -t 15 -h localhost -p $port" \\
  op start timeout=120s op stop timeout=120s op promote timeout=300s op demote timeout=120s \\
  op monitor interval=7s timeout=180s op monitor interval=4s role=Promoted timeout=180s \\
  op notify timeout=180s
clone $id ${id}-server meta promotable=true notify=true interleave=true clone-max=$node_count
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
colocation ${id}-ip-with-primary inf: ${id}-ip ${id}:Promoted
order ${id}-ip-after-promote Mandatory: ${id}:promote ${id}-ip:start symmetrical=false
order ${id}-ip-till-demote Optional: ${id}:demote ${id}-ip:stop symmetrical=false
"""


def _defaults(values: Values, node: MachineFacts) -> Values:
    defaults = {}
    data = values["pgdata"]
    if node.distribution == DEBIAN:
        if data == _DATA and not node.kind(data):
            names = [path.split("/")[3] for path in node.paths("/etc/postgresql/*/main")]
            if versions := [int(name) for name in names if name.isdecimal()]:
                data = defaults["pgdata"] = f"/var/lib/postgresql/{max(versions)}/main"
        cluster = readiness.debian_cluster(data)
        version = cluster[0] if cluster else "".join(node.lines(f"{data}/PG_VERSION"))
        if version.isdecimal():
            defaults["bindir"] = f"/usr/lib/postgresql/{version}/bin"
        if cluster and not node.kind(f"{data}/postgresql.conf"):
            defaults["config"] = "/etc/postgresql/{}/{}/postgresql.conf".format(*cluster)
            defaults["logfile"] = "/var/log/postgresql/postgresql-{}-{}.log".format(*cluster)
    config = _config({"pgdata": data, "config": values["config"] or defaults.get("config", "")})
    if match := re.match(
        r"/[\w./-]+", readiness.read_setting(node, config, "unix_socket_directories")
    ):
        defaults["socketdir"] = match[0]
    if (port := readiness.read_setting(node, config, "port")).isdecimal():
        defaults["port"] = port
    return defaults


def _derived(values: Values) -> Values:
    default_log = f"{os.path.dirname(values['pgdata'].rstrip('/'))}/{values['id']}.log"
    return {"log": values["logfile"] or default_log}


def _config(values: Values) -> str:
    return values["config"] or f"{values['pgdata']}/postgresql.conf"


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    data = values["pgdata"]
    config = _config(values)
    yield from readiness.installation(node, f"{values['bindir']}/pg_ctl", data, config)
    if not node.kind(f"{data}/PG_VERSION"):
        return
    cluster = readiness.debian_cluster(data)
    own_units = ["postgresql@{}-{}".format(*cluster)] if cluster else []
    yield from needs.left_to_cluster(node, "postgresql", *own_units)
    yield from readiness.replication_settings(node, data, config, values["repuser"], has_vip=True)
    if node.kind(_LOCK):
        yield Unmet(
            f"{_LOCK} marks the data as belonging to a former primary; rebuild the data directory "
            "with pg_basebackup"
        )


def _identity(values: Values, node: MachineFacts) -> Values:
    """Return the system identifier, which is the same in all replicas of one database."""
    identifier = node.head(f"{values['pgdata']}/global/pg_control")
    return (
        {"their system identifiers, so they are not replicas of the same database": identifier}
        if identifier
        else {}
    )


def _advice(values: Values) -> str:
    return (
        f"The primary is listening on {values['host']}:{values['port']}. To see which node it is "
        "on, run pcsx status.\nA former primary does not rejoin automatically; you must rebuild "
        "it with pg_basebackup. The postgresql recipe automates this step."
    )


RECIPE: Final = Recipe(
    "pgsql",
    "PostgreSQL with the pgsql agent, and a virtual IP for the primary",
    service_values(_VALUES),
    _TEXT,
    defaults=_defaults,
    derived=_derived,
    needs=_needs,
    must_match=_identity,
    advice=_advice,
)
