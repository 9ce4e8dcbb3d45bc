"""Start a standby, and find out why it accepts no connections or has exited.

SQL cannot tell, and the log may be anywhere and in any format. So this relies on pg_control, on
the server's own files, and on what the server does.
"""

import contextlib
import os
from typing import Final

from pcsx.services.ocf.call import ActionFailed, as_caller
from pcsx.services.ocf.files import read, remove, write
from pcsx.system.polling import wait_until

from .evidence import DataEvidence
from .health import age_of, check_disks
from .rules import DatabaseRecord
from .server import LAUNCHED, NOT_STREAMING, OPEN_S, LocalServer
from .settings import format_file
from .wal_commands import is_fatal, is_in_archive

CONNECT_S: Final = 2
"""How long a standby that has no WAL left can take to connect to a new source."""
IDLE_MONITORS_MAX: Final = 8
"""A standby that needs WAL and does not stream during this many monitors is at a dead end."""
EXITED: Final = "exited"
"""The marker of a standby that has exited unasked, and has not caught up since."""
_PROBE: Final = {
    "primary_conninfo": "host=/proc/self/cwd port=1",  # the path of a socket must be short
    "wal_retrieve_retry_interval": "200ms",
}


class StandbyRecovery:
    """The recovery of this node's standby."""

    def __init__(self, server: LocalServer) -> None:
        self._server = server

    def start(self, record: DatabaseRecord | None) -> None:
        """Start the server. If it can, it follows the archive up to the recorded timeline."""
        server = self._server
        # A former primary may have written pages past the fork, which PostgreSQL would not notice.
        is_replica = server.is_replica() and not DataEvidence(server).was_primary()
        if record is not None and is_replica and is_in_archive(server, record.timeline):
            with contextlib.suppress(ActionFailed):  # it has diverged from that timeline
                return server.start(OPEN_S, timeline_max=record.timeline)
        return server.start(OPEN_S)

    def has_read_all_wal(self) -> bool:
        """Return whether the running standby has replayed all WAL in `pg_wal` and in the archive.

        Only then does it connect to its source, which for a moment is a socket of the agent.
        """
        with as_caller():  # imported late, because it would slow every monitor
            import select
            import socket

        server = self._server
        if not server.postmaster() or age_of(server.parameters.options_file) < OPEN_S:
            return False
        settings = read(server.settings)
        directory = os.open(server.data, os.O_RDONLY)
        remove(path := f"/proc/self/fd/{directory}/.s.PGSQL.1")
        try:
            with socket.socket(socket.AF_UNIX) as listener:
                listener.bind(path)
                listener.listen()
                write(server.settings, settings + format_file(_PROBE))
                server.reload()
                return bool(select.select([listener], [], [], CONNECT_S)[0])
        except OSError:  # a full disk must not fail a monitor, which would restart the replay
            return False
        finally:
            if read(server.settings) != settings:
                write(server.settings, settings)
                server.reload()
            remove(path)
            os.close(directory)

    def is_waiting_for_snapshot(self) -> bool:
        """Return whether a standby has replayed all of its WAL, and still refuses connections.

        If a transaction had over 64 subtransactions at the last checkpoint, PostgreSQL opens a
        standby only after that transaction has ended, which needs WAL from a primary.
        """
        server = self._server
        # A base backup that lacks some of its WAL does not open either, and is not consistent.
        if server.readable_control().get("Backup start location") != "0/0":
            return False
        return self.has_read_all_wal() and not server.is_open()

    def is_at_dead_end(self, timeline: int, *, is_streaming: bool) -> bool:
        """Return whether a standby that is not open cannot get the WAL that it needs.

        Each monitor calls this while the primary is running on *timeline*.
        """
        server = self._server
        if not server.postmaster():
            return False
        counted_on, _, count = read(f"{server.state_dir}/{NOT_STREAMING}").partition(" ")
        monitors = int(count) if counted_on == str(timeline) and count.isdecimal() else 0
        # A standby that is still replaying does not stream either, and a copy would not help it.
        if is_streaming or (monitors in (0, IDLE_MONITORS_MAX) and not self.has_read_all_wal()):
            server.unmark(NOT_STREAMING)
            return False
        with contextlib.suppress(OSError):
            server.mark(NOT_STREAMING, f"{timeline} {monitors + 1}")
        return monitors >= IDLE_MONITORS_MAX

    def has_replay_failed(self, *, is_starting: bool) -> bool:
        """Return whether the standby has exited because it cannot replay its WAL."""
        server = self._server
        wait_until(lambda: not server.postmaster(), 2 if is_starting else 0)
        # A postmaster writes its options once it has its configuration, memory and ports. One that
        # was killed leaves its PID file behind.
        launch = read(f"{server.state_dir}/{LAUNCHED}")
        if launch == server.options_stamp() or os.path.exists(f"{server.data}/postmaster.pid"):
            return False
        if not is_starting:
            if server.readable_control().get("Database cluster state") == "shut down in recovery":
                return False
            # One exit may have been an immediate shutdown. Corrupt data causes another.
            earlier = read(f"{server.state_dir}/{EXITED}")
            server.mark(EXITED, server.options_stamp())
            if earlier in ("", server.options_stamp()):
                return False
        # A new copy would fail in the same way.
        restore_command = server.configuration.values().get("restore_command", "")
        is_misconfigured = bool(server.configuration.errors) or is_fatal(server, restore_command)
        return not is_misconfigured and not check_disks(server)
