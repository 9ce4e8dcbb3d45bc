"""A resource's durable `FollowState` on this node, and the reading of its files into the store."""

import json
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Final

from pcsx.errors import Failed
from pcsx.file_service.follow.model import (
    Fallbacks,
    FollowState,
    is_rejected,
    list_digests,
    list_staged,
)
from pcsx.file_service.follow.revisions import StoredVersion
from pcsx.files.declared import locate_record
from pcsx.files.deployed import is_deployed, read_program
from pcsx.files.local_files import FILE_BYTES_MAX, FileKind, FileVersion, Ownership, read_file
from pcsx.files.places import StorePlaces
from pcsx.files.store import FileStore, digest_of
from pcsx.readiness.machine.config_sources import without_comments
from pcsx.readiness.round_model import FileCoverage
from pcsx.system.files import write_atomically
from pcsx.text.typed_json import decode

_STATE: Final = ".json"


class FollowPlaces:
    """The paths for *resource* on the node with these *places* and this *run_dir*."""

    def __init__(self, places: StorePlaces, run_dir: str, resource: str) -> None:
        self.state = places.followed / f"{resource}{_STATE}"
        self.pending = places.followed / f"{resource}.pending"
        """It exists if a start or a failure needs the `Installer`, and lists the staged paths."""
        self.delivered = Path(run_dir, "followed", resource)
        """The stamps of the files as the other nodes know them."""
        self.app = resource.removesuffix("-server")
        self.declared = locate_record(places.root, self.app)
        """It exists if the resource's application declares files, which a start must find."""

    def read_staged(self) -> tuple[str, ...]:
        try:
            return tuple(json.loads(self.pending.read_bytes()))
        except FileNotFoundError:
            return ()


def list_resources(places: StorePlaces) -> list[str]:
    return sorted(path.stem for path in places.followed.glob(f"*{_STATE}"))


def list_followed_digests(places: StorePlaces) -> set[str]:
    """Return the stored objects that must not be collected."""
    digests: set[str] = set()
    for path in places.followed.glob(f"*{_STATE}"):
        state = _load(path)
        _, previous, proven = state["fallbacks"]
        probation = state["probation"].fallbacks if state["probation"] else []
        digests.update(list_digests(state["paths"], previous, proven, *probation))
    return digests


def _load(path: Path) -> FollowState:
    # Without a state, the node is like a new one, and overwrites no change of its own.
    with suppress(FileNotFoundError, ValueError):
        return decode(FollowState, json.loads(path.read_bytes()))

    return FollowState(
        coverage=FileCoverage(),
        author=os.urandom(6).hex(),
        paths={},
        active_since_s=0,
        fallbacks=Fallbacks(0, {}, {}),
        probation=None,
        rejected={},
        program="",
        parameters="",
        writing={},
        install_error="",
    )


class LocalFollowState:
    """The files of *resource* on *node*. The daemon and the file service both use this."""

    def __init__(self, places: StorePlaces, run_dir: str, resource: str, node: str) -> None:
        self.resource = resource
        self.node = node
        self.store = FileStore(places)
        self.replaced_root = str(places.replaced)
        self.places = FollowPlaces(places, run_dir, resource)
        places.followed.mkdir(mode=0o700, exist_ok=True)

    @contextmanager
    def editing(self) -> Iterator[FollowState]:
        """Lock the state, and save it afterwards."""
        with self.store.locked(f"follow-{self.resource}"):
            state = _load(self.places.state)
            self.finish_writing(state)

            # The failure may have been that of a release, which has been rolled back since.
            if (program := read_program(self.store, self.resource)) != state["program"]:
                state["program"] = program
                state["rejected"] = {}

            yield state
            self.save(state)

    def save(self, state: FollowState) -> None:
        staged = {} if is_rejected(state) else list_staged(state["paths"])
        is_pending = bool(staged or state["probation"] or state["rejected"])

        # In this order, so that no start after a power failure misses a staged file.
        if is_pending:
            _update_file(self.places.pending, json.dumps(sorted(staged)))
        _update_file(self.places.state, json.dumps(state))
        if not is_pending:
            self.places.pending.unlink(missing_ok=True)

    def delete(self) -> None:
        for path in (self.places.pending, self.places.delivered, self.places.state):
            path.unlink(missing_ok=True)

    def finish_writing(self, state: FollowState) -> None:
        """Record those of the files in `writing` that have reached the disk."""
        for path, version in state["writing"].items():
            own = state["paths"][path]
            with suppress(Failed):  # then it is not what was written
                if self.read(path).is_same(version):
                    # A fallback gets that clock too, so that its repair replaces the broken file.
                    base = own.latest._replace(version=version)
                    state["paths"][path] = own._replace(file=version, base=base, is_diverged=False)
        state["writing"] = {}

    def read(self, path: str) -> StoredVersion:
        """Store what is at *path*, or raise `Failed`."""
        file = read_file(path)
        by_deploy = is_deployed(self.store, file)
        if file.kind == "absent":
            return StoredVersion(node=self.node, modified_s=time.time(), is_deployed=by_deploy)

        digest = digest_of(file.content)
        if not self.store.has(digest):
            self.store.add(file.content)

        fingerprint = _compute_fingerprint(file.kind, file.content)
        modified_s = os.lstat(path).st_mtime
        return StoredVersion(
            file.kind,
            digest,
            fingerprint,
            file.ownership,
            file.parents,
            self.node,
            modified_s,
            by_deploy,
        )

    def read_for_comparison(self, path: str) -> StoredVersion:
        """Describe a file that `read` refuses, so that a difference is still reported."""
        content = b""
        modified_s = 0.0
        if os.path.isfile(path):  # opening a pipe would block
            with open(path, "rb") as file:
                content = file.read(FILE_BYTES_MAX)
                modified_s = os.fstat(file.fileno()).st_mtime

        # No real file has this owner, so it is never taken for the base and overwritten.
        nobody = Ownership("", "", 0)
        fingerprint = _compute_fingerprint("file", content)
        return StoredVersion("file", "", fingerprint, nobody, (), self.node, modified_s)

    def load(self, path: str, version: StoredVersion) -> FileVersion:
        """Return *version* with its content, or raise `Failed`."""
        content = b"" if version.kind == "absent" else self.store.read(version.digest)
        return FileVersion(path, version.kind, content, version.ownership, version.parents)


def _compute_fingerprint(kind: FileKind, content: bytes) -> str:
    return digest_of(kind.encode() + without_comments(content))


def _update_file(path: Path, text: str) -> None:
    if not path.exists() or path.read_bytes() != text.encode():
        write_atomically(path, text)
