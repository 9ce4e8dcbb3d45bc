"""Watch the files of one resource on this node, and keep its state up to date."""

import json
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from pcsx.errors import Failed
from pcsx.file_service.follow.discovery import FileSearch, Stamp, can_follow, read_stamp
from pcsx.file_service.follow.local_state import LocalFollowState
from pcsx.file_service.follow.model import (
    FileSet,
    FilesSnapshot,
    FollowRemarks,
    FollowState,
    is_rejected,
    list_staged,
)
from pcsx.file_service.follow.remarks import describe_risks
from pcsx.file_service.follow.revisions import PathContext, PathState, reconcile
from pcsx.files.declared import find_declaring_app, restore_deleted
from pcsx.files.local_files import preview_file
from pcsx.readiness.round_model import FileCoverage
from pcsx.system.files import write_atomically

SETTLE_S: Final = 1.0
"""How long all files must be unchanged, so that a certificate and its key follow together."""
UNSETTLED_MAX_S: Final = 10.0
"""After this time they are read anyway, or one busy file would hold back the others."""
PROVEN_S: Final = 10.0
"""How long a resource must run before its files count as working."""
RETRY_S: Final = 10.0


class PeerView(NamedTuple):
    """What the other online nodes have said about a resource, by node."""

    snapshots: Mapping[str, FilesSnapshot]
    has_all_online: bool
    """Whether each of them has answered."""
    has_all_nodes: bool
    """Whether, in addition, no node is offline."""

    @property
    def started_s(self) -> float:
        """When the resource started on one of them, if it is running there."""
        return max((snapshot.started_s for snapshot in self.snapshots.values()), default=0)

    def list_states(self, path: str) -> list[PathState]:
        """Return the states of *path*, with the active node's last."""
        ordered = sorted(self.snapshots.values(), key=lambda snapshot: snapshot.started_s)
        return [snapshot.paths.get(path, PathState()) for snapshot in ordered]


class ResourceWatch:
    """Follows the files of *local*. The file *start_record* exists while the resource is active."""

    def __init__(self, local: LocalFollowState, start_record: str) -> None:
        self.local = local
        self._start_record = start_record

        self.coverage: FileCoverage | None = None
        """That of the last readiness round, if there has been one."""
        self.healthy_s = 0.0
        """When a round last found the resource healthy."""
        self.is_outdated = True
        """Whether an input other than the files has changed."""

        self.snapshot: FilesSnapshot | None = None
        self.remarks = FollowRemarks()
        self.staged: list[str] = []
        self.unsettled_since_s: float | None = None

        self._file_stamps: dict[str, Stamp] = {}
        self._own_stamps: dict[str, Stamp] = {}
        self._delivered: dict[str, Stamp] = {}
        self._due_s: float | None = None

    def poll(self, peers: PeerView) -> None:
        """Update the state if anything has changed, unless the files are still being written."""
        now_s = time.time()
        stamps = self._file_stamps | self._own_stamps
        is_due = self._due_s is not None and now_s >= self._due_s
        if not (self.is_outdated or is_due or has_changed(stamps)):
            return

        self.is_outdated = False
        self._due_s = None
        try:
            with self.local.editing() as state:
                self._update(state, peers)
                self.local.save(state)
                # Under the lock, or an installation just after it would go unnoticed.
                path = str(self.local.places.state)
                self._own_stamps[path] = read_stamp(path)
                self.staged = [*self.local.places.read_staged()]
        except (Failed, OSError) as error:
            self.remarks = FollowRemarks(risks=(f"its files do not follow it ({error})",))
            self._file_stamps = {}
            self._own_stamps = {}
            self._due_s = now_s + RETRY_S

    def record_delivery(self) -> None:
        """Let a stop go ahead, because the other nodes know the files as they were last read."""
        if self._delivered != self._file_stamps:
            path = self.local.places.delivered
            path.parent.mkdir(mode=0o700, exist_ok=True)
            write_atomically(path, json.dumps(self._file_stamps), is_durable=False)
            self._delivered = self._file_stamps

    def _update(self, state: FollowState, peers: PeerView) -> None:
        state["coverage"] = coverage = self.coverage or state["coverage"]
        self._own_stamps = {self._start_record: read_stamp(self._start_record)}
        started_s = self._own_stamps[self._start_record][0] / 1e9
        if started_s and not state["active_since_s"]:
            state["active_since_s"] = started_s

        search = FileSearch(coverage)
        paths = _choose_paths(state, search, peers)
        stamps = {path: read_stamp(path) for path in paths} | search.stamps
        if not self._has_settled(stamps):
            self.is_outdated = True
            return

        self._file_stamps = stamps
        failures = [*search.failures]
        state["paths"] = {path: state["paths"].get(path, PathState()) for path in paths}
        files = self._read_files(state, failures)
        self._reconcile(state, files, peers, started_s)

        # Only now, because a change just before the move was still made on the active node.
        if peers.started_s and not started_s:
            state["active_since_s"] = 0
        if not (is_rejected(state) and list_staged(state["paths"])):
            state["rejected"] = {}
        if started_s:
            self._prove(state, started_s)

        self.snapshot = FilesSnapshot(
            paths=dict(state["paths"]),
            listed=search.files,
            fallbacks=state["fallbacks"],
            started_s=started_s,
            is_last_active=bool(state["active_since_s"]),
            is_rejected=is_rejected(state),
            failures=tuple(failures),
        )
        self._describe(state, self.snapshot, peers)

    def _has_settled(self, stamps: Mapping[str, Stamp]) -> bool:
        now_s = time.time()
        if self.unsettled_since_s is None:
            self.unsettled_since_s = now_s

        is_busy = any(0 <= now_s - stamp[0] / 1e9 < SETTLE_S for stamp in stamps.values())
        if is_busy and abs(now_s - self.unsettled_since_s) < UNSETTLED_MAX_S:
            return False
        self.unsettled_since_s = None
        return True

    def _read_files(self, state: FollowState, failures: list[str]) -> FileSet:
        files = {}
        for path, own in state["paths"].items():
            try:
                file = self.local.read(path)
            except Failed as error:
                failures.append(str(error))
                with suppress(OSError):  # the failure is reported already
                    state["paths"][path] = own._replace(file=self.local.read_for_comparison(path))
            else:
                # Its deletion would follow, and the program could then start on no node.
                is_deleted = file.kind == "absent" and own.file.kind != "absent"
                if is_deleted and (app := find_declaring_app(self.local.store, path)):
                    restore_deleted(self.local.store, app)
                    if not os.path.lexists(path):
                        failures.append(f"{path} was deleted, and cannot be restored")
                    continue

                # With its former time, a change would count as one that was made on a standby.
                if read_stamp(path) != self._file_stamps[path]:
                    continue

                # An installed file keeps the node and the time at which it was really written.
                is_known = file.is_same(own.file) and file.digest == own.file.digest
                files[path] = own.file if is_known else file
        return files

    def _reconcile(
        self, state: FollowState, files: FileSet, peers: PeerView, started_s: float
    ) -> None:
        old_files = {path: own.file for path, own in state["paths"].items()}
        since_s = state["active_since_s"]
        until_s = float("inf") if started_s or not peers.started_s else peers.started_s

        # After a reboot, only the peers can tell whether this is still the last active node.
        if since_s and not (started_s or peers.snapshots or peers.has_all_nodes):
            return

        is_edited = False
        for path, file in files.items():
            own = state["paths"][path]
            changed_s = self._file_stamps[path][0] / 1e9 or time.time()
            # A file that is found for the first time has been in use for as long as it exists.
            is_in_period = since_s <= changed_s < until_s or (started_s and not own.base.clock)
            context = PathContext(
                state["author"],
                peers.list_states(path),
                has_active_peer=bool(peers.started_s),
                has_all_peers=peers.has_all_online,
                was_active=bool(since_s and is_in_period),
            )
            state["paths"][path] = reconcile(own._replace(file=file), context)
            is_edited |= bool(own.base.clock) and not file.is_same(own.file)

        candidates = (snapshot.fallbacks for snapshot in peers.snapshots.values())
        fallbacks = max((state["fallbacks"], *candidates), key=lambda record: record.serial)
        if is_edited and since_s:
            fallbacks = fallbacks._replace(serial=fallbacks.serial + 1, previous=old_files)
            state["probation"] = None  # a failure may now be the fault of that edit
        state["fallbacks"] = fallbacks

    def _prove(self, state: FollowState, started_s: float) -> None:
        """Record the files as working, once the resource has stayed healthy with them."""
        if self.healthy_s < started_s:
            return
        if time.time() < started_s + PROVEN_S:
            self._due_s = started_s + PROVEN_S
            return

        if state["probation"] and state["probation"].has_started:
            state["probation"] = None

        files = {path: own.file for path, own in state["paths"].items()}
        fallbacks = state["fallbacks"]
        is_unchanged = all(self._file_stamps[path][0] / 1e9 <= started_s for path in files)
        if is_unchanged and files != fallbacks.proven:
            state["fallbacks"] = fallbacks._replace(serial=fallbacks.serial + 1, proven=files)

    def _describe(self, state: FollowState, snapshot: FilesSnapshot, peers: PeerView) -> None:
        staged = list_staged(snapshot.paths)
        errors = [state["install_error"]] if staged and state["install_error"] else []
        try:
            for path, version in staged.items():
                preview_file(self.local.load(path, version))
        except Failed as error:
            errors.append(str(error))

        me = self.local.node
        snapshots = {**peers.snapshots, me: snapshot}
        risks = [f"its changed files cannot be installed, because {error}" for error in errors]
        risks += describe_risks(self.local.resource, me, snapshots, state["coverage"].ignored)
        unchecked = (f"a file does not follow it, because {why}" for why in snapshot.failures)

        self.remarks = FollowRemarks(tuple(risks), tuple(unchecked))


def has_changed(stamps: Mapping[str, Stamp]) -> bool:
    return any(read_stamp(path) != stamp for path, stamp in stamps.items())


def _choose_paths(state: FollowState, search: FileSearch, peers: PeerView) -> list[str]:
    paths = set(search.files)
    for snapshot in peers.snapshots.values():
        paths.update(snapshot.listed)

    # A node that is away must still learn of a deletion, or it would bring the file back.
    if not peers.has_all_nodes:
        paths.update(state["paths"])
        for snapshot in peers.snapshots.values():
            paths.update(snapshot.paths)

    # A fallback may need a file again that the new configuration does not name.
    if state["probation"] or state["rejected"]:
        paths.update(state["paths"])
    return sorted(path for path in paths if can_follow(path, state["coverage"]))
