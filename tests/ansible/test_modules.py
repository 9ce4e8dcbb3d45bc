"""Each module changes what it is asked for, once, and says in check mode what it would change."""

import json
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.ansible.collection import Collection

pytestmark = pytest.mark.gate

SERVICE = "primitive a ocf:pacemaker:Dummy\nprimitive b ocf:pacemaker:Dummy\n"


@pytest.fixture
def cluster(tmp_path: Path) -> Collection:
    """Return the collection, with two resources in its file."""
    made = Collection(tmp_path)
    made.run("config", content=SERVICE, force=True)
    return made


SHOP = '[app.shop]\ncommand = "/opt/serve --password geheim"\n'
TASKS: dict[str, tuple[str, dict[str, Any]]] = {
    "app": ("app", {"content": SHOP, "force": True}),
    "config": ("config", {"content": "primitive c ocf:pacemaker:Dummy\n", "force": True}),
    "property": ("property", {"values": {"no-quorum-policy": "stop"}}),
    "defaults": ("property", {"scope": "resource_defaults", "values": {"priority": 3}}),
    "node": ("node", {"name": "n1", "standby": True}),
    "attributes": ("node", {"name": "n1", "attributes": {"rack": "r1"}}),
    "disabled": ("resource", {"id": "a", "state": "disabled"}),
    "absent": ("resource", {"id": "a", "state": "absent"}),
    "location": ("constraint", {"kind": "location", "resources": ["a"], "node": "n1"}),
    "rule": ("constraint", {"kind": "location", "resources": ["a"], "rule": "rack eq r2"}),
    "colocation": ("constraint", {"kind": "colocation", "resources": ["a", "b"]}),
    "order": ("constraint", {"kind": "order", "resources": ["start a", "start b"]}),
    "ticket": ("constraint", {"kind": "ticket", "resources": ["a"], "ticket": "t"}),
}  # fmt: skip


@pytest.mark.parametrize("task", TASKS)
@pytest.mark.sample(3)
def test_a_second_run_changes_nothing(cluster: Collection, task: str):
    name, given = TASKS[task]
    before = cluster.file.read_bytes()
    foreseen = cluster.run(name, check=True, **given)
    assert foreseen["changed"] and cluster.file.read_bytes() == before
    made = cluster.run(name, **given)
    assert made["changed"] and made["diff"] == foreseen["diff"] != {"before": "", "after": ""}
    after = cluster.file.read_bytes()
    assert not cluster.run(name, **given)["changed"]
    assert not cluster.run(name, check=True, **given)["changed"]
    assert cluster.file.read_bytes() == after


@pytest.mark.parametrize("task", ["location", "colocation", "order", "ticket"])
def test_a_constraint_is_found_by_what_it_binds(cluster: Collection, task: str):
    name, given = TASKS[task]
    before = cluster.file.read_text()
    cluster.run(name, **given)
    given = {**given, "resources": [each.split()[-1] for each in given["resources"]]}
    assert cluster.run(name, state="absent", **given)["changed"]
    assert "<rsc_" not in cluster.file.read_text()
    assert not cluster.run(name, state="absent", **given)["changed"], before


def test_a_resource_is_made_and_changed(cluster: Collection):
    task: dict[str, Any] = {
        "id": "r",
        "agent": "ocf:pcsx:dummy",
        "params": {"state": "/run/r", "passwd": "geheim"},
        "operations": [{"name": "monitor", "interval": "7s"}],
        "meta": {"priority": 2},
        "utilization": {"cpu": 2},
        "group": "g",
        "force": True,
    }
    assert cluster.run("resource", check=True, **task)["changed"]
    made = cluster.run("resource", **task)
    assert made["changed"] and made["hidden"] == {"geheim"}
    assert "geheim" not in str(made["diff"]) + str(made["commands"]) + made["logged"]
    assert not cluster.run("resource", **task)["changed"]
    task["params"] = {"state": None}
    assert cluster.run("resource", check=True, **task)["changed"]
    assert cluster.run("resource", **task)["changed"]
    text = cluster.file.read_text()
    assert "/run/r" not in text and "geheim" in text
    assert not cluster.run("resource", **task)["changed"]


def test_resource_that_an_operator_disabled_stays_disabled(cluster: Collection):
    cluster.run("resource", id="c", agent="ocf:pacemaker:Dummy", force=True)
    cluster.run("resource", id="c", state="disabled")
    cluster.run("resource", id="a", state="disabled")
    assert not cluster.run("resource", id="c", agent="ocf:pacemaker:Dummy", force=True)["changed"]
    assert not cluster.run("config", content=SERVICE, force=True)["changed"]


def test_app_prunes_and_does_not_return_its_file(cluster: Collection):
    options = {"owner": "shop", "prune": True, "force": True}
    made = cluster.run("app", content=SHOP + '[app.blog]\ncommand = "/opt/blog"\n', **options)
    assert "/opt/serve" in repr(made) and "geheim" not in repr(made)

    assert cluster.run("app", content=SHOP, **options)["changed"]
    assert b"shop-server" in cluster.file.read_bytes() and b"blog" not in cluster.file.read_bytes()


def test_the_configuration_is_not_logged(cluster: Collection):
    text = "primitive p stonith:fence_ipmilan params ip=192.0.2.1 password=geheim\n"
    made = cluster.run("config", content=text, force=True)
    assert made["changed"] and "geheim" not in str(made)
    assert "geheim" in cluster.file.read_text()


def test_info_returns_a_password_only_on_request(tmp_path: Path):
    cluster = Collection(tmp_path)
    text = "primitive p stonith:fence_ipmilan params ip=192.0.2.1 password=geheim\n"
    cluster.run("config", content=text, force=True)

    # The module reads a running cluster, so a wrapper claims one and otherwise uses the file.
    membership = {"ok": True, "exit": 0, "data": {"name": "n1", "cluster": "prod", "nodes": []}}
    wrapper = tmp_path / "wrapper"
    wrapper.write_text(
        f"#!/bin/sh\n[ $2 != cluster ] || exec echo '{json.dumps(membership)}'\n"
        f'exec {cluster.program} -f {cluster.file} "$@"\n'
    )
    wrapper.chmod(0o755)
    options = {"live": True, "gather": ["config"], "executable": str(wrapper)}

    masked = cluster.run("info", **options)["config"]
    assert "********" in masked and "geheim" not in masked
    assert "geheim" in cluster.run("info", show_secrets=True, **options)["config"]
    assert not cluster.run("config", content=masked, force=True)["changed"]


def test_a_failure_has_the_message_of_pcsx(cluster: Collection):
    ran = cluster.run("property", values={"no-quorum-policy": "nonsense"})
    assert ran["failed"] and "no-quorum-policy" in ran["msg"] and ran["code"]


@pytest.mark.parametrize("name", ["member", "node", "property", "config"])
def test_check_mode_works_before_pcsx_is_installed(tmp_path: Path, name: str):
    given: dict[str, Any] = {
        "member": {"cluster": "web", "nodes": {"n1": "192.0.2.1"}},
        "node": {"standby": True},
        "property": {"values": {"no-quorum-policy": "stop"}},
        "config": {"content": SERVICE},
    }[name]
    ran = Collection(tmp_path).run(name, check=True, live=True, **given, executable="/nowhere")
    assert ran["changed"] is True


def test_a_host_without_a_daemon_is_in_no_cluster(tmp_path: Path):
    socket = str(tmp_path / "missing.sock")
    ran = Collection(tmp_path).run("info", live=True, socket=socket)
    assert (ran["cluster"], ran["members"], ran["changed"]) == ("", [], False)


def test_removing_a_node_needs_its_name(tmp_path: Path):
    ran = Collection(tmp_path).run(
        "member", check=True, live=True, state="absent", node="", executable="/nowhere"
    )
    assert ran["failed"] and "name" in ran["msg"]


LOST = {
    "name": "n3",
    "online": False,
    "unclean": False,
    "lost": True,
    "uncovered": False,
    "takeover_s": None,
}
FENCED = {**LOST, "unclean": True, "lost": False}
OFF = {**LOST, "lost": False}
TOOL = """\
#!{python}
import json, pathlib, sys
place = pathlib.Path({place!r})
words = [word for word in sys.argv[1:] if not word.startswith("-")]
states = json.loads((place / "states").read_text())
if words == ["status"]:
    fencing = {{"devices": 1, "watchdog_timeout_ms": 0, "failed": states[0].pop("failed", [])}}
    data = {{"nodes": [states[0]], "cluster": {{"fencing": fencing}}}}
    (place / "states").write_text(json.dumps(states[1:] or states))
else:
    data = {{"name": "n1", "cluster": "web", "nodes": ["n1", "n3"]}}
with (place / "calls").open("a") as calls:
    print(*words, file=calls)
print(json.dumps({{"ok": True, "exit": 0, "changed": True, "data": data}}))
"""


@pytest.mark.parametrize(
    ("states", "asked"),
    [
        ([{**LOST, "takeover_s": 7}, {**LOST, "takeover_s": 7}, OFF], 3),
        ([FENCED, OFF], 2),
        ([{**FENCED, "failed": [{"target": "n3"}]}], 1),
        ([{**FENCED, "uncovered": True}], 1),
        ([LOST], 1),
        ([OFF], 1),
    ],
)
def test_a_lost_node_is_removed_when_the_cluster_has_made_sure(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, states: list[dict], asked: int
):
    monkeypatch.setattr("time.sleep", lambda _seconds: None)
    made = Collection(tmp_path)
    made.program.write_text(TOOL.format(python=sys.executable, place=str(tmp_path)))
    (tmp_path / "states").write_text(json.dumps(states))
    assert made.run("member", live=True, state="absent", node="n3", wait=600)["changed"]
    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls[1:-1] == ["status"] * asked + ["cluster node remove n3"]


@pytest.mark.parametrize(
    ("name", "given"),
    [
        ("constraint", {"kind": "order", "resources": ["a", "cache"]}),
        ("config", {"content": "group g a cache\n"}),
        ("resource", {"id": "cache", "state": "enabled"}),
        ("resource", {"id": "r", "agent": "ocf:later:Thing", "utilization": {"cpu": 1}}),
        ("node", {"name": "n9", "standby": True, "utilization": {"cpu": 1}}),
    ],
)
@pytest.mark.sample(3)
def test_check_mode_assumes_what_earlier_tasks_create(cluster: Collection, name: str, given: dict):
    ran = cluster.run(name, check=True, **given)
    assert ran["changed"] and "failed" not in ran and "earlier task" in ran["warnings"][0]
    assert cluster.run(name, **given)["failed"]


@pytest.mark.parametrize(
    ("name", "given", "error"),
    [
        ("fence_test", {}, {"message": "reworded", "cause": "no-fence-device"}),
        ("fence_test", {}, {"message": "no fence device can be asked"}),
        ("property", {"values": {"a": 1}}, {"message": "reworded", "cause": "no-such-node"}),
        ("property", {"values": {"a": 1}}, {"message": "Unable to find a node: n9"}),
    ],
)
def test_check_mode_knows_a_cause_by_its_code_or_by_the_released_message(
    tmp_path: Path, name: str, given: dict, error: dict
):
    made = Collection(tmp_path)
    response = json.dumps({"ok": False, "exit": 1, "error": error})
    made.program.write_text(f"#!/bin/sh\necho '{response}'\n")
    ran = made.run(name, live=True, check=True, **given)
    assert "failed" not in ran and "earlier task" in ran["warnings"][0]


@pytest.mark.slow
def test_check_mode_fails_for_other_faults(cluster: Collection):
    assert cluster.run("property", check=True, values={"no-quorum-policy": "nonsense"})["failed"]


@pytest.mark.slow
def test_each_owner_prunes_its_own_text(cluster: Collection):
    for id, owner in (("c", "web"), ("d", "db"), ("e", "web")):
        text = f"primitive {id} ocf:pcsx:dummy\n"
        assert cluster.run("config", content=text, prune=True, owner=owner)["changed"]
    text = cluster.file.read_text()
    assert [id for id in "abcde" if f'id="{id}"' in text] == [*"abde"]


def test_variables_in_values_are_not_expanded(cluster: Collection):
    cluster.run("node", name="n1", attributes={"note": "in $HOME and ${PATH}"})
    assert 'value="in $HOME and ${PATH}"' in cluster.file.read_text()


def test_rollback_takes_the_place_of_wait(tmp_path: Path):
    made = Collection(tmp_path)
    made.program.write_text(
        f'#!/bin/sh\necho "$@" >>{tmp_path}/calls\necho \'{{"ok": true, "exit": 0}}\'\n'
    )
    made.run("property", live=True, values={"no-quorum-policy": "stop"}, rollback=30, wait=5)
    calls = (tmp_path / "calls").read_text()
    assert "--rollback=30" in calls and "--wait" not in calls
