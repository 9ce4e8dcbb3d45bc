"""Readiness is never green while a service is down, and stays calm during planned work."""

import pytest

from pcsx.protocol import FailResource
from tests.sim.planning import Planning, started


def history(typed, cluster: Planning) -> str:
    cluster.run(15_000)
    return typed(cluster, 1, "history --all").out


def test_service_that_no_node_can_run_loses_readiness_everywhere(typed):
    cluster = started()
    cluster.reserve()
    cluster.run(15_000)
    typed(cluster, 1, "node standby --all --force")
    reserve = cluster.reserve()
    assert (reserve["state"], reserve["text"]) == ("lost", "not ready for failover")
    assert {(node["survives"], node["why"]) for node in reserve["nodes"]} == {
        (False, "web is already down")
    }
    assert not reserve["problems"], "the status has a critical problem for it"
    assert 'pcsx_reserve{state="lost"} 1' in typed(cluster, 2, "metrics").out
    assert "web is already down" in history(typed, cluster)
    typed(cluster, 1, "node unstandby --all")
    assert cluster.reserve()["state"] == "whole"
    assert "failover is ready" in history(typed, cluster).partition("already down")[2]


@pytest.mark.parametrize("command", ["resource disable web", "node standby HOME"])
def test_planned_change_never_loses_readiness(typed, command):
    cluster = started()
    cluster.reserve()
    typed(cluster, 1, command.replace("HOME", *cluster.active("web")))
    for _ in range(10):
        assert "not ready" not in typed(cluster, 2, "status").out
        cluster.run(100)
    assert cluster.reserve()["state"] == "whole"


def test_standby_on_which_the_service_has_failed_will_fail(typed):
    cluster = started()
    cluster.reserve()
    typed(cluster, 1, "resource meta web migration-threshold=1")
    (home,) = cluster.active("web")
    cluster.ask(1, FailResource("web", home))
    cluster.run(500)
    assert cluster.reserve()["text"] == f"failover to {home} will fail"


def test_check_is_not_ok_while_a_resource_waits_for_its_start(typed):
    cluster = started()
    cluster.reserve()
    typed(cluster, 1, "resource disable web")
    cluster.reserve()
    assert typed(cluster, 1, "status --check").out.startswith("OK")
    typed(cluster, 1, "resource enable web")
    checked = typed(cluster, 1, "status --check")
    assert not cluster.active("web")
    assert checked.status == 1 and "Not running yet: web." in checked.out
    cluster.reserve()
    assert not typed(cluster, 1, "status --check").status
