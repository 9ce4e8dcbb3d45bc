"""Run the administrator's `archive_command` and `restore_command` as PostgreSQL does."""

import contextlib
import os
import re
import signal
import subprocess
from typing import Final

from pcsx.services.ocf.files import read, remove

from .server import LocalServer

LOOKUP_S: Final = 10
"""How long an action waits for the archive to answer whether it has a file."""
TIMED_OUT: Final = 124
"""The status of a command that did not finish in time, as from `timeout`."""
_UNCHECKED: Final = "timeline-unchecked"
"""The marker with a timeline about which the archive could not be asked."""
_STRAY_TIMELINES_MAX: Final = 100
_FATAL_STATUS_MIN: Final = 126
"""If `restore_command` exits with such a status, as for an unknown program, the server exits."""


def run_command(
    server: LocalServer, command: str, name: str, path: str, seconds: float | None = None
) -> int:
    """Run *command* for the WAL file *name* at *path*; return its exit status."""
    values = {"%p": path, "%f": name, "%r": "0" * 24, "%%": "%"}
    line = re.sub("%[pfr%]", lambda match: values[match[0]], command)
    environment = {key: value for key, value in server.environment.items() if key[:2] != "PG"}
    with subprocess.Popen(
        line,
        shell=True,
        cwd=server.data,
        env=environment,
        start_new_session=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    ) as process:
        with contextlib.suppress(subprocess.TimeoutExpired):
            return process.wait(seconds)
        os.killpg(process.pid, signal.SIGKILL)
    return TIMED_OUT


def _fetch_history(server: LocalServer, command: str, timeline: int) -> tuple[int, str]:
    remove(path := f"{server.state_dir}/fetched-history-{os.getpid()}")
    try:
        return run_command(server, command, f"{timeline:08X}.history", path, LOOKUP_S), read(path)
    finally:
        remove(path)


def is_in_archive(server: LocalServer, timeline: int) -> bool | None:
    """Return whether `restore_command` finds the history file of *timeline*; None if unknown."""
    if not (command := server.configuration.values().get("restore_command")):
        return False
    status, history = _fetch_history(server, command, timeline)
    return (status == 0 and bool(history)) if 0 <= status < TIMED_OUT else None


def find_unused_timeline(server: LocalServer, first: int) -> int:
    """Return the first timeline from *first* on that the archive does not know.

    The history file of any other could not be archived, and would block the archiver.
    """
    timeline = first
    with contextlib.suppress(OSError):  # an I/O error or archive timeout must not fail a promotion
        for timeline in range(first, first + _STRAY_TIMELINES_MAX):
            if (is_used := is_in_archive(server, timeline)) is None:
                break
            if not is_used:
                return timeline
    with contextlib.suppress(OSError):
        server.mark(_UNCHECKED, f"{timeline:08X}")
    return timeline


def check_timeline(server: LocalServer) -> list[str]:
    """Warn about a timeline that was chosen without the archive, until the archive accepts it."""
    name = f"{read(f'{server.state_dir}/{_UNCHECKED}')}.history"
    if not os.path.exists(f"{server.data}/pg_wal/archive_status/{name}.ready"):
        return []
    return [f"the archive did not answer at the promotion, and may already have another {name}"]


def is_fatal(server: LocalServer, restore_command: str) -> bool:
    """Return whether a standby would exit because of *restore_command*."""
    if "%" in re.sub("%[pfr%]", "", restore_command) and server.parameters.version >= 16:
        return True  # an unknown placeholder
    status = _fetch_history(server, restore_command, 2)[0] if restore_command else 0
    return not 0 <= status < _FATAL_STATUS_MIN
