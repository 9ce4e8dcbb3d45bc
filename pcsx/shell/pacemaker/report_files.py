"""Which files of a report matter, and where a directory is searched for them."""

import os
import re
from collections.abc import Iterator
from functools import partial
from typing import Final

from pcsx.cib.document import MAX_BYTES
from pcsx.errors import Failed
from pcsx.shell.base.files import read_bytes
from pcsx.shell.pacemaker.evidence import StoredFile
from pcsx.shell.pacemaker.inputs import INPUT_NAME

FILES_MAX: Final = 500_000
DEPTH_MAX: Final = 2
"""How many levels below a directory a report can begin."""

CIB_NAME: Final = re.compile(r"cib\.xml(\.live)?|cibadmin_-(Ql?|-query)|pcs_cluster_cib")
COROSYNC_CONF_NAME: Final = re.compile(r"corosync\.conf")
SBD_CONFIG_NAME: Final = re.compile(r"sbd")
STATUS_NAME: Final = re.compile(r"crm_mon(\.txt|_-.*)|pcs_status(_--full)?")
SUPPORTCONFIG_NAME: Final = "ha.txt"

_NAMES: Final = (CIB_NAME, COROSYNC_CONF_NAME, SBD_CONFIG_NAME, STATUS_NAME, INPUT_NAME)
_REPORT_DIRECTORIES: Final = (
    ("pengine",),
    ("etc", "corosync"),
    ("etc", "default"),
    ("etc", "sysconfig"),
    ("sos_commands", "pacemaker"),
    ("var", "lib", "pacemaker"),
)
"""The directories of a report that are searched, with up to `_INNER_DEPTH_MAX` levels below."""
_INNER_DEPTH_MAX: Final = 4


def has_known_name(path: str) -> bool:
    """Return whether *path* is named like a file that the adviser reads."""
    directory, name = os.path.split(path)
    if SBD_CONFIG_NAME.fullmatch(name) and directory.endswith(("bin", "init.d", "external")):
        return False
    return any(pattern.fullmatch(name) for pattern in _NAMES)


def file_on_disk(path: str) -> StoredFile:
    """Return the file *path*, which is read only when it is needed; raise `OSError`."""
    return StoredFile(path, os.stat(path).st_mtime, partial(read_bytes, path, MAX_BYTES + 1))


def walk_directory(top: str) -> Iterator[str]:
    """Yield the files near *top*, and in the reports there; raise `OSError` or `Failed`.

    Links are never followed, as they could lead out of a report.
    """
    pending: list[tuple[str, ...]] = [()]
    count = 0
    while pending:
        parts = pending.pop()
        directory = os.path.join(top, *parts)
        if parts and not os.access(directory, os.R_OK | os.X_OK):
            continue

        with os.scandir(directory) as entries:
            for entry in entries:
                count += 1
                if count > FILES_MAX:
                    raise too_large(top, f"{FILES_MAX:,} files")
                if entry.is_file(follow_symlinks=False):
                    yield entry.path
                elif entry.is_dir(follow_symlinks=False) and _is_searched((*parts, entry.name)):
                    pending.append((*parts, entry.name))


def _is_searched(parts: tuple[str, ...]) -> bool:
    """Return whether the directory *parts* is near the top, or leads into a report there."""
    if len(parts) <= DEPTH_MAX:
        return True
    for depth in range(DEPTH_MAX + 1):
        inner = parts[depth:]
        for known in _REPORT_DIRECTORIES:
            is_on_path = inner[: len(known)] == known[: len(inner)]
            if is_on_path and len(inner) <= len(known) + _INNER_DEPTH_MAX:
                return True
    return False


def too_large(path: str, limit: str) -> ReportTooLarge:
    """Return the error for the report *path*, which has more than *limit*."""
    return ReportTooLarge(f"{path} has more than {limit}", "Specify only the report of one node.")


class ReportTooLarge(Failed):
    """A limit has been exceeded, so no other part of the report is read either."""
