"""pcsx manages nothing while Pacemaker is running on one of its nodes."""

import json

import pytest

from tests.sim.cluster import Cluster
from tests.sim.commands.beside_pacemaker_support import run_pacemaker
from tests.sim.planning import POWER, WEB

UNFENCED = (("stonith-enabled", "false"),)


def started(count: int = 3, **settings) -> tuple[Cluster, int]:
    """Return a cluster that runs web, and the node of web."""
    cluster = Cluster(1, count, resources=WEB + POWER, **settings)
    cluster.boot()
    cluster.until(lambda: cluster.at_rest() and bool(cluster.active("web")), 30_000)
    return cluster, int(cluster.active("web")[0][1:])


@pytest.mark.parametrize("node", [1, 2, 3])
def test_service_that_pacemaker_moves_is_left_alone_and_found_afterwards(node: int):
    cluster, home = started()
    run_pacemaker(cluster, node)
    other = cluster.machines[home % 3 + 1]
    other.services["web"] = cluster.machines[home].services.pop("web")
    cluster.run(25_000)
    assert cluster.active("web") == [other.name]

    other.services.pop("web")
    run_pacemaker(cluster, node, is_running=False)
    cluster.until(lambda: len(cluster.active("web")) == 1, 20_000)


def test_change_of_the_configuration_is_not_carried_out(typed):
    cluster, home = started()
    run_pacemaker(cluster, home)
    assert typed(cluster, 1, "resource disable web").status == 0
    cluster.run(20_000)
    assert cluster.active("web") == [f"n{home}"]


@pytest.mark.parametrize("count", [2, 3])
def test_node_whose_daemon_is_gone_is_not_fenced(count: int):
    cluster, home = started(count)
    run_pacemaker(cluster, *cluster.machines)
    cluster.partition((home,), tuple(id for id in cluster.machines if id != home))
    cluster.run(45_000)
    assert cluster.active("web") == [f"n{home}"]
    assert not any(m.node.member.ledger.fencings for m in cluster.machines.values())


@pytest.mark.gate
def test_without_fencing_a_cut_off_node_keeps_its_service_and_nobody_takes_it():
    cluster, home = started(properties=UNFENCED)
    run_pacemaker(cluster, home)
    cluster.partition((home,), tuple(id for id in cluster.machines if id != home))
    cluster.run(180_000)
    assert cluster.active("web") == [f"n{home}"]


def test_leaving_the_cluster_stops_nothing(typed):
    cluster, home = started()
    run_pacemaker(cluster, *cluster.machines)
    # The node must not rely on the DC for this, which could be gone or of an older release.
    assert cluster.machines[home].node.member.shutdown.is_maintenance
    typed(cluster, home, "cluster stop --force")
    cluster.until(lambda: cluster.machines[home].node.member is None, 30_000)
    assert cluster.active("web") == [f"n{home}"]

    typed(cluster, home, "cluster start --force")
    cluster.until(lambda: cluster.machines[home].node.member is not None, 30_000)
    assert home in cluster.machines[home].node.member.cluster_state.beside_pacemaker


def test_node_that_boots_alone_does_not_stop_the_services_of_pacemaker():
    cluster, _ = started(properties=UNFENCED)
    for id in cluster.machines:
        cluster.power_off(id)
    cluster.boot(1)
    cluster.run(100)
    cluster.machines[1].services["web"] = "started"
    run_pacemaker(cluster, 1)
    cluster.run(30_000)
    assert cluster.active("web") == ["n1"]


@pytest.mark.parametrize(
    "line", ["maintenance off", "--force property set maintenance-mode=false", "undo"]
)
def test_maintenance_cannot_be_ended(typed, line: str):
    cluster, _ = started()
    assert typed(cluster, 1, "maintenance on").status == 0
    run_pacemaker(cluster, 2)
    ran = typed(cluster, 1, line)
    assert ran.status == 1 and "Pacemaker is running on n2" in ran.err
    run_pacemaker(cluster, 2, is_running=False)
    assert typed(cluster, 1, line).status == 0


def test_status_names_the_conflict_and_gives_no_other_advice(typed):
    cluster, _ = started()
    run_pacemaker(cluster, 1, 2)
    cluster.power_off(3)
    cluster.run(20_000)
    status = json.loads(typed(cluster, 1, "status --json").out)["data"]
    (problem,) = status["problems"]
    assert status["cluster"]["beside_pacemaker"] == ["n1", "n2"]
    assert problem["severity"] == "critical" and "maintenance off" not in problem["next"]
