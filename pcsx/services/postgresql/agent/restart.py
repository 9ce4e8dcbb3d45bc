"""Restart the server in its current role, so that the cluster sees no failure and moves nothing."""

import contextlib
from typing import Final

from pcsx.services.ocf.call import ActionFailed, get_parameter
from pcsx.services.ocf.files import read
from pcsx.system.polling import wait_until

from .server import FALLBACK, OPEN_S, LocalServer
from .settings import STANDBY_LIMITS
from .startup import recorded_limits
from .switchover import prepare_shutdown, shut_down_for_switchover

RECONNECT_S: Final = 15
"""How long to wait for replication to resume after a restart."""
_DONE: Final = "restarted"
_CAUGHT_UP: Final = (
    "SELECT count(*) FROM pg_stat_replication JOIN pg_replication_slots ON pid = active_pid "
    "WHERE slot_name LIKE 'pcsx\\_%' AND state = 'streaming' AND replay_lsn >= '{}'"
)
_IS_STREAMING: Final = "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'"


class InPlaceRestart:
    """A restart that `pcsx postgresql restart` requests by setting `restart` to `NODE:TOKEN`."""

    def __init__(self, server: LocalServer) -> None:
        self._server = server

    def last_request(self) -> str:
        """Return the last request that this node has accepted."""
        return read(f"{self._server.state_dir}/{_DONE}")

    def take_request(self) -> bool:
        """Return whether this node has a new request, and mark it as accepted."""
        order = get_parameter("restart")
        if order.rpartition(":")[0] != self._server.parameters.node or order == self.last_request():
            return False
        self._server.mark(_DONE, order)
        return True

    def run(self) -> None:
        """Restart the server, and wait until it replicates again."""
        server = self._server
        step_s = server.parameters.timeout_s / 6  # four steps, and a margin for the caller
        if not server.has_own_options():
            raise ActionFailed("the server was not started by the cluster")

        is_primary = not server.is_replica()
        replication_query = _CAUGHT_UP.format("0/0") if is_primary else _IS_STREAMING
        replication_before = server.sql(replication_query)

        with contextlib.suppress(ActionFailed):  # the server is restarted in any case
            prepare_shutdown(server, step_s)
        if is_primary:
            # so that a slow archiver adds no downtime
            shut_down_for_switchover(server, step_s / 2)
        server.stop(step_s)

        # The role and the synchronous standbys stay in the files, so the record stays valid.
        server.start(step_s, as_primary=is_primary)

        if is_primary and server.is_open():
            # Replicas can lower their limits only after they have replayed the primary's new ones.
            replication_query = _CAUGHT_UP.format(
                server.sql("SELECT pg_current_wal_flush_lsn()")[0][0]
            )
        if replication_before:
            seconds = min(step_s, RECONNECT_S)
            wait_until(
                lambda: server.is_open() and server.sql(replication_query) == replication_before,
                seconds,
            )

    def has_raised_limits(self) -> bool:
        """Return whether the server was started with higher limits than its configuration has."""
        options = read(self._server.parameters.options_file)
        is_raised = any(f"--{name}=" in options for name in STANDBY_LIMITS)
        return is_raised and not self._server.is_marked(FALLBACK)

    def repair_paused_replica(self) -> None:
        """Restart a replica whose replay is paused because the primary has raised a limit.

        It cannot resume, and a promotion would shut it down. The start raises the limit.
        """
        server = self._server
        if not server.is_replica() or not server.is_open():
            return
        names = ", ".join(f"current_setting('{name}')" for name in STANDBY_LIMITS)
        paused = server.sql(f"SELECT {names} WHERE pg_is_wal_replay_paused()")
        needed = recorded_limits(server.control()).values() if paused else ()
        if paused and any(int(own) < limit for own, limit in zip(paused[0], needed, strict=True)):
            server.stop(OPEN_S)
            server.start(OPEN_S)
