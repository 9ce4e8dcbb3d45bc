"""Move a directory's data onto a volume, and mount it in the directory's place.

On the volume's file system, which is mounted at *root*, each directory has its usual path. All
functions can be repeated after an interruption, and raise `ActionFailed`.
"""

import os
import pwd
import shutil
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import PurePosixPath
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume.agent.processes import describe_process, find_writers
from pcsx.services.volume.agent.seals import mark_copied, place_seal, read_seal, set_aside
from pcsx.system.files import sync
from pcsx.system.mounts import list_mount_points
from pcsx.system.programs import run_program

WRITERS_WAIT_S: Final = 30.0
"""How long the programs that write to a directory get to exit before it is copied."""
_POLL_S: Final = 0.25


def move_in(root: str, directory: str, volume: str, owner: str = "") -> None:
    """Copy *directory* onto the *volume*, or create it there for *owner* if it does not exist.

    The original stays as it is until `seal` is called.
    """
    target = root + directory
    with _reporting(f"copy {directory} to the volume"):
        if sealed_for := read_seal(directory):
            if sealed_for == volume and os.path.isdir(target):
                return
            # The service would start without the data that it had.
            raise ActionFailed(f"the data of {directory} is on the volume {sealed_for}, not here")

        # The original's parents may be what keeps other users out.
        os.makedirs(os.path.dirname(target), exist_ok=True)
        os.chmod(root, 0o700)

        staged = f"{target}.pcsx-copy"
        if os.path.lexists(directory):
            _await_writers(directory)
            copy_tree(directory, staged)
        else:
            _create_for(owner, staged)

        set_aside(target)
        os.rename(staged, target)
        _sync_file_system(target)
        mark_copied(directory, volume)


def seal(directory: str, volume: str) -> None:
    """Replace *directory* with a mount point that nothing can write to, and keep the original."""
    with _reporting(f"seal {directory}"):
        if not is_mounted(directory):
            place_seal(directory, volume)


def bind(root: str, directory: str) -> None:
    """Mount the volume's copy of *directory*, which must be sealed, in its place."""
    source = root + directory
    with _reporting(f"mount {directory}"):
        if not os.path.isdir(source):
            raise ActionFailed(f"the volume does not have the directory {directory}")

        if is_mounted(directory):
            if not os.path.samefile(source, directory):
                raise ActionFailed(f"another file system is mounted at {directory}")
            return

        # The mount would hide files that nobody has copied or set aside.
        if not read_seal(directory):
            raise ActionFailed(f"{directory} has not been sealed")
        _run("mount", "--bind", source, directory)


def is_mounted(directory: str) -> bool:
    """Return whether a file system is mounted at *directory*. This accesses no disk."""
    return directory in list_mount_points()


def copy_tree(source: str, target: str) -> None:
    """Copy the directory *source* to *target* with all its attributes, and flush the copy.

    *target* is a temporary name, so what an interrupted copy has left there is replaced.
    """
    if os.path.islink(source) or not os.path.isdir(source):
        raise ActionFailed(f"{source} is not a directory")
    if inner := [p for p in list_mount_points() if PurePosixPath(p).is_relative_to(source)]:
        raise ActionFailed(f"a file system is mounted at {inner[0]}")

    _remove_tree(target)
    last_change = _find_last_change(source)
    try:
        # On its own, --archive ignores extended attributes that it cannot copy.
        _run("cp", "--archive", "--preserve=xattr", "--no-target-directory", source, target)
        # A program that opens its files only briefly, or in a container, is not seen as a writer.
        if _find_last_change(source) != last_change:
            raise ActionFailed(f"{source} changed while it was being copied; stop what uses it")
    except ActionFailed:
        _remove_tree(target)  # it may have filled the disk
        raise
    _sync_file_system(target)


def _await_writers(directory: str) -> None:
    until_s = time.monotonic() + WRITERS_WAIT_S
    while writers := find_writers(directory):
        if time.monotonic() > until_s:
            raise ActionFailed(f"{describe_process(writers[0])} is still writing to {directory}")
        time.sleep(_POLL_S)


def _find_last_change(directory: str) -> int:
    """Return the latest time at which anything in *directory* was written, created or deleted."""
    latest_ns = os.lstat(directory).st_ctime_ns
    for parent, subdirectories, files in os.walk(directory):
        for name in (*subdirectories, *files):
            latest_ns = max(latest_ns, os.lstat(os.path.join(parent, name)).st_ctime_ns)
    return latest_ns


def _create_for(owner: str, path: str) -> None:
    try:
        account = pwd.getpwuid(int(owner)) if owner.isdigit() else pwd.getpwnam(owner or "root")
        uid = account.pw_uid
        gid = account.pw_gid
    except KeyError:
        if not owner.isdigit():
            raise ActionFailed(f"the user {owner} does not exist") from None
        uid = gid = int(owner)

    _remove_tree(path)
    os.mkdir(path)
    os.chown(path, uid, gid)
    # A program that starts as root may switch to another user.
    os.chmod(path, 0o750 if uid else 0o755)


def _remove_tree(path: str) -> None:
    with suppress(FileNotFoundError):
        shutil.rmtree(path)


def _sync_file_system(path: str) -> None:
    sync(os.path.dirname(path))
    _run("sync", "--file-system", path)


def _run(*argv: str) -> None:
    result = run_program(argv)
    if result.returncode:
        first_error = result.stderr.strip().partition("\n")[0]
        raise ActionFailed(first_error or f"{argv[0]} exited with status {result.returncode}")


@contextmanager
def _reporting(step: str) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise ActionFailed(f"cannot {step}: {error}") from None
