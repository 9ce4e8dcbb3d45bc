"""The unpacked releases of an application, each in a directory of its own.

A *stamp* beside the directory says that it is complete. All its files have the stamp's time, so a
file with another time has been written since.
"""

from __future__ import annotations

import os
import shutil
import stat
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.files.store import UNUSED_S, FileStore, require_space
from pcsx.services.deployment import config
from pcsx.services.deployment.agent.accounts import find_group
from pcsx.services.deployment.config import Deployment
from pcsx.system.files import sync, sync_file_system

CURRENT: Final = "current"
"""The link to the release in use, for units, web servers and administrators."""


def _stamp_of(directory: Path) -> Path:
    return directory.with_name(f".{directory.name}.complete")


def is_unpacked(deployment: Deployment) -> bool:
    directory = Path(deployment.release_directory)
    return _stamp_of(directory).exists() and directory.is_dir()


def unpack_release(store: FileStore, deployment: Deployment) -> None:
    """Unpack the release durably, unless that has been done."""
    if is_unpacked(deployment):
        return

    from pcsx.files.unpacking import unpack  # a usual start must not wait for tarfile

    directory = Path(deployment.release_directory)
    with store.locked(f"releases-{deployment.app}"):
        if is_unpacked(deployment):
            return

        store.verify(deployment.release)
        staging = directory.with_name(f".{directory.name}.partial")
        shutil.rmtree(staging, ignore_errors=True)
        _create_directories(staging)

        mtime_s = int(time.time()) - 1  # any later write changes it
        with store.open(deployment.release) as release:
            require_space(staging, release.seek(0, os.SEEK_END))
            release.seek(0)
            unpack(release, staging, gid=find_group(deployment), mtime_s=mtime_s)

        # The stamp counts only with the directory, so the rename completes both.
        _stamp_of(directory).touch()
        os.utime(_stamp_of(directory), (mtime_s, mtime_s))
        sync_file_system(staging)
        staging.rename(directory)
        sync(directory.parent)


def _create_directories(directory: Path) -> None:
    for path in (directory.parent.parent, directory.parent, directory):
        if not path.exists():
            path.mkdir(parents=True, exist_ok=True)
            path.chmod(0o755)


def point_to_release(deployment: Deployment, *, only_first: bool = False) -> None:
    """Update the link `CURRENT`. With *only_first*, it is created, but never replaced."""
    if not deployment.release:
        return

    directory = Path(deployment.release_directory)
    link = directory.with_name(CURRENT)
    if only_first and link.exists():
        return

    if link.resolve() != directory.resolve():
        temporary = directory.with_name(f".{CURRENT}.new")
        temporary.unlink(missing_ok=True)
        temporary.symlink_to(directory.name)
        temporary.rename(link)


def list_written_files(directory: Path) -> Iterator[Path]:
    """Yield the files that a program has written into a release, which the next one lacks."""
    if not _stamp_of(directory).exists():
        return

    unpacked_s = _stamp_of(directory).stat().st_mtime
    for top, _, names in os.walk(directory):
        for path in (Path(top, name) for name in names):
            with suppress(FileNotFoundError):  # the program is still running
                status = path.lstat()
                if (
                    stat.S_ISREG(status.st_mode)
                    and status.st_size
                    and status.st_mtime != unpacked_s
                ):
                    yield path


def list_apps() -> list[str]:
    """Return the applications that have releases here."""
    root = Path(config.RELEASES_ROOT)
    return sorted(path.name for path in root.iterdir()) if root.is_dir() else []


def collect_releases(
    store: FileStore, app: str, used: str, has_data: Callable[[Path], bool]
) -> None:
    """Delete all directories but the one that is *used*, unless they are new or hold data."""
    top = Path(config.RELEASES_ROOT, app)
    if not top.is_dir():
        return

    with store.locked(f"releases-{app}"):
        # A program in maintenance mode may be running an older release than the configuration has.
        running = str((top / CURRENT).resolve()) if used else ""
        for directory in list(top.iterdir()):
            if directory.is_symlink() or not directory.is_dir():
                continue
            if str(directory) == used or str(directory.resolve()) == running:
                continue

            is_new = time.time() - directory.stat().st_ctime < UNUSED_S
            if not (is_new or has_data(directory)):
                _delete(directory)

        if not (used or any(path.is_dir() for path in top.iterdir())):
            shutil.rmtree(top)


def _delete(directory: Path) -> None:
    # Rename it first, or a power cut would leave a part of it that counts as complete.
    doomed = directory.with_name(f".{directory.name.strip('.')}.deleted")
    directory.rename(doomed)
    _stamp_of(directory).unlink(missing_ok=True)
    shutil.rmtree(doomed)
