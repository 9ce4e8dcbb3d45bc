"""The cluster keeps the password that opens an application's backups."""

from types import SimpleNamespace

import pytest

from pcsx.errors import Failed
from pcsx.services.backup.runner.restic import Repository
from pcsx.shell.services.backup import lookup, new_application
from pcsx.shell.services.backup.password import check_new_password
from tests.apps.file_support import SHOP, must_apply
from tests.shell.support import shell

__all__ = ["shell"]


@pytest.mark.parametrize(
    ("new", "completed_s", "is_refused"),
    [(b"typo", 1, True), (b"changed", 1, False), (b"present", 1, False), (b"typo", 0, False)],
)
def test_new_password_must_open_the_backups(monkeypatch, new, completed_s, is_refused):
    def list_backups(repository):
        if repository.secrets["BACKUP_PASSWORD"] != "changed":
            raise Failed("wrong password")

    present = Repository("/vault", {"BACKUP_PASSWORD": "present"})
    monkeypatch.setattr(Repository, "list_backups", list_backups)
    monkeypatch.setattr(lookup, "require_backup_job", lambda *_: "shop-backup")
    monkeypatch.setattr(lookup, "open_repository", lambda *_: present)
    reply = {"record": {"backup": {"completed_s": completed_s}}}
    run = SimpleNamespace(source=SimpleNamespace(call=lambda _request: reply))

    assert any(check_new_password(run, "shop", new)) is is_refused


def test_backups_of_the_old_cluster_protect_the_password_too(monkeypatch):
    def list_backups(repository):
        if repository.secrets["BACKUP_PASSWORD"] != "present":
            raise Failed("wrong password")
        return ["a backup"]

    present = Repository("/vault", {"BACKUP_PASSWORD": "present"})
    monkeypatch.setattr(Repository, "list_backups", list_backups)
    monkeypatch.setattr(lookup, "require_backup_job", lambda *_: "shop-backup")
    monkeypatch.setattr(lookup, "open_repository", lambda *_: present)
    run = SimpleNamespace(source=SimpleNamespace(call=lambda _request: {"record": None}))

    assert any(check_new_password(run, "shop", b"typo"))


def test_password_cannot_be_deleted_while_there_are_backups(shell):
    must_apply(shell, f'{SHOP}backup = {{ to = "/vault" }}')
    assert "without BACKUP_PASSWORD" in shell("app secret delete shop BACKUP_PASSWORD").err


def test_new_cluster_stores_the_password_that_has_opened_the_repository(monkeypatch):
    monkeypatch.setattr(new_application, "list_backup_secrets", lambda *_: {"BACKUP_PASSWORD": "0"})
    digests = []
    change = SimpleNamespace(
        shipper=SimpleNamespace(uploads={}),
        configured=SimpleNamespace(set_property=lambda _set, _name, value: digests.append(value)),
    )
    saved = SimpleNamespace(
        service=SimpleNamespace(id="shop"),
        spec=SimpleNamespace(secret_digests={}),
        cib=None,
        repository=Repository("/vault", {"BACKUP_PASSWORD": "changed"}),
    )

    new_application._stage_secrets(change, saved)

    (content,) = change.shipper.uploads[digests[0]].read()
    assert content.endswith(b"changed")
