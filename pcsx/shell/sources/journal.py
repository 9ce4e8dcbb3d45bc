"""The journal of a configuration file: every change that pcsx made, for `history` and `undo`.

Each line is a `Change` as JSON, as in the cluster's log. Journals are in the user's state
directory, not beside the files, and the oldest are deleted if there are too many. If a journal
cannot be written, the file is still changed, but the change is not recorded.
"""

import contextlib
import os
import pwd
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Final

from pcsx.common.checksums import checksum_of
from pcsx.shell.base import user_dirs
lazy from pcsx.cib.changes.patch import diff
lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.cib.document import Cib

FILES_MAX: Final = 200
BYTES_MAX: Final = 4 << 20


class Journal:
    """The changes to one file."""

    def __init__(self, file: Path) -> None:
        """Use the journal of *file*, which must be an absolute path."""
        path = str(file).encode("utf-8", "surrogateescape")
        name = checksum_of((path,))
        self.path = user_dirs.directory("files") / f"{name}.journal"
        self._client = f"file-{os.urandom(8).hex()}"

    def add(self, before: Cib, after: Cib, command: str) -> None:
        """Record the change from *before* to *after*."""
        with contextlib.suppress(OSError):
            if not self.path.exists():
                self._make_room()
            line = _change(before, after, command, self._client).to_bytes()
            with self.path.open("ab") as file:
                file.write(line + b"\n")
            if self.path.stat().st_size > BYTES_MAX:
                self._shorten()

    def read(self) -> list[Change]:
        """Return the changes, newest last, since the file was last replaced by another one."""
        try:
            lines = self.path.read_bytes().splitlines()
        except OSError:
            return []
        changes: list[Change] = []
        for line in lines:
            change = Change.from_bytes(line)
            if change.client_id == "file":  # written by 0.1.0: each change is a command
                change = replace(change, client_id=f"file-{change.version}")
            if changes and change.version <= changes[-1].version:
                changes.clear()
            changes.append(change)
        return changes

    def _make_room(self) -> None:
        directory = self.path.parent
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        known = sorted(directory.glob("*.journal"), key=lambda path: path.stat().st_mtime)
        for old in known[: -FILES_MAX + 1]:
            old.unlink(missing_ok=True)
        self.path.touch(mode=0o600)

    def _shorten(self) -> None:
        lines = self.path.read_bytes().splitlines(keepends=True)
        self.path.write_bytes(b"".join(lines[len(lines) // 2 :]))


def _change(before: Cib, after: Cib, command: str, client: str) -> Change:
    try:
        user = pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        user = str(os.getuid())
    wall = datetime.now().astimezone().isoformat(timespec="seconds")
    patch = diff(before, after).to_bytes()
    return Change(
        patch,
        base_digest=before.digest,
        version=after.version,
        digest=after.digest,
        user=user,
        command=command,
        wall=wall,
        client_id=client,
        seq=0,
        origin="",
    )
