"""What a restored application keeps of its definition and of its files' owners."""

import os

import pytest

from pcsx.apps.configured import ResourceIndex
from pcsx.cib.editable import unseal
from pcsx.services.backup.definition import list_jobs, require_application
from pcsx.shell.services.backup.new_application import change_owners
from pcsx.shell.services.backup.saved import list_restored_keys
from tests.apps.file_support import SHOP, must_apply
from tests.shell.support import shell

__all__ = ["shell"]


def test_restored_revision_has_its_jobs_but_no_migration(shell):
    job = '[app.report]\ncommand = "true"\nschedule = "@daily"\nwith = "shop"\n'
    must_apply(shell, f'{SHOP}migrate = "true"\nbackup = {{ to = "/vault" }}\n{job}')
    configured = ResourceIndex(unseal(shell.cib))
    service, spec = require_application(configured, "shop")

    assert spec.migration == 1 and "migration" not in list_restored_keys(service)
    assert [job.id for job in list_jobs(configured, "shop")] == ["report"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can change an owner")
def test_exchanged_ids_are_mapped_once_and_keep_the_mode(tmp_path):
    file = tmp_path / "program"
    file.touch()
    os.chown(file, 101, 7)
    file.chmod(0o4755)
    os.link(file, tmp_path / "link")

    change_owners(tmp_path, {101: 102, 102: 101}, {})
    status = file.stat()
    assert (status.st_uid, status.st_gid, status.st_mode & 0o7777) == (102, 7, 0o4755)
