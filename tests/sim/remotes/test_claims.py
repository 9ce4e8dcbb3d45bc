"""A service on a remote or guest node keeps its claim when the cluster loses sight of the node."""

from __future__ import annotations

import pytest

from tests.sim.remotes.guests_support import host_of, hosted
from tests.sim.remotes.remotes_support import UNFENCED, served
from tests.sim.resources.ownership_support import holders, holds

pytestmark = pytest.mark.slow


def must(typed, made, command: str) -> str:
    ran = typed(made, made.members()[0].id, command)
    assert ran.status == 0, ran
    return ran.out


def test_refresh_starts_no_copy_while_the_host_of_a_guest_is_in_maintenance(typed):
    made = hosted()
    host = made.machines[host_of(made)]
    must(typed, made, f"node maintenance {host.name}")
    made.delays_ms[host.id, "vm", "monitor"] = 1000
    must(typed, made, "resource refresh")
    made.run(4000)
    assert made.active("db") == ["n4"] and holds(made) == []


def test_service_in_an_unmanaged_guest_runs_once_after_a_cluster_restart(typed):
    made = hosted()
    must(typed, made, "resource unmanage vm")
    for id in (1, 2, 3):
        made.terminate(id)
    made.until(lambda: not made.members(), 30_000)
    made.boot(1, 2, 3)
    made.until(made.at_rest, 20_000)
    assert made.active("db") == holders(made, "db") == ["n4"]
    must(typed, made, "resource manage vm")
    made.until(lambda: made.online("n4") and made.at_rest(), 20_000)
    assert len(made.active("db")) == 1 and holds(made) == []


@pytest.mark.parametrize("way_out", ["confirm", "force"])
def test_remote_node_is_not_removed_just_after_its_loss(typed, way_out):
    made = served()
    made.faults.fence_fails = 1
    made.partition((1, 2, 3), (4,))
    ran = typed(made, 1, "cluster node delete-remote n4")
    assert ran.status == 1 and "pcsx stonith confirm n4" in ran.err
    assert made.active("db") == ["n4"]
    made.switch_off(made.machines[4])
    if way_out == "confirm":
        must(typed, made, "stonith confirm n4 --force")
    must(typed, made, "cluster node delete-remote n4" + (" --force" if way_out == "force" else ""))
    made.until(lambda: holders(made, "db") == made.active("db") != [], 20_000)


def test_service_waits_when_the_host_of_an_unmanaged_connection_fails(typed):
    made = served(properties=UNFENCED)
    must(typed, made, "resource unmanage n4")
    made.switch_off(made.host_of("n4"))
    made.run(20_000)
    assert holds(made) == [(["db"], "pcsx resource manage n4\npcsx stonith confirm n4")]
    assert "might still be running on n4" in must(typed, made, "why db")
    must(typed, made, "resource manage n4")
    made.until(lambda: made.active("db") == ["n4"] and made.at_rest(), 20_000)
    assert holds(made) == []


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
def test_service_of_a_removed_and_lost_node_is_recovered_as_after_any_loss(typed, properties):
    made = served(properties=properties)
    made.partition((1, 2, 3), (4,))
    must(typed, made, "cluster node delete-remote n4")
    made.until(lambda: made.active("db") not in ([], ["n4"]), 5000)
