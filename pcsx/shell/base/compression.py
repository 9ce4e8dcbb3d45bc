"""Recognise and read compressed files and tar archives, without trusting their size."""

from __future__ import annotations

import contextlib
import io
import os
import re
from collections.abc import Iterator
from importlib import import_module
from typing import BinaryIO, Final

from pcsx.errors import Failed

HEAD_BYTES: Final = 512
"""How much of a file is needed to recognise it."""
_MODULES: Final = {rb"BZh\d1AY&SY": "bz2", rb"\x1f\x8b": "gzip", rb"\xfd7zXZ": "lzma"}


def is_tar(head: bytes) -> bool:
    """Return whether *head* is the start of an uncompressed tar archive."""
    return head[257:265].startswith((b"ustar\0", b"ustar  \0"))


def is_packed(head: bytes) -> bool:
    """Return whether *head* is the start of a tar archive, or of a bzip2, gzip or xz file."""
    return bool(_module_for(head)) or is_tar(head)


def is_directory_or_packed(path: str) -> bool:
    """Return whether *path* is one of those. A pipe is not read, since that would drain it."""
    if os.path.isfile(path):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            return is_packed(file.read(HEAD_BYTES))
    return os.path.isdir(path)


def _module_for(head: bytes) -> str:
    return next((name for start, name in _MODULES.items() if re.match(start, head)), "")


@contextlib.contextmanager
def decompressing(file: BinaryIO, name: str) -> Iterator[BinaryIO]:
    """Yield the content of the seekable *file*, compressed or not; raise `Failed` if damaged."""
    from lzma import LZMAError
    from zlib import error as zlib_error

    try:
        module = _module_for(file.read(HEAD_BYTES))
        file.seek(0)
        with import_module(module).open(file) if module else file as content:
            yield content
    except (OSError, EOFError, LZMAError, zlib_error) as error:
        raise Failed(f"{name} is damaged or incomplete ({error})") from error


def decompressed(data: bytes, name: str, size_max: int) -> bytes:
    """Return *data* if it is not compressed, and otherwise at most *size_max* bytes of it."""
    if not _module_for(data):
        return data
    with decompressing(io.BytesIO(data), name) as content:
        return content.read(size_max)
