"""`pcsx apply` keeps what an operator set by hand."""

from pathlib import Path

import pytest

from pcsx.shell.commands import apply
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


def write(shell: Shell, name: str, ids: str, more: str = "") -> Path:
    path = shell.path.parent / name
    path.parent.mkdir(exist_ok=True)
    path.write_text("".join(f"primitive {id} ocf:test:Newer\n" for id in ids.split()) + more)
    return path


def applied(shell: Shell, ids: str, options: str = "", name: str = "some.crm"):
    ran = shell(f"apply {write(shell, name, ids)} --prune --json {options}")
    assert ran.status == 0, ran.out
    return ran.json


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ("mail.crm", "shop.crm"),
        ("mail/main.crm", "shop/main.crm"),
        ("a,b.crm", "a_b.crm"),
        (f"{'x' * 200}/a.crm", f"{'x' * 200}/b.crm"),
    ],
    ids=["names", "directories", "commas", "long"],
)
def test_prune_deletes_only_what_the_same_file_created(shell: Shell, first: str, second: str):
    applied(shell, "a a2 both", name=first)
    applied(shell, "b both", name=second)
    assert sorted(shell.ids("primitive")) == ["a", "a2", "b", "both"]
    assert applied(shell, "a a2 both", name=first)["changed"] is False

    applied(shell, "a", name=first)
    assert sorted(shell.ids("primitive")) == ["a", "b", "both"]
    applied(shell, "b", name=second)
    assert sorted(shell.ids("primitive")) == ["a", "b"]


def test_file_is_the_same_owner_from_any_directory(shell: Shell, monkeypatch):
    applied(shell, "a b")
    monkeypatch.chdir(write(shell, "some.crm", "a").parent)
    shell.must("apply some.crm --prune")
    assert shell.ids("primitive") == ["a"]


def test_copy_of_an_applied_file_changes_nothing(shell: Shell):
    applied(shell, "a b")
    assert shell(f"apply {write(shell, 'copy.crm', 'a b')} --plan").status == 0


def test_standard_input_is_pruned_only_with_an_owner(shell: Shell, monkeypatch):
    monkeypatch.setattr(apply, "read_file", lambda _: "primitive a ocf:test:Newer")
    for path in ("-", "/dev/null"):
        ran = shell(f"apply {path} --prune")
        assert ran.status == 1 and "--owner" in ran.err
    shell.must("apply - --prune --owner web")


def test_objects_of_an_unknown_file_are_pruned_only_after_a_file_has_defined_them(
    shell: Shell, monkeypatch
):
    """Release 0.7 marks them as an apply of standard input does."""
    with monkeypatch.context() as patch:
        patch.setattr(apply, "read_file", lambda _: write(shell, "old.crm", "a b mail").read_text())
        shell.must("apply -")
    applied(shell, "a b")
    applied(shell, "a")
    assert sorted(shell.ids("primitive")) == ["a", "mail"]


def test_prune_that_would_delete_a_constraint_of_another_file_is_refused(shell: Shell):
    applied(shell, "a a2", name="shop.crm")
    mail = write(shell, "mail.crm", "b", "order a-then-b Mandatory: a b\n")
    shell.must(f"apply {mail}", "resource ban a n1")

    shop = write(shell, "shop.crm", "a2")
    ran = shell(f"apply {shop} --prune")
    assert ran.status == 1 and "a-then-b" in ran.err and "cli-ban" not in ran.err
    shell.must(f"apply {shop} --prune --force")
    assert sorted(shell.ids("primitive")) == ["a2", "b"]


def test_prune_deletes_only_what_its_owner_alone_has(shell: Shell):
    applied(shell, "a both", "--owner web")
    applied(shell, "b both", "--owner=db")
    applied(shell, "c", name="other.crm")
    assert sorted(shell.ids("primitive")) == ["a", "b", "both", "c"]
    for ids, options in (("a both", "--owner web"), ("b both", "--owner db")):
        assert applied(shell, ids, options)["changed"] is False
    applied(shell, "a2", "--owner web")
    assert sorted(shell.ids("primitive")) == ["a2", "b", "both", "c"]
    applied(shell, "b", "--owner db")
    assert sorted(shell.ids("primitive")) == ["a2", "b", "c"]


def test_an_owner_takes_over_from_an_apply_without_one(shell: Shell):
    shell.must("resource create hand ocf:test:Newer")
    applied(shell, "a b")
    applied(shell, "a hand", "--owner web")
    applied(shell, "c")
    assert sorted(shell.ids("primitive")) == ["a", "c", "hand"]
    applied(shell, "d", "--owner web")
    assert sorted(shell.ids("primitive")) == ["c", "d", "hand"]


def test_an_empty_owner_is_refused(shell: Shell, web: str):
    assert shell(f"{web} --prune --owner=").status == 1
