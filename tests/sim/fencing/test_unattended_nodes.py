"""A node that loses power after its daemon left services running is recovered, or is critical."""

import pytest

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.outages import problems_on, started
from tests.sim.resources.left_running_support import maintain, prefer, stop_daemon

LEFT = "was stopped and left"


def reporting_cluster(count: int = 3, habit: str = "true") -> Cluster:
    cluster = Cluster(1, count, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.power_poll_ms = 300
    cluster.switch.report({"": habit})
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    assert cluster.active("db") == ["n2"]
    return cluster


def leave_running(cluster: Cluster, scope: str = "node", id: int = 2) -> None:
    maintain(cluster, scope, id, on=True)
    cluster.run(300)
    stop_daemon(cluster, id)
    cluster.run(200)


def switched(cluster: Cluster) -> list[tuple[str, str]]:
    return [(name, action) for _, name, action in cluster.judge.fencings]


@pytest.mark.sample(4)
@pytest.mark.parametrize(("count", "id"), [(2, 2), (3, 2), (2, 1), (3, 1)])
def test_services_are_recovered_once_the_device_reports_off(count: int, id: int):
    cluster = reporting_cluster(count)
    resource = "db" if id == 2 else "vip"
    leave_running(cluster, id=id)
    cluster.run(6000)
    (problem,) = problems_on(cluster, 3 - id, LEFT)
    assert problem["severity"] == "warning" and "is powered on" in problem["text"]
    assert not switched(cluster)
    cluster.power_off(id)
    cluster.until(lambda: cluster.active(resource), 15_000)
    cluster.run(4000)
    assert switched(cluster) == [(f"n{id}", "off")] and not cluster.machines[id].powered


@pytest.mark.slow
def test_node_in_maintenance_with_all_resources_is_recovered_after_a_power_cut():
    cluster = Cluster(
        1,
        3,
        resources=RESOURCES[RESOURCES.index('<primitive id="db"') :].replace(
            RESOURCES[RESOURCES.index("<clone") : RESOURCES.index('<primitive id="power"')], ""
        ),
        constraints='<rsc_location id="l" rsc="power" node="n2" score="1000"/>',
    )
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    cluster.commit(1, lambda tree: prefer(tree, "db", "n2"))
    cluster.run(1000)
    maintain(cluster, "node", 2, on=True)
    cluster.run(300)
    cluster.power_off(2)
    cluster.until(lambda: cluster.active("db"), 15_000)


def test_cluster_maintenance_reports_the_loss_and_switches_nothing():
    cluster = reporting_cluster()
    leave_running(cluster, "cluster")
    cluster.power_off(2)
    cluster.run(7000)
    (problem,) = problems_on(cluster, 3, LEFT)
    assert (problem["severity"], problem["next"]) == ("critical", "pcsx maintenance off")
    assert not switched(cluster)


def test_device_with_a_wrong_plug_is_not_believed():
    cluster = reporting_cluster(habit="off")
    cluster.run(8000)
    leave_running(cluster, id=1)  # the leader, which is not the member that asked about it
    cluster.run(8000)
    assert not switched(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("has_fencing", [True, False])
def test_status_is_critical_if_no_device_reports_the_power(has_fencing: bool):
    cluster = reporting_cluster(habit="silent") if has_fencing else started(3, resources=RESOURCES)
    leave_running(cluster)
    cluster.power_off(2)
    cluster.run(21_000)
    (problem,) = problems_on(cluster, 1, LEFT)
    assert problem["severity"] == "critical" and "is unknown" in problem["text"]
