"""The status names what is wrong with a node."""

import pytest

from pcsx.cib.state.status import LOST
from pcsx.status.build import status_object
from tests.pe.small import NOON, cluster, started, stopped


def problems(**known):
    node = {"name": "a", "id": 1, "online": True, **known}
    live = {"nodes": [node], "cluster": {}}
    value, _ = status_object(cluster(""), live, NOON)
    return [problem["text"] for problem in value["problems"]]


def test_status_names_the_node_where_agents_have_no_tools():
    fault = "/run/pcsx/compat: the file system is mounted noexec"
    (text,) = [text for text in problems(tools=fault) if "crm_attribute" in text]
    assert text.startswith("Agents on node a cannot call crm_attribute")
    assert text.endswith(f"{fault}.")
    assert not [text for text in problems(tools="") if "crm_attribute" in text]


def test_an_instance_that_is_gone_and_does_not_run_is_no_problem():
    def problems_after(history):
        value, _ = status_object(cluster("", histories={"a": history}), None, NOON)
        return [each["text"] for each in value["problems"] if "old" in each["text"]]

    assert problems_after(started("old"))
    assert not problems_after(stopped("old"))


def test_a_node_whose_daemon_crashed_is_said_to_have():
    held = "offline, because its daemon crashed (previous crash: KeyError: 3)"
    found = problems(why="died", held_out=held)
    assert f"Node a is {held}." in found


def test_a_fence_device_that_a_lost_node_had_is_no_problem():
    device = started("fence").replace("ocf", "stonith").replace("Dummy", "fence_dummy")
    device = device.replace(' provider="pacemaker"', "")
    cib = cluster("", histories={"a": device, "b": device}, lost="b", fencing=True)
    value, _ = status_object(cib, None, NOON)
    (fence,) = value["resources"]
    assert fence["nodes"] == ["a", "b"]
    assert not [each for each in value["problems"] if "is active on" in each["text"]]


@pytest.mark.parametrize(
    ("devices", "failed", "next"),
    [
        (1, [], "pcsx status --watch"),
        (0, [], "pcsx stonith confirm b"),
        (1, [{"target": "b", "times": 1, "reason": "no answer"}], "pcsx stonith confirm b"),
    ],
)
def test_blocked_cluster_file_systems_are_named(devices, failed, next):
    locks = started("dlm").replace("Dummy", "controld")
    cib = cluster("", histories={"a": locks, "b": locks}, lost="b", fencing=True)
    nodes = [{"name": "a", "id": 1, "online": True}, {"name": "b", "id": 2, "online": False}]
    fencing = {"required": True, "devices": devices, "failed": failed}
    live = {"nodes": nodes, "cluster": {"fencing": fencing}}
    value, _ = status_object(cib, live, NOON)
    (found,) = [each for each in value["problems"] if "GFS2" in each["text"]]
    assert found["text"].startswith("GFS2, OCFS2 and shared volumes are blocked until b is fenced.")
    assert found["next"] == next


def test_blocked_cluster_file_systems_are_named_where_fencing_is_off():
    locks = started("dlm").replace("Dummy", "controld")
    histories = {"a": locks, "b": locks}
    cib = cluster("", histories=histories, attributes={"b": f"{LOST}=true"})
    value, _ = status_object(cib, None, NOON)
    (found,) = [each for each in value["problems"] if "GFS2" in each["text"]]
    assert "Fencing is off, so power the machine off" in found["text"]
    assert found["next"] == "pcsx stonith confirm b"


def test_new_node_field_of_the_daemon_reaches_the_status():
    node = {"name": "a", "id": 1, "online": True, "temperature": 40, "addresses": []}
    status, _ = status_object(cluster(""), {"nodes": [node], "cluster": {}}, NOON)
    (shown,) = (entry for entry in status["nodes"] if entry["name"] == "a")
    assert shown["temperature"] == 40 and "addresses" not in shown
