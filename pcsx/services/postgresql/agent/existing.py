"""Ask a database that is to be adopted what would change, and what would go wrong."""

import os
import re
from collections.abc import Iterator, Mapping
from typing import Final

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read
from pcsx.services.ocf.handover import ExistingServer, no_server
from pcsx.services.ocf.tls import wants_tls

from .access import ACCESS_QUERY, judge_access
from .adoption import RECOVERY_LEFTOVERS, manager_error
from .own_files import read_system
from .parameters import ROLE
from .server import LocalServer
from .settings import RESERVED, STANDBY_LIMITS, has_wildcard, is_on, limit_in, parse_file

_RUNNING_VALUES: Final = (
    "SELECT lower(name), source, setting, current_setting(name) FROM pg_settings"
)
_SENDERS: Final = "SELECT pid FROM pg_stat_replication"
_BACKUP_SENDERS: Final = 2
_SLOTS: Final = """
SELECT slot_name, slot_type, to_jsonb(slot) ->> 'failover' FROM pg_replication_slots AS slot
WHERE NOT temporary AND slot_name NOT LIKE 'pcsx\\_%' ORDER BY 1"""
_PENDING: Final = """
SELECT DISTINCT lower(file.name) FROM pg_file_settings AS file
JOIN pg_settings AS running ON lower(running.name) = lower(file.name)
WHERE error IS NOT NULL AND context = 'postmaster' AND source <> 'command line' ORDER BY 1"""
"""Unlike `pending_restart`, this also finds what was edited after the last reload."""
_REPLICATION: Final = ("primary_conninfo", "primary_slot_name", "synchronous_standby_names")
"""Their values are not shown, because the first may contain a password."""
_TOOL_VARIABLES: Final = r"(?:^|\0)((?:AWS_|AZURE_|GOOGLE_|WAL[EG]_|PGBACKREST_|LD_|KRB5)\w*)="


def describe_existing(server: LocalServer, peer_count: int = 0) -> ExistingServer:
    """Return what the data directory and its server are. `validate-all` checks the files."""
    report = no_server()
    files = parse_file("\n".join(line.text for line in server.configuration.current_lines()))
    if not server.has_data() or (server.is_replica() and server.was_managed()):
        _open_virtual_ip(files, report)  # this node keeps its own files, and can become the primary
        if report["settings"]:
            report["changes"].append(f"listen_addresses: {files['listen_addresses']} -> *")
        return report

    report["role"] = "replica" if server.is_replica() else "primary"
    report["is_running"] = bool(server.postmaster())
    report["identity"] = read_system(server.data).hex()

    before = dict(files)
    if report["is_running"]:
        if error := manager_error(server):
            report["errors"].append(error)
        elif unit := server.unit.of_process(server.postmaster()):
            report["changes"].append(f"{unit} is stopped, and the cluster starts the server")
            report["leftovers"] += server.unit.describe_dependents(unit)
        try:
            before |= _ask_running_server(server, files, report)
        except ActionFailed as error:
            report["errors"].append(str(error))
            return report
        if not server.is_replica():
            report["leftovers"] += _check_senders(server, before | files, peer_count)

    _open_virtual_ip(files, report)
    report["changes"] += _list_changes(server, before, files | report["settings"])
    return report


def _ask_running_server(
    server: LocalServer, files: Mapping[str, str], report: ExistingServer
) -> dict[str, str]:
    """Add to *report*, and return the running values. Raise if the agent could not manage it."""
    _check_programs(server)

    try:
        # Only a superuser can read these, and the agent needs replication sessions too.
        rows = [row for row in server.sql(_RUNNING_VALUES) if len(row) == 4]
        replication = f"{server.connection()} replication=database"
        server.run("psql", "-Xw", "--command=SELECT FROM pg_authid", replication)
    except ActionFailed as error:
        name = server.parameters.account.pw_name
        raise ActionFailed(
            f"the agent cannot log in as the superuser {name} through the local socket ({error}). "
            f"That role must exist, and pg_hba.conf must begin with: local postgres {name} peer"
        ) from None

    running = {name: value for name, source, _, value in rows if source != "client"}
    config = running["config_file"]
    if os.path.realpath(config) != os.path.realpath(server.parameters.config):
        raise ActionFailed(f"the server uses another configuration file; add config={config}")
    if not get_parameter("port") and running["port"] != server.parameters.port:
        raise ActionFailed(f"the server uses another port; add port={running['port']}")

    # The adoption restarts the server from its files, without its command line.
    for name, source, raw, value in rows:
        is_in_file = files.get(name) in (raw, value)
        if source == "command line" and name not in RESERVED and not is_in_file:
            report["settings"][name] = value
            report["changes"].append(f"{name}: from the command line into the cluster's settings")
    for (name,) in server.sql(_PENDING):
        if name in files and name not in (*RESERVED, "listen_addresses"):
            values = f"{running.get(name) or 'none'} -> {files[name] or 'none'}"
            report["changes"].append(f"{name}: {values}, which was waiting for a restart")

    report["leftovers"] += _list_leftovers(server, running)
    configured = {**files, **report["settings"]}
    report["errors"] += _check_way_back(server, running, configured)
    if (lockout := judge_access(server.sql(ACCESS_QUERY)[0], configured)).text:
        text = f"{lockout.text}; if that is intended, add ignore_databases="
        if lockout.is_total:
            report["errors"].append(text)
        else:
            report["leftovers"].append(text)
    return running


def _check_programs(server: LocalServer) -> None:
    program = os.path.realpath(f"/proc/{server.postmaster()}/exe").removesuffix(" (deleted)")
    try:
        is_same = os.path.realpath(server.parameters.program("postgres")) == program
    except ActionFailed:
        is_same = False
    if not is_same:
        raise ActionFailed(f"the server runs {program}; add bindir={os.path.dirname(program)}")


def _open_virtual_ip(files: Mapping[str, str], report: ExistingServer) -> None:
    # The virtual IP itself is not enough, because a server starts before its node has the address.
    addresses = {**files, **report["settings"]}.get("listen_addresses", "*")
    if not has_wildcard(addresses, get_parameter("ip")):
        report["settings"]["listen_addresses"] = "*"


def _check_way_back(
    server: LocalServer, running: Mapping[str, str], configured: Mapping[str, str]
) -> Iterator[str]:
    """Yield why a standby would not follow the restarted primary, which can block all commits."""
    if server.is_replica():
        if running["recovery_target_timeline"] != "latest":
            yield (
                "the standby would not follow the adopted primary. Restart it with "
                "recovery_target_timeline = 'latest'"
            )
        if server.sql("SELECT pg_is_wal_replay_paused()") == [["t"]]:
            yield "WAL replay is paused. See the standby's log, and resume or restart it"
        return
    raised = [name for name in STANDBY_LIMITS if limit_in(configured, name) > int(running[name])]
    if raised and (running["synchronous_standby_names"] or server.sql(_SENDERS)):
        yield (
            f"the adoption's restart would raise {', '.join(raised)}, which halts each standby "
            "that has less. Restart the standbys with the new value first, and then this server"
        )


def _check_senders(
    server: LocalServer, configured: Mapping[str, str], peer_count: int
) -> Iterator[str]:
    """Warn if a replica on each other node would leave no walsenders for `pg_basebackup`."""
    consumer_count = sum(kind == "logical" for _, kind, _ in server.sql(_SLOTS))
    needed = peer_count + consumer_count + _BACKUP_SENDERS
    if (limit := limit_in(configured, "max_wal_senders")) < needed:
        yield (
            f"max_wal_senders is {limit}, but the replicas, the logical slots and a base backup "
            f"need {needed}. Raise it with pcsx postgresql set"
        )


def _list_changes(
    server: LocalServer, before: Mapping[str, str], configured: Mapping[str, str]
) -> Iterator[str]:
    defaults, enforced = server.split_settings(server.format_settings())
    after = {name: configured.get(name, value) for name, value in defaults.items()} | enforced
    # Skip what the files set and the agent keeps. PostgreSQL spells a running value in its own
    # way, so it would seem to change.
    kept = {*configured} - {"listen_addresses", *enforced}
    if not server.is_replica():
        after |= {name: "" for name in RECOVERY_LEFTOVERS if name in configured}
        kept -= RECOVERY_LEFTOVERS
    for name in sorted(after.keys() - kept - {"data_directory"}):
        if name in (*_REPLICATION, *RECOVERY_LEFTOVERS):
            if before.get(name) or name == "synchronous_standby_names":
                yield f"{name}: {'set by the cluster' if name in _REPLICATION else 'disabled'}"
        elif before.get(name, "") != after[name]:
            yield f"{name}: {before.get(name) or 'default'} -> {after[name] or 'default'}"
    if wants_tls() and not is_on(configured.get("ssl", "")):
        yield "ssl: off -> on, unless you specify encryption=none"
    if not server.is_replica():
        yield f"the role {ROLE} is created"


def _list_leftovers(server: LocalServer, running: Mapping[str, str]) -> Iterator[str]:
    for name, kind, failover in server.sql(_SLOTS):
        if kind == "logical" and failover != "true":
            yield (
                f"the logical slot {name} stays, but a failover drops it, and a switchover needs "
                "--force for that reason"
            )
        else:
            yield (
                f"the {kind} slot {name} stays. Once nothing uses it, run SELECT "
                f"pg_drop_replication_slot('{name}')"
            )

    loaded_s = float(server.sql("SELECT extract(epoch FROM pg_conf_load_time())")[0][0])
    files = {line.file for line in server.configuration.current_lines()}
    for file in sorted(filter(os.path.exists, files)):
        if os.path.getmtime(file) > loaded_s:
            yield f"{file} was edited after the last reload, and the restart applies that too"
    if names := re.findall(_TOOL_VARIABLES, read(f"/proc/{server.postmaster()}/environ")):
        yield f"the server will lose the environment variables {', '.join(sorted(names))}"
    for library in re.findall("repmgr|pgautofailover", running["shared_preload_libraries"]):
        yield f"shared_preload_libraries still loads {library}"
    for name in sorted(RECOVERY_LEFTOVERS):
        if server.is_replica() and running[name] not in ("", "0"):
            yield f"{name} stays in effect on this standby"
