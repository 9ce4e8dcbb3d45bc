"""Restore files from a backup into directories of this machine. Nothing is overwritten."""

import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from pcsx.errors import Failed
from pcsx.shell.core.run import Run
from pcsx.shell.services.backup.saved import SavedApplication


@contextmanager
def fetched(saved: SavedApplication, path: str, parent: Path) -> Iterator[Path]:
    """Yield the backup's *path*, below a temporary directory in *parent*."""
    try:
        parent.mkdir(parents=True, exist_ok=True)
        staging = tempfile.mkdtemp(prefix=".pcsx-restore-", dir=parent)
        try:
            saved.repository.restore(saved.backup.id, [path], staging)
            if not os.path.lexists(staging + path):
                raise Failed(f"the backup {saved.backup.short_id} does not have {path}")
            yield Path(staging + path)
        finally:
            shutil.rmtree(staging, ignore_errors=True)
    except OSError as error:
        raise Failed(f"cannot restore {path} in {parent} ({error.strerror})") from None


def restore_path(run: Run, saved: SavedApplication, path: str, directory: Path) -> None:
    """A relative *path* is in the application's first directory."""
    path = os.path.normpath(os.path.join("/", *saved.spec.directories[:1], path))
    target = directory.absolute() / os.path.basename(path)
    if os.path.lexists(target):
        raise Failed(f"{target} exists already", "Choose another directory with --to.")
    if not run.acts(f"restore {path} from {saved.describe(run)} to {target}"):
        return

    with fetched(saved, path, target.parent) as restored:
        restored.rename(target)
    run.mark_changed()
    run.done(f"Restored {target} from {saved.describe(run)}.")
