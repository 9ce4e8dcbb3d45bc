"""Replace files atomically, flush them to disk, and lock them.

The bundled agents import this module at every action, so its own imports must stay cheap.
"""

import contextlib
import fcntl
import os
lazy import ctypes


def write_atomically(
    path: str | os.PathLike[str],
    content: bytes | str,
    *,
    mode: int = 0o600,
    owner: tuple[int, int] | None = None,
    is_durable: bool = True,
) -> None:
    """Replace *path*, so that a reader finds either all of the old content or all of the new.

    *owner* is a user and a group id, or -1 for no change. If *is_durable*, the file also survives a
    power failure once this returns. Raises `OSError`.
    """
    if isinstance(content, str):
        content = content.encode(errors="surrogateescape")

    directory, name = os.path.split(os.path.abspath(path))
    # A name of its own keeps two writers apart, and nobody can have put a link there. Programs
    # that read a whole directory, such as systemd, ignore hidden files.
    temporary = f"{directory}/.{name[:100]}.{os.urandom(6).hex()}.new"
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)

    try:
        with open(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            if owner is not None:
                os.fchown(descriptor, *owner)
            if mode != 0o600:
                os.fchmod(descriptor, mode)
            # Otherwise a power failure could leave the new name on an empty file.
            if is_durable:
                os.fsync(descriptor)
        os.rename(temporary, path)
    except BaseException:
        with contextlib.suppress(OSError):
            os.unlink(temporary)
        raise

    if is_durable:
        sync(directory)


def sync(*paths: str | os.PathLike[str]) -> None:
    """Flush files and directories to disk."""
    for path in paths:
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def exchange(first: str, second: str) -> None:
    """Give two files or directories each other's names, in one step."""
    in_cwd = -100
    rename_exchange = 2
    library = ctypes.CDLL(None, use_errno=True)
    if library.renameat2(in_cwd, os.fsencode(first), in_cwd, os.fsencode(second), rename_exchange):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number), first)


def sync_file_system(path: str | os.PathLike[str]) -> None:
    """Sync the file system that contains *path*. `os.sync` would also wait for blocked ones."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            number = ctypes.get_errno()
            raise OSError(number, os.strerror(number), path)
    finally:
        os.close(descriptor)


def try_lock(descriptor: int) -> bool:
    """Lock an open file until it is closed. Return False if it is already locked."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
