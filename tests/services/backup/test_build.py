"""The key `backup`, applied to a file, and what the status says about it."""

import tomllib

import pytest

from pcsx.apps.configured import ResourceIndex
from pcsx.apps.stored import find_service
from pcsx.cib.edit.read import every_parameter
from pcsx.cib.editable import unseal
from pcsx.common.job_runs import new_backup_record
from pcsx.services.app.build import AppSpec
from pcsx.services.backup.config import BackupSettings
from pcsx.shell.monitor.metrics import metrics
from pcsx.shell.services.app import failed_trial
from pcsx.status.alarms import alarms_of
from pcsx.status.backups import backup_problems, describe_backup
from tests.apps.file_support import SHOP, apply, must_apply, refuse
from tests.shell.support import shell

__all__ = ["shell"]

WITH_DATA = f'{SHOP}data = ["/var/lib/shop"]\nsource = "n1"\n'
BACKUP = 'backup = { to = "sftp:vault:/shop", schedule = "@hourly", keep = "24h,7d" }\n'


def read_status(shell):
    return shell("status --json").json["data"]


def list_problems(status):
    return [problem["kind"] for problem in backup_problems(status)]


def test_backup_follows_the_volume_and_delays_no_move(shell):
    must_apply(shell, WITH_DATA + BACKUP)
    assert apply(shell, WITH_DATA + BACKUP, "--json").json["changed"] is False
    assert every_parameter(shell.cib, "shop-backup")["to"] == "sftp:vault:/shop"

    tree = shell.cib.tree
    colocation = tree.find(".//rsc_colocation[@rsc='shop-backup']")
    assert (colocation.get("with-rsc"), colocation.get("influence")) == ("shop-data", "false")
    assert tree.find(".//rsc_order[@then='shop-backup']").get("symmetrical") == "false"
    assert tree.find(".//*[@id='shop-backup']//op[@name='stop']").get("on-fail") == "ignore"


def test_entries_are_set_and_exported(shell):
    must_apply(shell, f'{SHOP}backup = "none"')
    shell.must("app set shop backup.to=/mnt/vault backup.keep=3")

    exported = tomllib.loads(shell("app export shop").out)["app"]["shop"]
    assert exported["backup"] == {"to": "/mnt/vault", "keep": "3"}
    shell.must("app set shop backup=none")
    assert shell.cib.tree.find(".//primitive[@id='shop-backup']") is None


@pytest.mark.parametrize("earlier", ["", 'backup = { to = "/mnt/former" }\n'])
def test_rollback_of_the_program_leaves_the_backups_as_they_are(shell, earlier):
    must_apply(shell, WITH_DATA + earlier)
    shell.must("app set shop backup.to=/mnt/vault")
    shell.must("app set shop command=/bin/bad")

    shell.must("app rollback shop 1")

    assert every_parameter(shell.cib, "shop-server")["command"] != "/bin/bad"
    assert every_parameter(shell.cib, "shop-backup")["to"] == "/mnt/vault"


def test_rollback_that_changes_nothing_else_is_meant_for_the_backups(shell):
    must_apply(shell, WITH_DATA + BACKUP)
    shell.must("app set shop backup.to=/mnt/typo")

    shell.must("app rollback shop")

    assert every_parameter(shell.cib, "shop-backup")["to"] == "sftp:vault:/shop"


def test_automatic_rollback_leaves_the_backups_as_they_are(shell):
    must_apply(shell, WITH_DATA + BACKUP)
    shell.must("app set shop backup.to=/mnt/vault")
    configured = ResourceIndex(unseal(shell.cib))

    failed_trial._restore(configured, find_service(AppSpec, "shop", configured), 1, "it crashed")

    assert configured.params("shop-backup")["to"] == "/mnt/vault"


@pytest.mark.parametrize(
    ("value", "text"),
    [
        ('"daily"', "must be none, or a table"),
        ('{ to = "vault" }', "to must be an absolute path"),
        ('{ to = "/var/lib/shop/backups" }', "lost together with the data"),
        ('{ to = "/a", kep = "7d" }', "no entry kep"),
        ('{ to = "/a", keep = "0d" }', "keep must be"),
        ('{ to = "/a", keep = "7d,3d" }', "keep must be"),
        ('{ to = "/a", timeout = "0" }', "timeout must be"),
        ('{ to = "/a", schedule = "61 * * * *" }', "in backup"),
        ('{ to = "/a" }\nsecrets = ["BACKUP_PASSWORD"]', "cannot get BACKUP_PASSWORD"),
    ],
)
def test_invalid_backup_is_refused(shell, value, text):
    assert text in refuse(shell, f"{WITH_DATA}backup = {value}")


def test_calendar_retention_keeps_today_and_yesterday():
    def parse(keep):
        settings = BackupSettings.parse({"to": "/a", "keep": keep})
        return settings.keep_options, settings.recent_s

    assert parse("7d, 12m") == (("--keep-daily=7", "--keep-monthly=12"), 2 * 86400)
    assert parse("3") == (("--keep-last=3",), 0)


def test_volume_without_a_backup_alerts_until_that_is_accepted(shell):
    must_apply(shell, WITH_DATA)
    status = read_status(shell)
    status["problems"] = [*backup_problems(status)]
    assert list_problems(status) == ["backup-missing"] and [*alarms_of(status)]
    assert 'pcsx_backup_timestamp_seconds{resource="shop"} 0' in metrics(status)

    shell.must("app set shop backup=none")
    assert list_problems(read_status(shell)) == []


def test_age_of_the_last_complete_backup_decides(shell):
    must_apply(shell, WITH_DATA + BACKUP)
    status = read_status(shell)
    (service,) = (service for service in status["services"] if "backup" in service)
    assert (service["id"], service["revision"], service["volume"]) == ("shop", 1, "shop-data")
    assert list_problems(status) == ["backup-overdue"]

    service["backup"].update(completed_s=1, overdue_s=1 << 40)
    assert list_problems(status) == []
    service["backup"]["overdue_s"] = 2
    assert list_problems(status) == ["backup-overdue"]


def test_backup_in_a_former_repository_does_not_count():
    record = {"backup": {**new_backup_record("/old"), "completed_s": 5}}
    assert [describe_backup("b", to, record)["completed_s"] for to in ("/old", "/new")] == [5, 0]
