"""Reinitialize a replica with `pg_basebackup`, including its tablespaces and WAL directory.

Each directory is first copied to a staging location and swapped in at the end. So a partial backup
is never mistaken for a database, and the old data stays intact.
"""

import contextlib
import os
import re
import shutil
import time
from collections import Counter
from typing import Final

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.files import read, write
from pcsx.system.files import sync

from .evidence import STATE_FILE, parse_state
from .own_files import copy_own_files
from .peers import PeerServers
from .rules import slot_of
from .server import LocalServer, reason_in

_STAGE: Final = "pcsx.copy"
"""The staging directory inside a tablespace or WAL directory, which may be a mount point."""
_TABLESPACES: Final = (
    "SELECT oid, encode(convert_to(pg_tablespace_location(oid), 'UTF8'), 'hex'), "
    "pg_tablespace_size(oid) FROM pg_tablespace"
)


def timestamped_path(prefix: str) -> str:
    """Return an unused path that consists of *prefix* and the current time."""
    while os.path.lexists(path := f"{prefix}-{time.strftime('%Y%m%d-%H%M%S')}"):
        time.sleep(0.2)
    return path


class OutOfSpace(ActionFailed):
    """A disk has no room for the base backup."""


class BaseBackup:
    """One base backup, which writes its progress to the file *progress*."""

    def __init__(self, server: LocalServer, peers: PeerServers, progress: str) -> None:
        self._server = server
        self._peers = peers
        self._progress = progress
        self._copy = f"{server.data}.copy"
        self._tablespaces: dict[str, str] = {}
        """The location of each tablespace that is outside of the data directory, by OID."""
        self._waldir = ""

    def prepare(self, primary: str) -> None:
        """Choose the target directories; raise `ActionFailed` if one is missing or too full."""
        rows = self._peers.ask(primary, _TABLESPACES)
        locations = {oid: os.fsdecode(bytes.fromhex(location)) for oid, location, _ in rows}
        self._tablespaces = {oid: path for oid, path in locations.items() if os.path.isabs(path)}
        self._waldir = self._choose_waldir(primary)

        for path in self._tablespaces.values():
            self._prepare_tablespace(path)
        self._remove_stages()

        # The old data stays, so each disk needs room for its whole part of the backup.
        parent = os.path.dirname(self._server.data)
        parts = [(self._tablespaces.get(oid, parent), int(size)) for oid, _, size in rows]
        for path in self._tablespaces.values():
            if not _can_have_sibling(path) and os.stat(path).st_dev != os.stat(parent).st_dev:
                parts.append((parent, _size_of(path)))  # the old content moves to that disk
        self._require_room(parts)

    def _remove_stages(self) -> None:
        shutil.rmtree(self._copy, ignore_errors=True)
        for directory in filter(None, (*self._tablespaces.values(), self._waldir)):
            shutil.rmtree(f"{directory}/{_STAGE}", ignore_errors=True)

    def take(self, primary: str, connection: str) -> None:
        """Replace the data directory of the stopped server. It stays marked as `rewinding`."""
        options = [f"--waldir={self._waldir}/{_STAGE}"] if self._waldir else []
        for path in self._tablespaces.values():
            escaped = path.replace("=", "\\=")
            options.append(f"--tablespace-mapping={escaped}={escaped}/{_STAGE}")

        try:
            self._run(primary, connection, options)
            # Otherwise a power failure could leave a corrupt backup in place of the old data.
            self._server.flush_new_data(self._copy)
        except ActionFailed:
            self._remove_stages()
            raise

        self._swap_in()

    def _prepare_tablespace(self, path: str) -> None:
        if (path + "/").startswith(self._server.data + "/"):
            raise ActionFailed(f"the tablespace {path} must be outside of the data directory")
        if not _make_writable(path):
            user = self._server.parameters.account.pw_name
            raise ActionFailed(
                f"a tablespace directory is missing or not writable. Run: install -d -o {user} "
                f"{path}"
            )

    def _choose_waldir(self, primary: str) -> str:
        """Return this node's previous WAL directory, or else the primary's; empty for `pg_wal`."""
        server = self._server
        link = f"{self._server.data}/pg_wal"

        # Noted, because the link goes with the old data directory.
        if os.path.islink(link):
            server.mark("waldir", os.path.realpath(link))
        state = self._peers.read_file(primary, STATE_FILE).decode(errors="replace")
        waldir = read(f"{server.state_dir}/waldir") or parse_state(primary, state).get("waldir", "")

        server.unmark("waldir-missing")
        if not waldir or (waldir + "/").startswith(server.data + "/"):
            return ""
        if not _make_writable(waldir):
            server.mark("waldir-missing", waldir)
            return ""
        return waldir

    def _require_room(self, parts: list[tuple[str, int]]) -> None:
        needed: Counter[int] = Counter()
        for path, size in parts:
            needed[os.stat(path).st_dev] += size

        # Several parts may share a disk.
        for path, _ in parts:
            size = needed[os.stat(path).st_dev]
            free = shutil.disk_usage(path).free
            if free < size * 1.1:
                raise OutOfSpace(
                    f"the base backup needs {size >> 20:,} MB, but {path} has only {free >> 20:,} "
                    "MB free. Old data is never deleted automatically; "
                    f"remove {self._server.data} if you no longer need it"
                )

    def _run(self, primary: str, connection: str, options: list[str]) -> None:
        process = self._server.begin(
            "pg_basebackup",
            f"--pgdata={self._copy}",
            f"--dbname={connection}",
            f"--slot={slot_of(self._server.parameters.node)}",
            "--checkpoint=fast",
            "--progress",
            "--no-password",
            "--no-sync",
            *options,
        )

        assert process.stderr is not None
        errors = ""

        # pg_basebackup prints its progress and its errors to the same stream.
        for line in process.stderr:
            if progress := re.search(r"kB \((\d+)%\)", line):
                write(self._progress, f"copying from {primary}, {progress[1]} %")
            else:
                errors += line
        if process.wait():
            raise ActionFailed(reason_in(errors))

    def _swap_in(self) -> None:
        """Move the old data aside, and the staged directories into its place."""
        data = self._server.data

        # After a crash from here on, neither directory is started, and the backup is repeated.
        self._server.mark("rewinding")
        old = timestamped_path(f"{data}.old")
        if not self._server.is_blank():
            copy_own_files(data, self._copy)
            os.rename(data, old)

        for oid, path in self._tablespaces.items():
            self._retire_tablespace(oid, path, old)
            _unstage(path, f"{self._copy}/pg_tblspc/{oid}")
        if self._waldir:
            _retire_wal(self._waldir, f"{old}/pg_wal")
            _unstage(self._waldir, f"{self._copy}/pg_wal")

        # Last, so that a data directory never points to a tablespace with the old content.
        os.rename(self._copy, data)
        sync(os.path.dirname(data))

    def _retire_tablespace(self, oid: str, path: str, old: str) -> None:
        """Move the old content out of *path*, where the next pg_rewind would remove it.

        The *old* data directory gets a link to it, so that it can still be started.
        """
        if _can_have_sibling(path):
            retired_dir = path + old.removeprefix(self._server.data)  # with the same timestamp
        else:
            retired_dir = f"{old}/tablespace-{oid}"

        # Only what the backup replaces. Other major versions may share the directory.
        for name in os.listdir(f"{path}/{_STAGE}"):
            if os.path.lexists(f"{path}/{name}"):
                os.makedirs(retired_dir, 0o700, exist_ok=True)
                _move(f"{path}/{name}", retired_dir)
                if os.path.islink(f"{old}/pg_tblspc/{oid}"):
                    _relink(f"{old}/pg_tblspc/{oid}", retired_dir)


def _make_writable(path: str) -> bool:
    """Create the directory *path* if it is missing; return whether the server can use it."""
    try:
        os.makedirs(path, 0o700, exist_ok=True)
    except OSError:
        return False
    return os.access(path, os.W_OK)


def _can_have_sibling(path: str) -> bool:
    """Return whether the content of *path* can be renamed into a new directory next to it."""
    return not os.path.ismount(path) and os.access(os.path.dirname(path), os.W_OK)


def _size_of(directory: str) -> int:
    files = (f"{parent}/{name}" for parent, _, names in os.walk(directory) for name in names)
    size = 0
    for file in files:
        with contextlib.suppress(FileNotFoundError):  # the server may still be running
            size += os.lstat(file).st_size
    return size


def _move(path: str, directory: str) -> None:
    """Move *path* into *directory*. Across disks, sync the copy before deleting the original."""

    def copy_durably(source: str, target: str) -> None:
        sync(shutil.copy2(source, target), os.path.dirname(target))

    shutil.move(path, directory, copy_function=copy_durably)
    sync(directory)


def _relink(link: str, target: str) -> None:
    os.unlink(link)
    os.symlink(target, link)
    sync(os.path.dirname(link))


def _unstage(directory: str, link: str) -> None:
    """Move the staged content of *directory* into place, and point *link* to it."""
    stage = f"{directory}/{_STAGE}"
    for name in os.listdir(stage):
        os.rename(f"{stage}/{name}", f"{directory}/{name}")
    os.rmdir(stage)
    sync(directory)
    _relink(link, directory)


def _retire_wal(waldir: str, target: str) -> None:
    """Move the old content of *waldir* into the old data directory, which needs it to start."""
    # The directory may be a mount point with other files, which stay.
    names = [
        name
        for name in os.listdir(waldir)
        if re.match(r"[0-9A-F]{8}([0-9A-F]{16}|\.history)|archive_status$|summaries$", name)
    ]

    if not names:
        return
    if os.path.islink(target):
        os.unlink(target)
    elif os.path.exists(target):  # the old data has its own WAL, so this is even older
        target += ".earlier"
    os.makedirs(target, 0o700)
    for name in names:
        _move(f"{waldir}/{name}", target)
