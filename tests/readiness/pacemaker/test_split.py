"""What a split does to a Pacemaker cluster."""

from datetime import UTC, datetime

import pytest

from pcsx.readiness.pacemaker.facts import predict_failovers
from pcsx.readiness.pacemaker.quorum import CorosyncVotes
from pcsx.readiness.pacemaker.stack import StackFacts
from tests.shell.pacemaker.cibs import NODES, NOON_S, PAIR, WEB, device, running, service

RACE = "fence-race"
TWO_NODE = CorosyncVotes({"n1": 1, "n3": 1}, 2, is_two_node=True)
WITH_DEVICE = CorosyncVotes({"n1": 1, "n3": 1}, 3, has_device=True, device_votes=1)
IMPORTANT = service("web", "priority=10")


def bmcs(first="", second=""):
    return device(f"pcmk_host_list=n1 {first}", "f1") + device(f"pcmk_host_list=n3 {second}", "f3")


def predict(nodes=PAIR, votes=TWO_NODE, **parts):
    wall = datetime.fromtimestamp(NOON_S, UTC)
    return predict_failovers(running(nodes, **parts), wall, StackFacts(votes))


def kinds_of(forecast):
    return [problem["kind"] for problem in forecast.readiness["problems"]]


@pytest.mark.parametrize(
    ("resources", "options", "kinds"),
    [
        (bmcs() + WEB, "", [RACE]),
        (bmcs("pcmk_delay_base=10") + WEB, "", []),
        (bmcs("delay=10") + WEB, "", []),
        (bmcs("pcmk_delay_max=0") + WEB, "", [RACE]),
        (bmcs("delay=10", "pcmk_delay_base=10s") + WEB, "", [RACE]),
        (bmcs("pcmk_delay_base=9 pcmk_delay_max=9", "delay=9") + WEB, "", [RACE]),
        (device("pcmk_delay_max=15") + WEB, "", []),
        (device("pcmk_delay_base=15") + WEB, "", [RACE]),
        (device("pcmk_delay_base=n1:0s;n3:10s") + WEB, "", []),
        (device("", agent="external/sbd") + WEB, "", [RACE]),
        (device("", agent="fence_scsi") + WEB, "", []),
        (bmcs() + device("pcmk_delay_max=9", meta="target-role=Stopped") + WEB, "", [RACE]),
        (bmcs() + IMPORTANT, "priority-fencing-delay=15", []),
        (bmcs() + WEB, "priority-fencing-delay=15", [RACE]),
        (bmcs() + IMPORTANT, "", [RACE]),
        (bmcs("", "delay=15") + IMPORTANT, "priority-fencing-delay=15", []),
        (bmcs("delay=15") + IMPORTANT, "priority-fencing-delay=15", [RACE]),
        (WEB, "stonith-enabled=false", ["split-brain"]),
    ],
)
def test_pair_needs_a_delay_that_decides(resources, options, kinds):
    assert kinds_of(predict(resources=resources, options=options)) == kinds


def test_quorum_device_decides_unless_quorum_is_ignored():
    assert kinds_of(predict(votes=WITH_DEVICE)) == []
    assert kinds_of(predict(votes=WITH_DEVICE, options="no-quorum-policy=ignore")) == [RACE]


def test_majority_decides_unless_quorum_is_ignored():
    assert kinds_of(predict(NODES, None)) == []
    assert kinds_of(predict(NODES, None, options="no-quorum-policy=ignore")) == [RACE]


def test_diskless_sbd_that_ignores_quorum_fences_nobody():
    options = "have-watchdog=true stonith-watchdog-timeout=10 no-quorum-policy=ignore"
    assert kinds_of(predict(NODES, None, resources=WEB, options=options)) == ["split-brain"]


def test_even_number_of_nodes_can_lose_quorum_on_both_sides():
    assert predict((*NODES, "n4"), None).has_fatal_tie
    assert not predict(NODES, None).has_fatal_tie
