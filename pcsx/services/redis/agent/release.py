"""Make the server an ordinary one again when it leaves the cluster, under its systemd unit.

A running process cannot join a unit, so the server is restarted. It is read-only from before its
data is saved until the new process is seen to have that data. Each step can be repeated.
"""

import contextlib
import os

from pcsx.services.ocf.call import ActionFailed, as_caller, get_parameter
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.ocf.handover import ReleasedServer
from pcsx.services.redis.adapter import describe_error, describe_server
from pcsx.system.polling import wait_until

from .access import find_lockout
from .client import Info, LocalClient, NoAnswer, Rejected
from .encryption import ReplicationTls
from .history import count_keys
from .process import NOBODY, ServerProcess
from .snapshot import save_snapshot


class RedisRelease:
    """The release of the server on *node*, by an action with the timeout *timeout_s*."""

    def __init__(
        self,
        server: ServerProcess,
        client: LocalClient,
        tls: ReplicationTls,
        node: str,
        timeout_s: float,
    ) -> None:
        self._server = server
        self._client = client
        self._tls = tls
        self._primary = get_parameter("primary")
        self._is_primary = self._primary == node
        self._step_s = timeout_s / 5
        self._saved = f"{server.data}/pcsx-saved-keys-{server.port}"
        """Exists from the save to the end of the release, and holds the number of keys."""

    def check(self) -> None:
        """Raise `ActionFailed` unless the server would restart in its role without the agent."""
        server = self._server
        remove(self._saved)  # of a release that was abandoned

        try:
            info = self._client.info()
        except Rejected as error:
            raise ActionFailed(f"the server {describe_error(error, server.config).text}") from None
        if info.get("master_host") != (None if self._is_primary else self._primary):
            raise ActionFailed(f"the server does not have {self._primary} as its primary")

        # Without the agent, its next start would load the other kind of file, which is outdated.
        if (info["aof_enabled"] == "1") != server.uses_aof:
            raise ActionFailed("the server runs with another appendonly than its file has")
        if not os.access(server.config, os.W_OK):
            raise ActionFailed(f"{server.user} cannot write the server's role to {server.config}")

        # An overriding line would not last, since CONFIG REWRITE removes it from a primary's file.
        if self._is_primary and (path := server.find_included_role()):
            raise ActionFailed(
                f"the primary would restart as a replica. Remove replicaof from {path}"
            )

    def find_unit(self) -> str:
        """Return the unit that runs the server, or else the one that a release would start."""
        server = self._server
        name = os.path.basename(server.config).removesuffix(".conf")
        packaged = (
            *("redis-server", "valkey-server", "redis", "valkey"),
            *(f"{unit}-server@{name.removeprefix(f'{unit}-')}" for unit in ("redis", "valkey")),
            *(f"{unit}@{name}" for unit in ("redis", "valkey")),
        )
        units = {f"{unit}.service": server.config for unit in packaged}
        return self._current_unit() or server.unit.choose(units)

    def release(self) -> ReleasedServer:
        """Restart the server under its unit, and give it its role, also in its file."""
        server = self._server
        is_saved = os.path.exists(self._saved)
        # Its files may be old, and the replicas would copy them.
        if not server.is_running() and not is_saved:
            raise ActionFailed("the server is not running")

        fault = ""
        if not self._current_unit():
            fault = self._restart_in_unit()
        if not server.is_running():
            server.start(self._has_loaded, self._step_s, is_aof=server.uses_aof)
        self._require_data()

        server.remove_guard(
            "" if self._is_primary else f"replicaof {self._primary} {server.port}\n"
        )
        source = ("NO", "ONE") if self._is_primary else (self._primary, server.port)
        self._tls.prepare_clear_link()  # nobody would tell it the next primary's certificate
        remove(self._saved)  # first, because it is true only while the server is read-only
        self._client.call("REPLICAOF", *source)
        return ReleasedServer(unit=self._current_unit(), fault=fault)

    def verify(self) -> None:
        """Raise `ActionFailed` unless the server does the work of its role without the cluster."""
        info = self._client.info()
        if not self._is_primary:
            if info.get("master_link_status") != "up":
                raise ActionFailed("the replica is not connected to its primary")
        elif info["role"] != "master":
            raise ActionFailed("the server is a read-only replica")
        elif lockout := find_lockout(info, self._client):
            raise ActionFailed(f"the server {lockout}")
        else:
            health = describe_server(info, self._client)
            if not (health.replica or {}).get("serves"):
                raise ActionFailed(f"the server refuses writes ({health.text})")

    def _current_unit(self) -> str:
        server = self._server
        return server.unit.of_process(server.pid) if server.is_running() else ""

    def _restart_in_unit(self) -> str:
        """Return why the server stays outside its unit. It may then have been stopped."""
        server = self._server
        if not (unit := self.find_unit()):
            return ""

        # A unit that starts it with other data must not get to overwrite the replicas.
        server.guard_other_starts()
        if server.is_running() and not self._save():
            return f"its data could not be saved for a restart under {unit}"
        server.stop(self._step_s)

        server.unit.start(unit, self._has_loaded, self._step_s)
        if not self._current_unit():
            server.unit.cancel_start(unit)
            return f"{unit} did not start it; see journalctl -u {unit}"

        if self._has_loaded() and not self._can_keep_data():
            server.stop(0)  # a clean shutdown could save the wrong data
            return f"{unit} does not run it with the data in {server.data}"
        return ""

    def _save(self) -> bool:
        """Make the server read-only; return whether its files then have all of its data."""
        self._client.call("REPLICAOF", *NOBODY)
        info = self._client.info()

        if info["aof_enabled"] == "0":
            is_saved = save_snapshot(self._client, 2 * self._step_s)
        else:  # after a full synchronization, the AOF has the old data until it is rewritten
            is_saved = wait_until(lambda: _has_complete_aof(self._client.info()), self._step_s)
        if not is_saved:
            return False

        try:
            write(self._saved, str(count_keys(self._client.info())))
        except OSError:
            return False
        return True

    def _has_loaded(self) -> bool:
        with contextlib.suppress(NoAnswer, Rejected):
            return self._server.is_running() and self._client.info()["loading"] == "0"
        return False

    def _has_all_keys(self) -> bool:
        # A replica lets no key expire, not even while it loads them.
        saved = read(self._saved)
        return not saved.isdecimal() or count_keys(self._client.info()) >= int(saved)

    def _can_keep_data(self) -> bool:
        with as_caller():  # the unit's sandbox may make the directory read-only
            is_writable = os.access(f"/proc/{self._server.pid}/root{self._server.data}", os.W_OK)
        return is_writable and self._has_all_keys()

    def _require_data(self) -> None:
        if not os.path.exists(self._saved):  # it was not restarted
            return
        if not self._has_loaded():
            raise ActionFailed("the server has not loaded its data yet, and stays read-only")
        if not self._has_all_keys():
            raise ActionFailed(
                "the server has fewer keys than before its restart, and stays read-only. To "
                f"accept that, remove {self._saved}"
            )


def _has_complete_aof(info: Info) -> bool:
    is_rewriting = "1" in (info["aof_rewrite_in_progress"], info["aof_rewrite_scheduled"])
    return not is_rewriting and info["aof_last_write_status"] == "ok"
