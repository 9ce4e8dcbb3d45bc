"""Stores the Raft log on disk, in a dedicated thread, and recovers it at startup.

A cluster's directory holds `hard` (Raft's hard state: term and vote, plus the boot counter), the
log segments `wal/NNN.seg`, and snapshots `snap/INDEX-TERM.state` with their `.meta`. `wal.py`
defines the formats; this module writes, syncs and reads the files. `Persist` requests that are
queued together share one sync. After a failure, the disk is not used again in this boot (one run of
the daemon).

The marker file `amnesiac` means that the node may have lost entries that it acknowledged, and must
get the log from another node. `peers.json` is a copy of the membership configuration, with which a
node that has lost all its snapshots can still find and authenticate the others.

A damaged log is never appended to. The node stays amnesiac, also across restarts, until a snapshot
replaces the whole log (`_reset_log`). A *torn* batch, the last write before a crash, is not such
damage: it was never acknowledged, and is erased. `hard` has two *slots* that are written in turn.
`decided` is the (index, term) of a committed entry, or (0, 0); it is only a hint, and may be lost.
"""

import errno
import hashlib
import json
import os
import shutil
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from queue import SimpleQueue
from typing import Final

from pcsx.common.readiness_model import DiskFault
from pcsx.daemon.state.lost_snapshot import has_same_peers, placeholder_snapshot
from pcsx.errors import Failed
from pcsx.ring.config import RingConfig
from pcsx.ring.log import wal
from pcsx.ring.port import (
    Damage,
    EntryKind,
    HardState,
    LogEntry,
    Persist,
    Persisted,
    PersistFailed,
    Recovered,
    Snapshot,
    SoloIntent,
)
from pcsx.system.files import sync, write_atomically
from pcsx.text.json_input import natural

SNAPSHOTS_KEPT: Final = 2
BALLAST: Final = "ballast"
"""A file that reserves space.

It is deleted when the disk is full, so that this node can still write while it stops its resources.
"""
BALLAST_BYTES: Final = 64 * 1024 * 1024
BALLAST_SHARE: Final = 8
"""On a small disk, the ballast is limited to the free space divided by this number."""
HEADROOM_BYTES: Final = 4 * 1024 * 1024
"""Free bytes that the daemon needs to start, in addition to the next segment and the ballast."""
_AMNESIAC: Final = "amnesiac"
_PEERS: Final = "peers.json"
_BEYOND_ANY_INDEX: Final = 1 << 64
_ZEROS: Final = bytes(1024 * 1024)
_READ_BYTES: Final = 64 * 1024

type Answer = Callable[[Persisted | PersistFailed], None]


# --- creation and recovery ------------------------------------------------------------------------


def create(path: Path, snapshot: Snapshot, *, boot: int = 0) -> None:
    """Write the initial state of a new cluster into *path*, which must be empty or missing.

    The first boot's counter will be above *boot*. The state is written next to *path* and then
    renamed, so it is either complete or missing.
    """
    if path.exists() and any(path.iterdir()):
        raise Failed(f"{path} already exists", "Remove this node from its current cluster first.")

    staging = path.with_name(path.name + ".new")
    try:
        if staging.exists():
            shutil.rmtree(staging)

        (staging / "wal").mkdir(parents=True, mode=0o700)
        (staging / "snap").mkdir(mode=0o700)
        _write_snapshot(staging, snapshot)
        write_atomically(
            staging / "hard", _encode_hard_file(wal.Slot(2, 0, HardState(boot_counter=boot)))
        )
        os.close(_new_segment(staging / "wal", 1, wal.SEGMENT_BYTES))
        for directory in (staging / "wal", staging):
            sync(directory)

        os.rename(staging, path)
        sync(path.parent)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error


def unusable_state_error(text: str, path: Path, *more: Path) -> Failed:
    """Return the error *text* about the state in *path* and the files *more*, with repair steps."""
    steps = "".join(f"rm -f {file}, " for file in more) + f"mv {path} {path.parent}.damaged"
    return Failed(
        text,
        "Restore the file and start pcsx. Alternatively, add the node again as follows. On "
        "another node, run pcsx cluster node remove NODE and pcsx cluster token. Then, on this "
        f"node, run {steps}, start pcsx, and run pcsx cluster join TOKEN.",
    )


def recover(path: Path) -> Recovered:
    """Return the stored state in *path*; raise `Failed` if it holds no cluster."""
    snapshots = _snapshots(path)
    newest_is_intact = bool(snapshots) and _read_snapshot(path, snapshots[-1]) is not None
    snapshot = next(
        (candidate for name in reversed(snapshots) if (candidate := _read_snapshot(path, name))),
        None,
    )
    if snapshot is None:
        peers = _read_peers(path)
        if peers is None or len(peers.nodes) < 2:
            raise unusable_state_error(f"there is no readable snapshot in {path / 'snap'}", path)
        snapshot = placeholder_snapshot(peers)

    slot = wal.newest_slot(_read(path / "hard"))
    replayed = _replay(path, slot, (snapshot.index, snapshot.term))
    hard = slot.hard if slot else HardState()

    # Without its newest snapshot, the node lacks entries that it has acknowledged.
    damage = replayed.damage if newest_is_intact else Damage.AMNESIAC
    entries = () if damage is Damage.AMNESIAC else replayed.entries
    peers = _read_peers(path) if damage is Damage.AMNESIAC else None

    # With a cipher suite that the cluster no longer uses, the node could never fetch the log.
    if peers is not None and peers.suites != snapshot.config.suites:
        snapshot = replace(snapshot, config=peers)

    decided = (replayed.decided, slot.decided) if slot else ()
    return Recovered(hard, snapshot, entries, damage, intents=replayed.intents, decided=decided)


def _replay(path: Path, slot: wal.Slot | None, snapshot: tuple[int, int]) -> wal.Replay:
    """Return the log after *snapshot* (index, term), with any damage other than a snapshot's."""
    files = [path / "wal" / name for name in _segments(path)]
    replayed = wal.replay([*map(_read_segment, files)], slot=slot, snapshot=snapshot)
    is_lost = not files or any(map(_is_truncated, files)) or _has_lost_hard_state(path)
    if is_lost or (path / _AMNESIAC).exists():
        return replace(replayed, damage=Damage.AMNESIAC)
    return replayed


def _read_peers(path: Path) -> RingConfig | None:
    try:
        return RingConfig.from_bytes(_read(path / _PEERS))
    except ValueError, KeyError, TypeError:
        return None


def begin_boot(path: Path) -> Recovered:
    """Durably increment the boot counter, and return the stored state with the new value.

    Raise `Failed` if *path* holds no cluster, and OSError if the disk cannot be written.
    """
    recovered = recover(path)
    counter = recovered.hard.boot_counter + 1
    if _has_lost_hard_state(path):
        counter += wal.BOOTS_AHEAD

    hard = replace(recovered.hard, boot_counter=counter)
    files = _Files(path)
    try:
        files.perform([Persist(0, hard)])
    finally:
        files.close()
    return replace(recovered, hard=hard)


def distrust_log(path: Path, boot: int) -> None:
    """Mark the log in *path* as damaged, and raise the boot counter to at least *boot*.

    The marker is written first, because other nodes admit this node as soon as its counter is
    higher.
    """
    write_atomically(path / _AMNESIAC, b"")

    recovered = recover(path)
    hard = replace(recovered.hard, boot_counter=max(boot, recovered.hard.boot_counter))
    files = _Files(path)
    try:
        files.perform([Persist(0, hard)])
    finally:
        files.close()


def _read(file: Path) -> bytes:
    """Return the bytes of *file*; an unreadable file counts as damaged and gives b""."""
    try:
        return file.read_bytes()
    except OSError:
        return b""


def _read_segment(file: Path) -> bytes:
    """Return the data of a segment, without most of the trailing zeros.

    A segment is preallocated to its full length. Reading all of it would permanently increase the
    daemon's memory use.
    """
    data = bytearray()
    zeros = 0
    try:
        with file.open("rb", buffering=0) as segment:
            while chunk := segment.read(_READ_BYTES):
                if chunk.count(0) == len(chunk):
                    zeros += len(chunk)
                    continue
                data += bytes(zeros)
                data += chunk
                zeros = 0
    except OSError:
        return b""
    return bytes(data + bytes(min(zeros, _READ_BYTES)))


def _has_lost_hard_state(path: Path) -> bool:
    """Return whether the newest term, vote and boot counter may have been lost."""
    data = _read(path / "hard")
    return len(data) < 2 * wal.SLOT_BYTES or wal.newest_slot(data) is None


def _is_truncated(file: Path) -> bool:
    """Return whether the segment *file* has lost its end, and perhaps records with it.

    A crash does not do this, because a segment gets its name only when it has its full length.
    """
    with suppress(OSError):
        if file.stat().st_size >= wal.SEGMENT_BYTES:
            return False
    data = _read_segment(file)
    scanned = wal.scan(data)
    return scanned.damage is not Damage.CLEAN or scanned.end + wal.HEAD_BYTES > len(data)


def _segments(path: Path) -> list[str]:
    with suppress(OSError):
        return sorted(name for name in os.listdir(path / "wal") if name.endswith(".seg"))
    return []


def _segment_number(name: str) -> int:
    return int(name.partition(".")[0])


def _snapshots(path: Path) -> list[str]:
    """Return the names of the complete snapshots, the oldest first."""
    names = []
    with suppress(OSError):
        for name in os.listdir(path / "snap"):
            stem, dot, kind = name.rpartition(".")
            index, _, term = stem.partition("-")
            if (dot, kind) == (".", "meta") and index.isdecimal() and term.isdecimal():
                names.append((int(index), int(term), stem))
    return [stem for _, _, stem in sorted(names)]


def _read_snapshot(path: Path, stem: str) -> Snapshot | None:
    try:
        meta: dict[str, object] = json.loads((path / "snap" / f"{stem}.meta").read_bytes())
        state = (path / "snap" / f"{stem}.state").read_bytes()
        if hashlib.sha256(state).hexdigest() != meta["sha256"]:
            return None
        config = RingConfig.from_bytes(str(meta["config"]).encode())
        return Snapshot(natural(meta["index"]), natural(meta["term"]), config, state)
    except OSError, ValueError, KeyError, TypeError, AttributeError:
        return None


# --- writing --------------------------------------------------------------------------------------


def _write_all(fd: int, data: bytes, offset: int) -> None:
    view = memoryview(data)
    while view:
        written = os.pwrite(fd, view, offset)
        view = view[written:]
        offset += written


def _write_durably(fd: int, data: bytes, offset: int) -> None:
    """Write *data* and sync it in the same system call.

    A separate `fdatasync` would have to reacquire the GIL once more for each commit. It is used
    only where Python was built without `RWF_DSYNC`, as conda's is.
    """
    if not hasattr(os, "RWF_DSYNC"):
        _write_all(fd, data, offset)
        os.fdatasync(fd)
        return

    view = memoryview(data)
    while view:
        written = os.pwritev(fd, (view,), offset, os.RWF_DSYNC)  # noqa: TID251
        view = view[written:]
        offset += written


def _encode_hard_file(slot: wal.Slot) -> bytes:
    """Return the content of a new `hard` file, whose two slots hold *slot* and its predecessor."""
    blocks = bytearray(2 * wal.SLOT_BYTES)
    for version in (replace(slot, number=slot.number - 1), slot):
        offset = wal.slot_offset(version.number)
        blocks[offset : offset + wal.SLOT_BYTES] = wal.encode_slot(version)
    return bytes(blocks)


def _new_segment(directory: Path, number: int, size: int) -> int:
    """Return the descriptor of a new segment: zeroed, synced, and under its final name."""
    fd = _create_zeroed(directory / f"{number:08}.tmp", size)
    try:
        os.rename(directory / f"{number:08}.tmp", directory / f"{number:08}.seg")
        sync(directory)
    except OSError:
        os.close(fd)
        raise
    return fd


def _create_zeroed(file: Path, size: int) -> int:
    """Return the descriptor of *file* with *size* durable zeros. Remove the file if that fails."""
    fd = os.open(file, os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    try:
        for offset in range(0, size, len(_ZEROS)):
            _write_all(fd, _ZEROS[: min(len(_ZEROS), size - offset)], offset)
        os.fsync(fd)
    except OSError:
        os.close(fd)
        with suppress(OSError):
            os.unlink(file)
        raise
    return fd


# --- free space -----------------------------------------------------------------------------------


def free_bytes(path: Path) -> int:
    """Return the number of bytes that this process can still write to the disk of *path*."""
    usage = os.statvfs(path)
    return usage.f_bavail * usage.f_frsize


def create_ballast(path: Path) -> None:
    """Reserve space in *path* that can be freed later, if the disk has enough."""
    file = path / BALLAST
    if file.exists():
        return
    size = min(BALLAST_BYTES, free_bytes(path) // BALLAST_SHARE)
    fd = os.open(file, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    try:
        os.posix_fallocate(fd, 0, max(1, size))
    except OSError:
        with suppress(OSError):
            os.unlink(file)
    finally:
        os.close(fd)


def release_ballast(path: Path) -> int:
    """Free the reserved space; return its size in bytes."""
    with suppress(OSError):
        size = os.stat(path / BALLAST).st_size
        os.unlink(path / BALLAST)
        return size
    return 0


def _write_snapshot(path: Path, snapshot: Snapshot) -> None:
    """Write *snapshot*. It is valid once its `.meta` exists."""
    directory = path / "snap"
    stem = f"{snapshot.index}-{snapshot.term}"
    meta = {
        "index": snapshot.index,
        "term": snapshot.term,
        "sha256": hashlib.sha256(snapshot.state).hexdigest(),
        "config": snapshot.config.to_bytes().decode(),
    }
    write_atomically(directory / f"{stem}.state", snapshot.state)
    write_atomically(directory / f"{stem}.meta", json.dumps(meta, sort_keys=True).encode())


def _highest_index(records: Iterable[wal.Record]) -> int:
    """Return the highest index in *records*, or 0."""
    return max(
        (
            record.index - 1 if isinstance(record, wal.Truncate) else record.index
            for record in records
            if not isinstance(record, SoloIntent)
        ),
        default=0,
    )


def _records_of(group: list[Persist], decided: tuple[int, int]) -> list[wal.Record]:
    """Return the log records that store *group*."""
    records: list[wal.Record] = []
    for persist in group:
        if persist.truncate_from > 1:
            records.append(wal.Truncate(persist.truncate_from))
        records += persist.entries
        records += persist.intents

    # A truncation after the last entry removes nothing, and only stores `decided`.
    last_entry = next(
        (record for record in reversed(records) if isinstance(record, LogEntry)), None
    )
    decided_index, _ = decided
    if last_entry is not None and decided_index:
        records.append(wal.Truncate(last_entry.index + 1, decided))
    return records


class _Files:
    """The open files of a cluster's directory, and the write position in them."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._wal = path / "wal"
        self._hard = os.open(path / "hard", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        stored_slot = wal.newest_slot(os.pread(self._hard, 2 * wal.SLOT_BYTES, 0))
        self._slot = stored_slot or wal.Slot(0, 0, HardState())
        self._amnesiac = (path / _AMNESIAC).exists()

        self._segments: list[tuple[int, int]] = []
        """The number of each segment, with the highest index in it."""
        self._spare: int | None = None
        """The next segment, if it was prepared while the disk was idle."""
        self._number = 0
        """The number of the last segment."""
        self._batch = 0
        """The number of the last batch (one write of records). `replay` detects gaps with it."""
        self._fd = -1
        self._offset = 0
        self._size = 0
        """`_fd` (-1 if closed), `_offset` and `_size` describe the last segment."""

        self._peers = _read_peers(path)
        self._open()

    def _open(self) -> None:
        """Continue after the last complete batch. A damaged log is not written to."""
        recovered = recover(self._path)
        if recovered.damage is not Damage.AMNESIAC:
            self._save_peers(recovered.snapshot, recovered.entries)
        # Index 0 is the placeholder that `recover` returns if no snapshot is readable.
        elif recovered.snapshot.index or self._is_log_damaged():
            self._mark_amnesiac()
        else:
            # Only the snapshots are missing. Do not write the marker: it would keep the node from
            # ever using its log again, even if the snapshots are restored because no other node has
            # a copy.
            self._amnesiac = True

        for name in _segments(self._path):
            scanned = wal.scan(_read_segment(self._wal / name))
            records = [record for batch in scanned.batches for record in batch[2]]
            highest = _highest_index(records)
            self._number = _segment_number(name)
            self._segments.append((self._number, highest))
            if scanned.batches:
                self._batch = scanned.batches[-1][0]
            self._offset = scanned.end

        if not self._segments:
            self._wal.mkdir(mode=0o700, exist_ok=True)
            self._roll_segment(0)
            return

        last_number, _ = self._segments[-1]
        last = self._wal / f"{last_number:08}.seg"
        self._fd = os.open(last, os.O_RDWR | os.O_CLOEXEC)
        self._size = os.fstat(self._fd).st_size

        # The segment is short although the log is intact, so only trailing zeros were cut off.
        if self._size < wal.SEGMENT_BYTES and not self._amnesiac:
            self._size = wal.SEGMENT_BYTES
            os.ftruncate(self._fd, self._size)
            os.fsync(self._fd)

        if recovered.damage is Damage.TORN:
            # Erase the torn batch, or its remains would follow the next batches.
            for offset in range(self._offset, self._size, len(_ZEROS)):
                _write_all(self._fd, _ZEROS[: self._size - offset], offset)
            os.fsync(self._fd)

    def _is_log_damaged(self) -> bool:
        """Return whether the log itself is damaged, assuming a snapshot that leaves no gap."""
        slot = wal.newest_slot(_read(self._path / "hard"))
        return _replay(self._path, slot, (_BEYOND_ANY_INDEX, 0)).damage is Damage.AMNESIAC

    def _mark_amnesiac(self) -> None:
        if not (self._path / _AMNESIAC).exists():
            write_atomically(self._path / _AMNESIAC, b"")
        self._amnesiac = True

    def _save_peers(self, snapshot: Snapshot | None, entries: Iterable[LogEntry]) -> None:
        """Update `peers.json` from the last configuration in *entries*, or else from *snapshot*."""
        config = snapshot.config if snapshot is not None else None
        if changes := [entry for entry in entries if entry.kind is EntryKind.CONFIG]:
            config = RingConfig.from_bytes(changes[-1].payload)
        if config is None or (self._peers is not None and has_same_peers(config, self._peers)):
            return
        self._peers = config
        try:
            write_atomically(self._path / _PEERS, config.to_bytes())
        except OSError:
            # The log does not depend on this copy, but a stale one would trust removed nodes.
            (self._path / _PEERS).unlink(missing_ok=True)
        sync(self._path)

    def perform(self, group: list[Persist]) -> None:
        """Store *group* durably: the hard state, a snapshot, then the log."""
        hard = next((p.hard for p in reversed(group) if p.hard is not None), None)
        decided = max(persist.decided for persist in group)
        last_index = 0 if self._amnesiac else max(highest for _, highest in self._segments)

        if hard is not None and hard != self._slot.hard:
            self._write_hard(hard, max(decided, self._slot.decided))

        for persist in group:
            if persist.snapshot is not None:
                # A truncation from index 1 means that the snapshot replaces the whole log.
                self._store_snapshot(persist.snapshot, replaces_log=persist.truncate_from == 1)

        if records := _records_of(group, decided):
            self._write_records(records)

        snapshot_index = max((p.snapshot.index for p in group if p.snapshot is not None), default=0)
        if snapshot_index:
            self._compact(snapshot_index)

        for persist in group:
            # Only a snapshot beyond this node's log (one from a peer) updates `peers.json`. One of
            # its own log may be older than its last configuration.
            is_installed = persist.snapshot is not None and persist.snapshot.index > last_index
            self._save_peers(persist.snapshot if is_installed else None, persist.entries)

    def _store_snapshot(self, snapshot: Snapshot, *, replaces_log: bool) -> None:
        if self._amnesiac:
            # Without the marker, a crash here would leave the new snapshot and the old log
            # looking intact.
            self._mark_amnesiac()
            (self._path / "snap").mkdir(mode=0o700, exist_ok=True)

        _write_snapshot(self._path, snapshot)
        if replaces_log:
            self._reset_log()

    def _write_hard(self, hard: HardState, decided: tuple[int, int]) -> None:
        self._slot = wal.Slot(self._slot.number + 1, self._batch, hard, decided)
        offset = wal.slot_offset(self._slot.number)
        _write_all(self._hard, wal.encode_slot(self._slot), offset)
        os.fdatasync(self._hard)

    def _write_records(self, records: list[wal.Record]) -> None:
        if self._amnesiac:
            raise OSError(errno.EIO, "the replicated log is damaged")
        self._append(records)

    def _append(self, records: list[wal.Record]) -> None:
        data = wal.encode_batch(self._batch + 1, self._slot.number, records)
        if self._offset + len(data) > self._size:
            self._roll_segment(len(data))
        _write_durably(self._fd, data, self._offset)
        self._batch += 1
        self._offset += len(data)
        number, highest = self._segments[-1]
        self._segments[-1] = (number, max(highest, _highest_index(records)))

    def _roll_segment(self, needed: int) -> None:
        """Continue in a new segment of at least *needed* bytes."""
        self._number += 1
        number = self._number
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

        spare = self._spare
        self._spare = None
        if spare is not None and needed <= wal.SEGMENT_BYTES:
            os.rename(self._wal / "spare", self._wal / f"{number:08}.seg")
            sync(self._wal)
            self._fd = spare
        else:
            if spare is not None:
                os.close(spare)
            self._fd = _new_segment(self._wal, number, max(needed, wal.SEGMENT_BYTES))

        self._size = os.fstat(self._fd).st_size
        self._offset = 0
        self._segments.append((number, 0))

    def prepare(self) -> None:
        """Create the next segment in advance, once the current one is half full."""
        if self._spare is not None or self._offset < self._size // 2:
            return
        self._spare = _create_zeroed(self._wal / "spare", wal.SEGMENT_BYTES)

    def _reset_log(self) -> None:
        """Replace a damaged log by the snapshot that was just written."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1
        for name in _segments(self._path):
            os.unlink(self._wal / name)

        for stem in _snapshots(self._path):
            # A damaged snapshot with a higher index would make the next boot amnesiac again.
            if _read_snapshot(self._path, stem) is None:
                os.unlink(self._path / "snap" / f"{stem}.meta")
                (self._path / "snap" / f"{stem}.state").unlink(missing_ok=True)

        self._segments = []
        self._roll_segment(0)
        self._batch = max(self._batch, self._slot.batch)
        self._write_hard(self._slot.hard, (0, 0))
        self._write_hard(self._slot.hard, (0, 0))  # now both slots are valid again
        self._append([wal.Truncate(1)])  # a batch that refers to the newer slot

        with suppress(FileNotFoundError):
            os.unlink(self._path / _AMNESIAC)
        sync(self._path)
        self._amnesiac = False

    def _compact(self, index: int) -> None:
        """Delete segments and snapshots that the snapshot at *index* replaces."""
        while len(self._segments) > 1 and self._segments[0][1] <= index:
            number, _ = self._segments.pop(0)
            os.unlink(self._wal / f"{number:08}.seg")
        for stem in _snapshots(self._path)[:-SNAPSHOTS_KEPT]:
            os.unlink(self._path / "snap" / f"{stem}.meta")
            with suppress(FileNotFoundError):
                os.unlink(self._path / "snap" / f"{stem}.state")

    def close(self) -> None:
        """Close all files."""
        for fd in (self._hard, self._fd, self._spare):
            if fd is not None and fd >= 0:
                os.close(fd)


# --- the thread -----------------------------------------------------------------------------------

QUEUED_MAX: Final = 512 << 20
"""Maximum bytes queued for a slow or hung disk. Beyond this, the disk counts as failed."""


class Disk:
    """A thread that stores `Persist`s in *path* in order, and calls *answer* for each."""

    def __init__(self, path: Path, answer: Answer) -> None:
        self._path = path
        self._answer = answer
        self._queue: SimpleQueue[Persist | None] = SimpleQueue()
        """The items to store; None ends the thread."""
        self._queued_bytes = self._done_bytes = 0
        """The total sizes of queued and completed items. Each is written by one thread only."""

        self._is_overrun = False
        self._failure = ""
        self.full = False
        """Whether the disk failed because it is full. A later boot may then succeed."""
        self._bytes_needed = 0

        self._thread = threading.Thread(target=self._run, name="disk", daemon=True)
        self._thread.start()

    def perform(self, persist: Persist) -> None:
        """Queue *persist*. The result is one `Persisted` or `PersistFailed`.

        Once `QUEUED_MAX` is exceeded, all further items fail at once, so that the log has no gap.
        """
        self._is_overrun = self._is_overrun or self._queued_bytes - self._done_bytes > QUEUED_MAX
        if self._is_overrun:
            text = f"{self._path}: more than {QUEUED_MAX >> 20} MiB are waiting to be written"
            self._answer(PersistFailed(persist.ticket, text))
        else:
            self._queued_bytes += _size_of(persist)
            self._queue.put(persist)

    def close(self) -> None:
        """Store the queued items, then end the thread and close the files."""
        self._queue.put(None)
        self._thread.join()

    def _run(self) -> None:
        files: _Files | None = None
        try:
            files = _Files(self._path)
            with suppress(OSError):
                create_ballast(self._path)
        except (OSError, Failed) as error:
            self._fail(error)

        while queued := self._take_queued():
            for group in _group_for_sync(queued):
                self._perform(files, group)
            self._prepare(files)

        if files is not None:
            files.close()

    def _take_queued(self) -> list[Persist]:
        """Wait, then return all queued items; empty after `close`."""
        queued: list[Persist] = []
        while not queued or not self._queue.empty():
            persist = self._queue.get()
            if persist is None:
                if queued:
                    self._queue.put(None)  # so that the next call sees it too
                break
            queued.append(persist)
        return queued

    def _perform(self, files: _Files | None, group: list[Persist]) -> None:
        if not self._failure and files is not None:
            try:
                files.perform(group)
            except OSError as error:
                self._fail(error)

        for persist in group:
            self._done_bytes += _size_of(persist)
            if self._failure:
                self._answer(PersistFailed(persist.ticket, self._failure))
            else:
                self._answer(Persisted(persist.ticket))

    def _fail(self, error: OSError | Failed) -> None:
        """Stop writing in this boot. If the disk is full, free the ballast."""
        if isinstance(error, Failed):
            self._failure = str(error)
            return

        self._failure = f"{self._path}: {error.strerror or error}"
        if error.errno in (errno.ENOSPC, errno.EDQUOT):
            self._bytes_needed = wal.SEGMENT_BYTES + HEADROOM_BYTES + release_ballast(self._path)
            self.full = True

    def find_hidden_fault(self) -> DiskFault:
        """Return a fault that writes to the open files do not reveal: `gone`, `full`, or ""."""
        try:
            if not os.listdir(self._path / "wal"):
                return "gone"
            return "full" if free_bytes(self._path) < HEADROOM_BYTES else ""
        except FileNotFoundError:
            return "gone"
        except OSError:  # the next write reports that
            return ""

    def has_room(self) -> bool:
        """Return whether the disk has enough space for another boot and its ballast."""
        with suppress(OSError):
            return free_bytes(self._path) >= self._bytes_needed
        return False

    def _prepare(self, files: _Files | None) -> None:
        """Prepare the next segment while the queue is empty. `perform` reports later errors."""
        if files is not None and not self._failure and self._queue.empty():
            with suppress(OSError):
                files.prepare()


def _size_of(persist: Persist) -> int:
    """Return about how many bytes of memory *persist* holds."""
    entries = sum(256 + len(entry.payload) for entry in persist.entries)
    return 256 + entries + (len(persist.snapshot.state) if persist.snapshot is not None else 0)


def _group_for_sync(queued: list[Persist]) -> Iterator[list[Persist]]:
    """Yield groups that may become durable together. A snapshot is always alone."""
    group: list[Persist] = []
    for persist in queued:
        if persist.snapshot is not None:
            if group:
                yield group
            yield [persist]
            group = []
        else:
            group.append(persist)
    if group:
        yield group
