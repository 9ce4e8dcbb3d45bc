"""`--idempotent` compares what the command names, and swallows no work."""

import pytest

from tests.shell.support import Shell, shell

__all__ = ["shell"]

A = "resource create a ocf:test:Service path=/a"
B = "resource create b ocf:test:Service path=/b"
C = "resource create c ocf:test:Service path=/c"


@pytest.mark.parametrize(
    "more",
    [
        "resource disable a",
        "resource unmanage a",
        "resource utilization a cpu=2",
        "resource op add a monitor interval=99s OCF_CHECK_LEVEL=10",
        "resource update a level=5",
        "resource meta a migration-threshold=3",
    ],
)
def test_attributes_that_others_set_are_no_difference_and_stay(shell: Shell, more: str):
    shell.must(A, more)
    before = shell.path.read_bytes()
    shell.must(f"{A} --idempotent", f"{A} --idempotent --update")
    assert shell.path.read_bytes() == before
    shell.must(f"{A}2 --idempotent --update")
    assert shell.at("a-instance_attributes-path")["value"] == "/a2"
    if "disable" in more:
        assert shell.at("a-meta_attributes-target-role")["value"] == "Stopped"


def test_it_works_in_a_dry_run(shell: Shell):
    shell.must(A)
    before = shell.path.read_bytes()
    assert shell(f"{A} --idempotent --dry-run").status == 0
    assert shell(f"{A}2 --idempotent --dry-run").status == 3
    ran = shell(f"{A}2 --idempotent --update --dry-run --exit-code")
    assert ran.status == 2 and "/a2" in ran.out
    assert shell.path.read_bytes() == before


def test_it_does_all_that_it_is_asked(shell: Shell):
    shell.must(A, B, C, "tag create t a b")
    ran = shell("tag update t remove nosuch add c --idempotent")
    assert ran.status != 0 or "c" in shell.ids("obj_ref")


def test_it_takes_no_name_for_a_verb(shell: Shell):
    assert shell("resource update clear path=/x --idempotent").status != 0


@pytest.mark.parametrize(
    "commands",
    [
        ["constraint location a prefers n1=5", "constraint location b prefers n1=5"],
        ["constraint location add l1 a n1 5", "constraint location add l2 b n1 5"],
        ["resource op add a monitor interval=99s OCF_CHECK_LEVEL=10"],
        ["acl role create r", "acl permission add r read xpath /cib"],
        [
            "resource bundle create bu container docker image=x network control-port=3121",
            "resource create d ocf:test:Service path=/d bundle bu",
        ],
    ],
)
@pytest.mark.parametrize("update", ["", " --update"])
def test_a_second_run_of_a_playbook_changes_nothing(shell: Shell, commands: list[str], update: str):
    shell.must(A, B)
    tasks = [f"{command} --idempotent{update}" for command in commands]
    shell.must(*tasks)
    before = shell.path.read_bytes()
    shell.must(*tasks)
    assert shell.path.read_bytes() == before


def test_a_location_keeps_its_place_when_its_score_changes(shell: Shell):
    shell.must(A, B, "constraint location a prefers n1=5", "constraint location b prefers n1=5")
    shell.must("constraint location a prefers n1=6")
    assert shell.ids("rsc_location") == ["location-a-n1-6", "location-b-n1-5"]


BUNDLE = "resource bundle create bu container docker image=x network control-port=3121"
MAIL = "alert create path=/bin/true id=m; alert recipient add m value=ops"
SHAPE = "recipe run active-passive services=a"


@pytest.mark.parametrize(
    ("before", "command", "shown"),
    [
        ("resource group add g b", f"{A} --group g", "group g b a"),
        ("", f"{A} --group g", "group g a"),
        ("resource group add h a c; resource group add g b", f"{A} --group g", "group g b a"),
        ("resource group add g b a", f"{A} --group g --before b", "group g a b"),
        ("resource group add g a c b", f"{A} --group g --after b", "group g c b a"),
        ("resource group add g a b", f"{A} clone", "clone a-clone a"),
        (BUNDLE, f"{A} bundle bu", "primitive a\n"),
        ("resource group add g b a", "resource group add g a b c", "group g a b c"),
        ("resource clone a", "resource clone a interleave=true", "interleave=true"),
        (MAIL, "alert recipient add m value=ops options from=ha", "from=ha"),
        (MAIL, "alert recipient add m value=ops description=night", "night"),
        ("", "resource op add a monitor interval=15s timeout=77s", "timeout=77s"),
        (f"{SHAPE} nodes=n1", f"{SHAPE} nodes=n2", "ne n2"),
    ],
)
def test_all_that_a_command_names_is_compared(shell: Shell, before: str, command: str, shown: str):
    shell.must(A, B, C, *filter(None, before.split("; ")))
    ran = shell(f"{command} --idempotent")
    assert ran.status == 3 and "\n  + " in ran.err, ran.err
    shell.must(f"{command} --idempotent --update")
    assert shown in shell("configure show").out
    assert shell(f"{command} --idempotent --json").json["changed"] is False


@pytest.mark.parametrize(
    ("before", "command", "ids", "expected"),
    [
        ("resource group add g b", "resource group add g a b c", "group/primitive", "a b c"),
        ("resource group add g a b", "resource ungroup g a c", "group/primitive", "b"),
        ("resource group add g a b", "resource ungroup g c", "group/primitive", "a b"),
        ("resource group add g a c b", f"{B} --group g --after a", "group/primitive", "a c b"),
        ("tag create t a b", "tag update t add a c remove b x", "tag/obj_ref", "a c"),
        (MAIL, "alert recipient delete x m-recipient y", "alert/recipient", ""),
        ("tag create t a", "tag delete x t y", "tags/tag", ""),
    ],
)
def test_the_part_that_is_not_done_yet_is_done(shell: Shell, before, command, ids, expected):
    shell.must(A, B, C, *before.split("; "), f"{command} --idempotent")
    assert [each.get("id") for each in shell.cib.tree.iterfind(f".//{ids}")] == expected.split()


@pytest.mark.parametrize("command", ["resource create g ocf:test:Newer", "resource promotable c"])
def test_an_object_of_another_kind_is_not_taken_for_the_named_one(shell: Shell, command: str):
    shell.must(A, "resource group add g a", "resource create d ocf:test:Stateful clone c")
    before = shell.path.read_bytes()
    assert shell(f"{command} --idempotent --update").status == 1
    assert shell.path.read_bytes() == before


def test_a_recipe_keeps_what_operators_set(shell: Shell):
    recipe = "recipe run web id=shop ip=192.0.2.80 --idempotent --force"
    shell.must(recipe)
    first = shell.ids("primitive")[0]
    shell.must(f"resource disable {first}", f"resource disable {shell.ids('group')[0]}")
    before = shell.path.read_bytes()
    shell.must(recipe)
    assert shell.path.read_bytes() == before
    shell.must(recipe.replace(".80", ".81") + " --update")
    text = shell("configure show").out
    assert "192.0.2.81" in text and text.count("target-role=Stopped") == 2
