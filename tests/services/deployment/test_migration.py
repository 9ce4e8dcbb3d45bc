"""A migration begins at most once in the whole cluster."""

import threading

import pytest

from pcsx.apps.configured import ResourceIndex
from pcsx.errors import Failed
from pcsx.services.app.build import AppSpec
from pcsx.services.deployment.agent import migration
from pcsx.services.deployment.config import Deployment, MigrationRecord
from pcsx.services.deployment.rollback import end_migration
from pcsx.services.ocf.call import ActionFailed
from tests.patching import patch_with_importers


class Cluster:
    def __init__(self):
        self.record = ""
        self.runs = []
        self.outcome = None
        self.elections = 0

    def read(self):
        return self.record

    def replace(self, old, new):
        is_current = self.record == old
        if is_current:
            self.record = new
        if self.elections:
            self.elections -= 1
            raise ActionFailed("no quorum")
        return is_current

    def run(self, deployment):
        self.runs.append((deployment.migration, self.record))
        if self.outcome:
            raise self.outcome

    def start(self, number):
        params = {"app": "shop", "migrate_command": "migrate", "migration": str(number)}
        migration.migrate_once(Deployment.parse(params))


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster()
    monkeypatch.setenv("PCSX_NODE", "n1")
    monkeypatch.setattr(migration, "StoredRecord", lambda *_: cluster)
    monkeypatch.setattr(migration, "_RETRY_S", 0)
    patch_with_importers(
        monkeypatch, "pcsx.services.deployment.agent.hooks.run_migration", cluster.run
    )
    return cluster


def test_restart_and_rollback_do_not_migrate_again(cluster):
    for number in (1, 1, 2, 1, 2):
        cluster.start(number)
    assert cluster.runs == [(1, "1:started:n1"), (2, "2:started:n1")]


@pytest.mark.parametrize(
    ("outcome", "text"), [(Failed("exit 1"), "has failed on n1"), (SystemExit(), "was interrupted")]
)
def test_unfinished_migration_blocks_only_its_own_revision(cluster, outcome, text):
    cluster.start(1)
    cluster.outcome = outcome
    with pytest.raises(type(outcome)):
        cluster.start(2)

    cluster.outcome = None
    with pytest.raises(Failed, match=text):
        cluster.start(2)
    cluster.start(1)
    cluster.start(3)
    assert [number for number, _ in cluster.runs] == [1, 2, 3]


def test_election_does_not_fail_a_migration(cluster):
    cluster.elections = 2
    cluster.start(1)
    assert (len(cluster.runs), cluster.record) == (1, "1:done:n1")


def test_node_that_loses_the_claim_does_not_migrate(cluster, monkeypatch):
    def claim_elsewhere(_deployment):
        cluster.record = "1:started:n2"

    monkeypatch.setattr(migration, "_copy_data", claim_elsewhere)
    with pytest.raises(Failed, match="interrupted on n2"):
        cluster.start(1)
    assert not cluster.runs


@pytest.mark.parametrize(
    ("record", "restored", "is_ended"),
    [("2:started:n1", 1, True), ("2:started:n1", 2, False), ("2:done:n1", 1, False)],
)
def test_rollback_ends_only_a_running_migration_that_it_leaves(record, restored, is_ended):
    configured = ResourceIndex.from_elements(())
    spec = AppSpec(id="shop", command="/bin/serve", migration=restored)
    assert end_migration(configured, MigrationRecord.parse(record), spec) == is_ended
    assert any(part.get("value") == "2:failed:n1" for part in configured.root.walk()) == is_ended


@pytest.mark.parametrize("configured", [1, 2])
def test_ended_migration_fails_the_start_if_its_revision_is_still_configured(
    cluster, monkeypatch, configured
):
    stopped = threading.Event()

    def hang(_deployment):
        cluster.record = "2:failed:n1"
        stopped.wait(5)

    resource = f'<primitive><nvpair name="migration" value="{configured}"/></primitive>'
    monkeypatch.setattr(migration, "call_tool", lambda *_: resource)
    monkeypatch.setattr(migration, "_POLL_S", 0.01)
    patch_with_importers(monkeypatch, "pcsx.services.deployment.agent.hooks.run_migration", hang)
    patch_with_importers(
        monkeypatch,
        "pcsx.services.deployment.agent.hooks.stop_hook",
        lambda _app, is_kill: stopped.set(),
    )

    if configured == 2:
        with pytest.raises(Failed, match="rollback has ended"):
            cluster.start(2)
    else:
        cluster.start(2)
    assert stopped.is_set() and cluster.record == "2:failed:n1"
