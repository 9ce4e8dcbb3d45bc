"""A configuration in a file (`-f`), with the same interface as the running cluster.

A commit writes a temporary file, syncs it and renames it, so a crash leaves either the old or the
new configuration. Commits in the same directory are serialized with a lock. Concurrent changes are
merged, and raise `Conflict` if both touch the same place.
"""

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from pcsx.cib.document import MAX_BYTES, Cib, Version
from pcsx.cib.pacemaker.upgrade import read_document, upgrade_if_old
from pcsx.errors import Conflict, Failed, NoCluster
from pcsx.shell.base.called import is_called
from pcsx.shell.base.compression import is_packed
from pcsx.shell.base.files import read_bytes, xml_of
from pcsx.shell.sources.cib_file import parse_cib_file
from pcsx.shell.sources.journal import Journal
from pcsx.shell.sources.source import Source
from pcsx.system.files import write_atomically
lazy from pcsx.cib.changes import patch
lazy from pcsx.cib.changes.replica import Change
lazy from pcsx.cib.edit.tree import edited
lazy from pcsx.protocol import Request

_EMPTY: Final = (
    b'<cib validate-with="pacemaker-3.9" epoch="0" num_updates="0" admin_epoch="0"><configuration>'
    b"<crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)


class FileSource(Source):
    """A CIB in a file."""

    def __init__(self, path: str) -> None:
        """Use the file *path*, or standard input for `-`; it is read when it is first needed."""
        self._is_stdin = path == "-"
        self.path = Path(path)
        self._text_as_read: bytes | None = None
        self._is_embedded = False
        self._journal: Journal | None = None

    def cib(self) -> Cib:
        """Return the configuration in the file, converted to the present schema."""
        written = self.written()
        cib = upgrade_if_old(written)
        if cib is not written:
            self.old_schema = written.tree.get("validate-with", "")
        return cib

    def written(self) -> Cib:
        """Return the configuration exactly as it is in the file."""
        try:
            text = self._read_bytes()
        except FileNotFoundError as error:
            if not is_called("pcs"):  # pcs creates a missing file
                raise Failed(f"cannot read {self.path}: {error.strerror}") from error
            return Cib.from_bytes(_EMPTY)
        except OSError as error:
            raise Failed(f"cannot read {self.path}: {error.strerror}") from error
        if not text.strip() and self._is_stdin:
            raise Failed("standard input is empty")
        if not text.strip():
            raise Failed(
                f"{self.path} is empty",
                f"Create an empty configuration: pcsx cluster cib {self.path}",
            )
        cib, self._is_embedded = parse_cib_file(text, str(self.path))
        if cib.tree.find("configuration") is None:
            cib = edited(cib, lambda configuration: None)  # adds an empty one
        self._text_as_read = text
        return cib

    def _read_bytes(self) -> bytes:
        if self._is_stdin:
            return self._text_as_read or read_bytes("-", MAX_BYTES + 1)
        with self.path.open("rb") as file:
            return file.read(MAX_BYTES + 1)

    def commit(
        self,
        base: Cib,
        new: Cib,
        command: str,
        *,
        force: tuple[str, ...] = (),
        confirm_s: float | None = None,
        exact: bool = False,
    ) -> Version:
        """Replace the file by *new* with the next epoch; return the new version."""
        if self._is_stdin:
            raise Failed(
                "a configuration from standard input cannot be changed", "Use a file instead."
            )
        if is_packed(self._text_as_read or b""):
            raise Failed(f"{self.path} is compressed, and cannot be changed")
        if self._is_embedded:
            raise Failed(
                f"{self.path} has other text besides the CIB, and cannot be changed",
                f"To save only the CIB: pcsx -f {self.path} cluster cib FILE",
            )
        if confirm_s is not None:
            raise Failed(
                "Cannot use '-f' together with '--confirmed': changes to a file cannot be rolled "
                "back automatically"
            )

        target = Path(os.path.realpath(self.path))
        try:
            with _locked(target.parent):
                before, after = self._merge_with_disk(base, new, target)
                epoch = max(before, after, key=_epoch).version.epoch + 1
                version = Version(after.version.admin_epoch, epoch, 0)
                after = after.with_version(version)
                text = after.to_bytes()
                _replace_file(target, text)
                self.journal.add(before, after, command)
        except OSError as error:
            raise Failed(f"cannot write {self.path}: {error.strerror}") from error

        # After a merge with a concurrent change, the next merge needs the text as it was read.
        was_merged = before is not base
        if not was_merged:
            self._text_as_read = text
        return version

    @property
    def journal(self) -> Journal:
        """Return the journal of the changes that pcsx made to this file."""
        if self._journal is None:
            self._journal = Journal(Path(os.path.realpath(self.path)))
        return self._journal

    def begin_command(self) -> None:
        """Start a new command in the record of changes."""
        self._journal = None

    def changes(self) -> list[Change]:
        """Return the recorded changes, newest last."""
        return self.journal.read()

    def _merge_with_disk(self, base: Cib, new: Cib, target: Path) -> tuple[Cib, Cib]:
        """Return the configuration before and after the commit, both with concurrent changes."""
        if self._text_as_read is None or (text := target.read_bytes()) == self._text_as_read:
            # Rebase as the cluster does, so that both write attributes in the same order.
            return base, patch.rebase(base, patch.diff(base, new))
        present = read_document(xml_of(text, str(self.path)))
        try:
            return present, patch.merge(base, new, present)
        except Conflict as conflict:
            conflict.where = f"{target}: {conflict.where}"
            raise

    def settle(self, wait_s: float) -> None:
        """Raise `NoCluster`: a file has no running cluster to wait for."""
        raise NoCluster("cannot wait for the cluster when working on a file", "Omit -f FILE.")

    def call[ReplyT](self, request: Request[ReplyT], timeout_s: float | None = None) -> ReplyT:
        """Raise `NoCluster`: a file has no daemon to send requests to."""
        raise NoCluster(
            f"'{request.do}' requires a running cluster and cannot be used with a file",
            "Omit -f FILE.",
        )


@contextlib.contextmanager
def _locked(directory: Path) -> Iterator[None]:
    """Lock *directory*, or continue without a lock if the file system does not support one."""
    handle = os.open(directory, os.O_RDONLY | os.O_CLOEXEC)
    try:
        with contextlib.suppress(OSError):
            fcntl.flock(handle, fcntl.LOCK_EX)
        yield
    finally:
        os.close(handle)


def _epoch(cib: Cib) -> int:
    return cib.version.epoch


def _replace_file(target: Path, text: bytes) -> None:
    """Replace *target* with *text* atomically, keeping its mode, and its owner if permitted."""
    if not target.exists():
        mask = os.umask(0)  # the only way to read it
        os.umask(mask)
        write_atomically(target, text, mode=0o666 & ~mask)
        return

    old = target.stat()
    try:
        write_atomically(target, text, mode=old.st_mode, owner=(old.st_uid, old.st_gid))
    except PermissionError:
        write_atomically(target, text, mode=old.st_mode)
