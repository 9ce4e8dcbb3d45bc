"""The journals of a cluster: each change once, with its node; where services go, and why."""

from functools import partial

from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property


def lines(cluster: Cluster, name: str, who: str) -> list[str]:
    """Return what *who* of the node *name* has said."""
    parts = [line.split(None, 3) for line in cluster.trace]
    return [part[3] for part in parts if part[1:3] == [name, who]]


def test_a_change_is_reported_once_in_the_journal_of_each_node():
    cluster = Cluster(1, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    cluster.commit(3, partial(set_property, name="batch-limit", value="7"))
    cluster.run(2000)
    logged = {
        name: [line for line in lines(cluster, name, "cib") if "->" in line]
        for name in ("n1", "n2", "n3")
    }
    assert len(logged["n1"]) == 1 and logged["n1"] == logged["n2"] == logged["n3"]
    cluster.power_off(2)
    cluster.run(8_000)
    cluster.power_on(2)
    cluster.run(20_000)
    assert cluster.at_rest() and "n2" in [each.name for each in cluster.members()]
    assert [line for line in lines(cluster, "n2", "cib") if "->" in line] == logged["n2"]


def test_a_change_made_while_a_node_was_away_is_reported_there_with_its_time():
    cluster = Cluster(2, 3)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    cluster.power_off(2)
    cluster.run(8_000)
    cluster.commit(3, partial(set_property, name="batch-limit", value="7"))
    cluster.run(120_000)
    cluster.power_on(2)
    cluster.run(20_000)
    (logged,) = (line for line in lines(cluster, "n2", "cib") if "->" in line)
    assert ", at 20" in logged
    assert not any(", at 20" in line for line in lines(cluster, "n3", "cib"))


def test_the_loss_of_a_node_is_reported_with_what_moves():
    cluster = Cluster(3, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(lambda: cluster.at_rest() and cluster.active("db") != [], 20_000)
    (where,) = cluster.active("db")
    cluster.power_off(int(where[1:]))
    cluster.until(lambda: cluster.active("db") not in ([], [where]), 60_000)
    (now,) = cluster.active("db")
    logged = [line for name in ("n1", "n2", "n3") for line in lines(cluster, name, "controller")]
    assert any(line.startswith(f"fence {where} (reboot): ") for line in logged), cluster.tail()
    assert f"move db: {where} -> {now}" in logged, logged
