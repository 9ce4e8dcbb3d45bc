"""Recognise compressed files and archives, and decompress them without trusting their size."""

import contextlib
import io
import os
import re
from collections.abc import Iterator
from importlib import import_module
from typing import IO, Final
lazy from compression.zstd import ZstdError
lazy from lzma import LZMAError
lazy from zlib import error as zlib_error

from pcsx.errors import Failed

HEAD_BYTES: Final = 32 << 10
"""How much of a file is needed to recognise it. A mail's headers can be long."""
_MODULES: Final = {
    rb"BZh\d1AY&SY": "bz2",
    rb"\x1f\x8b": "gzip",
    rb"\xfd7zXZ": "lzma",
    rb"\x28\xb5\x2f\xfd|\x50\x2a\x4d\x18": "compression.zstd",  # pzstd begins with a skipped frame
}
_MAIL_START: Final = rb"From \S+ |[A-Za-z][\w-]*: "
_MIME_HEADER: Final = rb"(?im)^content-(?:type|transfer-encoding):"


def is_tar(head: bytes) -> bool:
    """Return whether *head* is the start of an uncompressed tar archive."""
    return head[257:265].startswith((b"ustar\0", b"ustar  \0"))


def is_zip(head: bytes) -> bool:
    """Return whether *head* is the start of a zip archive."""
    return head.startswith((b"PK\x03\x04", b"PK\x05\x06"))


def is_mail(head: bytes) -> bool:
    """Return whether *head* is the start of a saved mail, whose parts may be encoded."""
    if not re.match(_MAIL_START, head):
        return False
    headers = re.split(rb"\r?\n\r?\n", head[:HEAD_BYTES], maxsplit=1)[0]
    return re.search(_MIME_HEADER, headers) is not None


def is_supportconfig(head: bytes) -> bool:
    """Return whether *head* is the start of a file of SUSE's supportconfig, such as ha.txt."""
    return head[:HEAD_BYTES].lstrip().startswith(b"#==[ ")


def is_packed(head: bytes) -> bool:
    """Return whether *head* is the start of a tar or zip archive, or of a compressed file."""
    return bool(_module_for(head)) or is_tar(head) or is_zip(head)


def is_directory_or_packed(path: str) -> bool:
    """Return whether *path* is one of those, or a text that contains several files.

    A pipe is not read, since that would drain it.
    """
    if os.path.isfile(path):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            head = file.read(HEAD_BYTES)
            return is_packed(head) or is_mail(head) or is_supportconfig(head)
    return os.path.isdir(path)


def _module_for(head: bytes) -> str:
    return next((name for start, name in _MODULES.items() if re.match(start, head)), "")


class _Replay(io.BytesIO):
    """Reads *head*, and then the *rest* of the stream that it came from. It has only `read`."""

    def __init__(self, head: bytes, rest: IO[bytes]) -> None:
        super().__init__(head)
        self._rest = rest

    def read(self, size: int | None = -1, /) -> bytes:
        data = super().read(size)
        if size is None or size < 0:
            return data + self._rest.read()
        return data + self._rest.read(size - len(data))


def peek(stream: IO[bytes]) -> tuple[bytes, IO[bytes]]:
    """Return the head of *stream*, which need not be seekable, and a stream of all its data."""
    head = stream.read(HEAD_BYTES)
    return head, _Replay(head, stream)


@contextlib.contextmanager
def decompressing(file: IO[bytes], name: str) -> Iterator[IO[bytes]]:
    """Yield the content of *file*, compressed or not; raise `Failed` if it is damaged."""
    try:
        head, file = peek(file)
        module = _module_for(head)
        with import_module(module).open(file) if module else file as content:
            yield content
    except (OSError, EOFError, LZMAError, ZstdError, zlib_error) as error:
        raise Failed(f"{name} is damaged or incomplete ({error})") from error


def decompressed(data: bytes, name: str, size_max: int) -> bytes:
    """Return *data* if it is not compressed, and otherwise at most *size_max* bytes of it."""
    if not _module_for(data):
        return data
    with decompressing(io.BytesIO(data), name) as content:
        return content.read(size_max)
