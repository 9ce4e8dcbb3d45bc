"""`postgresql show`: the configuration of all nodes, and where the servers deviate from it."""

from collections.abc import Iterator
from typing import TypedDict

from pcsx.change.intent import Intent
from pcsx.services.postgresql.agent.server_report import differences
from pcsx.services.postgresql.agent.settings import quoted
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import Database, find_database, read_servers
from pcsx.shell.services.postgresql.commands.shared_config import (
    read_reports,
    stored_rules,
    stored_settings,
)
from pcsx.text.redact import masked


class _ServerState(TypedDict):
    node: str
    role: str
    reported: bool
    pending_restart: list[str]
    errors: list[str]
    differences: list[str]


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    options = {"show-secrets": "Show passwords in values and rules."}
    level.verb("show", usage="[ID]", intent=Intent.READS, options=options)(show)


def show(run: Run, words: list[str]) -> None:
    """Show the cluster's server parameters and pg_hba rules, and the state of each server.

    For each server, this shows any pending restart, any configuration error, and any parameters for
    which its configuration files differ from the primary's.

    \b
    Example:
        pcsx postgresql show
    """
    database = find_database(run.cib(), *words)
    settings = stored_settings(run.cib(), database)
    rules = stored_rules(run.cib(), database)
    if not run.flag("show-secrets"):
        # Built-in names such as password_encryption only look secret, so only the names of
        # extension parameters, which contain a dot, are checked.
        settings = {
            name: masked(name if "." in name else "", value) for name, value in settings.items()
        }
        rules = [masked("", rule) for rule in rules]

    servers = list(_servers(run, database)) if run.is_live else []
    run.give({"id": database.id, "settings": settings, "hba": rules, "servers": servers})

    sections = {
        "Parameters": [f"{name} = {quoted(value)}" for name, value in sorted(settings.items())],
        "pg_hba rules": rules,
    }
    if run.is_live:
        sections["Servers"] = [f"{server['node']}: {_summary(server)}" for server in servers]
    for title, lines in sections.items():
        run.print("\n  ".join([f"{title}:", *(lines or ["none"])]))


def _servers(run: Run, database: Database) -> Iterator[_ServerState]:
    servers = read_servers(run, database)
    reports = read_reports(run, database)
    primary = next((reports.get(server.node) for server in servers if server.is_primary), None)
    for server in servers:
        report = reports.get(server.node)
        yield {
            "node": server.node,
            "role": "primary" if server.is_primary else "replica",
            "reported": report is not None,
            "pending_restart": report.pending if report else [],
            "errors": report.errors if report else [],
            "differences": differences(primary, report) if primary and report else [],
        }


def _summary(server: _ServerState) -> str:
    parts = [server["role"], *server["errors"]]
    if not server["reported"]:
        parts.append("has not reported its configuration")
    if server["pending_restart"]:
        parts.append(f"pending restart for {', '.join(server['pending_restart'])}")
    if server["differences"]:
        parts.append(
            "its configuration files and the primary's have different values for "
            f"{', '.join(server['differences'])}"
        )
    return "; ".join(parts)
