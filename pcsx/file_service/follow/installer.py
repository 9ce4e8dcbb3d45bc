"""Install a resource's staged files, and put earlier ones back if it fails with them."""

import os
import time
from typing import Final

from pcsx.errors import Failed
from pcsx.file_service.follow.discovery import can_follow
from pcsx.file_service.follow.local_state import LocalFollowState
from pcsx.file_service.follow.model import (
    FileSet,
    FilesSnapshot,
    FollowState,
    InstalledFile,
    Probation,
    is_rejected,
    list_latest,
    list_staged,
)
from pcsx.file_service.follow.revisions import PathState, supersede
from pcsx.files.declared import find_declaring_app, restore_deleted
from pcsx.files.local_files import preview_file, write_file
from pcsx.files.store import digest_of
from pcsx.system.programs import run_program

_RELOAD_TIMEOUT_S: Final = 30.0


class Installer:
    """Changes the files of one resource. Its methods raise `Failed` or `OSError`.

    It begins no installation after the monotonic time *deadline_s*.
    """

    def __init__(self, local: LocalFollowState, deadline_s: float = float("inf")) -> None:
        self._local = local
        self._deadline_s = deadline_s

    def prepare_start(self, parameters: str = "") -> list[InstalledFile]:
        """Install the staged files, because the resource is about to start with *parameters*."""
        with self._local.editing() as state:
            restored = restore_deleted(self._local.store, self._local.places.app)

            if (digest := digest_of(parameters.encode())) != state["parameters"]:
                state["parameters"] = digest
                state["rejected"] = {}

            staged = {} if is_rejected(state) else list_staged(state["paths"])
            state["install_error"] = ""
            try:
                changes = self._install(state, self._without_edited(state, staged))
            except Failed as error:
                state["install_error"] = str(error)
                self._local.save(state)
                raise

            if state["probation"]:
                state["probation"] = state["probation"]._replace(has_started=True)
            return [InstalledFile(path, "create") for path in restored] + changes

    def fall_back(self) -> list[InstalledFile]:
        """Put back earlier files, because the resource has failed. Return nothing if none help."""
        with self._local.editing() as state:
            probation = state["probation"]
            if probation is None or not probation.has_started:
                return []

            # It has failed with the node's own files too, so the new ones get another chance.
            if not probation.fallbacks:
                state["probation"] = None
                state["rejected"] = {}
                return []

            fallback, *later = probation.fallbacks
            state["probation"] = Probation(later)
            state["rejected"] = list_latest(state)
            return self._write(state, self._without_edited(state, fallback))

    def copy(self, source: FilesSnapshot, *, is_preview: bool) -> list[InstalledFile]:
        """Make the files the same as the *source*'s, even those that were changed here."""
        with self._local.editing() as state:
            wanted = source.list_usable()
            covered = (path for path in wanted if can_follow(path, state["coverage"]))
            files = {path: self._local.read(path) for path in covered}
            versions = {
                path: wanted[path]
                for path, file in files.items()
                if file.fingerprint != wanted[path].fingerprint
            }

            changes = self._preview(versions)
            if is_preview:
                return changes

            for path, version in versions.items():
                own = state["paths"].get(path, PathState())
                old = [own.latest, source.paths[path].latest]
                latest = supersede(version, old, state["author"])
                base = own.base._replace(version=files[path])
                state["paths"][path] = PathState(files[path], base, latest)
            return self._install(state, versions)

    def _without_edited(self, state: FollowState, versions: FileSet) -> FileSet:
        """Leave out the files that have been changed, which the service may not have seen yet."""
        paths = state["paths"]
        return {
            path: version
            for path, version in versions.items()
            if path in paths and self._local.read(path).is_same(paths[path].base.version)
        }

    def _preview(self, versions: FileSet) -> list[InstalledFile]:
        return [
            InstalledFile(path, preview_file(self._local.load(path, version)))
            for path, version in versions.items()
        ]

    def _install(self, state: FollowState, versions: FileSet) -> list[InstalledFile]:
        if not versions:
            return []

        # All or nothing, because a certificate is useless without its key.
        self._preview(versions)
        own_files = {path: state["paths"][path].file for path in versions}
        state["probation"] = Probation(_list_fallbacks(state, versions, own_files))
        state["rejected"] = {}

        try:
            return self._write(state, versions)
        except Failed:
            self._write(state, own_files)
            raise

    def _write(self, state: FollowState, versions: FileSet) -> list[InstalledFile]:
        # The daemon has stopped waiting, and the resource may be reading its files.
        if time.monotonic() > self._deadline_s:
            raise Failed("the files could not be installed in time")

        # A fallback or another node may be from before the revision that declares the file.
        versions = {
            path: version
            for path, version in versions.items()
            if version.kind != "absent" or not find_declaring_app(self._local.store, path)
        }
        state["writing"] = versions
        self._local.save(state)

        changes = []
        try:
            # A link comes after its target, so that it never dangles.
            for path in sorted(versions, key=lambda path: versions[path].kind == "link"):
                file = self._local.load(path, versions[path])
                if (effect := preview_file(file)) != "none":
                    kept = write_file(file, self._local.replaced_root)
                    changes.append(InstalledFile(path, effect, self._find_directory_of_copy(kept)))
        finally:
            self._local.finish_writing(state)
            self._local.save(state)

        if any(map(_is_unit_file, versions)):
            _reload_systemd()
        return changes

    def _find_directory_of_copy(self, kept: str) -> str:
        root = self._local.replaced_root
        return kept and os.path.join(root, os.path.relpath(kept, root).partition("/")[0])


def _list_fallbacks(state: FollowState, versions: FileSet, own_files: FileSet) -> list[FileSet]:
    """Return the sets of files to try if *versions* fail, the newest first."""
    # Files from an installation that has not proven itself are not the node's own.
    if state["probation"] and state["probation"].fallbacks:
        own_files = own_files | state["probation"].fallbacks[-1]

    def restrict(files: FileSet) -> FileSet:
        """Take only a path's own history. Another node may have a file that always differed."""
        restricted = dict(own_files)
        for path in own_files.keys() & files.keys() & state["paths"].keys():
            latest = state["paths"][path].latest
            history = (latest.version.fingerprint, *latest.former)
            if files[path].is_stored and files[path].fingerprint in history:
                restricted[path] = files[path]
        return restricted

    fallbacks: list[FileSet] = []
    for files in (restrict(state["fallbacks"].previous), restrict(state["fallbacks"].proven)):
        if not any(_has_same_files(files, other) for other in (versions, *fallbacks)):
            fallbacks.append(files)

    if not (fallbacks and _has_same_files(fallbacks[-1], own_files)):
        fallbacks.append(own_files)
    return fallbacks


def _has_same_files(files: FileSet, other: FileSet) -> bool:
    return all(files[path].is_same(version) for path, version in other.items())


def _is_unit_file(path: str) -> bool:
    return "/systemd/" in path or path.endswith((".service", ".timer"))


def _reload_systemd() -> None:
    result = run_program(["systemctl", "daemon-reload"], timeout_s=_RELOAD_TIMEOUT_S)
    if result.returncode:
        raise Failed(f"systemctl daemon-reload exited with status {result.returncode}")
