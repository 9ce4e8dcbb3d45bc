"""The directories that a backup uses on its node, and their removal."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from pathlib import Path
from typing import Final

from pcsx.common.app_environment import APP_ID
from pcsx.system.detach import run_detached

STAGING_ROOT: Final = "/run/pcsx-backups"
"""All but the volume is below it, in a backup too. It is in memory, because of the secrets.

Larger files are behind links to their directories. As absolute paths beside the volume's relative
ones, restic would rename a common top directory to `var-1`.
"""
WORK_ROOT: Final = "/var/lib/pcsx-backups"
"""It has the dump and the test of a backup while that is running."""
_ABANDONED: Final = ".abandoned-"
"""No application's ID begins like that."""


def remove_workspace(app: str) -> None:
    for root in (STAGING_ROOT, WORK_ROOT):
        with suppress(FileNotFoundError):
            shutil.rmtree(f"{root}/{app}")


def abandon_workspace(app: str) -> None:
    """Remove what a killed run has left, such as a restored copy of all data, in the background."""
    if not APP_ID.fullmatch(app):
        return

    abandoned: list[Path] = []
    for root in map(Path, (STAGING_ROOT, WORK_ROOT)):
        # Under its old name, the removal could take the files of the next run.
        with suppress(OSError):
            (root / app).rename(root / f"{_ABANDONED}{os.urandom(6).hex()}")
        abandoned += root.glob(f"{_ABANDONED}*")

    def remove() -> None:
        for path in abandoned:
            shutil.rmtree(path, ignore_errors=True)

    if abandoned:
        run_detached(remove, only_files=())
