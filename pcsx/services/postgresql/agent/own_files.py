"""Keep the node's own files when a rewind or a base backup replaces its data directory.

Both tools bring the primary's configuration and certificates. They also take the primary's symbolic
links for what these point to, so `pg_rewind` fails if the same name is a link on this node.
"""

import contextlib
import os
import re
import shutil
from typing import Final

from pcsx.services.ocf.files import remove
from pcsx.system.files import sync

from .archive_gaps import ARCHIVED_LIST, ARCHIVER_PROGRESS
from .server import LocalServer

_LOGS: Final = ("log", "pg_log")
_CONFIGURATION: Final = r".*\.(conf|d|crt|key|pem|crl)"
_DATA: Final = r"base|global|pg_.*"
"""Anything else that is not a link may be the data of an extension, and so is replaced too."""


def _own_names(data: str) -> list[str]:
    return [
        name
        for name in os.listdir(data)
        if name in (*_LOGS, ARCHIVED_LIST, ARCHIVER_PROGRESS)
        or re.fullmatch(_CONFIGURATION, name)
        or (os.path.islink(f"{data}/{name}") and not re.fullmatch(_DATA, name))
    ]


def read_system(data: str) -> bytes:
    """Return the system identifier, with which the control file begins; empty if it is missing."""
    with contextlib.suppress(FileNotFoundError), open(f"{data}/global/pg_control", "rb") as file:
        return file.read(8)
    return b""


def _delete(path: str) -> None:
    if os.path.isdir(path) and not os.path.islink(path):
        shutil.rmtree(path)
    remove(path)


def set_aside(server: LocalServer) -> None:
    """Move the node's own files out of the reach of `pg_rewind`."""
    os.makedirs(aside := f"{server.state_dir}/own-files", 0o700)
    for name in _own_names(server.data):
        shutil.move(f"{server.data}/{name}", f"{aside}/{name}")
    sync(aside, server.state_dir, server.data)


def put_back(server: LocalServer) -> None:
    """Undo `set_aside`, also after a rewind that was interrupted."""
    if not os.path.isdir(aside := f"{server.state_dir}/own-files"):
        return
    if not server.is_blank():  # otherwise an administrator has asked for a fresh start
        for name in os.listdir(aside):
            _delete(f"{server.data}/{name}")
            shutil.move(f"{aside}/{name}", f"{server.data}/{name}")
        sync(server.data)
    shutil.rmtree(aside)


def copy_own_files(data: str, backup: str) -> None:
    """Copy the node's own files from *data* into the new *backup*, in place of the primary's."""

    def copy(source: str, target: str) -> None:
        # PostgreSQL refuses a key that the group can read, unless it belongs to root.
        os.chmod(shutil.copyfile(source, target), 0o600)
        sync(target, os.path.dirname(target))

    for name in _own_names(data):
        source = f"{data}/{name}"
        target = f"{backup}/{name}"
        if name == ARCHIVED_LIST and read_system(data) != read_system(backup):
            continue  # another database has WAL files of the same names
        if os.path.islink(source):
            _delete(target)
            os.symlink(os.readlink(source), target)
        elif name not in _LOGS and os.access(source, os.R_OK):
            _delete(target)
            if os.path.isdir(source):
                shutil.copytree(source, target, symlinks=True, copy_function=copy)
            else:
                copy(source, target)
    sync(backup)
