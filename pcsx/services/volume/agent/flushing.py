"""Flush a mounted volume every second, and count the flushes inside it.

DRBD mirrors only what reaches the device, and the kernel keeps written data in memory for 30 s.
No mount option shortens that for overwritten or memory-mapped files.

The *counter* shows which of two copies is later; see `proof.py`.
"""

import fcntl
import os
import re
import subprocess
import time
from typing import Final

from pcsx.services.ocf.files import read, remove, write

from .programs import run

COUNTER: Final = "counter"
"""The file under /run with a value that the counter in this node's copy has reached."""
FLUSH_ERROR: Final = "flush-error"
"""The file under /run with the message of the last flush that failed."""

_COUNTER_PATH: Final = "/.pcsx/counter"
"""Its place in the volume. Its directory is gone after an unmount, so nothing can create it."""
_ERROR_SHOWN_S: Final = 600
"""The kernel reports a failed write only once, so a later flush proves nothing."""

_LOOP: Final = """
while [ -d "$1" ]; do
    read -r count <"$2" && count=$((count + 1)) && echo "$count" 1<>"$2" || count=

    if ! message=$(sync -f "$1" 2>&1); then
        echo "${message:-sync has failed}" >"$4"
    elif [ -n "$count" ]; then
        echo "$count" 1<>"$3"
    fi
    sleep 1
done
"""
"""It has nothing open while it sleeps, so it does not keep the volume from being unmounted.

The numbers are overwritten in place. A truncated file would be empty after a power cut.
"""


def keep_flushing(root: str, directory: str, state_directory: str, first_count: int) -> None:
    """Have a process flush the volume at *root*, for as long as its *directory* is there.

    A counter that is missing or damaged begins at *first_count*.
    """
    counter = root + _COUNTER_PATH
    with open(f"{state_directory}/flushing", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if not os.path.exists(counter):
                _create_counter(counter, first_count)
            return

        try:
            if not re.fullmatch("(0|[1-9][0-9]{0,15})\n", read(counter)):
                _create_counter(counter, first_count)
        finally:
            # A volume that is too full for the counter must be flushed too.
            state_files = (f"{state_directory}/{COUNTER}", f"{state_directory}/{FLUSH_ERROR}")
            _start_loop(lock.fileno(), root + directory, counter, *state_files)


def _create_counter(path: str, count: int) -> None:
    remove(path)
    os.makedirs(os.path.dirname(path), mode=0o700, exist_ok=True)
    write(path, f"{count}\n")


def _start_loop(lock: int, *paths: str) -> None:
    flusher = subprocess.Popen(
        ("sh", "-c", _LOOP, "pcsx-flush", *paths),
        stdin=lock,  # it holds the lock until it exits
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
        cwd="/",
        env={"PATH": os.environ.get("PATH", os.defpath)},
        start_new_session=True,
    )
    flusher.returncode = 0  # nobody waits for it


def read_flush_error(state_directory: str) -> str:
    """Return why a flush has recently failed, or ""."""
    path = f"{state_directory}/{FLUSH_ERROR}"
    message = " ".join(read(path).split())
    is_recent = bool(message) and time.time() - os.stat(path).st_mtime < _ERROR_SHOWN_S
    return message if is_recent else ""


def read_counter(device: str) -> int:
    """Return the counter in the copy on *device*, without a mount; 0 if it has none."""
    # DRBD writes below the page cache, so this needs direct I/O. It skips the bitmaps.
    text = run("debugfs", "-D", "-c", "-R", f"cat {_COUNTER_PATH}", device, accepted=(0, 1)).strip()
    return int(text) if text.isascii() and text.isdecimal() else 0
