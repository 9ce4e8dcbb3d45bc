"""Checks with real nginx: a frozen server, a pulled cable, a dead gateway, an older node."""

from collections.abc import Iterator

import pytest

from tests.live import checked
from tests.live.checked import GATEWAY, PAGE, answers, cable, holder, results
from tests.live.cluster import Cluster
from tests.live.lab import Lab, until

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form()
        checked.serve(cluster)
        cluster.pcsx(f"resource check add web {PAGE} timeout=1s --wait=120")
        yield cluster
        assert lab.power_log == [], "no check has a node fenced"


def test_a_frozen_nginx_answers_again(cluster: Cluster, figure):
    assert cluster.status()["failures"] == []
    away_s, stop_s = checked.freeze(cluster)
    figure("nginx is frozen", "it answers again, without its stop", away_s - stop_s)
    figure("nginx is frozen", "its stop", stop_s)
    assert f"{PAGE}: no response within 1 s" in cluster.pcsx("why --failed web").out
    cluster.pcsx("resource cleanup web --wait=120")


@pytest.mark.parametrize("check", ["link:eth1", f"ping:{GATEWAY}"])
def test_the_address_leaves_a_pulled_cable(cluster: Cluster, figure, check: str):
    cluster.pcsx(f"resource check add vip {check} --wait=120")
    first, moved_s = checked.pull(cluster)
    figure(f"the client cable is pulled, {check}", "the address is elsewhere", moved_s)
    until(lambda: answers(cluster), 120, "clients get the page", 0.1)
    assert holder(cluster) is not first
    assert (
        f"The health check {check} of vip is failing on {first.name}." in cluster.pcsx("status").out
    )
    assert "is failing there" in cluster.pcsx(f"why vip --on {first.name}").out
    cable(cluster, first.number, "up")
    cluster.pcsx(f"resource check remove vip {check} --wait=120")
    until(lambda: not results(cluster), 60, "the results are deleted", 0.2)


def test_the_address_stays_when_the_gateway_is_dead(cluster: Cluster):
    cluster.pcsx(f"resource check add vip ping:{GATEWAY} misses=6 --wait=120")
    until(lambda: results(cluster) == ["holds"] * 3, 60, "the check holds on all nodes", 0.2)
    machine = holder(cluster)
    nginx = machine.path("/run/nginx/nginx.pid").read_text()
    for state, result in (("down", "fails"), ("up", "holds")):
        cable(cluster, 250, state)
        until(lambda: results(cluster) == [result] * 3, 60, f"it {result} on all", 0.2)  # noqa: B023
        cluster.settle()
        assert holder(cluster) is machine
        assert ("clients might not reach vip" in cluster.pcsx("status").out) == (state == "down")
    assert machine.path("/run/nginx/nginx.pid").read_text() == nginx
    cluster.pcsx("resource check remove vip --all --wait=120")


def test_checks_go_on_after_a_restart_of_the_daemon(cluster: Cluster):
    machine = holder(cluster)

    def checkers() -> set[int]:
        return {pid for pid, line in machine.processes().items() if "pcsx.checker run" in line}

    before = checkers()
    cluster.pcsx("cluster restart --wait=120", machine)
    until(lambda: checkers() - before, 120, "a new checker runs", 0.2)
    cluster.settle()
    assert len(checkers()) == 1 and cluster.status()["failures"] == []
    checked.freeze(cluster)
