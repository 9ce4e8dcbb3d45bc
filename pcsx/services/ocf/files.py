"""Read and write the small files in which agents keep their state."""

import contextlib
import os

from pcsx.system.files import write_atomically


def read(path: str) -> str:
    """Return the text of a file; empty if it does not exist."""
    try:
        with open(path, errors="replace") as file:
            return file.read()
    except FileNotFoundError, NotADirectoryError:
        return ""


def read_exactly(path: str) -> str:
    """Return the content of a file in any encoding; empty if it is missing or unreadable."""
    try:
        with open(path, "rb") as file:
            return os.fsdecode(file.read())
    except FileNotFoundError, NotADirectoryError, IsADirectoryError, PermissionError:
        return ""


def write(path: str, text: str) -> None:
    """Replace a file atomically, with mode 0600. It may be lost in a power failure."""
    write_atomically(path, text, is_durable=False)


def remove(path: str) -> None:
    """Remove a file if it exists."""
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
