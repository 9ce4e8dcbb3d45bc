"""The fence agent succeeds only if the API reports the right server as off."""

import subprocess
import threading

import pytest

from pcsx.agents.bundled.fence_protocol import OFF, OK, FenceError
from pcsx.agents.invoke import Host, fence_invocation
from pcsx.services.hetzner.agent.fencing import AGENT
from tests.rigs.hetzner.cloud import READ_ONLY_TOKEN, TOKEN, Action


def parameters(cloud):
    return {"api_url": cloud.url, "api_token": TOKEN, "own_plug": str(cloud["n1"].id)}


def call(cloud, action, **changes):
    options = parameters(cloud) | {"action": action, "plug": "1002", "power_timeout": "0.3"}
    try:
        return AGENT.run(options | changes)
    finally:
        AGENT._log_out()


def test_program_reboots_a_server_with_the_standard_library_alone(cloud):
    plug = str(cloud["n2"].id)
    invocation = fence_invocation(
        AGENT.name, "reboot", parameters(cloud), Host(), timeout_ms=1, target="n2", plug=plug
    )
    assert "-S" in invocation.argv and TOKEN in invocation.hidden

    result = subprocess.run(invocation.argv, input=invocation.stdin, capture_output=True)

    assert (result.returncode, result.stderr) == (0, b"")
    actions = [(action.command, action.resource[1]) for action in cloud.actions.values()]
    assert actions == [("stop_server", int(plug)), ("start_server", int(plug))]


def test_server_that_is_off_needs_no_action(cloud):
    assert call(cloud, "status") == OK
    cloud["n2"].status = "off"
    assert (call(cloud, "status"), call(cloud, "off")) == (OFF, OK)
    assert not cloud.actions


@pytest.mark.parametrize("status", ["unknown", "stopping", "migrating", "deleting", "new-status"])
def test_no_other_status_is_a_fencing(cloud, status):
    cloud["n2"].status = status
    cloud.faults.ineffective = "stop_server"
    with pytest.raises(FenceError, match="did not change to off"):
        call(cloud, "off", power_timeout="0.1")


@pytest.mark.parametrize("action", ["off", "status"])
def test_missing_server_is_not_off(cloud, action):
    del cloud.servers[cloud["n2"].id]
    with pytest.raises(FenceError, match="was deleted, or is not in the token's project"):
        call(cloud, action)


@pytest.mark.parametrize(
    ("fault", "value", "reason"),
    [
        ("away", "reset", "does not respond"),
        ("away", "gateway", "unexpected response"),
        ("is_throttled", True, "rate_limit_exceeded"),
        ("is_locked", True, "locked"),
        ("failing", "stop_server", "stop_server failed"),
        ("action_s", 60, "has not finished"),
    ],
)
def test_faulty_api_is_no_fencing(cloud, fault, value, reason):
    setattr(cloud.faults, fault, value)
    with pytest.raises(FenceError, match=reason):
        call(cloud, "off")


def test_locked_server_is_fenced_once_it_is_free(cloud):
    cloud.faults.is_locked = True
    threading.Timer(0.2, setattr, (cloud.faults, "is_locked", False)).start()
    assert call(cloud, "off", power_timeout="60") == OK
    assert cloud["n2"].status == "off"


def test_lost_response_is_settled_by_the_power_state(cloud):
    cloud.faults.lost_responses = 1
    assert call(cloud, "off", power_timeout="60") == OK
    assert cloud.count_actions() == {"stop_server": 1}


def test_status_finds_out_a_read_only_token_and_changes_nothing(cloud):
    cloud["n1"].labels = {"team": "shop"}
    assert call(cloud, "status") == OK
    assert (cloud["n1"].labels, cloud.actions) == ({"team": "shop"}, {})

    with pytest.raises(FenceError, match="read-only"):
        call(cloud, "status", api_token=READ_ONLY_TOKEN)


def test_monitor_finds_out_a_revoked_token(cloud):
    assert call(cloud, "monitor", own_plug="") == OK
    del cloud.tokens[TOKEN]
    with pytest.raises(FenceError, match="rejects the API token"):
        call(cloud, "monitor", own_plug="")


def test_loser_of_a_fence_race_does_not_shoot_back(cloud):
    cloud.actions[1] = Action(1, "stop_server", ("server", cloud["n1"].id))
    with pytest.raises(FenceError, match="being powered off itself"):
        call(cloud, "off")
    assert list(cloud.actions) == [1]


@pytest.mark.parametrize("action", ["off", "status"])
def test_server_ids_of_another_cluster_are_not_used(cloud, action):
    cloud["n2"].status = "off"
    with pytest.raises(FenceError, match="this node is not the server other"):
        call(cloud, action, own_plug=str(cloud["other"].id))


def test_node_without_a_server_id_is_not_looked_up_by_name(cloud):
    with pytest.raises(FenceError, match="no server ID is recorded for n2"):
        call(cloud, "off", plug="n2")
