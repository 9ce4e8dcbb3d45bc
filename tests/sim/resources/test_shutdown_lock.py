"""With shutdown locks, the resources of a cleanly stopped node wait for its return."""

import pytest

from pcsx.daemon import events
from pcsx.protocol import Cleanup
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def start_cluster(**options: str) -> Cluster:
    cluster = Cluster(5, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)

    def set_lock(tree) -> None:
        part = tree.find("configuration/crm_config/cluster_property_set")
        for name, value in {"shutdown-lock": "true", **options}.items():
            pair = {"id": f"o-{name}", "name": name, "value": value}
            part.append(part.makeelement("nvpair", pair))

    call = cluster.commit(1, set_lock)
    cluster.until(lambda: call.done, 5000)
    cluster.run(2000)
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def _gone(cluster: Cluster) -> int:
    """Have the node that runs db leave in good order, and return its id."""
    (name,) = cluster.active("db")
    id = int(name.removeprefix("n"))
    cluster._step_node(cluster.machines[id], events.Terminate())
    cluster.until(lambda: cluster.machines[id].quits == [0], 20_000)
    cluster.run(5000)
    cluster.until(cluster.at_rest, 20_000)
    return id


@pytest.mark.parametrize("late", [False, True])
def test_resource_stopped_with_its_node_starts_only_there_again(late: bool):
    cluster = start_cluster()
    id = _gone(cluster)
    assert cluster.active("db") == []
    if late:  # a life that was not there when the lock was set hears of it from others
        other = id % 3 + 1
        cluster.kill(other)
        cluster.run(3000)
        cluster.boot(other)
        cluster.run(10_000)
        cluster.until(cluster.at_rest, 40_000)
        assert cluster.active("db") == []
    cluster.boot(id)
    cluster.until(lambda: cluster.active("db") == [f"n{id}"], 40_000)
    cluster.until(cluster.at_rest, 20_000)
    cluster.kill(id)  # the lock is over: what is lost by force is recovered elsewhere
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 60_000)


def test_a_lock_ends_with_its_limit():
    cluster = start_cluster(**{"shutdown-lock-limit": "30s"})
    id = _gone(cluster)
    assert cluster.active("db") == []
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 120_000)


def test_a_refresh_ends_a_lock_though_its_node_is_away():
    cluster = start_cluster()
    id = _gone(cluster)
    call = cluster.ask(id % 3 + 1, Cleanup("db", f"n{id}", refresh=True))
    cluster.until(lambda: call.done, 5000)
    assert call.ok == {"nodes": [f"n{id}"]}
    cluster.until(lambda: cluster.active("db") not in ([], [f"n{id}"]), 20_000)
