"""Keep the WAL archive free of gaps across failovers.

With `archive_mode = on`, PostgreSQL archives only what it writes as a primary. So each replica
retains the WAL that the primary has not archived yet, and archives it after its promotion. A former
primary archives its remaining backlog. Both use the agent's own queue, not PostgreSQL's archiver: a
file may be in the archive already, and a command that refuses to overwrite it would block the
archiver.

A file leaves the queue only if it is known to be archived: the command has succeeded for it, here
or on another node, or `restore_command` returns the same content.
"""

import contextlib
import filecmp
import glob
import os
import shutil
from collections.abc import Callable, Collection
from typing import Final

from pcsx.services.ocf.background import BackgroundJob
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, remove, write
from pcsx.system.files import sync
from pcsx.system.polling import wait_until

from .archive_gaps import ARCHIVED_LIST, ArchiveGaps
from .evidence import DataEvidence
from .health import RECHECK_S, age_of
from .peers import PeerServers
from .rules import forks_of, lsn_of
from .server import LocalServer
from .wal import (
    WalPoint,
    format_lsn,
    is_segment,
    parse_point,
    parse_segment,
    select_inherited_files,
)
from .wal_commands import run_command

ARCHIVE_SLOT: Final = "pcsx__archive"
"""The slot that retains the WAL which may not be archived yet."""
OVERDUE_S: Final = 60
"""How long a file can wait to be archived before the status warns."""
_LISTED_MAX: Final = 10_000
_OUTBOX: Final = "pg_wal/pgsql_tmp.pcsx-outbox"
"""Holds the file that is being archived. Base backups and pg_rewind skip such names."""
_QUEUE: Final = "archive-queue"
_ARCHIVED_TO: Final = "archived-to"

_SEGMENT_BYTES: Final = "pg_size_bytes(current_setting('wal_segment_size'))"
_UNARCHIVED: Final = (
    # The position comes first: a segment gets its status file before the position passes its end.
    f"SELECT pg_current_wal_flush_lsn(), {_SEGMENT_BYTES}",
    "SELECT min(substr(name, 9, 16)), "
    f"(SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = '{ARCHIVE_SLOT}') "
    "FROM pg_ls_archive_statusdir() WHERE name ~ '^[0-9A-F]{24}[.]ready$'",
)
_DROP_SLOT: Final = (
    "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots "
    f"WHERE slot_name = '{ARCHIVE_SLOT}'"
)
_RETAIN_WAL: Final = f"""
{_DROP_SLOT} AND wal_status = 'lost';
SELECT pg_create_physical_replication_slot('{ARCHIVE_SLOT}', true)
WHERE NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '{ARCHIVE_SLOT}');
SELECT pg_replication_slot_advance(slot_name, '{{lsn}}') FROM pg_replication_slots
WHERE slot_name = '{ARCHIVE_SLOT}' AND restart_lsn < least('{{lsn}}', pg_last_wal_replay_lsn())"""
_ARCHIVER_STATS: Final = """
SELECT last_failed_time > coalesce(last_archived_time, '-infinity'), last_failed_wal
FROM pg_stat_archiver"""


def _list_queue(queue: str) -> list[str]:
    names = os.listdir(queue) if os.path.isdir(queue) else []
    return sorted(name for name in names if not name.endswith(".new"))


def has_inherited_wal(server: LocalServer) -> bool:
    """Return whether the agent has yet to archive WAL from before the last promotion."""
    # In this order, because a monitor may be moving the files on to the queue.
    if not server.is_replica() and server.is_marked(_ARCHIVED_TO):
        return True

    # With `always`, a standby's own archiver takes care of the files that are ready.
    ready = glob.glob(f"{glob.escape(server.data)}/pg_wal/archive_status/*.ready")
    if server.is_replica() and ready and server.sql("SHOW archive_mode") == [["on"]]:
        return True

    return bool(_list_queue(f"{server.state_dir}/{_QUEUE}"))


class WalArchive:
    """This node's part in WAL archiving."""

    def __init__(self, server: LocalServer, peers: PeerServers) -> None:
        self._server = server
        self._peers = peers
        self._wal = f"{server.data}/pg_wal"
        self._status = f"{self._wal}/archive_status"
        self._queue = f"{server.state_dir}/{_QUEUE}"
        """Holds a copy of each queued file, or a link into `pg_wal` while the slot retains it."""
        self._archived_to = f"{server.state_dir}/{_ARCHIVED_TO}"
        """On a replica, the LSN up to which the primary was last seen to have archived."""
        self._predecessor = f"{server.state_dir}/archive-predecessor"
        self._error = f"{server.state_dir}/archive-error"
        self._job = BackgroundJob(f"{server.state_dir}/archive.lock")

    def _segment_bytes(self) -> int:
        return int(self._server.sql(f"SELECT {_SEGMENT_BYTES}")[0][0])

    def _ready_files(self) -> list[str]:
        """Return the files that PostgreSQL's archiver has yet to archive."""
        return self._files_marked(".ready")

    def _files_marked(self, suffix: str) -> list[str]:
        names = os.listdir(self._status) if os.path.isdir(self._status) else []
        return sorted(name.removesuffix(suffix) for name in names if name.endswith(suffix))

    def _queued_files(self) -> list[str]:
        return _list_queue(self._queue)

    def _restore_lost_status(self, end: WalPoint) -> None:
        """Mark the segments without a status that this server has completed before *end* as ready.

        PostgreSQL creates the status file after the segment, and does not flush it, so a crash can
        lose it. It notices only when it wants to recycle the segment, and only as the primary.
        Until then the replicas take the segment for archived, and a failover would leave a gap.
        """
        is_changed = False
        for name in sorted(filter(is_segment, os.listdir(self._wal))):
            if not name.startswith(f"{end.timeline:08X}"):
                continue
            status = f"{self._status}/{name}"
            # In this order, because the archiver may be renaming the first to the second.
            if os.path.exists(f"{status}.ready") or os.path.exists(f"{status}.done"):
                continue
            with contextlib.suppress(FileNotFoundError):  # it has been archived and recycled
                size = os.path.getsize(f"{self._wal}/{name}")
                if parse_segment(name, size).lsn + size <= end.lsn:
                    write(f"{status}.ready", "")
                    is_changed = True
        if is_changed:
            sync(self._status)

    # --- the roles --------------------------------------------------------------------------------

    def maintain_replica(self, mode: str, primary: str, system: str, timeline: int) -> list[str]:
        """Retain the WAL that *primary* has not archived; return warnings."""
        gaps = ArchiveGaps(self._server, self._peers, system, timeline)
        return _as_warning(
            lambda: self._maintain_replica(mode, primary) + gaps.check(self._segment_bytes)
        )

    def _maintain_replica(self, mode: str, primary: str) -> list[str]:
        if mode != "on":  # with `always`, PostgreSQL archives on every node
            self._release_wal()
            return []
        self._list_own_archived()
        # In the background: a monitor that waits for a lost primary would delay the failover.
        job = BackgroundJob(f"{self._server.state_dir}/archive-slot.lock")
        if age_of(self._archived_to) > RECHECK_S and not job.is_running():
            job.start(lambda: self._retain_unarchived(primary))
        return self._process_queue(primary) if self._ready_files() or self._queued_files() else []

    def _retain_unarchived(self, primary: str) -> None:
        with contextlib.suppress(ActionFailed, OSError):  # until it works, more WAL is retained
            lsn = format_lsn(self._query_archived_lsn(primary))
            self._server.sql(_RETAIN_WAL.format(lsn=lsn))
            write(self._archived_to, lsn)

    def _query_archived_lsn(self, primary: str) -> int:
        """Return the start of the oldest segment that *primary* may not have archived."""
        (flushed, segment_bytes), (oldest, retained) = self._peers.ask(primary, *_UNARCHIVED)
        size = int(segment_bytes)

        lsn = lsn_of(flushed)
        if retained:
            lsn = min(lsn, lsn_of(retained))
        if oldest:  # a segment's name without its timeline
            lsn = min(lsn, parse_segment(f"00000000{oldest}", size).lsn)
        return lsn - lsn % size

    def prepare_promotion(self, fork: WalPoint, former_primary: str) -> None:
        """Record the former primary, and the LSN from which this server must archive."""
        was_primary = former_primary == self._server.parameters.node
        # First, because the promotion continues after an error, and would then release the WAL.
        if not os.path.exists(self._archived_to):
            write(self._archived_to, format_lsn(fork.lsn if was_primary else 0))
        if was_primary:
            # Now, because the replicas release their WAL as soon as this server is the primary.
            if self._server.sql("SHOW archive_mode") != [["off"]]:
                self._restore_lost_status(fork)
            return
        write(self._predecessor, former_primary)
        if self._ready_files():  # left over from when it was primary
            mode = self._server.sql("SHOW archive_mode")
            if mode == [["on"]] and not self._job.is_running():
                self.adopt_unarchived()

    def maintain_primary(self, mode: str, system: str, flushed: WalPoint) -> list[str]:
        """Archive what PostgreSQL's archiver would miss; return warnings."""
        gaps = ArchiveGaps(self._server, self._peers, system, flushed.timeline)
        return _as_warning(
            lambda: self._maintain_primary(mode, flushed, gaps) + gaps.check(self._segment_bytes)
        )

    def _maintain_primary(self, mode: str, flushed: WalPoint, gaps: ArchiveGaps) -> list[str]:
        if mode == "off":
            self._release_wal()
            return []
        self._restore_lost_status(flushed)
        gaps.note_progress(self._files_marked(".done"), is_archiving=True)
        if os.path.exists(self._archived_to):
            self._enqueue_inherited(mode, flushed.timeline, gaps)
        if self._queued_files():
            return self._check_archiver() or self._process_queue(None)
        self._release_wal()
        return self._check_archiver()

    def note_shutdown(self, system: str, timeline: int) -> None:
        """Note what this stopped primary has archived since its last monitor.

        Its shutdown may have recycled those segments, and as a standby it recycles any segment.
        """
        gaps = ArchiveGaps(self._server, self._peers, system, timeline)
        gaps.note_progress(self._files_marked(".done"), is_archiving=False)

    def _release_wal(self) -> None:
        if os.path.exists(f"{self._server.data}/pg_replslot/{ARCHIVE_SLOT}"):
            self._server.sql(_DROP_SLOT)
        remove(self._archived_to)

    def _enqueue_inherited(self, mode: str, timeline: int, gaps: ArchiveGaps) -> None:
        forks = forks_of(read(f"{self._wal}/{timeline:08X}.history"))
        archived_to = parse_point(f"{timeline}:{read(self._archived_to)}").lsn  # 0 if damaged
        files = os.listdir(self._wal)
        size = self._segment_bytes()
        names = select_inherited_files(files, archived_to, timeline, forks, size)
        oldest = min(parse_segment(name, size).lsn for name in files if is_segment(name))
        if 0 < archived_to < oldest:  # the base backup is newer, or `log_max` was exceeded
            gaps.record(archived_to, oldest, read(self._predecessor))
        os.makedirs(self._queue, 0o700, exist_ok=True)
        for name in set(names) - set(self._ready_files()) - set(self._queued_files()):
            # With `always`, this server has archived all but the histories of skipped timelines.
            if mode == "on" or not os.path.exists(f"{self._status}/{name}.done"):
                os.symlink(f"{self._wal}/{name}", f"{self._queue}/{name}")
        # The status too: if a power failure lost that of the new timeline's history, nothing would
        # archive this file any more, and a restore would stay on the timeline before.
        sync(self._queue, self._server.state_dir, self._status)
        remove(self._archived_to)

    def _check_archiver(self) -> list[str]:
        if not (ready := self._ready_files()):
            return []
        ((is_failing, failed_file),) = self._server.sql(_ARCHIVER_STATS)
        backlog = f"{len(ready)} WAL file{'s are' if len(ready) > 1 else ' is'} waiting"
        if is_failing == "t":
            return [f"archiving is failing for {failed_file}, and {backlog}"]
        waited_s = age_of(f"{self._status}/{ready[0]}.ready")
        if OVERDUE_S < waited_s < float("inf"):
            return [f"archiving is {waited_s // 60:.0f} min behind, and {backlog}"]
        return []

    # --- the queue --------------------------------------------------------------------------------

    def adopt_unarchived(self) -> None:
        """Copy what this former primary has not archived to the queue.

        A standby would recycle these files, and a rewind would remove them.
        """
        self._list_own_archived()
        ready = self._ready_files()
        linked = [name for name in self._queued_files() if os.path.islink(f"{self._queue}/{name}")]
        for name in (*linked, *ready):
            os.makedirs(self._queue, 0o700, exist_ok=True)
            queued = f"{self._queue}/{name}"
            try:
                sync(shutil.copy(f"{self._wal}/{name}", f"{queued}.new"))
                # PostgreSQL renames a segment before it reuses it, so this copy is intact.
                os.stat(f"{self._wal}/{name}")
            except FileNotFoundError:
                remove(f"{queued}.new")
                continue
            os.replace(f"{queued}.new", queued)
            sync(self._queue, self._server.state_dir)
        self._mark_done(ready)

    def _list_own_archived(self) -> None:
        """List what PostgreSQL archived while this server was the primary, for its successor."""
        server = self._server
        evidence = DataEvidence(self._server)
        if not evidence.was_primary() or not server.has_data():
            return
        # A standby marks what it receives as done, so only this server's own timeline counts. And
        # `adopt_unarchived` marks a file after it has queued it, so the queue is read second.
        own = f"{evidence.promoted_to(server.system()) or 0:08X}"
        done = {name for name in self._files_marked(".done") if name.startswith(own)}
        self._add_to_list((done & set(os.listdir(self._wal))) - set(self._queued_files()))

    def _add_to_list(self, names: Collection[str]) -> None:
        file = f"{self._server.data}/{ARCHIVED_LIST}"
        listed = read(file).split()
        if new := sorted(set(names) - set(listed)):
            write(file, "\n".join([*listed, *new][-_LISTED_MAX:]))

    def disown_copied_status(self) -> None:
        """Mark the files that a rewind copied as done, since the primary archives them."""
        self._mark_done(self._ready_files())

    def _mark_done(self, names: list[str]) -> None:
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                os.replace(f"{self._status}/{name}.ready", f"{self._status}/{name}.done")

    def _process_queue(self, primary: str | None) -> list[str]:
        """Archive the queue in the background, and return warnings. *primary* is None on the
        primary.
        """
        if not self._job.is_running() and age_of(self._error) > RECHECK_S:
            self._job.start(lambda: self._archive_queue(primary))
        queued = self._queued_files()
        if not queued or age_of(f"{self._queue}/{queued[0]}") < OVERDUE_S:
            return []
        reason = read(self._error) or "archive_command is slow"
        return [f"{len(queued)} files in {self._queue} have not been archived ({reason})"]

    def _archive_queue(self, primary: str | None) -> None:
        try:
            if primary is not None:
                self.adopt_unarchived()

            # Not only the present primary: this node may have been away for several promotions.
            archived = self._peers.read_on_all_nodes(ARCHIVED_LIST).split()
            self._dequeue(set(archived) & set(self._queued_files()))

            if command := self._read_command("archive_command"):
                self._archive_all(command)
            elif primary is None:
                self._hand_to_archiver()
            else:
                raise ActionFailed("archive_command is not set")
            if not self._queued_files():
                remove(self._error)
        except (ActionFailed, OSError) as error:
            write(self._error, str(error))

    def _read_command(self, name: str) -> str:
        query = f"SELECT encode(convert_to(current_setting('{name}'), 'UTF8'), 'hex')"
        return os.fsdecode(bytes.fromhex(self._server.sql(query)[0][0]))

    def _archive_all(self, command: str) -> None:
        restore = self._read_command("restore_command")
        hint = "" if restore else "; if the archive has that file already, set restore_command"
        for name in self._queued_files():
            if not self._server.postmaster():
                raise ActionFailed("PostgreSQL is not running")
            if not os.path.exists(f"{self._queue}/{name}"):
                fix = "take a base backup, and then remove the file's link from the archive queue"
                write(self._error, f"the WAL file {name} has been lost; {fix}")
                continue

            is_archived = self._archive(command, name)
            if is_archived or (restore and self._is_restorable(restore, name)):
                self._dequeue([name])
            else:
                write(self._error, f"archive_command is failing for {name}{hint}")

    def _archive(self, command: str, name: str) -> bool:
        """Run *command* for a queued file; return whether it has succeeded.

        Tools that archive asynchronously, such as pgBackRest, find their work in `archive_status`
        next to the file. A marker in the real directory would be for PostgreSQL's archiver too.
        """
        queued = f"{self._queue}/{name}"
        outbox = f"{self._server.data}/{_OUTBOX}"
        shutil.rmtree(outbox, ignore_errors=True)
        try:
            os.makedirs(f"{outbox}/archive_status", 0o700)
            shutil.copy(queued, outbox)
            os.stat(queued)  # PostgreSQL renames a segment before it reuses it
            write(f"{outbox}/archive_status/{name}.ready", "")
            return run_command(self._server, command, name, f"{_OUTBOX}/{name}") == 0
        finally:
            shutil.rmtree(outbox, ignore_errors=True)

    def _hand_to_archiver(self) -> None:
        """Archive the queue through `archive_library`, which only the primary's archiver calls."""
        names = {name for name in self._queued_files() if os.path.exists(f"{self._wal}/{name}")}
        for name in names:
            remove(f"{self._status}/{name}.done")
            write(f"{self._status}/{name}.ready", "")
        self._server.reload()  # wakes the archiver
        wait_until(
            lambda: self._server.is_replica() or not names & set(self._ready_files()), OVERDUE_S
        )
        done = names & set(self._files_marked(".done"))
        if not self._server.is_replica():  # a standby marks files as done without archiving them
            self._dequeue(done)
        if self._queued_files():
            raise ActionFailed("archive_command is not set")

    def _is_restorable(self, restore: str, name: str) -> bool:
        """Return whether `restore_command` finds the queued file *name* in the archive."""
        queued = f"{self._queue}/{name}"
        restored = f"{self._queue}/restored.new"
        try:
            if run_command(self._server, restore, name, restored) or not os.path.exists(restored):
                return False
            # The real history of a skipped timeline serves as well as the placeholder.
            is_placeholder = name.endswith(".history") and not forks_of(read(queued))
            return is_placeholder or filecmp.cmp(restored, queued, shallow=False)
        finally:
            remove(restored)

    def _dequeue(self, names: Collection[str]) -> None:
        self._add_to_list(names)
        for name in names:
            remove(f"{self._queue}/{name}")


def _as_warning(maintain: Callable[[], list[str]]) -> list[str]:
    """Return the warnings of *maintain*, or its error. Archiving must never cause a failover."""
    try:
        return maintain()
    except (ActionFailed, OSError) as error:
        return [f"cannot maintain the WAL archive: {error}"]
