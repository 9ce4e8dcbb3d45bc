"""Status, advice and warnings are true for a cluster that only watchdogs fence."""

import pytest

from pcsx.common import problem_kinds as kinds
from pcsx.status.fencing_status import fencing_explanation
from tests.sim.advice.site import SERVICE, Site
from tests.sim.configurations import POWER
from tests.sim.planning import Planning

pytestmark = pytest.mark.slow

ENDS = "watchdog fencing will stop working"
WATCHDOGS = {"resources": SERVICE, "watchdog_ms": 5000, "stonith_watchdog_timeout": "-1"}


@pytest.fixture
def site(typed, monkeypatch):
    return Site(typed, monkeypatch, kinds.WAITING)


@pytest.mark.parametrize(
    ("preparation", "line"),
    [
        ([], "cluster node remove n3"),
        (["cluster stop n3"], "cluster node remove n3"),
        (["cluster stop n3"], "quorum expected-votes 2"),
        (["quorum update last_man_standing=1"], "cluster stop n3"),
        ([], "quorum update votes.n3=0"),
        (["quorum update auto_tie_breaker=1 votes.n3=0"], "quorum update auto_tie_breaker="),
    ],
)
def test_change_that_leaves_two_voters_warns(site, preparation, line):
    cluster = site.start(**WATCHDOGS)
    for step in preparation:
        assert ENDS not in site.run(step).err
    assert ENDS in site.run(f"{line} --dry-run").err
    ran = site.run(line)
    assert ran.status == 0 and ENDS in ran.err
    cluster.run(2000)
    status = site.run("status").out
    assert "pcsx quorum witness add" in status
    # A member without a vote is still fenced by its watchdog.
    assert ("watchdog fencing not active" in status) == ("3 of 3 nodes" not in status)


def test_witness_keeps_watchdog_fencing_until_it_is_removed(site):
    site.start(**WATCHDOGS).add_witness()
    assert ENDS not in site.run("quorum witness remove --dry-run").err
    assert ENDS not in site.run("cluster node remove n3").err
    assert ENDS in site.run("quorum witness remove").err


@pytest.mark.parametrize("fencing", ["true", "false"])
def test_two_voters_without_watchdogs_fail_over_only_with_a_device(site, fencing):
    site.start(stonith_enabled=fencing)
    warnings = site.run("cluster node remove n3 --dry-run").err
    assert ("will not fail over" in warnings) == (fencing == "false")


def test_node_without_quorum_after_its_reset_blames_no_fence_device(site):
    cluster = site.start(**WATCHDOGS)
    for id in (1, 2, 3):
        cluster.power_off(id)
    cluster.power_on(1)
    cluster.run(30_000)
    assert "fencing-setup" not in {problem["code"] for problem in site.problems()}
    for line in ("status", "why db", "why n2", "stonith watchdog status"):
        shown = site.run(line).out
        assert "quorum" in shown and "fence device" not in shown


def test_quorate_cluster_without_an_armed_watchdog_says_so(site):
    site.start(**WATCHDOGS | {"watchdog_ms": 0})
    for line in ("status", "why db"):
        shown = site.run(line).out
        assert "no watchdog is armed" in shown and "fence device" not in shown


@pytest.mark.parametrize(("is_online", "advice"), [(True, "clean it up"), (False, "confirm n3")])
def test_failed_fencing_blames_no_fence_device(is_online, advice):
    failed = [{"target": "n3", "times": 1, "reason": "no online node has a fence device for it"}]
    fencing = {"required": True, "devices": 0, "watchdog_timeout_ms": -1}
    fencing["failed"] = [] if is_online else failed  # nothing is tried on a node without a lease
    text = fencing_explanation(fencing, "n3", is_online=is_online)
    assert advice in text and "device" not in text


def test_failed_stop_resets_a_node_that_no_device_can_fence(site):
    cluster = site.start(world=Planning, **WATCHDOGS | {"resources": SERVICE + POWER})
    site.must("stonith update power pcmk_host_list=n1 --force")
    site.fail("monitor", "stop")
    cluster.until(lambda: cluster.active("db") not in ([], ["n3"]), 120_000)
    assert "2 of 3 nodes online" in site.run("status").out

    site.repair()
    cluster.power_on(3)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000)
    site.must("resource cleanup db")
    cluster.run(30_000)
    assert "tolerates 1 node failure" in site.run("status --check").out
