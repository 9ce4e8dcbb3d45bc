"""A run counts only if everything has worked. restic and the cluster are stand-ins."""

import time
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from pcsx.errors import Failed
from pcsx.services.backup.config import BackupSettings
from pcsx.services.backup.rules import Backup
from pcsx.services.backup.runner import contents, run, workspace
from pcsx.services.deployment.config import MigrationRecord
from pcsx.services.ocf.call import ActionFailed


class Vault:
    def __init__(self):
        self.tags = {}
        self.exists = False
        self.failing = ""
        self.record = {"calendars": []}

    def _step(self, name, error=Failed):
        if self.failing == name:
            raise error(f"{name} has failed")

    def list_backups(self):
        if not self.exists:
            raise Failed("no repository")
        return [Backup(id, id, int(id), tuple(tags)) for id, tags in self.tags.items()]

    def create(self):
        self.exists = True

    def back_up(self, _cwd, _words):
        id = str(max(map(int, self.tags), default=0) + 1)
        self.tags[id] = ["app=shop", "cluster=own"]
        self._step("reading")
        return id, 1

    def add_tags(self, id, tags):
        self.tags[id] += tags

    def list_unwanted(self, *_):
        return set(self.tags)

    def remove(self, ids):
        for id in list(ids):
            del self.tags[id]

    def update_record(self, _socket, _resource, change, _retry_s):
        self.record = change(self.record)
        return self.record

    @contextmanager
    def settled_moment(self, _app):
        service = SimpleNamespace(running=SimpleNamespace(number=1))
        yield SimpleNamespace(spec=SimpleNamespace(directories=()), service=service), "/"
        self._step("snapshot", ActionFailed)

    def perform(self):
        backup = object.__new__(run.BackupRun)
        backup.settings = BackupSettings.parse({"to": "/vault", "test_every": "1s", "keep": "1"})
        vars(backup).update(_app="shop", _cluster="own", _tags=(), _resource="", _store=None)
        vars(backup).update(_repository=self, _restore_and_check=lambda *_: self._step("test"))
        backup.perform()


@pytest.fixture
def vault(monkeypatch, tmp_path):
    vault = Vault()
    monkeypatch.setattr(run, "update_record", vault.update_record)
    monkeypatch.setattr(contents, "settled_moment", vault.settled_moment)
    monkeypatch.setattr(contents, "write_definition", lambda *_: [])
    for name in ("STAGING_ROOT", "WORK_ROOT"):
        monkeypatch.setattr(run, name, str(tmp_path))
        monkeypatch.setattr(workspace, name, str(tmp_path))

    vault.perform()
    assert {"complete", "tested"} <= {*vault.tags["1"]}
    return vault


@pytest.mark.parametrize("step", ["reading", "snapshot"])
def test_partial_backup_does_not_count_and_is_removed_later(vault, step):
    vault.failing = step
    with pytest.raises((Failed, ActionFailed)):
        vault.perform()
    assert "complete" not in vault.tags["2"] and vault.record["backup"]["completed_s"] == 1

    vault.failing = ""
    vault.perform()
    assert [*vault.tags] == ["3"]


def test_failed_test_fails_the_run_and_removes_nothing(vault):
    vault.failing = "test"
    for _ in range(2):
        with pytest.raises(Failed, match="its test has failed"):
            vault.perform()

    assert "failed-test" in vault.tags["3"] and "failed-test" not in vault.tags["1"]
    record = vault.record["backup"]
    assert ([*vault.tags], record["completed_s"], record["tested_s"]) == (["1", "2", "3"], 3, 1)


def test_clock_that_was_ahead_puts_off_no_test(vault):
    vault.record["backup"]["tested_s"] = int(time.time()) + 86400
    vault.perform()
    assert "tested" in vault.tags["2"]


def test_repository_that_has_vanished_is_not_created_again(vault):
    vault.exists = False
    with pytest.raises(Failed, match="no repository"):
        vault.perform()
    assert not vault.exists


@pytest.mark.parametrize(
    ("record", "is_settled"),
    [("1:done:n1", False), ("2:started:n1", False), ("2:failed:n1", False), ("2:done:n1", True)],
)
def test_backup_waits_for_the_migration(monkeypatch, record, is_settled):
    monkeypatch.setattr(contents, "property_of", lambda *_: str(MigrationRecord.parse(record)))
    state = contents.ApplicationState(None, None, None, SimpleNamespace(id="shop", migration=2))
    assert (not state.explain_unsettled()) is is_settled
