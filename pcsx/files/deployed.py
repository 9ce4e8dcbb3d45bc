"""Remember what deploys have done on this node, for the files that follow a service.

They must tell a deployed file from an edit by hand, and a broken release from a broken edit.
"""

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


def mark_program(store: FileStore, resource: str, description: str) -> None:
    """Record the *description* of the program that *resource* would now start."""
    digest = digest_of(description.encode())
    if read_program(store, resource) != digest:
        mark = store.root / "programs" / resource
        mark.parent.mkdir(mode=0o700, exist_ok=True)
        write_atomically(mark, digest, is_durable=False)


def read_program(store: FileStore, resource: str) -> str:
    with suppress(FileNotFoundError):
        return (store.root / "programs" / resource).read_text()
    return ""


def _locate_mark(store: FileStore, version: FileVersion) -> Path:
    return store.root / "deployed" / digest_of(os.fsencode(version.path))


def _identify(version: FileVersion) -> str:
    return digest_of(version.kind.encode() + version.content)
