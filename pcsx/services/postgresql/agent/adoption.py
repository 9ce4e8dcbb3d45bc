"""Read-only checks of an existing database before the cluster adopts it."""

import contextlib
import glob
import os
import re
from typing import Final

from pcsx.services.ocf.files import read
from pcsx.services.ocf.server_unit import describe_start_at_boot

from .configuration import ALTER_SYSTEM
from .server import LocalServer
from .settings import parse_line

RECOVERY_LEFTOVERS: Final = frozenset(
    (
        "restore_command",
        "archive_cleanup_command",
        "recovery_end_command",
        "recovery_min_apply_delay",
    )
)
"""Settings that a primary ignores, but that matter here, since every server starts as a standby.

The archive that a database was once restored from may have later timelines of another server.
"""
_MANAGERS: Final = {
    "patroni": "Run `patronictl pause --wait`, and then `systemctl disable --now patroni`",
    "repmgrd": "Stop and disable it",
    "pg_autoctl": "Stop and disable it",
}
"""The programs that would promote or restart servers, and how to get rid of each."""


def adoption_error(server: LocalServer) -> str:
    """Return what the administrator must change before the adoption, or an empty string."""
    data = server.data
    configuration = server.configuration
    if error := _unit_error(server):
        return error
    if server.is_replica():
        return (
            f"{data} contains a standby. Adopt the primary with first=NODE, or promote this "
            "standby first"
        )

    for name in ("recovery.signal", "recovery.conf", "backup_label"):
        if os.path.exists(f"{data}/{name}") and not server.postmaster():
            return (
                f"{data} contains the file {name}. Start the server and wait for recovery to finish"
            )

    lines = configuration.current_lines()
    for line in lines:
        name, value = parse_line(line.text) or ("", "")
        is_set = name in RECOVERY_LEFTOVERS and not re.fullmatch(r"(0 *[a-z]*)?", value)
        if is_set and os.path.basename(line.file) != ALTER_SYSTEM:  # the adoption disables those
            return (
                f"remove {name} from {line.origin}. If you need this setting, add it again after "
                "the database has been adopted"
            )

    if oids := sorted(server.unlogged.databases_with_gist()):
        return (
            f"the database with OID {oids[0]} has a GiST index on an unlogged table, so adopting "
            "it would empty its unlogged tables. Drop the index, or run ALTER TABLE ... SET LOGGED"
        )
    return configuration.startup_error(configuration.planned_lines())


def manager_error(server: LocalServer) -> str:
    """Return what else would control the running server, or an empty string."""
    for file in glob.glob("/proc/[0-9]*/cmdline"):
        with contextlib.suppress(OSError):  # the process has exited
            program = re.match(r"(?:[^\0]*python[\d.]*\0(?:-\w+\0)*)?([^\0: ]*)", read(file))
            name = os.path.basename(program[1]) if program else ""
            if name in _MANAGERS and not _is_in_container(os.path.dirname(file)):
                return f"{name} is still running. {_MANAGERS[name]}"
    return _unit_error(server)


def _is_in_container(process: str) -> bool:
    """Return whether the process is in a nested PID namespace, and so manages another server."""
    return bool(re.search(r"^NSpid:\t\d+\t", read(f"{process}/status"), re.M))


def _unit_error(server: LocalServer) -> str:
    if not (postmaster := server.postmaster()):
        return ""
    if unit := server.unit.find_start_at_boot(postmaster):
        return describe_start_at_boot(unit)
    return server.unit.find_error(postmaster)
