"""The lock that keeps a second daemon or witness out of a state directory."""

import errno
import fcntl
import os
from pathlib import Path
from typing import Final

from pcsx.errors import Failed

REPAIR_HINT: Final = "Repair the disk or free up space, then start pcsx."


def lock_state_directory(path: str) -> None:
    """Create *path*, and lock it until this process and its forks have exited.

    Raise `Failed` if it is in use or cannot be written.
    """
    try:
        Path(path).mkdir(mode=0o700, parents=True, exist_ok=True)
        lock = os.open(Path(path, "lock"), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        hint = "Run it as root, or choose another directory with --state-dir."
        if error.errno in (errno.EROFS, errno.EIO, errno.ENOSPC):
            hint = REPAIR_HINT
        raise Failed(f"cannot store state in {path}: {error.strerror}", hint) from error

    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError as error:
        os.close(lock)
        text = f"another daemon is using the state directory {path}"
        raise Failed(text, "Each daemon needs its own --state-dir.") from error
