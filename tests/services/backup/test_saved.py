"""Which backup a restore takes if the application was deployed empty on a new cluster."""

from types import SimpleNamespace

import pytest

from pcsx.errors import Failed
from pcsx.services.backup.rules import Backup
from pcsx.shell.services.backup import saved
from tests.apps.file_support import SHOP, apply, must_apply
from tests.shell.support import shell

__all__ = ["shell"]

REAL = Backup("a" * 64, "a" * 64, 1, ("app=shop", "cluster=old", "complete"))
EMPTY = Backup("b" * 64, "b" * 64, 2, ("app=shop", "cluster=new", "complete"))


@pytest.fixture
def find(shell, monkeypatch):
    monkeypatch.setattr(saved, "read_cluster_id", lambda _run: "new")

    def find(*backups, at=""):
        run = SimpleNamespace(cib=lambda: shell.cib, option=lambda _name: at)
        return saved.find_backup(run, backups, "shop")

    return find


def test_new_cluster_takes_the_backup_of_the_old_one(find):
    assert find(REAL) == REAL


def test_own_backup_does_not_hide_those_of_the_old_cluster(shell, find):
    must_apply(shell, SHOP)
    with pytest.raises(Failed, match="another cluster's earlier backups"):
        find(REAL, EMPTY)

    assert find(REAL, EMPTY, at=REAL.short_id) == REAL


def test_restored_application_continues_with_its_own_backups(shell, find):
    must_apply(shell, SHOP)
    shell.must("resource meta shop pcsx-restored-from=old")

    assert find(REAL, EMPTY) == EMPTY
    assert "manual change" not in apply(shell, SHOP).err
    assert find(REAL, EMPTY) == EMPTY
