"""Flush a mounted volume every second, for programs that never call fsync.

DRBD mirrors only what reaches the device, and the kernel keeps written data in memory for 30 s.
No mount option shortens that for overwritten or memory-mapped files.
"""

from __future__ import annotations

import fcntl
import os
import subprocess
from typing import Final

_LOOP: Final = 'while sync -f "$1"; do sleep 1; done'
"""It has nothing open while it sleeps, so it does not keep the volume from being unmounted."""


def keep_flushing(path: str, lock_file: str) -> None:
    """Have a process flush the file system of *path*, for as long as that exists.

    The path must be below the mount point, so that the process exits after an unmount.
    """
    with open(lock_file, "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return

        flusher = subprocess.Popen(
            ("sh", "-c", _LOOP, "pcsx-flush", path),
            stdin=lock,  # it holds the lock until it exits
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd="/",
            env={"PATH": os.environ.get("PATH", os.defpath)},
            start_new_session=True,
        )
    flusher.returncode = 0  # nobody waits for it
