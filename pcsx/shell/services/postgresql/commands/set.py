"""`postgresql set`: change server parameters on all nodes."""

from __future__ import annotations

from pcsx.errors import Finding
from pcsx.services.postgresql.agent.settings import encode_settings, setting_error, unquoted
from pcsx.shell.core import args
from pcsx.shell.core.run import Run
from pcsx.shell.core.words import CommandGroup
from pcsx.shell.services.postgresql.commands.database import find_database
from pcsx.shell.services.postgresql.commands.shared_config import store, stored_settings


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
    store(run, database, "settings", encode_settings(settings))
