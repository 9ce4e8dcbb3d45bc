"""Try new settings on the running server before the cluster stores them for all servers.

`preflight.py` finds what keeps a server from starting. Other settings pass that check, and then
lock out every client or end every standby.
"""

import re
from collections.abc import Mapping
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.system.programs import run_program

from .server import LocalServer, reason_in
from .wal_commands import is_fatal

TIMEOUT_S: Final = 5
_SESSION_PARAMETERS: Final = """
SELECT lower(name) FROM pg_settings WHERE context ~ 'user|backend'
-- These name objects that may exist only in the application's database.
AND name NOT IN ('default_text_search_config', 'default_table_access_method')"""


def try_settings(server: LocalServer) -> str:
    """Return what would go wrong with the settings of this call, or an empty string."""
    changes = server.configuration.given_changes()
    if is_fatal(server, changes.get("restore_command", "")):
        return "restore_command cannot be run, so every replica would exit"
    if not changes or not server.is_open():
        return ""  # the change may repair it, and the command warns if no server is running
    try:
        names = {name for (name,) in server.sql(_SESSION_PARAMETERS)}
    except ActionFailed as failure:
        return f"the running server could not try the settings ({failure})"
    session = {name: value for name, value in changes.items() if name in names}
    error = _connect(server, session) if session else ""
    # An error that exists without this change is reported by status, and must not block it.
    is_new = error and error != _connect(server, {})
    return f"clients could no longer connect ({error})" if is_new else ""


def _connect(server: LocalServer, settings: Mapping[str, str]) -> str:
    """Return the error of a new session with *settings*, and otherwise a client's defaults."""
    options = (re.sub(r"[\s\\]", r"\\\g<0>", f"--{name}={settings[name]}") for name in settings)
    argv = [server.parameters.program("psql"), "-Xw", "--command=SHOW port", server.address()]
    try:
        result = run_program(
            argv,
            env=server.environment | {"PGOPTIONS": " ".join(options)},
            cwd="/",
            timeout_s=TIMEOUT_S,
        )
    except TimeoutError:
        return f"no response within {TIMEOUT_S} s"
    return reason_in(result.stderr).rpartition("FATAL:")[2].strip() if result.returncode else ""
