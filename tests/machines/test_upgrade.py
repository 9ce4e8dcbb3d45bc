"""Machines change from the released version to our package, one after the other, under load."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import WEB, Cluster
from tests.machines.rig import Machines, image, sh, until
from tests.machines.watch import Client
from tests.released.tree import unpack_released

pytestmark = pytest.mark.live

NEEDS = ("click", "prompt-toolkit", "lxml", "cryptography", "pyghmi", "tabulate", "zeroconf")
PATIENCE_S = 300
START = '#!/bin/sh\nPYTHONPATH=/host/released exec /usr/bin/python3 -m pcsx "$@"\n'


@pytest.fixture(scope="module")
def released(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The released version's tree, with the packages that it needs."""
    place = tmp_path_factory.mktemp("released")
    unpack_released(place)
    sh(sys.executable, "-m", "pip", "install", "--quiet", "--target", place, "--only-binary=:all:",
       "--python-version=3.11", *NEEDS)  # fmt: skip
    return place


@pytest.fixture(scope="module")
def cluster(released: Path) -> Iterator[Cluster]:
    """Three machines with the released version, and a web service behind an address."""
    image()
    with Machines(3, "upgrade") as machines:
        made = Cluster(machines)
        made.prepare_services()
        for node in machines.nodes:
            sh("cp", "-r", released, machines.folder(node) / "released")
            (machines.folder(node) / "pcsx").write_text(START)
        machines.everywhere(
            "install -d /etc/pcsx && install -m 755 /host/pcsx /usr/local/bin/pcsx && "
            "cp /host/released/contrib/pcsx.service /etc/systemd/system/"
        )
        made.share_key()
        made.start()
        made.found(redis=False)
        yield made


def test_upgrade_one_machine_after_the_other(
    cluster: Cluster, deb: Path, took: Callable[[str, str, float], None]
):
    machines = cluster.machines
    until(lambda: cluster.place("web"), PATIENCE_S, "the web service runs")
    with Client(machines, WEB) as client:
        for node in machines.nodes:
            began = time.monotonic()
            cluster.run(
                "systemctl disable --now pcsx; rm /etc/systemd/system/pcsx.service "
                "/usr/local/bin/pcsx",
                node,
            )
            cluster.install(deb, [node])
            cluster.start([node])
            until(lambda: cluster.online() == machines.nodes, PATIENCE_S, f"{node} is back")
            took("upgrade", f"{node} is upgraded and online", time.monotonic() - began)
        until(lambda: cluster.place("web"), PATIENCE_S, "the web service runs")
        ended = time.monotonic()
        until(lambda: client.last > ended, 60, "the web service answers")
    took("upgrade", "longest time without an answer", client.longest_s)
    cluster.check_ran_once()
    assert cluster.data("pcsx stonith history show") == []
