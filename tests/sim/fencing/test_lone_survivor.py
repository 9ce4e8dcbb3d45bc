"""A node that cannot fence shows why, and the way out that it shows works."""

import pytest

from pcsx.protocol import ConfirmFence
from pcsx.text.split_brain import SPLIT_BRAIN_WARNING
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.outages import answer_to, is_complete, problems_on, restart_all, started

ANSWER = "power switch does not answer"
WAYS_OUT = ["stonith confirm n2 --force", "quorum unblock --force"]


def fenced_cluster(count: int = 2) -> Cluster:
    cluster = started(count, resources=RESOURCES, properties=(), profile="fast")
    cluster.judge.exclusive = set(EXCLUSIVE)
    assert cluster.active("db") == ["n2"]
    return cluster


def lose_with_its_bmc(cluster: Cluster) -> None:
    cluster.switch.dead.add(2)
    cluster.power_off(2)
    cluster.run(2500)


@pytest.mark.sample(3)
@pytest.mark.parametrize(
    ("count", "way_out"), [(2, WAYS_OUT[0]), (2, WAYS_OUT[1]), (3, WAYS_OUT[0])]
)
def test_failed_fencing_shows_the_answer_and_a_way_out(typed, count: int, way_out: str):
    cluster = fenced_cluster(count)
    lose_with_its_bmc(cluster)
    for command in ("status", "why", "why db", "why n2", "why --fenced n2", "stonith history n2"):
        output = " ".join(typed(cluster, 1, command).out.split())
        assert ANSWER in output and "pcsx stonith confirm n2" in output, (command, output)
    assert typed(cluster, 1, way_out).status == 0
    cluster.until(lambda: cluster.active("db"), 5000)
    assert not problems_on(cluster, 1, ANSWER)
    history = typed(cluster, 1, "stonith history").out
    assert ANSWER in history and "stonith confirm" not in history
    assert typed(cluster, 1, "stonith history cleanup").status == 0
    assert ANSWER not in typed(cluster, 1, "stonith history").out


def test_yielding_node_says_why_it_waits():
    cluster = fenced_cluster()
    cluster.pause(1, 60_000)
    cluster.run(2000)
    assert problems_on(cluster, 2, "so that the two nodes do not fence each other")


@pytest.mark.sample(2)
@pytest.mark.parametrize("way_out", WAYS_OUT)
def test_node_that_started_alone_continues_once_its_partner_is_confirmed_off(typed, way_out: str):
    cluster = fenced_cluster()
    restart_all(cluster, boot=(1,))
    cluster.run(3000)
    (problem,) = problems_on(cluster, 1, "pcsx stonith confirm n2")
    assert SPLIT_BRAIN_WARNING in problem["text"]
    # Programs get no new cluster without asking for one.
    assert SPLIT_BRAIN_WARNING in str(answer_to(cluster, 1, ConfirmFence("n2"))["error"])
    ran = typed(cluster, 1, way_out)
    assert ran.status == 0 and SPLIT_BRAIN_WARNING in ran.err and "cluster rejoin" in ran.out
    cluster.until(lambda: cluster.active("db") == ["n1"], 5000)
    cluster.boot(2)
    cluster.until(lambda: cluster.machines[2].node.life_cycle.superseded_reason, 20_000)
    assert typed(cluster, 2, "cluster rejoin --yes").status == 0
    cluster.until(lambda: is_complete(cluster), 20_000)


def test_unblock_fails_where_it_cannot_give_quorum(typed):
    cluster = fenced_cluster(3)
    restart_all(cluster, boot=(1,))
    cluster.run(1500)
    ran = typed(cluster, 1, "quorum unblock --force")
    assert ran.status == 7 and "does not add votes" in ran.err


def test_status_says_that_maintenance_holds_up_a_fencing(typed):
    cluster = fenced_cluster(3)
    cluster.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    cluster.run(300)
    cluster.power_off(2)
    cluster.run(2000)
    (problem,) = problems_on(cluster, 1, "Maintenance mode is delaying its fencing")
    assert problem["next"] == "pcsx maintenance off"
    assert "Maintenance mode is delaying" in typed(cluster, 1, "why db").out
