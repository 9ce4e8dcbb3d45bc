"""Store the shell's uncommitted changes on disk, so that they survive a closed terminal or crash.

A draft is one file with the working copy and the configuration that it is based on. A running shell
holds a lock on a second file, so an unlocked draft belongs to a shell that has exited.
"""

import hashlib
import json
import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from pcsx.cib.document import Cib
from pcsx.cib.state.status import bare
from pcsx.errors import PcsxError
from pcsx.shell.base import user_dirs
from pcsx.system.files import try_lock, write_atomically


class ShellDraft:
    """The file with one shell's uncommitted changes."""

    def __init__(self, path: Path) -> None:
        """Use the file *path*, which need not exist."""
        self.path = path
        self._lock: int | None = None
        self._stored: tuple[str, str] | None = None

    @classmethod
    def new(cls, target: str) -> ShellDraft:
        """Return a new draft for the cluster or file *target*."""
        return cls(user_dirs.directory("drafts") / f"{_prefix(target)}-{os.urandom(4).hex()}.json")

    def store(self, base: Cib, new: Cib) -> None:
        """Store the changes from *base* to *new*; warn if that is impossible."""
        base = bare(base)
        new = bare(new)
        if self._stored == (base.digest, new.digest):
            return
        self._stored = (base.digest, new.digest)

        text = json.dumps([base.to_bytes().decode(), new.to_bytes().decode()])
        try:
            self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            self.lock()
            write_atomically(self.path, text)
        except OSError as error:
            why = f"cannot write {self.path}: {error.strerror}"
            print(
                f"Warning: the changes will be lost when this shell exits; {why}", file=sys.stderr
            )

    def read(self) -> tuple[Cib, Cib] | None:
        """Return the arguments of the last `store`, or None if the file is gone or damaged."""
        try:
            base, new = json.loads(self.path.read_bytes())
            return Cib.from_bytes(base.encode()), Cib.from_bytes(new.encode())
        except OSError, ValueError, TypeError, AttributeError, PcsxError:
            return None

    def lock(self) -> bool:
        """Lock the draft for this shell; return False if another shell holds the lock."""
        if self._lock is None:
            self._lock = os.open(self.path.with_suffix(".lock"), os.O_RDWR | os.O_CREAT, 0o600)
        if not try_lock(self._lock):
            self.release()
        return self._lock is not None

    def release(self) -> None:
        """Unlock the draft, so that a later shell can restore it."""
        if self._lock is not None:
            os.close(self._lock)
        self._lock = self._stored = None

    def delete(self) -> None:
        """Delete the draft, if this shell has one."""
        if self._lock is not None:
            for suffix in (".json", ".lock"):
                with suppress(OSError):
                    self.path.with_suffix(suffix).unlink()
        self.release()


def abandoned_drafts(target: str) -> Iterator[ShellDraft]:
    """Yield the drafts that exited shells have left for *target*, each locked for this shell."""
    with suppress(OSError):
        paths = user_dirs.directory("drafts").glob(f"{_prefix(target)}-*.json")
        for path in sorted(paths, key=lambda path: -path.stat().st_mtime):
            if (draft := ShellDraft(path)).lock():
                yield draft


def _prefix(target: str) -> str:
    return hashlib.sha256(os.fsencode(target)).hexdigest()[:12]
