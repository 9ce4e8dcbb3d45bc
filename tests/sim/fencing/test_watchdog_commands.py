"""`pcsx stonith watchdog`: one command arms all watchdogs or none, and one disarms them."""

import pytest

from pcsx.protocol import ClusterJoin, ClusterToken
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.fencing.watchdog_commands_support import ENABLE, unarmed
from tests.sim.fencing.watchdog_support import (
    WATCHDOG_MS,
    cut_off,
    notes_of,
    place_of,
    watchdog_resets,
)
from tests.sim.planning import Planning

DISABLE = "stonith watchdog disable"


def armed_nodes(cluster: Cluster) -> list[int]:
    return [id for id, machine in cluster.machines.items() if machine.watchdog_fires_ms is not None]


def options_of(cluster: Cluster):
    return cluster.machines[1].member.cluster_state.options


def test_watchdogs_are_armed_only_between_enable_and_disable(typed):
    cluster = unarmed()
    before = options_of(cluster)
    assert "n2 has not armed /dev/sim" in typed(cluster, 1, "stonith watchdog").out
    assert typed(cluster, 1, f"{ENABLE} --dry-run").status == 0
    assert not armed_nodes(cluster)

    assert typed(cluster, 1, ENABLE).status == 0
    assert [notes_of(cluster, id) for id in (1, 2, 3)] == [f"{WATCHDOG_MS}:quorum"] * 3
    assert '"changed": false' in typed(cluster, 2, f"{ENABLE} --json").out

    assert "fencing is now off" in typed(cluster, 1, DISABLE).err
    cluster.run(500)
    assert not armed_nodes(cluster) and options_of(cluster) == before


def test_enable_does_not_reset_a_node_whose_stop_was_late_in_an_earlier_split(typed):
    cluster = unarmed()
    cluster.judge.exclusive = set()  # without fencing, a late stop overlaps with the takeover
    cluster.faults = Faults(agent_ms=(3000, 3000))
    cut_off(cluster, place_of(cluster, "db"))
    cluster.run(10_000)
    cluster.faults = Faults()
    cluster.partition()
    cluster.until(cluster.at_rest, 40_000)

    assert typed(cluster, 1, ENABLE).status == 0
    cluster.run(2 * WATCHDOG_MS)
    assert not watchdog_resets(cluster)


@pytest.mark.parametrize(
    ("hardware", "message"),
    [
        ({"has_softdog": True}, "use --softdog"),
        pytest.param({"watchdog": "/dev/sim", "is_busy": True}, "using", marks=pytest.mark.slow),
    ],
)
def test_one_unfit_node_prevents_every_change(typed, hardware, message):
    cluster = unarmed()
    cluster.hardware[3] = hardware
    ran = typed(cluster, 1, f"{ENABLE} --force")
    assert ran.status == 1 and "n3" in ran.err and message in ran.err
    assert typed.has_only_read and not armed_nodes(cluster)


@pytest.mark.slow
def test_cluster_with_only_watchdogs_is_ready_for_failover(typed):
    cluster = unarmed(kind=Planning)
    assert typed(cluster, 1, ENABLE).status == 0
    cluster.run(2000)
    assert "tolerates 1 node failure" in typed(cluster, 1, "status --check").out


@pytest.mark.slow
def test_watchdog_that_cannot_be_armed_disarms_the_others(typed):
    cluster = unarmed()
    before = options_of(cluster)
    cluster.observers.append(
        lambda machine: options_of(cluster).watchdog_search and cluster.hardware.update({3: {}})
    )
    ran = typed(cluster, 1, ENABLE)
    assert ran.status == 1 and "n3 could not arm" in ran.err
    cluster.run(500)
    assert not armed_nodes(cluster) and options_of(cluster) == before


@pytest.mark.slow
def test_two_nodes_need_a_witness(typed):
    cluster = unarmed(2)
    assert "needs a witness" in typed(cluster, 1, ENABLE).err
    cluster.add_witness()
    assert typed(cluster, 1, ENABLE).status == 0


@pytest.mark.slow
def test_service_of_a_cut_off_node_fails_over_with_softdog_and_no_reset(typed):
    cluster = unarmed()
    lost = place_of(cluster, "db")
    cluster.hardware[lost] = {"has_softdog": True}
    assert "locked-up kernel" in typed(cluster, 1, f"{ENABLE} --softdog").err
    assert typed(cluster, 1, "stonith test").status == 0
    cut_off(cluster, lost)
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{lost}"]), 60_000)
    assert not watchdog_resets(cluster)


@pytest.mark.slow
def test_new_node_arms_its_watchdog_as_soon_as_it_has_one(typed):
    cluster = unarmed()
    typed(cluster, 1, ENABLE)
    token = cluster.ask(1, ClusterToken())
    newcomer = cluster.add()
    cluster.boot(newcomer.id)
    cluster.until(lambda: token.done, 5000)
    join = cluster.ask(newcomer.id, ClusterJoin(token.ok["token"], ("10.0.0.4",), 20_000))
    cluster.until(lambda: bool(join.replies), 5000, 1)
    cluster.hardware[newcomer.id] = {}  # after the node has reported its watchdog
    cluster.until(lambda: join.done and cluster.at_rest(), 30_000)
    assert "n4 has no watchdog" in typed(cluster, 1, "stonith watchdog status").out
    cluster.hardware.clear()
    cluster.until(lambda: notes_of(cluster, newcomer.id) == f"{WATCHDOG_MS}:quorum", 5000)


@pytest.mark.slow
@pytest.mark.parametrize("line", ["cluster stop --all", "cluster destroy sim --all --yes"])
def test_stopping_all_nodes_resets_none(typed, line):
    cluster = unarmed()
    typed(cluster, 1, ENABLE)
    ran = typed(cluster, 1, line)
    assert ran.status == 0, ran.err
    cluster.run(3 * WATCHDOG_MS)
    assert not watchdog_resets(cluster) and not armed_nodes(cluster)
