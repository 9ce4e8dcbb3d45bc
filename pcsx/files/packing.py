"""Turn a directory, an archive or a single file into a *release*: a plain tar stream.

The stream has no owners or times, and only four modes. So the same files give the same digest, on
whichever machine they were built or checked out.
"""

import lzma
import os
import stat
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import IO, Final, NamedTuple

from pcsx.errors import Failed
from pcsx.files.store import CHUNK_BYTES, OBJECT_BYTES_MAX
from pcsx.files.unpacking import EntryNames

_TAR_SUFFIXES: Final = (".tar", ".tar.gz", ".tgz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz")
_OTHER_ARCHIVES: Final = (".tar.zst", ".tzst", ".7z", ".rar")
_READ_ERRORS: Final = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    RuntimeError,  # a zip file with a password, or with an unknown compression
)


class _Entry(NamedTuple):
    name: str
    type: bytes
    mode: int
    size: int = 0
    target: str = ""
    open: Callable[[], IO[bytes] | None] = lambda: None


def normalize_mode(mode: int) -> int:
    """Keep only whether a file is executable, and whether all users may read it."""
    normal = 0o755 if mode & stat.S_IXUSR else 0o644
    return normal if mode & stat.S_IROTH else normal & 0o770


def pack(source: Path, names: Sequence[str] = ()) -> Iterator[bytes]:
    """Yield the release in chunks, or raise `Failed`. *names* select paths in a directory."""
    buffer = bytearray()
    try:
        for piece in _encode(_list_selected(source, names) if names else _list_entries(source)):
            buffer += piece
            if len(buffer) >= CHUNK_BYTES:
                yield bytes(buffer)
                buffer.clear()
    except OSError as error:
        reason = error.strerror or error
        raise Failed(f"{error.filename or source} cannot be read ({reason})") from None
    except _READ_ERRORS as error:
        raise Failed(f"{source} is not a valid archive ({error})") from None
    yield bytes(buffer)


def _encode(entries: Iterator[_Entry]) -> Iterator[bytes]:
    names = EntryNames()
    total = 0
    for entry in entries:
        header = tarfile.TarInfo(entry.name)
        header.type = entry.type
        header.mode = normalize_mode(entry.mode)
        header.size = entry.size
        header.linkname = entry.target
        if not names.admit(header):
            continue

        total += entry.size
        if total > OBJECT_BYTES_MAX:
            raise Failed(f"a release cannot be larger than {OBJECT_BYTES_MAX >> 30} GiB")

        yield header.tobuf(tarfile.PAX_FORMAT, "utf-8", "surrogateescape")
        yield from _read_content(entry)

    # It is far more likely a build that has failed than an application without files.
    if not total:
        raise Failed("the release is empty")
    yield bytes(2 * tarfile.BLOCKSIZE)


def _read_content(entry: _Entry) -> Iterator[bytes]:
    if (file := entry.open()) is None:
        return

    size = 0
    with file:
        while size <= entry.size and (chunk := file.read(CHUNK_BYTES)):
            size += len(chunk)
            yield chunk

    if size != entry.size:
        raise Failed(f"{entry.name} has changed while it was being read")
    yield bytes(-size % tarfile.BLOCKSIZE)


def _list_entries(source: Path) -> Iterator[_Entry]:
    name = source.name.lower()
    if source.is_dir():
        return _list_directory(source, "")
    if name.endswith(_TAR_SUFFIXES):
        return _list_tar(source)
    if name.endswith(".zip"):
        return _list_zip(source)
    if name.endswith(_OTHER_ARCHIVES):
        raise Failed(f"{source} is not supported; use tar with gzip, bzip2 or xz, or zip")
    return iter([_describe_path(source.resolve(strict=True), source.name)])


def _list_selected(directory: Path, names: Sequence[str]) -> Iterator[_Entry]:
    for name in names:
        path = (directory / name).resolve(strict=True)
        yield _describe_path(path, name)
        if path.is_dir():
            yield from _list_directory(path, f"{name}/")


def _list_directory(directory: Path, prefix: str) -> Iterator[_Entry]:
    for name in sorted(os.listdir(directory)):
        if name == ".git":
            continue

        entry = _describe_path(directory / name, prefix + name)
        yield entry
        if entry.type == tarfile.DIRTYPE:
            yield from _list_directory(directory / name, f"{entry.name}/")


def _describe_path(path: Path, name: str) -> _Entry:
    status = path.lstat()
    mode = status.st_mode
    if stat.S_ISDIR(mode):
        return _Entry(name, tarfile.DIRTYPE, mode)
    if stat.S_ISLNK(mode):
        return _Entry(name, tarfile.SYMTYPE, mode, target=os.readlink(path))
    if stat.S_ISREG(mode):
        return _Entry(name, tarfile.REGTYPE, mode, status.st_size, open=lambda: path.open("rb"))
    return _Entry(name, tarfile.FIFOTYPE, mode)  # `EntryNames` refuses all special files


def _list_tar(source: Path) -> Iterator[_Entry]:
    with tarfile.open(source) as archive:
        for member in archive:
            if member.isreg():
                read = partial(archive.extractfile, member)
                yield _Entry(member.name, tarfile.REGTYPE, member.mode, member.size, open=read)
            else:
                yield _Entry(member.name, member.type, member.mode, target=member.linkname)

        # tarfile takes a file that is cut off between two members for a whole one.
        assert archive.fileobj is not None
        archive.fileobj.seek(archive.offset)
        if archive.fileobj.read(tarfile.BLOCKSIZE) != bytes(tarfile.BLOCKSIZE):
            raise EOFError("it is truncated")
        while archive.fileobj.read(CHUNK_BYTES):
            pass  # the checksum of a compressed file is at its end


def _list_zip(source: Path) -> Iterator[_Entry]:
    with zipfile.ZipFile(source) as archive:
        for member in archive.infolist():
            # A zip file from Windows has no modes.
            mode = member.external_attr >> 16 or 0o755
            if member.is_dir():
                yield _Entry(member.filename, tarfile.DIRTYPE, mode)
            elif stat.S_ISLNK(mode):
                with archive.open(member) as link:
                    target = os.fsdecode(link.read(4096))
                yield _Entry(member.filename, tarfile.SYMTYPE, mode, target=target)
            else:
                read = partial(archive.open, member)
                yield _Entry(member.filename, tarfile.REGTYPE, mode, member.file_size, open=read)
