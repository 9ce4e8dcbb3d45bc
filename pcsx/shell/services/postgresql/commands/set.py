"""`postgresql set`: change server parameters on all nodes."""

from collections.abc import Iterator

from pcsx.errors import Finding
from pcsx.services.postgresql.agent.settings import encode_settings, setting_error, unquoted
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import find_database
from pcsx.shell.services.postgresql.commands.shared_config import (
    Reports,
    read_reports,
    store,
    stored_settings,
)


def register(level: CommandGroup) -> None:
    """Add this module's subcommands to the command group *level*."""
    level.verb("set", usage="[ID] NAME=VALUE...")(set_parameters)


def set_parameters(run: Run, words: list[str]) -> None:
    """Set server parameters for all nodes. An empty value removes a parameter.

    PostgreSQL validates the change on every node before it is stored. The values override
    postgresql.conf and ALTER SYSTEM. The servers reload their configuration, but are not restarted.

    \b
    Example:
        pcsx postgresql set work_mem=16MB max_connections=200
    """
    ids, pairs = args.leading_and_pairs(words)
    if len(ids) > 1 or not pairs:
        raise args.misused(run.usage)
    database = find_database(run.cib(), *ids)
    settings = stored_settings(run.cib(), database)
    errors = []
    for name, value in pairs.items():
        if value:
            settings[name.lower()] = unquoted(value)
            errors.append(setting_error(name.lower(), unquoted(value)))
        elif settings.pop(name.lower(), None) is None:
            run.note(f"{name} is not set in the cluster", subject=database.id)
    run.judge(Finding.error("parameter-value", database.id, error) for error in errors if error)

    was_logical = _is_logical(stored_settings(run.cib(), database))
    if run.is_live and _is_logical(settings) and not was_logical:
        run.judge(check_logical_slots(database.id, read_reports(run, database)))

    store(run, database, "settings", encode_settings(settings))


def _is_logical(settings: dict[str, str]) -> bool:
    return settings.get("wal_level", "").lower() == "logical"


def check_logical_slots(id: str, reports: Reports) -> Iterator[Finding]:
    """Refuse logical decoding if the servers with these *reports* cannot keep its slots."""
    if versions := [report.version for report in reports.values() if 0 < report.version < 17]:
        message = (
            f"PostgreSQL {min(versions)} loses all logical slots in a failover, after which their "
            "consumers need a new snapshot"
        )
        hint = "PostgreSQL 17 and later can keep them."
        yield Finding.error("hazard", id, message, hint=hint, force="hazard")
