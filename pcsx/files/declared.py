"""The record of the `files` that each application has installed on this node.

A revision declares that they exist. So one that is deleted comes back, and its deletion never
follows the service.
"""

import json
import os
from contextlib import suppress
from pathlib import Path
from typing import TypedDict

from pcsx.errors import PcsxError
from pcsx.files.local_files import FileKind, FileVersion, Ownership, write_file
from pcsx.files.store import FileStore
from pcsx.text.typed_json import decode


class OriginalFile(TypedDict):
    kind: FileKind
    digest: str
    ownership: Ownership


class DeclaredFile(TypedDict):
    original: OriginalFile
    """What was at the path before the first deploy."""
    installed: str
    """The deployed version that was written last, or "" before the first write."""
    content_digest: str
    ownership: Ownership


def locate_record(store_root: Path, app: str) -> Path:
    return store_root / "installed" / f"{app}.json"


def list_apps(store: FileStore) -> list[str]:
    return sorted(path.stem for path in store.root.glob("installed/*.json"))


def read_record(store: FileStore, app: str) -> dict[str, DeclaredFile]:
    with suppress(FileNotFoundError):
        text = locate_record(store.root, app).read_bytes()
        return decode(dict[str, DeclaredFile], json.loads(text))
    return {}


def find_declaring_app(store: FileStore, path: str) -> str | None:
    return next((app for app in list_apps(store) if path in read_record(store, app)), None)


def restore_deleted(store: FileStore, app: str) -> list[str]:
    """Write the missing files of *app* again, as far as possible, and return their paths."""
    if all(map(os.path.lexists, read_record(store, app))):
        return []

    restored = []
    # Read it again under the lock, because a deploy may be removing the file on purpose.
    with store.locked(f"app-{app}"):
        for path, entry in read_record(store, app).items():
            if entry["installed"] and not os.path.lexists(path):
                with suppress(PcsxError):  # the readiness report names a file that stays missing
                    content = store.read(entry["content_digest"])
                    write_file(FileVersion(path, "file", content, entry["ownership"]))
                    restored.append(path)
    return restored
