"""Write the configuration to a backup archive, and read it back. Keys are not included.

The archive is a compressed tar file with the CIB and a JSON file that identifies the cluster.
"""

import bz2
import gzip
import io
import json
import lzma
import os
import sys
import tarfile
import time
import zlib
from collections.abc import Callable
from itertools import islice
from typing import Any, Final, Self

from pcsx.cib.document import MAX_BYTES, Cib
from pcsx.cib.pacemaker.upgrade import read_document
from pcsx.errors import Failed, Finding, Refused
from pcsx.shell.core.run import Run
from pcsx.shell.history.lasting import without_temporary_changes
lazy from pcsx.cib.edit import properties
lazy from pcsx.cib.state.status import bare

DOCUMENT: Final = "cib.xml"
MANIFEST: Final = "backup.json"
SCHEMA: Final = "pcsx-backup/1"
ENDING: Final = ".tar.bz2"
ARCHIVE_MAX: Final = 2 * MAX_BYTES
"""The maximum size of an archive in bytes, compressed or not."""
ENTRIES_MAX: Final = 10_000
HEADER_MAX: Final = 16 << 10
"""The maximum size of an extended tar header, which holds a long name or file attributes."""
_COMPRESSIONS: Final[dict[bytes, Callable[[io.BytesIO], io.BufferedIOBase]]] = {
    b"BZh": bz2.open,
    b"\x1f\x8b": gzip.open,
    b"\xfd7zXZ": lzma.open,
    b"\x5d\x00\x00": lzma.open,
}
"""How to open compressed data, by its first bytes."""
_ARCHIVE_ERRORS: Final = (
    tarfile.TarError,
    lzma.LZMAError,
    zlib.error,
    OSError,
    EOFError,
    ValueError,
    OverflowError,
    IndexError,
    RecursionError,
)
"""The exceptions that the libraries raise for an invalid archive."""


def pack_backup(run: Run) -> bytes:
    """Return the archive of the configuration that *run* works on."""
    cib = bare(without_temporary_changes(run, run.cib()))
    manifest = {
        "schema": SCHEMA,
        "cluster": properties.properties(cib).get("cluster-name", ""),
        "version": str(cib.version),
        "digest": cib.digest,
        "at": time.strftime("%Y-%m-%dT%H:%M:%S%z"),
    }
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:bz2") as tar:
        for name, data in (
            (MANIFEST, json.dumps(manifest, indent=1).encode() + b"\n"),
            (DOCUMENT, cib.to_bytes()),
        ):
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            entry.mtime = int(time.time())
            entry.mode = 0o600
            tar.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


def unpack_backup(data: bytes, name: str) -> Cib:
    """Return the configuration in the archive *data*; *name* is the file's name for errors."""
    try:
        with tarfile.open(fileobj=_decompressed(data, name), mode="r:", tarinfo=_Entry) as tar:
            entries = list(islice(tar, ENTRIES_MAX + 1))
            if len(entries) > ENTRIES_MAX:
                raise Failed(f"{name} contains more than {ENTRIES_MAX} files")
            files = {entry.name.rpartition("/")[2]: entry for entry in entries if entry.isfile()}
            for candidate in (DOCUMENT, "cib.xml.0"):
                if candidate in files:
                    return _extract_cib(tar, files[candidate], name)
    except _ARCHIVE_ERRORS as error:
        raise Failed(
            f"{name} is not a configuration archive", "Create one with pcsx config backup FILE."
        ) from error

    text = f"{name} does not contain {DOCUMENT}"
    hint = "Create a backup with pcsx config backup."
    raise Refused([Finding.error("no-backup", name, text, hint=hint)])


def _decompressed(data: bytes, name: str) -> io.BytesIO:
    """Return the plain archive in *data*; raise `Failed` if it is too large."""
    for magic, open_compressed in _COMPRESSIONS.items():
        if data.startswith(magic):
            plain = io.BytesIO()
            with open_compressed(io.BytesIO(data)) as file:
                while part := file.read(1 << 20):
                    if plain.tell() + len(part) > ARCHIVE_MAX:
                        raise Failed(f"{name} is larger than {ARCHIVE_MAX >> 20} MiB when unpacked")
                    plain.write(part)
            plain.seek(0)
            return plain
    return io.BytesIO(data)


class _Entry(tarfile.TarInfo):
    """A tar entry that limits extended headers, because `tarfile` reads them into memory."""

    @classmethod
    def frombuf(cls, buf: bytes | bytearray, encoding: str, errors: str) -> Self:
        entry = super().frombuf(buf, encoding, errors)
        if entry.size < 0 or (entry.size > HEADER_MAX and not entry.isfile()):
            raise ValueError("an archive header is too large")
        return entry


def _extract_cib(tar: tarfile.TarFile, entry: tarfile.TarInfo, name: str) -> Cib:
    if entry.size > MAX_BYTES:
        raise Failed(f"the configuration in {name} is larger than {MAX_BYTES >> 20} MiB")
    file: Any = tar.extractfile(entry)
    return read_document(file.read(MAX_BYTES + 1))


def archive_path(name: str) -> str:
    """Return the file for *name*, which may omit the suffix that `config backup` adds."""
    if name == "-":
        return ""
    return name + ENDING if not os.path.isfile(name) and os.path.isfile(name + ENDING) else name


def read_archive(path: str) -> bytes:
    """Return the bytes of the file *path*, or of standard input if *path* is empty."""
    try:
        if not path:
            data = sys.stdin.buffer.read(ARCHIVE_MAX + 1)
        else:
            with open(path, "rb") as file:
                data = file.read(ARCHIVE_MAX + 1)
    except OSError as error:
        raise Failed(f"cannot read {path}: {error.strerror}") from error
    if len(data) > ARCHIVE_MAX:
        raise Failed(f"{path or 'standard input'} is larger than {ARCHIVE_MAX >> 20} MiB")
    return data
