"""Read and write files that users name, and turn I/O errors into clear messages.

Text is accepted in the forms that editors save: with a byte-order mark, as UTF-16, and with any
line endings.
"""

import os
import re
import stat
import sys
from functools import lru_cache
from typing import Final, TextIO

from pcsx.errors import Failed
from pcsx.shell.base.compression import decompressed, is_packed
from pcsx.shell.base.keepalived import refuse_keepalived_conf
from pcsx.text.saved_text import is_utf_16, text_of
lazy from pcsx.cib.document import MAX_BYTES

_DECLARATION: Final = re.compile(r"^\s*<\?xml[^>]*\?>")


def read_text(path: str, size_max: int = -1) -> str:
    """Return the text of a file, or of standard input for `-`; raise `Failed`.

    If the file has *size_max* bytes or more, only the first *size_max* characters are returned,
    without a check of the encoding. The caller then refuses the file for its size.
    """
    data = read_bytes(path, size_max)
    _refuse_foreign(data, path)
    if 0 <= size_max <= len(data):
        return data.decode("latin-1")

    text = text_of(data, path)
    if "\x1b[" in text:
        line = text.count("\n", 0, text.index("\x1b[")) + 1
        raise Failed(
            f"line {line} of {path} has a terminal's colour codes", "Save it without them."
        )
    return text


def _refuse_foreign(data: bytes, path: str) -> None:
    """Raise `Failed` if *data* is a keepalived.conf, or an archive such as a backup."""
    name = "standard input" if path == "-" else path
    refuse_keepalived_conf(data, name)
    if is_packed(data):
        hint = f"To restore a backup: pcsx config restore {path}"
        if path == "-":
            hint = "Specify the name of the file, because archives cannot be read from a pipe."
        raise Failed(f"{name} is an archive, not a text file", hint)


def read_bytes(path: str, size_max: int = -1) -> bytes:
    """Return the bytes of a file, or of standard input for `-`; raise `Failed`."""
    try:
        if path == "-":
            return (_read_input if sys.stdin.isatty() else _piped_input)(sys.stdin, size_max)
        with open(path, "rb") as file:
            return file.read(size_max)
    except OSError as error:
        raise Failed(f"cannot read {path}: {error.strerror}") from error


def _read_input(stream: TextIO, size_max: int) -> bytes:
    source = getattr(stream, "buffer", None)  # a caller may have replaced it by text
    data: bytes = stream.read(size_max).encode() if source is None else source.read(size_max)
    return data


_piped_input: Final = lru_cache(maxsize=1)(_read_input)
"""Cached, because a pipe can be read only once and a retried command needs the same input."""


def write_bytes(path: str, data: bytes, *, mode: int = 0o600) -> None:
    """Write *data* to a file, or raise `Failed`.

    The default *mode* is for secrets: it also removes group and other access from an existing file.
    """
    try:
        handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, mode)
        with open(handle, "wb") as file:
            current_mode = os.fstat(handle).st_mode
            if stat.S_ISREG(current_mode):
                if current_mode & 0o077 and not mode & 0o077:
                    os.fchmod(handle, current_mode & 0o700)
                file.truncate()
            file.write(data)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error


def xml_of(data: bytes, name: str) -> bytes:
    """Return XML decompressed, and in a form that lxml reads."""
    data = decompressed(data, name, MAX_BYTES + 1)
    _refuse_foreign(data, name)
    if not is_utf_16(data):
        return data
    # PowerShell saves a program's output as UTF-16, with a declaration that still says UTF-8.
    return _DECLARATION.sub("", text_of(data, name)).encode()
