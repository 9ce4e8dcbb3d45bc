"""Check a node for PostgreSQL as managed by the `pgsql` agent from resource-agents.

Each check yields an `Unmet` for every requirement that the node does not meet.
"""

import os
import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.catalog.postgresql import debian_cluster, find_units_of
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.readiness.machine.service_checks import (
    ServiceChecks,
    check_settings,
)

_DEFAULT_PGDATA: Final = "/var/lib/pgsql/data"


def read_setting(node: MachineFacts, config: str, name: str, *overriding: str) -> str:
    """Return the last value of *name* in *config*, the files that it includes, and *overriding*."""
    files = [
        config,
        *node.settings(config, "include"),
        *node.settings(config, "include_if_exists"),
        *(f"{directory}/*.conf" for directory in node.settings(config, "include_dir")),
        *overriding,
    ]
    paths = (os.path.join(os.path.dirname(config), file) for file in files)
    return ["", *(value for path in paths for value in node.settings(path, name))][-1]


def unmet_by_resource(params: Mapping[str, str], node: MachineFacts) -> Iterator[Unmet]:
    """Yield what *node* lacks for a resource of the agent `pgsql`."""
    data = params.get("pgdata") or _DEFAULT_PGDATA
    config = params.get("config") or f"{data}/postgresql.conf"
    if missing := list(installation(node, params.get("pgctl") or "/usr/bin/pg_ctl", data, config)):
        yield from missing
        return

    yield from needs.not_enabled(node, *find_units_of(data, config))
    # Debian's postgresql unit starts only the servers whose start.conf says "auto".
    cluster = debian_cluster(data)
    if cluster and "auto" in node.lines("/etc/postgresql/{}/{}/start.conf".format(*cluster)):
        yield from needs.not_enabled(node, "postgresql")

    if params.get("rep_mode", "none") != "none" and not params.get("start_opt"):
        yield from replication_settings(node, data, config, params.get("repuser") or "postgres")


def installation(node: MachineFacts, pg_ctl: str, data: str, config: str) -> Iterator[Unmet]:
    """Require the program *pg_ctl*, a database in *data*, and its *config*."""
    if not node.program(pg_ctl):
        servers = {"red_hat": "postgresql-server", "suse": "postgresql-server"}
        fix = needs.install(node, "postgresql", **servers)
        yield Unmet(f"{pg_ctl} is not installed", fix, lacks=(needs.PATH, pg_ctl))
    if not node.kind(f"{data}/PG_VERSION"):
        text = f"{data} does not contain a database; clone the primary with pg_basebackup"
        yield Unmet(text, lacks=(needs.PATH, data))
    else:
        yield from needs.path(node, config, "file")


def replication_settings(
    node: MachineFacts, data: str, config: str, user: str, *, has_vip: bool = False
) -> Iterator[Unmet]:
    """Require that replicas can connect as *user*. A virtual IP needs a wildcard listen address."""
    addresses = read_setting(node, config, "listen_addresses", f"{data}/postgresql.auto.conf")
    if has_vip:
        is_reachable = bool(re.search(r"\*|0\.0\.0\.0|::(?!\w)", addresses))
    else:
        is_reachable = not all(map(needs.is_loopback, addresses.replace(",", " ").split()))
    if not is_reachable:
        fix = f"echo \"listen_addresses = '*'\" >>{config}"
        yield Unmet("PostgreSQL is not configured to listen on all addresses", fix, is_policy=True)
    hba_file = read_setting(node, config, "hba_file") or f"{data}/pg_hba.conf"
    if not any(map(_allows_remote_replication, node.lines(hba_file))):
        fix = f"echo 'host replication {user} samenet scram-sha-256' >>{hba_file}"
        yield Unmet(f"{hba_file} does not allow replication from other nodes", fix, is_policy=True)


def _allows_remote_replication(rule: str) -> bool:
    """Return whether a pg_hba.conf line might allow replication from another machine."""
    # The columns are TYPE DATABASE USER ADDRESS METHOD, but a line may have fewer.
    columns = rule.split() + [""] * 4
    kind, databases, _user, address = columns[:4]
    is_local = address.startswith(("127.", "::1", "localhost", "samehost"))
    is_remote = kind.startswith("host") and "replication" in databases.split(",") and not is_local
    return is_remote or kind.startswith("include")


CHECKS: Final = ServiceChecks(needs={"ocf:heartbeat:pgsql": check_settings(unmet_by_resource)})
