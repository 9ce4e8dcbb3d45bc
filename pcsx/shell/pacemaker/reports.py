"""Read `Evidence` from a scheduler input, a directory, or a crm_report or sos report.

Files are recognised by their names, wherever they are. An archive is read once, as a stream, and
only those files are kept, in memory. Links are never followed, as they could lead out of a report.
"""

from __future__ import annotations

import io
import os
import re
import tarfile
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import PurePath
from typing import BinaryIO, Final

from pcsx.cib.document import MAX_BYTES, Cib
from pcsx.cib.pacemaker.of_pacemaker import has_status, is_from_pcsx
from pcsx.errors import Failed, PcsxError
from pcsx.shell.base.compression import HEAD_BYTES, decompressing, is_tar
from pcsx.shell.base.files import read_bytes
from pcsx.shell.pacemaker.evidence import Evidence, StoredFile
from pcsx.shell.pacemaker.inputs import INPUT_NAME, SchedulerInput, SchedulerInputs
from pcsx.text.saved_text import text_of
from pcsx.values import parse_bool

FILES_MAX: Final = 500_000
UNPACKED_MAX: Final = 8 << 30
KEPT_MAX: Final = 512 << 20
"""The limit for the files of an archive that are kept in memory."""
_HEADER_MAX: Final = 1 << 20

_CIB: Final = re.compile(r"cib\.xml(\.live)?|cibadmin_-(Ql?|-query)|pcs_cluster_cib")
_COROSYNC_CONF: Final = "corosync.conf"
_SBD_CONFIG: Final = "sbd"

Warn = Callable[[str], None]


def read_evidence(path: str, warn: Warn) -> Evidence:
    """Return the evidence in the directory or the packed file *path*; raise `PcsxError`."""
    try:
        files = list_directory(path) if os.path.isdir(path) else _list_archive(path)
        if files is None:
            return Evidence(SchedulerInput(_on_disk(path)).parse(), path)
    except OSError as error:
        raise Failed(f"cannot read {error.filename or path}: {error.strerror}") from error
    inputs = [file for file in files if INPUT_NAME.fullmatch(os.path.basename(file.path))]
    newest = max(_read_cibs(files, warn), key=lambda pair: _rank(pair[0]), default=None)
    if newest is None or not has_status(newest[0]):
        for stored in SchedulerInputs(inputs).newest_first():
            if (cib := stored.parse_or_warn(warn)) is not None:
                newest = cib, stored.file.path
                break
    if newest is None or is_from_pcsx(newest[0]):
        kind = "a directory"
        hint = "Specify a CIB, a pe-input file, or a crm_report or sos report."
        if not os.path.isdir(path):
            kind = "an archive"
            hint = f"To restore a backup: pcsx config restore {path}"
        raise Failed(f"{path} is {kind} without a Pacemaker CIB or scheduler input", hint)
    cib, name = newest
    return Evidence(
        cib,
        name if os.path.isdir(path) else f"{name} in {path}",
        _nearest_text(files, _COROSYNC_CONF, name, warn),
        _nearest_text(files, _SBD_CONFIG, name, warn),
        lambda: inputs,
    )


def _read_cibs(files: Sequence[StoredFile], warn: Warn) -> Iterator[tuple[Cib, str]]:
    for file in files:
        is_cib = _CIB.fullmatch(os.path.basename(file.path))
        if is_cib and (cib := SchedulerInput(file).parse_or_warn(warn)) is not None:
            yield cib, file.path


def _rank(cib: Cib) -> tuple[object, ...]:
    """Rank the nodes' copies. One that was cut off or has just rebooted knows the least."""
    return has_status(cib), bool(parse_bool(cib.tree.get("have-quorum", ""))), cib.version


def _nearest_text(files: Sequence[StoredFile], name: str, cib_path: str, warn: Warn) -> str:
    """Return the text of the file *name*, if possible from the same node as the CIB."""
    copies = [file for file in files if os.path.basename(file.path) == name]
    directories = {*PurePath(cib_path).parents}
    for file in sorted(copies, key=lambda f: -len(directories & {*PurePath(f.path).parents})):
        try:
            return text_of(file.read(), file.path)
        except PcsxError as error:
            warn(str(error))
    return ""


def _is_wanted(path: str) -> bool:
    directory, name = os.path.split(path)
    if name == _SBD_CONFIG:
        return not directory.endswith(("bin", "init.d", "external"))
    return name == _COROSYNC_CONF or bool(_CIB.fullmatch(name) or INPUT_NAME.fullmatch(name))


def _on_disk(path: str) -> StoredFile:
    return StoredFile(path, os.stat(path).st_mtime, partial(read_bytes, path, MAX_BYTES + 1))


def list_directory(top: str) -> list[StoredFile]:
    """Return the files of interest below the directory *top*; raise `OSError` or `Failed`."""
    files = []
    pending = [top]
    count = 0
    while pending:
        directory = pending.pop()
        if directory != top and not os.access(directory, os.R_OK | os.X_OK):
            continue
        with os.scandir(directory) as entries:
            for entry in entries:
                if (count := count + 1) > FILES_MAX:
                    raise _too_large(top, f"{FILES_MAX:,} files")
                if entry.is_dir(follow_symlinks=False):
                    pending.append(entry.path)
                elif _is_wanted(entry.path) and entry.is_file(follow_symlinks=False):
                    files.append(_on_disk(entry.path))
    return sorted(files, key=lambda file: file.path)


class _BoundedStream(io.BytesIO):
    """Reads *content* up to `limit`, because `tarfile` would load a header of any size."""

    def __init__(self, content: BinaryIO) -> None:
        self._content = content
        self.limit = _HEADER_MAX

    def read(self, size: int | None = -1, /) -> bytes:
        if self._content.tell() > self.limit:
            raise tarfile.ReadError("a header is too long")
        return self._content.read(size or 0)


def _list_archive(path: str) -> list[StoredFile] | None:
    """Return the files of interest in the archive *path*, or None if it is a single file."""
    with open(path, "rb") as file, decompressing(file, path) as content:
        if not is_tar(content.read(HEAD_BYTES)):
            return None
        content.seek(0)
        try:
            return sorted(_read_members(_BoundedStream(content), path), key=lambda f: f.path)
        except (tarfile.TarError, ValueError, RecursionError) as error:
            raise Failed(f"{path} is damaged or incomplete ({error})") from error


def _read_members(stream: _BoundedStream, path: str) -> Iterator[StoredFile]:
    kept = 0
    with tarfile.open(fileobj=stream, mode="r|", errors="replace") as archive:
        for count, member in enumerate(iter(archive.next, None), 1):
            vars(archive)["members"].clear()  # it would remember every header
            stream.limit = member.offset_data + member.size + _HEADER_MAX
            if count > FILES_MAX or stream.limit > UNPACKED_MAX:
                raise _too_large(path, f"{FILES_MAX:,} files or {UNPACKED_MAX >> 30} GiB")
            if not (member.isfile() and _is_wanted(member.name)):
                continue
            if (kept := kept + member.size + len(member.name)) > KEPT_MAX:
                raise _too_large(path, f"{KEPT_MAX >> 20} MiB of CIBs and scheduler inputs")
            if content := archive.extractfile(member):
                data = content.read(MAX_BYTES + 1)
                yield StoredFile(member.name, member.mtime, partial(bytes, data))


def _too_large(path: str, limit: str) -> Failed:
    return Failed(f"{path} has more than {limit}", "Specify only the directory of one node.")
