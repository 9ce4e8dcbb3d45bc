"""Collect the files of a report from archives and mails, also from those inside each other.

An archive is read once, as a stream, and only the files that matter are kept, in memory. The limits
apply to all archives together.
"""

import email
import io
import lzma
import os
import re
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import IO, Final

from pcsx.cib.document import MAX_BYTES
from pcsx.errors import Failed
from pcsx.shell.base import compression
from pcsx.shell.base.compression import decompressing, peek
from pcsx.shell.pacemaker import report_files
from pcsx.shell.pacemaker.evidence import StoredFile
from pcsx.shell.pacemaker.report_files import (
    SUPPORTCONFIG_NAME,
    ReportTooLarge,
    has_known_name,
    too_large,
)

UNPACKED_MAX: Final = 8 << 30
KEPT_MAX: Final = 512 << 20
"""The limit for the files that are kept in memory."""
NESTING_MAX: Final = 4
"""How many archives can be inside each other, such as a crm_report in a sos report in a mail."""
_HEADER_MAX: Final = 1 << 20

_PROMISING_NAME: Final = re.compile(
    r"cib|^ha\.txt$|\.(xml|eml|zip|t[gx]z|tbz2?|tar(\.\w+)?)$", re.IGNORECASE
)
"""Files with other names are looked at only near the top of their archive."""
_CIB_START: Final = re.compile(rb"(<|&lt;)cib\s")
_SECTION_TITLE: Final = re.compile(rb"^#==\[ [^\n]*\n# ([^\n]*)\n", re.MULTILINE)
_ARCHIVE_ERRORS: Final = (
    tarfile.TarError,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    OSError,
    ValueError,
    NotImplementedError,
    RecursionError,
)

type Warn = Callable[[str], None]


class ReportCollector:
    """Collects the files of the report *path*. Inner archives that cannot be read are skipped."""

    def __init__(self, path: str, warn: Warn) -> None:
        self._path = path
        self._warn = warn
        self._count = 0
        self._unpacked = 0
        self._kept = 0
        self.files: list[StoredFile] = []
        """The files with a name that the adviser knows."""
        self.other_cibs: list[StoredFile] = []
        """The files with any other name in which a CIB begins."""
        self.has_backup = False
        """Whether one of the archives is a backup of pcsx."""

    def read_archive(self, path: str) -> bool:
        """Collect the files in *path*. Return False if it is a single file; raise `Failed`."""
        with open(path, "rb") as file:
            prefix = "" if path == self._path else f"{path}/"
            # A zip archive has its index at the end, and only a file on disk can seek there.
            if compression.is_zip(file.read(compression.HEAD_BYTES)):
                with _reporting_damage(path):
                    self._read_zip(file, prefix, 1)
                return True

            file.seek(0)
            with decompressing(file, path) as content:
                head, stream = peek(content)
                reader = self._find_reader(head, is_supportconfig_wanted=True)
                if reader is not None:
                    with _reporting_damage(path):
                        reader(stream, prefix, 1)
                return reader is not None

    def _find_reader(
        self, head: bytes, *, is_supportconfig_wanted: bool
    ) -> Callable[[IO[bytes], str, int], None] | None:
        if compression.is_tar(head):
            return self._read_tar
        if compression.is_zip(head):
            return self._read_zip_stream
        if compression.is_mail(head):
            return self._read_mail
        if compression.is_supportconfig(head) and is_supportconfig_wanted:
            return self._read_supportconfig
        return None

    # --- one file

    def _is_wanted(self, name: str) -> bool:
        """Count the member *name* of an archive, and return whether it is worth a look."""
        self._count += 1
        if self._count > report_files.FILES_MAX:
            raise too_large(self._path, f"{report_files.FILES_MAX:,} files")

        base = os.path.basename(name)
        self.has_backup |= base == "backup.json"
        if base.startswith("._"):  # macOS stores the attributes of each file under such a name
            return False
        is_near_top = os.path.normpath(name).count("/") <= report_files.DEPTH_MAX
        return is_near_top or has_known_name(name) or bool(_PROMISING_NAME.search(base))

    def _add(self, stream: IO[bytes], path: str, modified_s: float, nesting: int) -> None:
        """Keep the member *path* of an archive, or collect the files in it, or ignore it."""
        if has_known_name(path):
            data = self._keep(stream, path, MAX_BYTES + 1)
            self.files.append(StoredFile(path, modified_s, partial(bytes, data)))
            return

        try:
            with decompressing(stream, path) as content:
                self._add_by_content(content, path, modified_s, nesting)
        except ReportTooLarge:
            raise
        except Failed as error:
            # A report has rotated logs that were still being compressed, for example.
            if _PROMISING_NAME.search(os.path.basename(path)):
                self._warn(f"{error}, and was skipped")

    def _add_by_content(
        self, content: IO[bytes], path: str, modified_s: float, nesting: int
    ) -> None:
        head, stream = peek(content)
        is_ha_file = os.path.basename(path) == SUPPORTCONFIG_NAME
        reader = self._find_reader(head, is_supportconfig_wanted=is_ha_file)

        if reader is not None and nesting >= NESTING_MAX:
            raise Failed(f"{path} is inside {NESTING_MAX} other archives")
        if reader is not None:
            with _reporting_damage(path):
                reader(stream, f"{path}/", nesting + 1)
        # Logs quote parts of the CIB too, and must not crowd out the files that are certain.
        elif has_cib_start(head) and self._kept < KEPT_MAX // 2:
            data = self._keep(stream, path, MAX_BYTES + 1)
            self.other_cibs.append(StoredFile(path, modified_s, partial(bytes, data)))

    def _keep(self, stream: IO[bytes], path: str, size_max: int) -> bytes:
        """Return up to *size_max* bytes of *stream*, and count them as kept in memory."""
        data = stream.read(size_max)
        self._kept += len(data) + len(path)
        if self._kept > KEPT_MAX:
            raise too_large(self._path, f"{KEPT_MAX >> 20} MiB of CIBs, inputs and inner zip files")
        return data

    def _load(self, stream: IO[bytes], path: str) -> bytes:
        """Return all of an archive that cannot be read as a stream."""
        return self._keep(stream, path, KEPT_MAX - self._kept + 1)

    # --- the kinds of archives

    def _read_tar(self, content: IO[bytes], prefix: str, nesting: int) -> None:
        stream = _BoundedStream(content)
        with tarfile.open(fileobj=stream, mode="r|", errors="replace") as archive:
            for member in iter(archive.next, None):
                vars(archive)["members"].clear()  # it would remember every header

                # The header is enough to refuse a large file, so that takes no time.
                end = member.offset_data + member.size
                self._unpacked += end - member.offset
                if self._unpacked > UNPACKED_MAX:
                    raise too_large(self._path, f"{UNPACKED_MAX >> 30} GiB")
                stream.limit = end + _HEADER_MAX

                if self._is_wanted(member.name) and member.isfile():
                    file = archive.extractfile(member)
                    assert file is not None
                    self._add(file, prefix + member.name, member.mtime, nesting)

    def _read_zip_stream(self, content: IO[bytes], prefix: str, nesting: int) -> None:
        self._read_zip(io.BytesIO(self._load(content, prefix)), prefix, nesting)

    def _read_zip(self, file: IO[bytes], prefix: str, nesting: int) -> None:
        with zipfile.ZipFile(file) as archive:
            for member in archive.infolist():
                name = member.filename.replace("\\", "/")
                if not self._is_wanted(name) or member.is_dir():
                    continue
                try:
                    opened = archive.open(member)
                except (RuntimeError, NotImplementedError) as error:
                    why = "is encrypted" if member.flag_bits & 1 else "has an unusual compression"
                    hint = "Unpack it with unzip, and specify the directory."
                    raise Failed(f"{prefix}{name} in {self._path} {why}", hint) from error

                with opened:
                    self._add(opened, prefix + name, 0, nesting)

    def _read_mail(self, content: IO[bytes], prefix: str, nesting: int) -> None:
        message = email.message_from_bytes(self._load(content, prefix))
        for number, part in enumerate(message.walk(), 1):
            name = os.path.basename(part.get_filename() or f"part-{number}")
            data = part.get_payload(decode=True)
            if self._is_wanted(name) and isinstance(data, bytes):
                self._add(io.BytesIO(data), prefix + name, 0, nesting)

    def _read_supportconfig(self, content: IO[bytes], prefix: str, nesting: int) -> None:
        """Read each section as a file, named like the output of that command in a sos report."""
        _, *pieces = _SECTION_TITLE.split(self._load(content, prefix).replace(b"\r\n", b"\n"))
        for title, body in zip(pieces[::2], pieces[1::2], strict=True):
            program, *words = title.decode(errors="replace").split() or [""]
            name = "_".join((os.path.basename(program), *words)).replace("/", ".")
            if self._is_wanted(name):
                self._add(io.BytesIO(body), prefix + name, 0, nesting)


@contextmanager
def _reporting_damage(name: str) -> Iterator[None]:
    try:
        yield
    except _ARCHIVE_ERRORS as error:
        raise Failed(f"{name} is damaged or incomplete ({error})") from error


def has_cib_start(head: bytes) -> bool:
    """Return whether a CIB begins in *head*, which may be UTF-16."""
    return _CIB_START.search(head.replace(b"\0", b"")) is not None


class _BoundedStream(io.BytesIO):
    """Reads *content* up to `limit`, because `tarfile` would load a header of any size."""

    def __init__(self, content: IO[bytes]) -> None:
        self._content = content
        self._position = 0
        self.limit = _HEADER_MAX

    def read(self, size: int | None = -1, /) -> bytes:
        if self._position > self.limit:
            raise tarfile.ReadError("a header is too long")
        data = self._content.read(size or 0)
        self._position += len(data)
        return data
