"""Run SQL on the local Galera server, with whichever login still works."""

import contextlib
import os
import pwd
import re
import shutil
from collections.abc import Mapping
from typing import Final

from pcsx.services.ocf.files import read, remove, write
from pcsx.system.programs import run_program

type ServerState = Mapping[str, str]
"""Status variables, settings and the provider's options, by name."""

_AS_AGENT: Final = """
for file in /etc/sysconfig/clustercheck /etc/default/clustercheck; do
    if [ -f $file ]; then . $file >/dev/null 2>&1; break; fi
done
export MYSQL_PWD="${OCF_RESKEY_check_passwd:-$MYSQL_PASSWORD}"
exec ${OCF_RESKEY_client_binary:-$0} --user="${OCF_RESKEY_check_user:-${MYSQL_USERNAME:-root}}" "$@"
"""
"""Logs in as the agent does, but without the password on the command line."""
_READ_STATE: Final = """
SET wsrep_sync_wait = 0;
SHOW GLOBAL STATUS WHERE variable_name LIKE 'wsrep%' OR variable_name = 'Threads_connected';
SHOW GLOBAL VARIABLES WHERE variable_name IN
    ('max_connections', 'read_only', 'wsrep_on', 'wsrep_reject_queries', 'wsrep_provider_options')
"""
_CANNOT_CONNECT: Final = "2002"
_ACCESS_DENIED: Final = ("1045", "1227", "1698", "1820", "1862", "4151")
"""The errors for a wrong password, a missing privilege, and an expired or locked account."""


class ServerDown(OSError):
    """Nothing listens on the server's socket."""


class GaleraClient:
    """A client of the server that the agent starts with *params*."""

    def __init__(self, params: Mapping[str, str], timeout_s: float) -> None:
        self._timeout_s = timeout_s
        self._socket = params.get("socket")
        self._user = params.get("user") or "mysql"

    def read_state(self) -> ServerState:
        """Return what the server reports about its replication."""
        rows = (row.partition("\t") for row in self.query(_READ_STATE).splitlines())
        state = {name: value for name, _, value in rows}
        options = (pair.partition("=") for pair in state["wsrep_provider_options"].split(";"))
        return state | {name.strip(): value.strip() for name, _, value in options}

    def query(self, sql: str, timeout_s: float = 0) -> str:
        """Return the rows of *sql*; raise `OSError` if it fails.

        If the agent's login is refused, MariaDB's own accounts for the socket are tried.
        """
        client = shutil.which("mariadb") or "mysql"
        socket = self._socket or _read_default_socket(self._timeout_s)
        logins = (
            ("root", ["/bin/sh", "-c", _AS_AGENT, client]),
            *((user, [client, "--no-defaults", f"--user={user}"]) for user in (self._user, "root")),
        )

        for user, command in logins:
            account = pwd.getpwnam(user)
            result = run_program(
                [*command, f"--socket={socket}", "--batch", "--skip-column-names"],
                stdin=sql,
                timeout_s=timeout_s or self._timeout_s,
                user=account.pw_uid,
                group=account.pw_gid,
            )
            if not result.returncode:
                return result.stdout

            # Only the number is passed on, because the text could quote a password.
            match = re.search(r"ERROR (\d+)", result.stderr)
            code = match[1] if match else "unknown"
            if code == _CANNOT_CONNECT:
                if not self._socket:
                    remove(_socket_cache())  # an upgrade of the agent may have changed its default
                raise ServerDown
            if code not in _ACCESS_DENIED:
                break
        raise OSError(f"the query failed with error {code}")


def _socket_cache() -> str:
    return f"{os.environ['PCSX_RUN_DIR']}/galera-socket"


def _read_default_socket(timeout_s: float) -> str:
    """Return the socket in the agent's metadata. Distributions patch that default."""
    if cached := read(_socket_cache()):
        return cached
    argv = (f"{os.environ['OCF_ROOT']}/resource.d/heartbeat/galera", "meta-data")
    metadata = run_program(argv, timeout_s=timeout_s)
    match = re.search(r'<parameter name="socket".*?default="([^"]+)"', metadata.stdout, re.S)
    if not match:
        raise OSError("the agent's metadata has no default for the socket")
    with contextlib.suppress(OSError):  # on a full /run, it only asks more often
        write(_socket_cache(), match[1])
    return match[1]
