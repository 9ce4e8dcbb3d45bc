"""Machines get the last release by the README, are upgraded under load, and lose power."""

from __future__ import annotations

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

import pcsx
from pcsx.ring.feature_levels import FEATURES
from tests.machines.cluster import WEB, Cluster, package
from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S, Took, move_by
from tests.machines.watch import Client
from tests.released.tree import unpack_released

pytestmark = pytest.mark.live


@pytest.fixture(scope="module", params=[pytest.param("light", marks=pytest.mark.gate), "kernels"])
def cluster(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory, took: Took
) -> Iterator[Cluster]:
    """Three machines with the package of the last release, and a web service behind an address."""
    began = time.monotonic()
    sources = tmp_path_factory.mktemp("released")
    unpack_released(sources)
    released = package(sources, sources)
    with Machines(3, "upgrade", light=request.param == "light") as machines:
        made = Cluster(machines)
        made.prepare_services()
        made.install(released)
        made.share_key()
        made.start()
        made.found(redis=False)
        until(lambda: made.place("nginx"), PATIENCE_S, "the web service runs")
        took("set-up", "the last release serves", time.monotonic() - began)
        yield made


def test_upgrade_restarts_no_service_and_a_power_cut_is_recovered_afterwards(
    cluster: Cluster, deb: Path, took: Took
):
    try:
        upgrade(cluster, deb, took)
        lost = move_by(cluster, took, "power cut", cluster.machines.cut_power)
        assert cluster.fenced() == [lost]
        until(lambda: cluster.online() == cluster.machines.nodes, PATIENCE_S, f"{lost} is back")
    finally:
        cluster.check_ran_once()


def upgrade(cluster: Cluster, deb: Path, took: Took) -> None:
    """Install our package on one machine after the other."""
    machines, active = cluster.machines, cluster.place("nginx")
    server = cluster.run("cat /run/nginx.pid", active)
    with Client(machines, WEB) as client:
        for node in machines.nodes:
            began = time.monotonic()
            cluster.install(deb, [node])
            until(lambda: cluster.online() == machines.nodes, PATIENCE_S, f"{node} is back")
            assert f'"version": "{pcsx.__version__}"' in cluster.run("pcsx status --json", node)
            took("upgrade", f"{node} is upgraded and online", time.monotonic() - began)
        level = f"Feature level: {FEATURES[1]} ("
        until(lambda: level in cluster.run("pcsx ring status"), PATIENCE_S, "the new level starts")
        ended = time.monotonic()
        until(lambda: client.last > ended, 60, "the web service answers")
    took("upgrade", "longest time without an answer", client.longest_s)
    assert (cluster.place("nginx"), cluster.run("cat /run/nginx.pid", active)) == (active, server)
    assert cluster.fenced() == []
