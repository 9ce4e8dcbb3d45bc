"""Read and write users' files. A file that cannot be used causes one message with the reason.

Text is read in the forms that editors save: with a byte-order mark, UTF-16, any line ends.
"""

from __future__ import annotations

import os
import re
import stat
import sys
from codecs import BOM_UTF8, BOM_UTF16_BE, BOM_UTF16_LE, BOM_UTF32_BE, BOM_UTF32_LE
from typing import Final

from pcsx.errors import Failed

_MARKS: Final = (  # UTF-32 first: its marks begin like those of UTF-16
    (BOM_UTF32_LE, "utf-32"),
    (BOM_UTF32_BE, "utf-32"),
    (BOM_UTF16_LE, "utf-16"),
    (BOM_UTF16_BE, "utf-16"),
    (BOM_UTF8, "utf-8-sig"),
)
_DECLARED: Final = re.compile(rb"""^\s*<\?xml[^>]*?\sencoding\s*=\s*["']([\w.:-]+)["']""")
_COLOUR: Final = re.compile(r"\x1b\[[0-9;]*[mK]")
"""Colour codes in text that was copied from a terminal."""
_DECLARATION: Final = re.compile(r"^\s*<\?xml[^>]*\?>")


def read_text(path: str, size_max: int = -1) -> str:
    """Return the text of a file, or of standard input for `-`; raise `Failed`.

    If the file has *size_max* bytes or more, only the first *size_max* characters are returned,
    without a check of the encoding. The caller then refuses the file for its size.
    """
    data = read_bytes(path, size_max)
    return data.decode("latin-1") if 0 <= size_max <= len(data) else text_of(data, path)


def read_bytes(path: str, size_max: int = -1) -> bytes:
    """Return the bytes of a file, or of standard input for `-`; raise `Failed`."""
    try:
        if path == "-":
            source = getattr(sys.stdin, "buffer", None)  # a caller may have replaced it by text
            data: bytes = (
                sys.stdin.read(size_max).encode() if source is None else source.read(size_max)
            )
            return data
        with open(path, "rb") as file:
            return file.read(size_max)
    except OSError as error:
        raise Failed(f"cannot read {path}: {error.strerror}") from error


def write_bytes(path: str, data: bytes, *, mode: int = 0o600) -> None:
    """Write *data* to a file, or raise `Failed`.

    With the default *mode*, for secrets, others lose their access to a file that exists.
    """
    try:
        handle = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, mode)
        with open(handle, "wb") as file:
            found = os.fstat(handle).st_mode
            if stat.S_ISREG(found):
                if found & 0o077 and not mode & 0o077:
                    os.fchmod(handle, found & 0o700)
                file.truncate()
            file.write(data)
    except OSError as error:
        raise Failed(f"cannot write {path}: {error.strerror}") from error


def text_of(data: bytes, name: str) -> str:
    """Return the text of the file *name* from its bytes, with `\\n` as line end."""
    encoding = _encoding_of(data)
    try:
        text = data.decode(encoding)
    except (UnicodeDecodeError, LookupError) as error:
        where = "standard input" if name == "-" else name
        if isinstance(error, LookupError):
            raise Failed(f"cannot read {where}: its encoding {encoding} is unknown") from error
        line = data[: error.start].count(b"\n") + 1
        raise Failed(
            f"cannot read {where}: line {line} is not UTF-8 text",
            f"Save it as UTF-8, for example: iconv -f ISO-8859-1 -t UTF-8 {name}",
        ) from error
    text = _COLOUR.sub("", text.replace("\r\n", "\n").replace("\r", "\n"))
    if (place := text.find("\0")) >= 0:
        where, line = "standard input" if name == "-" else name, text.count("\n", 0, place) + 1
        raise Failed(f"cannot read {where}: line {line} has a NUL character, which no text has")
    return text


def xml_of(data: bytes, name: str) -> bytes:
    """Return XML in UTF-8; its own encoding comes from a byte-order mark or the declaration."""
    if _encoding_of(data) == "utf-8":
        return data
    return _DECLARATION.sub("", text_of(data, name)).encode()


def _encoding_of(data: bytes) -> str:
    for mark, encoding in _MARKS:
        if data.startswith(mark):
            return encoding
    if len(data) > 1 and 0 in data[:2]:  # UTF-16 without a mark: every other byte is 0
        return "utf-16-be" if data[0] == 0 else "utf-16-le"
    declared = _DECLARED.match(data[:200])
    return declared[1].decode().lower() if declared else "utf-8"
