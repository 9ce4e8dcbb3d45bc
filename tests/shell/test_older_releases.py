"""Configurations that older releases of Pacemaker saved: shown, checked and changed as today's."""

from pathlib import Path

import pytest

from pcsx.cib.pacemaker.upgrade import NEWEST
from tests.shell.support import Shell, shell

__all__ = ["shell"]

OLDER = sorted((Path(__file__).parents[1] / "cib/pacemaker/older").glob("*.xml"))
older = pytest.mark.parametrize("path", OLDER, ids=lambda path: path.stem)


@older
def test_a_change_writes_an_old_file_in_todays_form(shell: Shell, path: Path):
    shell.path.write_bytes(path.read_bytes())
    ran = shell("resource create new ocf:test:Newer")
    assert ran.status == 0 and path.stem in ran.err
    assert shell.cib.tree.get("validate-with") == NEWEST
    assert shell("resource create other ocf:test:Newer").err == ""
    assert shell("cluster verify").status == 0


@older
def test_an_old_file_is_upgraded_by_the_command_for_it(shell: Shell, path: Path):
    shell.path.write_bytes(path.read_bytes())
    shell.must("cluster verify")
    assert shell.path.read_bytes() == path.read_bytes(), "reading changes nothing"
    shell.must("cluster cib-upgrade --dry-run")
    assert shell.path.read_bytes() == path.read_bytes()
    shell.must("cluster cib-upgrade")
    assert shell.cib.tree.get("validate-with") == NEWEST


@pytest.mark.parametrize("command", ["cluster cib-push --config", "config load", "apply"])
def test_an_old_file_is_taken_into_a_configuration_of_today(shell: Shell, command: str):
    shell.must(f"{command} {OLDER[0]} --force")
    assert shell("property config stonith-enabled").out.split()[-1].endswith("false")
    assert "stonith_enabled" not in shell.path.read_text()


def test_users_in_crms_older_form_get_todays_elements(shell: Shell, tmp_path: Path):
    (tmp_path / "a.crm").write_text(
        'role monitor read xpath:"/cib"\nuser alice role:monitor\nuser bob read status\n'
    )
    shell.must(f"configure load update {tmp_path / 'a.crm'}")
    assert "acl_user" not in shell.path.read_text()
    assert {"alice", "bob"} <= set(shell.ids("acl_target"))
    assert "auto-bob" in shell.ids("acl_role")
