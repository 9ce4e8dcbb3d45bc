"""A service with `requires=nothing` fails over without quorum, fencing or a wait."""

import pytest

from tests.sim.cluster import Cluster
from tests.sim.configurations import BALANCER, CLONE, DB, POWER
from tests.sim.fencing.watchdog_support import cut_off, place_of
from tests.sim.provisioning import append_to

FAILOVER_MS = 3600
"""What keepalived needs with its defaults."""
UNFENCED = (("stonith-enabled", "false"),)


def running(count: int, resources: str = BALANCER + DB, properties=UNFENCED) -> Cluster:
    """Return a cluster in which all services are running on n1."""
    homes = "".join(
        f'<rsc_location id="{id}-home" rsc="{id}" node="n1" score="1"/>'
        for id in ("balancer", "db")
        if f'id="{id}"' in resources
    )
    cluster = Cluster(1, count, resources=resources, constraints=homes, properties=properties)
    cluster.judge.exclusive = {"db"}
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


@pytest.mark.sample(2)
@pytest.mark.parametrize("count", [2, 3])
def test_split_duplicates_only_the_declared_service_until_it_heals(count):
    cluster = running(count)
    cut_off(cluster, 1)
    cluster.until(lambda: len(cluster.active("proxy")) == 2, FAILOVER_MS + 500 * (count - 2))
    cluster.run(2000)
    assert cluster.active("db") == (["n1"] if count == 2 else [])

    del cluster.machines[1].services["front"]
    cluster.until(lambda: len(cluster.active("front")) == 2, 6000)

    cluster.partition()
    cluster.until(lambda: cluster.at_rest() and len(cluster.active("proxy")) == 1, 30_000)
    assert len(cluster.active("front")) == len(cluster.active("db")) == 1


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_last_node_takes_over_and_serves_again_after_a_reboot(count):
    cluster = running(count)
    for id in range(1, count):
        cluster.power_off(id)
    cluster.until(lambda: bool(cluster.active("proxy")), 5000)
    cluster.power_off(count)
    cluster.boot(count)
    cluster.until(lambda: bool(cluster.active("proxy")), 10_000)
    cluster.run(10_000)
    assert cluster.active("proxy") and not cluster.active("db")


@pytest.mark.slow
def test_node_that_boots_starts_no_second_copy():
    cluster = running(2)
    cluster.judge.exclusive.add("front")
    cluster.power_off(2)
    cluster.run(5000)
    cut_off(cluster, 2)
    cluster.boot(2)
    cluster.run(1800)
    cluster.partition()
    cluster.until(cluster.at_rest, 30_000)
    assert place_of(cluster, "front") == 1


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_failover_does_not_wait_for_a_broken_fence_device(count):
    cluster = running(count, BALANCER + DB + POWER, ())
    cluster.faults.fence_hangs = 1.0
    cluster.power_off(1)
    cluster.until(lambda: bool(cluster.active("proxy")), 5000)
    assert not cluster.active("db")


@pytest.mark.slow
@pytest.mark.parametrize("count", [2, 3])
def test_service_follows_a_declared_clone(count):
    cluster = running(count, BALANCER + CLONE)

    def depend_on_clone(tree):
        meta = '<nvpair id="all-r" name="requires" value="nothing"/>'
        append_to(tree, ".//clone", f'<meta_attributes id="all-meta">{meta}</meta_attributes>')
        for constraint in (
            '<rsc_order id="after" first="all" then="balancer"/>',
            '<rsc_colocation id="with" rsc="balancer" with-rsc="all" score="INFINITY"/>',
        ):
            append_to(tree, "configuration/constraints", constraint)

    cluster.edit(depend_on_clone)
    cluster.power_off(1)
    cluster.until(lambda: bool(cluster.active("proxy")), 5000)
