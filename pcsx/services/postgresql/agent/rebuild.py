"""Rebuild a replica with `pg_rewind` or `pg_basebackup`, in the background, without a timeout.

Neither destroys data that might be needed. A base backup keeps the old directory. A rewind saves
the diverged WAL first, and is not done at all if that WAL may hold the only copy of acknowledged
commits (the verdict `KEEP`, see `divergence.py`).
"""

import contextlib
import glob
import os
import re
import shutil
from typing import Final, NamedTuple

from pcsx.common.health import AgentHealth, Condition, warning
from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.services.postgresql.agent.basebackup import OutOfSpace
from pcsx.system.files import sync

from .archive import WalArchive
from .basebackup import BaseBackup, timestamped_path
from .divergence import KEEP
from .evidence import DataEvidence
from .health import age_of
from .own_files import put_back, set_aside
from .peers import PeerServers
from .rules import WalPosition
from .server import OPEN_S, LocalServer
from .wal import WalPoint, format_lsn, is_segment, parse_segment, split_by_timeline

RETRY_S: Final = 20
"""The delay before a rebuild that failed is tried again."""
SHOW_FAILURE_S: Final = 120
"""How long the status shows that a requested rebuild has failed."""
STOP_TIMEOUT_S: Final = 120
_KEPT: Final = "kept"
_PRIMARY_STATES: Final = ("in production", "shutting down", "shut down")
"""The states in pg_control that a standby never leaves behind."""
_OUT_OF_SPACE: Final = "out-of-space"
"""The marker that says that the last failed rebuild lacked disk space."""
_NOT_REWOUND: Final = "not-rewound"
"""The marker that says why a base backup was taken in place of a rewind."""


class _RanAsPrimary(Exception):
    """The server to be rebuilt has meanwhile been promoted or started manually."""


class Rewind(NamedTuple):
    """A diverged server, the last point that it shares with the primary, and the verdict."""

    own: WalPosition
    common: WalPoint | None
    verdict: str

    def key(self, source: WalPosition) -> str:
        """Return a text that changes when the divergence does."""
        return f"{self.own.replay_position.text()} {source.timeline}"


class Rebuild:
    """The rebuild of this node's server: one background process, which logs progress to a file."""

    def __init__(self, server: LocalServer, peers: PeerServers) -> None:
        self._server = server
        self._peers = peers
        self._job = BackgroundJob(f"{server.state_dir}/rebuild.lock")
        self._progress = f"{server.state_dir}/rebuild"
        self._refusal = f"{server.state_dir}/rebuild-refused"
        self._evidence = DataEvidence(server)
        self._archive = WalArchive(server, peers)

    def is_running(self) -> bool:
        """Return whether a rebuild is in progress."""
        return self._job.is_running()

    def is_unfinished(self) -> bool:
        """Return whether a rebuild is running or has failed."""
        return bool(read(self._progress))

    def progress(self, default: str = "") -> AgentHealth:
        """Return the health of a running or failed rebuild; without one, the text *default*."""
        # The file has only the line, because a rebuild can outlive an upgrade or a downgrade.
        health = AgentHealth.from_line(read(self._progress) or default)
        if health.severity and self._server.is_marked(_OUT_OF_SPACE):
            return health.having(Condition.LOW_SPACE)
        return health

    def refusal(self) -> AgentHealth | None:
        """Return why a recently requested rebuild failed, or None."""
        line = read(self._refusal) if age_of(self._refusal) < SHOW_FAILURE_S else ""
        return AgentHealth.from_line(line) if line else None

    def end(self) -> None:
        """Kill the rebuild. The next one cleans up what it leaves behind."""
        if not self._job.kill(limit_s=10):
            raise ActionFailed("the rebuild process did not exit; a disk may be hung")
        remove(self._progress)

    def is_kept(self) -> bool:
        """Return whether the data directory has diverged and awaits an administrator's decision."""
        return self._server.is_marked(_KEPT)

    def kept_reason(self, rewind: Rewind, source: WalPosition) -> str:
        """Describe what the diverged WAL contains; empty if it has not been examined yet."""
        key, _, reason = read(f"{self._server.state_dir}/{_KEPT}").partition("\n")
        return reason if key == rewind.key(source) else ""

    def release(self) -> None:
        """Clear the mark of a diverged data directory."""
        self._server.unmark(_KEPT)

    def notes(self) -> list[str]:
        """Return notes for the status about what earlier rebuilds have left behind."""
        data = glob.escape(self._server.data)
        copies = glob.glob(f"{data}.old-*")
        saved = sorted(copies + glob.glob(f"{data}.wal-*"), key=age_of)
        more = f" and {len(saved) - 1} more" if len(saved) > 1 else ""
        notes = [f"previous data is saved in {saved[0]}{more}"] if saved else []
        if copies and (obstacle := read(f"{self._server.state_dir}/{_NOT_REWOUND}")):
            notes.append(f"it was copied, because it could not be rewound ({obstacle})")
        wanted = read(f"{self._server.state_dir}/waldir-missing")
        if wanted and not os.path.islink(f"{self._server.data}/pg_wal"):
            notes.append(f"pg_wal is in the data directory, because {wanted} cannot be created")
        return notes

    def begin(
        self,
        primary: str,
        source: WalPosition,
        rewind: Rewind | None = None,
        *,
        is_requested: bool = False,
    ) -> None:
        """Rebuild from *primary* in the background, unless the last attempt has just failed."""
        has_failed = bool(self.progress().severity)
        if has_failed and not is_requested and age_of(self._progress) < RETRY_S:
            return
        if is_requested:
            self._server.unmark("copied")
            remove(self._refusal)
        connection = self._peers.source(primary)
        self._server.unmark(_OUT_OF_SPACE)
        write(self._progress, f"preparing to follow {primary}")

        def work() -> None:
            try:
                self._keep_or_rebuild(primary, connection, source, rewind)
            except (ActionFailed, OSError) as error:
                if isinstance(error, OutOfSpace):
                    self._server.mark(_OUT_OF_SPACE)

                failure = f"cannot copy from {primary}: {error}"
                if not (is_requested and self._server.postmaster()):
                    write(self._progress, warning(failure).line)
                    return
                write(self._refusal, failure)  # the server keeps running with its current data
            remove(self._progress)

        self._job.start(work)

    def begin_crash_recovery(self) -> None:
        """Run crash recovery on a former primary, so that it accepts connections as a standby."""
        server = self._server
        write(self._progress, "running crash recovery to abort open transactions")

        def work() -> None:
            try:
                server.stop(STOP_TIMEOUT_S)
                # This writes a checkpoint without a promotion. If the data is an old backup, that
                # conflicts with the replicas' WAL, so treat it like a manual start.
                self._evidence.note_unordered()
                self._evidence.publish(server.system())
                remove(f"{server.data}/standby.signal")
                with contextlib.suppress(ActionFailed):  # a later monitor tries again
                    server.run_single_user(())
                server.start(OPEN_S)
            finally:
                remove(self._progress)

        self._job.start(work)

    def _keep_or_rebuild(
        self, primary: str, connection: str, source: WalPosition, rewind: Rewind | None
    ) -> None:
        try:
            if rewind is not None and rewind.verdict == KEEP:
                is_kept = self._keep(rewind, source)
                if is_kept:
                    return
            self._rebuild(primary, connection, source, rewind)
        except _RanAsPrimary:
            # Restart it as a standby, so that the next monitor can assess all of its WAL.
            self._evidence.note_unordered()
            self._evidence.publish(source.system)
            self._server.configure()
            # a failed rebuild would be retried as a base backup
            with contextlib.suppress(ActionFailed):
                self._server.start(OPEN_S)

    def _keep(self, rewind: Rewind, source: WalPosition) -> bool:
        """Keep the data unless its diverged WAL has no commits; return whether it is kept."""
        self._server.configure()  # without a source, so that its WAL stays as it is
        commits = self._count_commits(rewind)
        if commits == 0:
            return False

        if commits is None:
            reason = "WAL"
        else:
            reason = f"{commits} commit{'' if commits == 1 else 's'}"
        self._server.mark(_KEPT, f"{rewind.key(source)}\n{reason}")
        return True

    def _count_commits(self, rewind: Rewind) -> int | None:
        """Return the number of commits in the diverged WAL, or None if it cannot all be read."""
        own = rewind.own
        if rewind.common is None or own.end != own.replayed:
            return None

        commits = 0
        for timeline, start, end in split_by_timeline(rewind.common, own.position, own.forks):
            try:
                table = self._server.run(
                    "pg_waldump",
                    f"--path={self._server.data}/pg_wal",
                    f"--timeline={timeline}",
                    f"--start={format_lsn(start)}",
                    f"--end={format_lsn(end)}",
                    "--stats=record",
                )
            except ActionFailed:
                return None
            if not re.search("^Total ", table, re.M):
                return None

            # A prepared transaction is a promise to its coordinator, as a commit is to a client.
            counts = re.findall(r"^Transaction/(?:COMMIT\w*|PREPARE) +(\d+)", table, re.M)
            commits += sum(map(int, counts))
        return commits

    def _rebuild(
        self, primary: str, connection: str, source: WalPosition, rewind: Rewind | None
    ) -> None:
        server = self._server
        put_back(server)

        if rewind is not None:
            if not (obstacle := self._find_rewind_obstacle(rewind, source)):
                self._stop(connection)
                try:
                    self._rewind(primary, connection, source, rewind)
                    server.start(OPEN_S)
                    return
                except (ActionFailed, OSError) as error:
                    obstacle = str(error)
            # A base backup takes much longer, but keeps the old directory.
            server.mark(_NOT_REWOUND, obstacle)
        elif not server.is_marked("rewinding"):
            server.unmark(_NOT_REWOUND)

        # If the last base backup never accepted connections, another would only fill the disk.
        if server.has_data() and server.is_marked("copied"):
            self._stop(connection)
        else:
            self._take_base_backup(primary, connection, source)
        server.start(OPEN_S)

    def _stop(self, connection: str) -> None:
        server = self._server
        server.stop(STOP_TIMEOUT_S)
        # The verdict covers only the WAL that the monitor saw. A primary accepts commits until it
        # stops, and a rewind would erase the only copy of those.
        if self._has_run_as_primary():
            raise _RanAsPrimary
        if not server.is_blank() and not self._evidence.is_unordered():
            self._archive.adopt_unarchived()
        server.configure(source=connection, has_slot=True)

    def _has_run_as_primary(self) -> bool:
        server = self._server
        # a fresh backup has the primary's state
        if not server.has_data() or server.is_marked("copied"):
            return False
        if not server.is_replica():
            return True
        # pg_rewind would fail too, and a backup keeps the data
        with contextlib.suppress(ActionFailed):
            return server.control().get("Database cluster state") in _PRIMARY_STATES
        return False

    def _take_base_backup(self, primary: str, connection: str, source: WalPosition) -> None:
        server = self._server
        backup = BaseBackup(self._server, self._peers, self._progress)
        backup.prepare(primary)
        was_open = server.is_open()
        self._stop(connection)
        try:
            backup.take(primary, connection)
        except ActionFailed:
            if was_open:  # if the primary is lost, the failover may need this server's WAL
                server.configure()
                server.start(OPEN_S)
            raise
        self._finish(source.system)
        server.mark("copied")
        server.unmark("rewinding", "damaged")

    def _find_rewind_obstacle(self, rewind: Rewind, source: WalPosition) -> str:
        if read(f"{self._server.state_dir}/rewound") == str(source.timeline):
            return f"a rewind to timeline {source.timeline} has been tried before"
        # pg_rewind finds the fork by timeline numbers, so it does nothing if they are equal.
        shared = {rewind.own.timeline, *rewind.own.forks} & {source.timeline, *source.forks}
        if rewind.common is None or max(shared, default=0) != rewind.common.timeline:
            return "the timelines do not show where its WAL has diverged"
        return "" if self._server.has_data() else "its data is incomplete"

    def _rewind(self, primary: str, connection: str, source: WalPosition, rewind: Rewind) -> None:
        server = self._server
        write(self._progress, f"rewinding to follow {primary}")

        # Even after a synchronous failover, a client may have seen a commit in this WAL succeed,
        # because any session can lower `synchronous_commit`.
        self._save_wal(rewind, timestamped_path(f"{server.data}.wal"))

        # Before PostgreSQL 16, pg_rewind sees a new timeline only after a checkpoint.
        server.run("psql", "-Xw", "--command=CHECKPOINT", f"{connection} dbname=postgres")
        server.mark("rewound", str(source.timeline))
        arguments = (
            f"--target-pgdata={server.data}",
            f"--source-server={connection} dbname=postgres",
            f"--config-file={server.settings}",
        )

        # An interrupted pg_rewind leaves a directory that must not be started.
        server.mark("rewinding")
        try:
            set_aside(server)
            server.run("pg_rewind", *arguments)
        finally:
            put_back(server)
        self._finish(source.system)
        server.unmark("rewinding")

    def _save_wal(self, rewind: Rewind, target: str) -> None:
        """Copy the segments from the fork on, and the timeline histories, to *target*."""
        assert rewind.common is not None
        own = rewind.own
        wal = f"{self._server.data}/pg_wal"
        first = rewind.common.lsn - rewind.common.lsn % own.segment_bytes

        starts = {
            name: parse_segment(name[:24], own.segment_bytes)
            for name in os.listdir(wal)
            if is_segment(name.removesuffix(".partial"))
        }
        names = [
            name
            for name, start in starts.items()
            if start.timeline >= rewind.common.timeline and first <= start.lsn < own.end
        ]

        # A partial copy would look like all of the diverged commits, and the rewind removes the
        # rest.
        present = {starts[name].lsn for name in names}
        needed = set(range(first, own.end, own.segment_bytes))
        if needed - present:
            raise FileNotFoundError(
                f"{wal} no longer contains all WAL written since the timelines diverged"
            )

        os.mkdir(target, 0o700)
        try:
            for name in names + [name for name in os.listdir(wal) if name.endswith(".history")]:
                sync(shutil.copy(f"{wal}/{name}", target))
        except OSError:
            shutil.rmtree(target)  # a full disk would fail the rebuild too
            raise
        sync(target, os.path.dirname(target))

    def _finish(self, system: str) -> None:
        """Reset the agent's state about the data that has just been replaced."""
        self._archive.disown_copied_status()
        self._evidence.forget()
        self._evidence.publish(system)
        self.release()
