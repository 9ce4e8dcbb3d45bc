"""Run a revision's migration at most once in the whole cluster."""

from __future__ import annotations

import os
import time
from typing import Final

from pcsx.catalog.deployment import MIGRATION_PREFIX
from pcsx.errors import Failed
from pcsx.services.deployment.config import (
    MIGRATIONS_SET,
    Deployment,
    MigrationRecord,
    MigrationState,
)
from pcsx.services.ocf.call import ActionFailed
from pcsx.services.ocf.records import StoredRecord

_ELECTION_S: Final = 120
_RETRY_S: Final = 0.2


def migrate_once(deployment: Deployment) -> None:
    """Return once the data is fit for this revision, or raise `Failed`."""
    stored = StoredRecord(MIGRATIONS_SET, MIGRATION_PREFIX + deployment.app)
    node = os.environ.get("PCSX_NODE", "")
    started = MigrationRecord(deployment.migration, MigrationState.STARTED, node)

    # The claim comes first, so that no node repeats a run that a power cut has ended.
    while True:
        text = stored.read()
        if not _is_due(deployment, text):
            return
        # A stack that cannot start here must not use up the only run.
        _prepare_stack(deployment)
        _copy_data(deployment)
        if _commit(stored, text, started):
            break
        time.sleep(_RETRY_S)  # this node's copy was behind

    from pcsx.services.deployment.agent.hooks import run_migration

    try:
        run_migration(deployment)
    except Failed:
        _commit(stored, str(started), started._replace(state=MigrationState.FAILED))
        raise
    _commit(stored, str(started), started._replace(state=MigrationState.DONE))


def _copy_data(deployment: Deployment) -> None:
    if deployment.volume:
        from pcsx.services.deployment.agent.data import copy_before_migration

        copy_before_migration(deployment)


def _commit(stored: StoredRecord, old: str, new: MigrationRecord) -> bool:
    """Outlast an election. Otherwise the loss of a standby would fail a migration that has run."""
    until_s = time.monotonic() + _ELECTION_S
    while True:
        try:
            # An attempt that has ended in an error may have been committed all the same.
            return stored.replace(old, str(new)) or stored.read() == str(new)
        except ActionFailed:
            if time.monotonic() > until_s:
                raise
            time.sleep(_RETRY_S)


def _prepare_stack(deployment: Deployment) -> None:
    if deployment.stack:
        from pcsx.services.compose.agent.migration import prepare_migration

        prepare_migration(deployment.stack)


def _is_due(deployment: Deployment, text: str) -> bool:
    try:
        record = MigrationRecord.parse(text)
    except ValueError:
        raise Failed(f"the property {MIGRATION_PREFIX}{deployment.app} is invalid") from None

    if record.is_unfinished(deployment.migration):
        outcome = "has failed" if record.state is MigrationState.FAILED else "was interrupted"
        raise Failed(
            f"its migration {outcome} on {record.node}, and is not repeated automatically. "
            f"See pcsx logs {deployment.app}, check the data, and then deploy again"
        )

    # After a rollback the number is lower, and that migration has run long ago.
    return deployment.migration > record.number
