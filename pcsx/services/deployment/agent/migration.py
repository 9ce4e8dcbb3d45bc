"""Run a revision's migration at most once in the whole cluster."""

import os
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from typing import Final
from xml.etree import ElementTree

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
from pcsx.services.ocf.tools import call_tool
lazy from pcsx.services.compose.agent.migration import prepare_migration
lazy from pcsx.services.deployment.agent.data import copy_before_migration
lazy from pcsx.services.deployment.agent.hooks import run_migration, stop_hook

_ELECTION_S: Final = 120
_RETRY_S: Final = 0.2
_POLL_S: Final = 1.0


def migrate_once(deployment: Deployment) -> None:
    """Return once the data is fit for this revision, or that is rolled back; or raise `Failed`."""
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

    failed = started._replace(state=MigrationState.FAILED)
    try:
        _run_until_recorded(deployment, stored, failed)
    except Failed:
        # The cluster now restarts the resource. A failure would count against the rollback.
        if _is_recorded(stored, failed) and not _is_configured(deployment):
            return
        _commit(stored, str(started), failed)
        raise
    _commit(stored, str(started), started._replace(state=MigrationState.DONE))


def _run_until_recorded(
    deployment: Deployment, stored: StoredRecord, failed: MigrationRecord
) -> None:
    """Run the migration, and end it if a rollback records it as *failed*."""
    is_ended = False
    with ThreadPoolExecutor(1) as executor:
        running = executor.submit(run_migration, deployment)
        while not wait([running], _POLL_S).done:
            if _is_recorded(stored, failed):
                is_ended = True
                with suppress(ActionFailed):  # the next round tries again
                    stop_hook(deployment.app, is_kill=False)

    if is_ended:
        raise Failed("a rollback has ended the migration")
    running.result()


def _is_recorded(stored: StoredRecord, record: MigrationRecord) -> bool:
    with suppress(ActionFailed, OSError):  # a busy daemon must not end a migration
        return stored.read() == str(record)
    return False


def _is_configured(deployment: Deployment) -> bool:
    """Return whether the program could still start with this revision."""
    path = f"//primitive[@id='{os.environ.get('OCF_RESOURCE_INSTANCE', '')}']"
    text = call_tool("cibadmin", "--query", f"--xpath={path}")
    pair = f".//nvpair[@name='migration'][@value='{deployment.migration}']"
    return bool(text) and ElementTree.fromstring(text).find(pair) is not None


def _copy_data(deployment: Deployment) -> None:
    if deployment.volume:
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
