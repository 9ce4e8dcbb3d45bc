"""A node's clean departure says nothing about a later run of its daemon."""

import pytest

from pcsx.common import problem_kinds as kinds
from tests.sim.advice.site import SERVICE, Site
from tests.sim.remotes.hands_off_support import ended, maintain, terminate
from tests.sim.remotes.unseen_support import lose_power, restart_cluster_nodes

pytestmark = pytest.mark.slow

WATCHDOGS = {"resources": SERVICE, "watchdog_ms": 5000, "stonith_watchdog_timeout": "-1"}
RESTART = ("cluster stop n3", "cluster start n3 --wait=30")
UPGRADE = ("maintenance on", *RESTART, "maintenance off")
"""Leaves `db` running without a daemon. The log's record of that is replayed at each start."""


@pytest.fixture
def site(typed, monkeypatch):
    return Site(typed, monkeypatch, kinds.NODE_UNCLEAN)


def boot_without_n3(cluster):
    for id in (1, 2, 3):
        cluster.power_off(id)
    for id in (1, 2):
        cluster.power_on(id)


@pytest.mark.parametrize("later", [RESTART, ()])
def test_cold_start_with_watchdogs_waits_for_the_lease_of_the_missing_node(site, later):
    cluster = site.start(**WATCHDOGS)
    site.must(*UPGRADE, *later)
    boot_without_n3(cluster)
    assert cluster.until(lambda: cluster.active("db"), 40_000) >= 20_000


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_cold_start_recovers_services_after_the_usual_wait(site, fencing):
    cluster = site.start(stonith_enabled=fencing)
    site.must(*UPGRADE, *RESTART)
    boot_without_n3(cluster)
    assert cluster.until(lambda: cluster.active("db"), 120_000) >= 20_000


def test_node_that_stopped_cleanly_again_is_not_awaited(site):
    cluster = site.start(**WATCHDOGS)
    site.must(*UPGRADE, "cluster stop n3")
    boot_without_n3(cluster)
    cluster.until(lambda: cluster.active("db"), 10_000)


def upgraded_remote():
    cluster = ended("resource")
    cluster.boot(4)
    cluster.run(10_000)
    maintain(cluster, "resource", on=False)
    cluster.run(5000)
    return cluster


def test_cold_start_fences_a_missing_remote_node():
    cluster = upgraded_remote()
    terminate(cluster)
    cluster.run(3000)
    cluster.boot(4)
    cluster.until(lambda: cluster.active("db") == ["n4"], 20_000)
    lose_power(cluster)
    cluster.until(lambda: cluster.active("db"), 90_000)
    assert [name for _, name, _ in cluster.judge.fencings] == ["n4"]


def test_restart_of_all_cluster_nodes_spares_a_healthy_remote_node():
    cluster = upgraded_remote()
    restart_cluster_nodes(cluster)
    cluster.run(40_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings
