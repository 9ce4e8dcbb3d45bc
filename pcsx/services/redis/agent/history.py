"""Track the position of the local copy, in memory between calls and on disk across restarts.

A server that restarts from its AOF has forgotten its replication offset, so the agent keeps a
*note* beside the data. It pairs a position with the state of the files at that time.
"""

import contextlib
import glob
import json
import os
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

from pcsx.services.ocf.files import read
from pcsx.system.files import sync

from .client import Info
from .election import DataCopy
from .process import ServerProcess
from .snapshot import copy_to_aof, read_position

LAG_MAX_S: Final = 10
"""A replica that lacks writes of this age is stale, and is not promoted automatically."""
_UNWATCHED_S: Final = 60
_UNMEASURED: Final = -1
"""The size of an AOF that was copied from a snapshot, and that the server has yet to lay out."""


class _Note(NamedTuple):
    run_id: str = ""
    term: int = 0
    offset: int = 0
    replid: str = ""
    is_aof: bool = False
    generation: int = 0
    """The number of the AOF's newest part, or the time of the snapshot."""
    size: int = 0
    is_complete: bool = False
    """Whether the files had every write. A snapshot has only after a clean shutdown."""


class CopyHistory:
    """What the agent remembers about the running server. Times are monotonic, in seconds."""

    process = run_id = seen_replid = source = ""
    """*source* is the node that the server was told to follow; empty if it is detached."""
    source_term = 0
    cpu_ticks = -1
    must_convert = False
    """Whether it was started with another `appendonly` than its file has, to load its data."""
    seen_s = progress_s = detached_s = saved_s = owed_s = float("-inf")
    owed = (0, 0)
    """The position that the primary had at *owed_s*, and that the replica must reach next."""
    unit_due_s = float("-inf")
    unit_fault = ""
    """Why the server could not be taken out of its systemd unit."""
    tls_due_s = float("-inf")
    """When a link that is up in clear text next tries TLS."""
    users_due_s = float("-inf")
    lacking_users: Sequence[str] = ()
    extra_users: Sequence[str] = ()
    """How its ACL users differed from the primary's when they were last compared."""

    def __init__(self, saved: str) -> None:
        vars(self).update(fields := json.loads(saved or "{}"))
        self.copy = parse_copy(fields.get("copy", {}))

    def text(self) -> str:
        return json.dumps(vars(self) | {"copy": self.copy._asdict()})

    def observe(self, info: Info, server: ServerProcess, now_s: float) -> None:
        """Update the position from *info*."""
        self.progress_s = now_s
        if info["loading"] == "1":
            return

        replid = info["master_replid"]
        offset = int(info["master_repl_offset"])
        offset = min(offset, int(info.get("slave_repl_offset", offset)))
        keys = count_keys(info)

        # The term survives only as long as the data is known to continue the same history.
        copy = self.copy
        if info["run_id"] != self.run_id:
            copy = _recall(info, offset, keys, server)
            self.source = ""
        elif self.source and replid != self.seen_replid and info.get("master_host") == self.source:
            copy = DataCopy(copy.phase, self.source_term, is_live=True, is_current=copy.is_current)
        elif copy.is_live and replid == self.seen_replid and offset < copy.offset:
            copy = DataCopy()  # a full synchronization has failed after deleting the data

        if now_s - self.seen_s > _UNWATCHED_S and info.get("master_link_status") == "down":
            copy = copy._replace(is_current=False)  # nobody knows what it has missed since
        if copy.is_live:
            copy = copy._replace(offset=offset, replid=replid, is_intact=True)

        self.run_id = info["run_id"]
        self.seen_replid = replid
        self.seen_s = now_s
        self.copy = copy._replace(
            keys=keys,
            is_durable=info["aof_enabled"] == "1" or server.settings.get("save") != [""],
            is_excluded=info.get("slave_priority") == "0",
        )

    def follow(self, node: str, primary: DataCopy, now_s: float) -> None:
        """Expect the data of the *primary* on *node*, and allow time for connecting to it."""
        if (self.source, self.source_term) != (node, primary.term) and self.copy.is_current:
            self.owed = primary.position
            self.owed_s = now_s
        self.source = node
        self.source_term = primary.term

    def compare(self, primary: DataCopy, info: Info, now_s: float) -> None:
        """Decide whether this replica keeps up with what the *primary* has published."""
        has_same_history = info["master_replid"] == primary.replid
        if has_same_history:
            self.copy = self.copy._replace(term=primary.term, is_live=True)

        # The replica has `LAG_MAX_S` to reach the position *owed*. Once it is there, the primary's
        # present position becomes the next one.
        is_fed = has_same_history or info["master_link_status"] == "up"
        is_timely = now_s - self.owed_s <= LAG_MAX_S
        if is_fed and self.copy.is_live and self.copy.position >= tuple(self.owed):
            is_current = is_timely or self.copy.position >= primary.position
            self.owed = primary.position
            self.owed_s = now_s
        else:
            is_current = self.copy.is_current and is_timely
        self.copy = self.copy._replace(is_current=is_current)

    def write_note(self, server: ServerProcess, info: Info, *, has_exited: bool = False) -> None:
        """Note the position if the files are known to contain it."""
        copy = self.copy
        old = _read_note(server)
        is_aof = info["aof_enabled"] == "1"
        generation, size = _measure_files(server, is_aof)

        note = _Note(
            self.run_id, copy.term, copy.offset, copy.replid, is_aof, generation, size, True
        )

        # A snapshot has the position only if it is new, and all writes only after an exit.
        if not is_aof:
            is_saved = generation != old.generation
            note = note if is_saved else old._replace(run_id=self.run_id)
            note = note._replace(is_complete=is_saved and has_exited)
        elif info["aof_last_write_status"] != "ok":
            return
        elif copy.phase != "primary" or not old.is_aof:
            # After a full synchronization or a change of `appendonly`, the files have the old data
            # until the rewrite is done.
            is_rewriting = "1" in (info["aof_rewrite_in_progress"], info["aof_rewrite_scheduled"])
            if is_rewriting:
                return

        if copy.is_live and note != old and info["loading"] == "0":
            with contextlib.suppress(OSError):  # an older note only understates the position
                _store_note(server, note, old)


def count_keys(info: Info) -> int:
    """Return the number of keys in all databases."""
    return sum(map(int, re.findall(r"(?:^| )keys=(\d+)", " ".join(info.values()))))


def parse_copy(fields: dict[str, object]) -> DataCopy:
    """Return the copy with these *fields*. Later releases may add others."""
    return DataCopy._make(
        fields.get(name, default) for name, default in DataCopy._field_defaults.items()
    )


def must_load_aof(server: ServerProcess) -> bool:
    """Return whether the data is in an AOF, and not in a snapshot.

    Redis goes by `appendonly` alone. After a change of it, or with a restored snapshot, it would
    start with old data or none, and its replicas would copy that.
    """
    note = _read_note(server)
    was_using_aof = note.is_aof if note.run_id else server.uses_aof
    if was_using_aof and _has_files(server, is_aof=True):
        return True
    return server.uses_aof and not _has_files(server, is_aof=False)


def note_snapshot(server: ServerProcess) -> bool:
    """Note that the data is in a snapshot, unless there is a note; return whether that worked.

    Once the file has `appendonly yes`, a start would otherwise load any abandoned AOF.
    """
    try:
        if not (old := _read_note(server)).run_id:
            _store_note(server, _Note(run_id="snapshot"), old)
            sync(_note_path(server), server.data)
    except OSError:
        return False
    return True


def convert_snapshot(server: ServerProcess, seconds: float) -> bool:
    """Give the stopped server an AOF with its snapshot's data and position; return success."""
    try:
        old = _read_note(server)
        replid, offset = read_position(server)
        copy = _locate_files(server, replid, offset, is_aof=False, has_keys=True)
        if old.is_aof:  # after a crash, the position of a deleted AOF would pass for the new one's
            forget_note(server)
        copy_to_aof(server, seconds)
        position = copy.term, copy.offset, copy.replid
        _store_note(
            server, _Note("converted", *position, True, 1, _UNMEASURED, copy.is_intact), old
        )
    except OSError:
        return False
    return True


def forget_note(server: ServerProcess) -> None:
    """Forget the position, because the data no longer belongs to the cluster's history."""
    with contextlib.suppress(OSError):
        os.truncate(_note_path(server), 0)


def is_claimed(server: ServerProcess) -> bool:
    """Return whether the cluster may replace the data. Even an empty note says so."""
    return os.path.exists(_note_path(server))


def claim_data(server: ServerProcess) -> None:
    with contextlib.suppress(OSError):  # the next action tries again
        os.close(os.open(_note_path(server), os.O_WRONLY | os.O_CREAT, 0o640))


def disown_data(server: ServerProcess) -> None:
    with contextlib.suppress(OSError):
        os.unlink(_note_path(server))


def _recall(info: Info, offset: int, keys: int, server: ServerProcess) -> DataCopy:
    """Return the position of a server that the agent sees for the first time."""
    note = _read_note(server)
    is_aof = info["aof_enabled"] == "1"
    if note.run_id == info["run_id"]:  # only the agent's memory was lost
        return DataCopy(term=note.term, is_live=True)
    return _locate_files(server, info["master_replid"], offset, is_aof=is_aof, has_keys=keys > 0)


def _locate_files(
    server: ServerProcess, replid: str, offset: int, *, is_aof: bool, has_keys: bool
) -> DataCopy:
    """Return the position of the data on disk. *replid* and *offset* are what it says itself."""
    note = _read_note(server)
    generation, size = _measure_files(server, is_aof)
    # The AOF and the replication stream consist of the same commands, so they grow alike.
    growth = size - note.size if generation == note.generation else size
    if note.size == _UNMEASURED:
        growth = 0
    is_intact = note.is_complete and growth >= 0 and (is_aof or generation == note.generation)

    are_files_outdated = is_aof != note.is_aof or generation < max(note.generation, 1)
    if are_files_outdated or not (has_keys or is_intact):
        return DataCopy(offset=offset, replid=replid)  # its files are gone or older

    if is_aof or not offset:
        return DataCopy(
            "loading", note.term, note.offset + growth, note.replid, is_intact=is_intact
        )
    # A snapshot contains its offset, which also reveals an older one that was copied back.
    is_intact = is_intact and offset >= note.offset
    return DataCopy("loading", note.term, offset, replid, is_intact=is_intact)


def _has_files(server: ServerProcess, *, is_aof: bool) -> bool:
    generation, _ = _measure_files(server, is_aof)
    return generation != 0


def _measure_files(server: ServerProcess, is_aof: bool) -> tuple[int, int]:
    """Return the generation and the size of the files that the server would load, or zeros."""
    with contextlib.suppress(OSError, ValueError):
        if not is_aof:
            return os.stat(server.snapshot).st_mtime_ns, 0
        prefix = f"{server.aof_directory}/{os.path.basename(server.aof)}"
        parts = glob.glob(f"{glob.escape(prefix)}.*.incr.aof")
        sizes = ((int(part.split(".")[-3]), os.path.getsize(part)) for part in parts)
        return max(sizes) if parts else (1, os.path.getsize(server.aof))
    return 0, 0


def _note_path(server: ServerProcess) -> str:
    return f"{server.data}/pcsx-position-{server.port}"


def _store_note(server: ServerProcess, note: _Note, old: _Note) -> None:
    # It is overwritten in place, which also works on a full disk.
    file = os.open(_note_path(server), os.O_WRONLY | os.O_CREAT, 0o640)
    os.write(file, json.dumps(note).ljust(256).encode())
    # If a power cut brought back another `is_aof`, the next start would load outdated files.
    if (note.term, note.is_complete, note.is_aof) != (old.term, old.is_complete, old.is_aof):
        os.fsync(file)
    os.close(file)


def _read_note(server: ServerProcess) -> _Note:
    with contextlib.suppress(OSError, ValueError, TypeError):
        return _Note(*json.loads(read(_note_path(server)))[: len(_Note._fields)])
    return _Note()
