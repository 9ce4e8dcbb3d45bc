"""The shell never loses uncommitted work, and asks with a plan of the present."""

import pytest

from pcsx.shell.prompt.drafts import ShellDraft, abandoned_drafts
from pcsx.shell.prompt.questions import ask_resume
from tests.shell.prompt.working_copy_support import Person
from tests.shell.support import shell

__all__ = ["shell"]


@pytest.fixture
def person(shell, capfd, monkeypatch):
    user = Person(["-f", str(shell.path)], capfd.readouterr, monkeypatch)
    shell.must("resource create a ocf:test:Service path=/a level=1")
    assert user("configure\nshow").status == 0
    return user


@pytest.fixture
def capsys(capfd):
    """Programs behind a pipe write to the descriptors."""
    return capfd


def values(shell):
    return {pair.get("name"): pair.get("value") for pair in shell.cib.tree.iter("nvpair")}


def test_changes_of_others_are_merged_and_named(shell, person):
    person("set a.level 2")
    shell.must("resource update a path=/theirs")
    ran = person("show a")
    assert "/theirs" in ran.out and "level=2" in ran.out
    assert "resource update a path=/theirs" in ran.err
    assert "meanwhile" not in person("commit", "y").err
    assert values(shell) == {"level": "2", "path": "/theirs"}


@pytest.mark.parametrize(("side", "level"), [("mine", "2"), ("theirs", "3")])
def test_a_conflict_names_its_author_and_costs_no_other_change(shell, person, side, level):
    person("set a.level 2\nprimitive b ocf:test:Newer")
    shell.must("resource update a level=3 path=/theirs")
    ran = person("commit")
    assert ran.status == 3 and "someone else also changed a" in ran.err and "[@id" not in ran.err
    assert "resource update a level=3" in ran.err
    assert person(f"merge {side}\ncommit", "y").status == 0
    assert (values(shell), shell.ids("primitive")) == ({"level": level, "path": "/theirs"}, [*"ab"])


def test_refresh_reads_again_and_can_be_undone(shell, person):
    person("set a.level 2")
    shell.must("resource update a level=3")
    assert "level=3" in person("refresh\nshow").out
    assert "level=2" in person("status\nundo\nshow").out
    assert person("commit").status == 3 and values(shell)["level"] == "3"


def test_undo_of_a_line_keeps_what_others_committed(shell, person):
    person("primitive b ocf:test:Newer")
    person("set a.level 2")
    shell.must("resource create c ocf:test:Newer")
    person("show\nundo\ncommit", "y")
    assert (sorted(shell.ids("primitive")), values(shell)["level"]) == ([*"abc"], "1")


def test_one_undo_too_many_leaves_the_cluster_alone(shell, person):
    assert person("set a.level 2\nundo").status == 0
    assert [person("undo").status for _ in range(2)] == [1, 1]
    assert shell.ids("primitive") == ["a"]


def test_a_line_that_xml_cannot_hold_is_refused_at_once(person):
    assert person("primitive b ocf:test:Service path=\x01").status == 1
    assert person("set a.level \x01").status == 1
    assert not person.pending()


def test_a_change_during_the_question_is_shown_before_the_commit(shell, person):
    def meanwhile():
        person.capture()
        shell.must("resource update a path=/theirs")
        return "y"

    ran = person("set a.level 2\ncommit", meanwhile, "n")
    assert "changed in the meantime" in ran.out and "/theirs" in ran.out
    assert (values(shell)["level"], person.pending()) == ("1", 1)


def test_the_plan_has_what_the_cluster_has_not_done_yet(shell, person):
    shell.must("property set stonith-enabled=false")
    state = '<node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member"/>'
    shell.path.write_text(shell.path.read_text().replace("<status/>", f"<status>{state}</status>"))
    ran = person("set a.level 2\ncommit", "n")
    assert "start a (n1)" in ran.out and "even without these changes" in ran.out


def test_a_shadow_has_the_changes_and_replaces_no_other_unasked(shell, person):
    shell.must("cib new mine")
    person("primitive b ocf:test:Newer\nup", "s", "mine", "n", "s", "other")
    shell.must("resource create c ocf:test:Newer", "cib commit other")
    assert sorted(shell.ids("primitive")) == [*"abc"]
    assert not shell("cib diff mine").out


@pytest.mark.parametrize(
    "rest",
    [
        "ocf:test:Nosuch",
        "systemd:nosuch",
        "ocf:test:Newer x=1",
        "ocf:test:Service",
        "ocf:test:Service path=/a",
        "ocf:test:Newer op monitr interval=5",
    ],
)
def test_verify_and_commit_refuse_what_resource_create_refuses(shell, person, rest):
    assert shell(f"resource create b {rest}").status == 1
    assert person(f"primitive b {rest}").status == 0
    for line in ("verify", "commit", "commit -y"):
        assert person(line).status == 1, line
    assert person("commit force").status == 0
    assert "is valid." not in person("verify").err


def test_verify_warns_of_a_misspelt_meta_attribute(person):
    ran = person("primitive b ocf:test:Newer meta target-rol=Stopped\nverify")
    assert "Did you mean: target-role" in ran.err and "is valid" not in ran.err


@pytest.mark.parametrize("line", ["load replace {}", "filter 'cat {}'"])
def test_a_line_that_fails_leaves_the_working_copy(person, tmp_path, line):
    (tmp_path / "bad.crm").write_text("group g nosuch\n")
    before = person("primitive b ocf:test:Newer\nshow").out
    assert person(line.format(tmp_path / "bad.crm")).status == 1
    assert person("show").out == before


def editor(tmp_path, monkeypatch, script):
    (tmp_path / "editor").write_text(script)
    monkeypatch.setenv("EDITOR", f"sh {tmp_path / 'editor'}")
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)


def test_edit_offers_the_text_with_its_typo_again(person, tmp_path, monkeypatch):
    editor(
        tmp_path, monkeypatch, "grep -q grup $1 && sed -i s/grup/group/ $1 || echo grup g a >>$1"
    )
    assert person("edit", "").status == 0
    assert "group g a" in person("show").out
    assert not list((tmp_path / "state").glob("edited*"))


@pytest.mark.parametrize("line", ["configure edit", "cluster edit"])
@pytest.mark.parametrize("end", ["exit 1", "true"])
def test_each_text_of_a_failed_edit_stays(person, tmp_path, monkeypatch, line, end):
    editor(tmp_path, monkeypatch, f"echo primitive b ocf:test:Newer x=1 >>$1; {end}")
    for _ in range(2):
        assert person.answers(lambda: person.interpreter.run_program(line.split()), "n").status == 1
    assert ["x=1" in path.read_text() for path in (tmp_path / "state").glob("edited*")] == [
        True
    ] * 2


def test_a_draft_is_offered_only_when_its_shell_has_ended(shell, person, capfd, monkeypatch):
    person("primitive b ocf:test:Newer")
    session = person.interpreter.level.session
    draft = ShellDraft.new("here")
    draft.store(session.base, session.document())
    assert not list(abandoned_drafts("here"))
    draft.release()
    assert not list(abandoned_drafts("elsewhere"))
    shell.must("resource create c ocf:test:Newer")
    later = Person(person.interpreter.options, capfd.readouterr, monkeypatch)
    for answer in "lc":
        (left,) = abandoned_drafts("here")
        ran = later.answers(lambda left=left: ask_resume(later.interpreter, left), answer)
        assert "+ primitive b" in ran.out
    later("commit", "y")
    assert sorted(shell.ids("primitive")) == [*"abc"]


def test_status_prints_the_status_and_stays(person):
    ran = person("primitive b ocf:test:Newer\nstatus")
    assert "n1" in ran.out and (person.interpreter.path, person.pending()) == (("configure",), 1)


def test_output_is_piped_but_a_quoted_bar_is_text(person):
    assert person("primitive b ocf:test:Service path='/x | y'").status == 0
    assert person("show | grep -c 'primitive [a|b]' | tr 2 7").out == "7\n"
    assert person("set b.path '/x | z'\n/resource config b |grep -o 'x . y'").status == 1
    assert person("show b |grep -o 'x . z'").out == "x | z\n"
    assert person("show |").status == 1


def test_help_is_grouped(person):
    assert "\nDefinitions\n" in person("help").out
    assert "\nGet started\n" in person("/\nhelp").out
    assert "\nAfter a failure\n" in person("help resource").out
