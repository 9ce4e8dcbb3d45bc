"""The agent `move-address`, with a command and an OCF agent whose API is a directory."""

import json
import os
import subprocess

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.programs import OCF_AGENTS
from pcsx.catalog.model import UNAVAILABLE, UNPROVABLE
from pcsx.services.ocf.background import BackgroundJob
from tests.services.virtual_ip.agent.cluster_support import FakeCluster
from tests.waiting import until

TOKEN = "s3cret-t0ken"
COMMAND = """#!/bin/sh
cd "$1"; echo "$2" >>calls
[ ! -e hangs ] || { echo $$ >hung; exec sleep 600; }
[ ! -e down ] || { echo "no route to the API"; exit 7; }
case $2 in
status) cat holder; [ "$(cat holder)" = "$PCSX_NODE" ] ;;
*) [ ! -e expired ] || { echo "$PCSX_TOKEN has expired"; exit 1; }
   [ "$2" = check ] || [ -e forgets ] || echo "$PCSX_NODE" >holder ;;
esac
"""
# Like awsvip, it reports "not running" when its API is down, and its stop needs the API.
STOCK_AGENT = """#!/bin/sh
cd "$OCF_RESKEY_api"; echo "$1 $OCF_RESKEY_secondary_private_ip" >>calls
case $1 in
monitor) [ ! -e down ] && [ "$(cat holder)" = "$PCSX_NODE" ] || exit 7 ;;
start) [ ! -e down ] && echo "$PCSX_NODE" >holder ;;
stop) [ ! -e down ] ;;
esac
"""


class Rig:
    def __init__(self, directory):
        self.directory = directory
        self.cluster = FakeCluster(directory)
        self.via = f"{self.install('move-ip', COMMAND)} {directory}"
        self.point_to("n2")

    def install(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)
        return path

    def use_stock_agent(self):
        self.install("resource.d/heartbeat/awsvip", STOCK_AGENT)
        self.via = f"ocf:heartbeat:awsvip api={self.directory}"

    def call(self, action, **meta):
        parameters = {"via": self.via, "ip": "192.0.2.9", "token": TOKEN, "CRM_meta_on_node": "n1"}
        parameters |= {f"CRM_meta_{name}": value for name, value in meta.items()}
        environment = {f"OCF_RESKEY_{name}": value for name, value in parameters.items()}
        environment |= dict.fromkeys(("HA_SBIN_DIR", "OCF_ROOT", "PCSX_RUN_DIR"), self.directory)
        environment |= {"OCF_RESOURCE_INSTANCE": "route", "PCSX_NODE": "n1"}
        environment |= {"OCF_CHECK_LEVEL": "10", "PATH": os.environ["PATH"]}
        argv = [*Host().bundled(OCF_AGENTS["move-address"]), action]
        result = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
        self.errors = result.stderr
        return result.returncode

    def settle(self):
        worker = BackgroundJob(f"{self.directory}/agents/route-route.pid")
        until(lambda: not worker.is_running(), 60, "the worker exits")
        return self.cluster.health("route")

    def start(self):
        assert self.call("start") == 0
        return self.settle()

    def monitor(self, **meta):
        """Run a recurring monitor as if a retry were due, and return the resulting health."""
        path = self.directory / "agents/route-route.state"
        path.write_text(json.dumps(json.loads(path.read_text()) | {"attempted_s": None}))
        assert self.call("monitor", **{"interval": "10000"} | meta) == 0
        return self.settle()

    def point_to(self, node):
        (self.directory / "holder").write_text(node)

    @property
    def holder(self):
        return (self.directory / "holder").read_text().strip()

    def set(self, fault, is_on=True):
        (self.directory / fault).touch()
        if not is_on:
            (self.directory / fault).unlink()


@pytest.fixture
def rig(tmp_path):
    return Rig(tmp_path)


def test_start_moves_and_stop_needs_no_api(rig):
    assert rig.call("monitor") == 7
    assert rig.start() == "192.0.2.9 points here"
    assert rig.call("stop") == 0
    assert (rig.directory / "calls").read_text().split() == ["status", "move", "status"]
    assert (rig.call("monitor"), rig.cluster.health("route"), rig.holder) == (7, "", "n1")


def test_api_outage_fails_no_operation_and_is_reported(rig):
    rig.set("down")
    assert rig.start() == "critical: cannot move 192.0.2.9 to this node (no route to the API)"
    rig.set("down", False)
    assert rig.monitor() == "192.0.2.9 points here"
    rig.set("down")
    assert rig.monitor().startswith("warning: cannot check where 192.0.2.9 points")


def test_stop_ends_a_hanging_request(rig):
    rig.set("hangs")
    assert rig.call("start", timeout="200") == 0
    assert rig.cluster.health("route").startswith("warning:")
    hung = rig.directory / "hung"
    until(lambda: hung.exists() and hung.read_text(), 30, "the command hangs")

    assert rig.call("stop") == 0
    assert not BackgroundJob(f"{rig.directory}/agents/route-route.pid").is_running()
    command_line = f"/proc/{hung.read_text().strip()}/exe"
    until(lambda: not os.path.exists(command_line), 30, "the command is killed")


def test_address_is_taken_back_and_a_fight_is_reported(rig):
    rig.start()
    rig.point_to("n2")
    assert rig.monitor() == "192.0.2.9 points here, and was recently taken back"
    rig.point_to("n2")
    assert rig.monitor().startswith("warning: 192.0.2.9 was taken back repeatedly")
    assert rig.holder == "n1"


@pytest.mark.parametrize(
    ("state", "reason"),
    [
        ({"quorate": False}, "n1 has no quorum"),
        ({"has_failed": True}, "server is not running on n1"),
        ({"managed": False}, "route is not managed"),
    ],
)
def test_address_is_left_by_a_node_that_is_not_entitled(rig, state, reason):
    rig.start()
    rig.point_to("n2")
    rig.cluster.set_state(**state)
    assert rig.monitor() == f"critical: 192.0.2.9 points to n2, and is left there because {reason}"
    assert rig.holder == "n2"


@pytest.mark.parametrize("meta", [{"interval": "0"}, {"role": "Stopped"}])
def test_probe_moves_nothing(rig, meta):
    rig.start()
    rig.point_to("n2")
    rig.monitor(**meta)
    assert rig.holder == "n2"


@pytest.mark.parametrize(("had_quorum", "holder"), [(True, "n2"), (False, "n1")])
def test_only_a_start_without_quorum_is_finished_without_quorum(rig, had_quorum, holder):
    rig.cluster.set_state(quorate=had_quorum)
    rig.set("down")
    rig.start()
    rig.set("down", False)
    rig.cluster.set_state(quorate=False)
    rig.monitor()
    assert rig.holder == holder

    rig.point_to("n2")
    assert "no quorum" in rig.monitor()


@pytest.mark.slow
def test_accepted_move_that_has_no_effect_is_critical(rig):
    rig.set("forgets")
    assert rig.start() == "critical: 192.0.2.9 points to n2, although its move was accepted"


def test_proof_tells_a_refusal_from_an_outage_and_hides_the_token(rig):
    assert rig.call("validate-all") == 0
    rig.set("expired")
    assert rig.call("validate-all") == 5
    assert "(******** has expired)" in rig.errors
    assert "(******** has expired)" in rig.start()
    rig.set("down")
    assert rig.call("validate-all") == UNAVAILABLE
    assert rig.holder == "n2"


@pytest.mark.parametrize("via", ["/no/such/command", "relative", "ocf:heartbeat:absent", "'"])
def test_unusable_mover_is_critical_and_still_stops(rig, via):
    rig.via = via
    assert rig.call("validate-all") in (5, 6)
    assert rig.start().startswith("critical:")
    assert rig.call("stop") == 0


def test_stock_agent_can_neither_stop_the_service_nor_fail_a_stop(rig):
    rig.use_stock_agent()
    assert rig.call("validate-all") == UNPROVABLE
    assert rig.start() == "192.0.2.9 points here"
    rig.set("down")
    assert rig.monitor().startswith("critical: cannot move")
    assert rig.call("stop") == 0
    assert (rig.directory / "calls").read_text().endswith("stop 192.0.2.9\n")
