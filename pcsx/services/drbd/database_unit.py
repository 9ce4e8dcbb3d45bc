"""Inspect a database that a systemd unit runs on a DRBD mirror.

This finds its data directory, builds its health check, and yields an `Unmet` for each requirement
that a node does not meet.
"""

import re
from collections.abc import Iterator, Sequence
from posixpath import basename, join
from typing import Final, NamedTuple

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet

_DEBIAN_POSTGRESQL: Final = re.compile(r"postgresql@([\d.]+)-(.+)")
"""The unit of one of Debian's PostgreSQL servers, with its version and its name."""
_PING_PROGRAMS: Final = {"mariadb": "mariadb-admin", "mysql": "mysqladmin", "mysqld": "mysqladmin"}
"""The client program that pings the server, by unit."""
_LINKS: Final = ("pg_wal", "pg_tblspc/*")
"""What may lead from PostgreSQL's data directory to another disk."""
_CHECK_TIMING: Final = "interval=5s timeout=10s misses=6 start=30min"
"""Generous, since DRBD blocks writes while it fences the peer, and crash recovery can be slow."""


class UnitData(NamedTuple):
    """A unit's data *directory* ("" if unknown) and the *user* who owns it.

    *setting* is the shell command that configures another directory, with `{}` as the placeholder.
    """

    directory: str
    user: str
    setting: str = ""


def find_unit_data(node: MachineFacts, unit: str) -> UnitData:
    """Return where *unit* stores its data, according to its own configuration."""
    if server := _DEBIAN_POSTGRESQL.fullmatch(unit):
        setting = f"pg_conftool {server[1]} {server[2]} set data_directory {{}}"
        return UnitData(postgresql_setting(node, unit, "data_directory"), "postgres", setting)
    if unit in _PING_PROGRAMS:
        datadirs = re.findall("^--datadir=(.+)", node.output("mysql-options"), re.MULTILINE)
        folder = next(iter(node.paths("/etc/mysql/*.conf.d")), "/etc/my.cnf.d")
        setting = f"printf '[mysqld]\\ndatadir={{}}\\n' >{folder}/zz-mirror.cnf"
        return UnitData(datadirs[-1] if datadirs else "/var/lib/mysql", "mysql", setting)
    properties = node.unit_properties("unit-places", unit)
    pgdata = re.findall(r"\bPGDATA=(\S+)", properties.get("Environment", ""))
    state_directories = [
        join("/var/lib", name) for name in properties.get("StateDirectory", "").split()
    ]
    return UnitData(next(iter(pgdata + state_directories), ""), properties.get("User", ""))


def postgresql_setting(node: MachineFacts, unit: str, name: str) -> str:
    """Return a setting of the Debian server that *unit* runs; "" if either does not exist."""
    if not (server := _DEBIAN_POSTGRESQL.fullmatch(unit)):
        return ""
    folder = f"/etc/postgresql/{server[1]}/{server[2]}"
    files = (f"{folder}/postgresql.conf", f"{folder}/conf.d/*.conf")
    return ["", *(value for file in files for value in node.settings(file, name))][-1]


def build_health_check(unit: str, host: str, port: str) -> str:
    """Return a health check for the database, or "" for an unknown *unit* without a *port*.

    A server without a known client is checked at *host*.
    """
    if server := _DEBIAN_POSTGRESQL.fullmatch(unit):
        # The server would log an error for each attempt by root.
        user = "setpriv --reuid=postgres --regid=postgres --clear-groups"
        program = f"/usr/lib/postgresql/{server[1]}/bin/pg_isready"
        return f"{_CHECK_TIMING} -- {user} {program} --timeout=0 --port={port or 5432}"
    if unit in _PING_PROGRAMS and not port:
        return f"{_CHECK_TIMING} -- {_PING_PROGRAMS[unit]} ping"
    return f"tcp://{host}:{port} {_CHECK_TIMING}" if port else ""


def unmet_by(node: MachineFacts, unit: str, directory: str) -> Iterator[Unmet]:
    """Require that *unit* runs the server, only the cluster starts it, and its data is in
    *directory*.
    """
    state = node.unit(unit)
    if not state.exists:
        yield Unmet(f"the unit {unit} is not installed")
        return

    debian_server = _DEBIAN_POSTGRESQL.fullmatch(unit)
    data = find_unit_data(node, unit)
    if state.is_umbrella or (debian_server and not data.directory):
        files = node.paths("/etc/postgresql/*/*/postgresql.conf") if "postgresql" in unit else []
        servers = [f"unit=postgresql@{'-'.join(file.split('/')[3:5])}" for file in files]
        suggestion = " or ".join(servers) or "the unit that runs the server"
        yield Unmet(
            f"the unit {unit} does not run the server, so a failure would go unnoticed; specify "
            f"{suggestion}"
        )
        return

    yield from needs.left_to_cluster(node, *(["postgresql"] if debian_server else []), unit)
    if unit in _PING_PROGRAMS:
        for name in ("my_print_defaults", _PING_PROGRAMS[unit]):
            yield from needs.program(node, name, "")

    if not data.directory:
        text = f"the data directory of {unit} is unknown; make sure that it is in {directory}"
        yield Unmet(text, is_risk=True)
    else:
        yield from _data_on_mirror(node, unit, data, [directory])

    if debian_server and postgresql_setting(node, unit, "listen_addresses") in ("", "localhost"):
        fix = f"pg_conftool {debian_server[1]} {debian_server[2]} set listen_addresses '*'"
        yield Unmet(f"{unit} does not accept connections from other machines", fix, is_risk=True)


def unmet_on_mirror(node: MachineFacts, unit: str, mounts: Sequence[str]) -> Iterator[Unmet]:
    """Require that a known database stores its data under one of the *mounts* that move with it."""
    is_known = _DEBIAN_POSTGRESQL.fullmatch(unit) or (
        unit in _PING_PROGRAMS and node.program("my_print_defaults")
    )
    if is_known and mounts and (data := find_unit_data(node, unit)).directory:
        yield from _data_on_mirror(node, unit, data, mounts)


def _data_on_mirror(
    node: MachineFacts, unit: str, data: UnitData, mounts: Sequence[str]
) -> Iterator[Unmet]:
    """Require *data* to be under one of *mounts*, or a failover would start with stale data."""

    def is_mirrored(path: str) -> bool:
        return any(needs.is_within(node.real_path(path), node.real_path(mount)) for mount in mounts)

    if is_mirrored(data.directory):
        # These are visible only on the active node, where the mirror is mounted.
        links = (path for name in _LINKS for path in node.paths(join(data.directory, name)))
        for target in (node.real_path(link) for link in links if not is_mirrored(link)):
            text = (
                f"{unit} stores part of its data in {target}, which is not on the DRBD device, so "
                "that data will be missing after a failover"
            )
            yield Unmet(text, is_risk=True)
    else:
        target = join(mounts[0], basename(data.directory.rstrip("/")))
        link = f"mv {data.directory} {data.directory}.old && ln -s {{}} {data.directory}"
        yield Unmet(
            f"{unit} stores its data in {data.directory}, which is not on the DRBD device; it "
            f"must use {target} (the DRBD page of the manual shows how to move the data once)",
            (data.setting or link).replace("{}", target),
            is_policy=True,
        )
