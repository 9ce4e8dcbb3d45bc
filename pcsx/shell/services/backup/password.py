"""Keep a new `BACKUP_PASSWORD` from replacing the only one that opens the backups."""

import os
from collections.abc import Iterator

from pcsx.errors import Failed, Finding
from pcsx.protocol import GetJobRecord
from pcsx.services.backup.config import PASSWORD
from pcsx.services.backup.runner.restic import Repository
from pcsx.shell.core.run import Run
from pcsx.shell.services.backup import lookup


def check_new_password(run: Run, app: str, value: bytes) -> Iterator[Finding]:
    present = lookup.open_repository(run, app)
    secrets = {**present.secrets, PASSWORD: os.fsdecode(value)}
    if secrets == present.secrets:
        return

    try:
        Repository(present.location, secrets).list_backups()
    except Failed as error:
        if not _has_backups(run, app, present):
            return

        text = f"the backups of {app} cannot be opened with this password, as {error}"
        hint = "To change the password, first run restic key passwd on the repository."
        yield Finding.error("recipe-value", PASSWORD, text, hint=hint, force="recipe-value")


def _has_backups(run: Run, app: str, present: Repository) -> bool:
    record = run.source.call(GetJobRecord(lookup.require_backup_job(run, app)))["record"]
    if record and "backup" in record and record["backup"]["completed_s"]:
        return True

    # After a restore on a new cluster, the record knows of none. Before the first backup, there
    # is no repository to open.
    try:
        return bool(present.list_backups())
    except Failed:
        return False
