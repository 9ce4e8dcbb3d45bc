"""Keep the administrator's `restore_command` and `recovery_end_command` from failing a promotion.

PostgreSQL runs both while it promotes. It waits for them without a limit, and exits if one is not
found or is killed.
"""

import contextlib
import re
import subprocess
import time
from collections.abc import Iterator
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read
from pcsx.system.polling import wait_until

from .server import OPEN_S, LocalServer

RESTORE_S: Final = 10
"""How long a promotion waits for `restore_command` while replay does not advance."""
EXIT_S: Final = 3
"""How long the postmaster may take to exit after it has ended its sessions."""


@contextlib.contextmanager
def tolerating_exit(server: LocalServer) -> Iterator[None]:
    """Ignore a statement that fails because the server exits. `RestoreWatch` then restarts it."""
    try:
        yield
    except ActionFailed:
        if not wait_until(lambda: not server.postmaster(), EXIT_S):
            raise


class RestoreWatch:
    """Restarts a standby without its `restore_command` if that holds up its promotion."""

    def __init__(self, server: LocalServer) -> None:
        self._server = server
        self._replayed = ""
        self._since_s = time.monotonic()
        self._is_disabled = False

    def restart_if_stuck(self) -> bool:
        """Return whether the server was restarted. That cancels a requested promotion."""
        server = self._server
        now_s = time.monotonic()
        if self._is_disabled or (server.postmaster() and now_s < self._since_s + 1):
            return False
        if server.postmaster():
            with tolerating_exit(server):
                if not self._is_stuck(now_s):
                    return False
        elif not server.configuration.values().get("restore_command"):
            return False
        self._is_disabled = True
        server.stop(OPEN_S)
        server.start(server.parameters.timeout_s / 4, pinned={"restore_command": ""})
        return True

    def _is_stuck(self, now_s: float) -> bool:
        if self._server.startup_wait() != "RestoreCommand":
            return False
        # The archive may have commits that no server has, so any progress is worth the wait.
        replayed = self._server.sql("SELECT pg_last_wal_replay_lsn()")[0][0]
        if replayed != self._replayed:
            self._replayed = replayed
            self._since_s = now_s
        return now_s >= self._since_s + RESTORE_S


@contextlib.contextmanager
def deferred_recovery_end(server: LocalServer) -> Iterator[None]:
    """Run the administrator's `recovery_end_command` in the background, after the promotion."""
    command = server.configuration.values().get("recovery_end_command", "")
    # A server that release 0.4 has started runs the command itself.
    if not command or "--recovery_end_command=" not in read(server.parameters.options_file):
        yield
        return

    values = {"%r": server.control()["Latest checkpoint's REDO WAL file"], "%%": "%"}
    line = re.sub("%[r%]", lambda match: values[match[0]], command)
    environment = {key: value for key, value in server.environment.items() if key[:2] != "PG"}

    yield

    with contextlib.suppress(OSError), open(f"{server.state_dir}/recovery-end.log", "w") as log:
        subprocess.Popen(
            line,
            shell=True,
            cwd=server.data,
            env=environment,
            start_new_session=True,
            stdin=subprocess.DEVNULL,
            stdout=log,
            stderr=log,
        )
