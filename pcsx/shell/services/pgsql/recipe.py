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
from pcsx.shell.services.recipes.part import RecipePart
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    PrimaryAddress,
)
from pcsx.shell.services.virtual_ip.parts_choice import STOCK_AGENT

_DATA: Final = "/var/lib/pgsql/data"
_LOCK: Final = "/var/lib/pgsql/tmp/PGSQL.lock"

_VALUES: Final = f"""ip: the virtual IPs of the primary, separated by commas
    {ADDRESS_VALUES}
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
"""


def _config(values: Values) -> str:
    return values["config"] or f"{values['pgdata']}/postgresql.conf"


def _find_debian_paths(data: str, node: MachineFacts) -> dict[str, str]:
    """Return the values that follow from Debian's layout for the data directory *data*."""
    paths = {}
    if data == _DATA and not node.kind(data):
        names = [path.split("/")[3] for path in node.paths("/etc/postgresql/*/main")]
        if versions := [int(name) for name in names if name.isdecimal()]:
            data = f"/var/lib/postgresql/{max(versions)}/main"
            paths["pgdata"] = data

    cluster = readiness.debian_cluster(data)
    version = cluster[0] if cluster else "".join(node.lines(f"{data}/PG_VERSION"))
    if version.isdecimal():
        paths["bindir"] = f"/usr/lib/postgresql/{version}/bin"
    if cluster and not node.kind(f"{data}/postgresql.conf"):
        paths["config"] = "/etc/postgresql/{}/{}/postgresql.conf".format(*cluster)
        paths["logfile"] = "/var/log/postgresql/postgresql-{}-{}.log".format(*cluster)
    return paths


class _Servers(RecipePart):
    text = _TEXT

    def defaults(self, values: Values, node: MachineFacts) -> Values:
        defaults = _find_debian_paths(values["pgdata"], node) if node.distribution == DEBIAN else {}
        data = defaults.get("pgdata", values["pgdata"])
        config = _config({"pgdata": data, "config": values["config"] or defaults.get("config", "")})

        socket_directories = readiness.read_setting(node, config, "unix_socket_directories")
        if first := re.match(r"/[\w./-]+", socket_directories):
            defaults["socketdir"] = first[0]
        if (port := readiness.read_setting(node, config, "port")).isdecimal():
            defaults["port"] = port
        return defaults

    def derive(self, values: Values) -> Values:
        default_log = f"{os.path.dirname(values['pgdata'].rstrip('/'))}/{values['id']}.log"
        return {"log": values["logfile"] or default_log}

    def needs(self, values: Values, node: MachineFacts) -> Iterator[Unmet]:
        data = values["pgdata"]
        config = _config(values)
        yield from readiness.installation(node, f"{values['bindir']}/pg_ctl", data, config)
        if not node.kind(f"{data}/PG_VERSION"):
            return

        cluster = readiness.debian_cluster(data)
        own_units = ["postgresql@{}-{}".format(*cluster)] if cluster else []
        yield from needs.left_to_cluster(node, "postgresql", *own_units)
        yield from readiness.replication_settings(
            node, data, config, values["repuser"], has_vip=True
        )

        if node.kind(_LOCK):
            yield Unmet(
                f"{_LOCK} marks the data as belonging to a former primary; rebuild the data "
                "directory with pg_basebackup"
            )

    def must_match(self, values: Values, node: MachineFacts) -> Values:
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
    parts=(_Servers(), PrimaryAddress(STOCK_AGENT, needs_ip=True)),
    advice=_advice,
)
