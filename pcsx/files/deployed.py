"""Remember what a deploy has last put at each path, to tell that from an edit by hand."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from pcsx.files.local_files import FileVersion
from pcsx.files.store import FileStore, digest_of
from pcsx.system.files import write_atomically


def mark_deployed(store: FileStore, version: FileVersion) -> None:
    """Call this before the write, or the file could be seen without its mark."""
    mark = _locate_mark(store, version)
    mark.parent.mkdir(mode=0o700, exist_ok=True)
    write_atomically(mark, _identify(version))


def is_deployed(store: FileStore, version: FileVersion) -> bool:
    with suppress(FileNotFoundError):
        return _locate_mark(store, version).read_text() == _identify(version)
    return False


def _locate_mark(store: FileStore, version: FileVersion) -> Path:
    return store.root / "deployed" / digest_of(os.fsencode(version.path))


def _identify(version: FileVersion) -> str:
    return digest_of(version.kind.encode() + version.content)
