"""`pcsx apply` keeps what an operator set by hand."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

TEXT = """\
primitive a ocf:test:Service params path=/a meta priority=3 op monitor interval=10s
primitive b ocf:test:Service params path=/b
group g a b
"""


@pytest.fixture
def web(shell: Shell, tmp_path: Path) -> str:
    """Return the command that applies the service, which is there already."""
    path = tmp_path / "web.crm"
    path.write_text(TEXT)
    shell.must(f"apply {path}")
    return f"apply {path}"


@pytest.mark.parametrize("id", ["a", "b", "g"])
@pytest.mark.parametrize("command", ["disable", "unmanage"])
def test_an_operators_setting_stays(shell: Shell, web: str, command: str, id: str):
    shell.must(f"resource {command} {id}")
    before = shell.path.read_bytes()
    assert shell(f"{web} --dry-run --exit-code").status == 0
    shell.must(web)
    assert shell.path.read_bytes() == before


def test_it_stays_beside_a_change(shell: Shell, web: str, tmp_path: Path):
    shell.must("resource disable a")
    (tmp_path / "web.crm").write_text(TEXT.replace("priority=3", "priority=4"))
    shell.must(web)
    assert shell.at("a-meta_attributes-target-role")["value"] == "Stopped"
    assert shell.at("a-meta_attributes-priority")["value"] == "4"


def test_the_file_decides_what_it_names(shell: Shell, web: str, tmp_path: Path):
    shell.must("resource disable a")
    (tmp_path / "web.crm").write_text(TEXT.replace("priority=3", "target-role=Started"))
    shell.must(web)
    assert shell.at("a-meta_attributes-target-role")["value"] == "Started"


@pytest.mark.parametrize("command", ["apply {} --plan", "config load {} --dry-run"])
def test_plan_without_changes_says_so(shell: Shell, web: str, command: str):
    assert shell(command.format(web.removeprefix("apply "))).out == "Nothing would change.\n"


def applied(shell: Shell, ids: str, options: str):
    path = shell.path.with_name("some.crm")
    path.write_text("".join(f"primitive {id} ocf:test:Newer\n" for id in ids.split()))
    ran = shell(f"apply {path} --prune --json {options}")
    assert ran.status == 0, ran.out
    return ran.json


def test_prune_deletes_only_what_its_owner_alone_has(shell: Shell):
    applied(shell, "a both", "--owner web")
    applied(shell, "b both", "--owner=db")
    applied(shell, "c both", "")
    assert sorted(shell.ids("primitive")) == ["a", "b", "both", "c"]
    for ids, options in (("a both", "--owner web"), ("b both", "--owner db"), ("c both", "")):
        assert applied(shell, ids, options)["changed"] is False
    applied(shell, "a2", "--owner web")
    assert sorted(shell.ids("primitive")) == ["a2", "b", "both", "c"]
    applied(shell, "b", "--owner db")
    assert sorted(shell.ids("primitive")) == ["a2", "b", "c"]


def test_an_owner_takes_over_from_an_apply_without_one(shell: Shell):
    shell.must("resource create hand ocf:test:Newer")
    applied(shell, "a b", "")
    applied(shell, "a hand", "--owner web")
    (warning,) = applied(shell, "c", "")["warnings"]
    assert "no longer in the file: b." in warning and "--owner" in warning
    applied(shell, "d", "--owner web")
    assert sorted(shell.ids("primitive")) == ["c", "d", "hand"]


def test_an_empty_owner_is_refused(shell: Shell, web: str):
    assert shell(f"{web} --prune --owner=").status == 1
