"""The README's path: the standalone binary, watchdog fencing and a program with `data=`.

The binary has a Python of its own, which lacks some functions of Debian's.
"""

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import PATIENT
from tests.machines.mirrored_shop import Shop
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import SPEED_UP, DiskMachines, VolumeCluster

pytestmark = pytest.mark.live

INSTALL = """
set -e
dpkg --purge pcsx
install -D -m 600 /host/key /etc/pcsx/bootstrap.key
touch /etc/pcsx/trust-local-users
install /host/download /root/pcsx
/root/pcsx install-unit --now
"""
MOVER = """#!/bin/sh
case $1 in
    status) test -e /run/points-here ;;
    move) touch /run/points-here ;;
esac
"""


def create_shop(shop: Shop, binary: Path) -> None:
    """Replace the package with *binary*, and run the README's two commands."""
    machines = shop.machines
    key = os.urandom(32)
    for node in machines.nodes:
        (machines.folder(node) / "key").write_bytes(key)
        shutil.copy(binary, machines.folder(node) / "download")
    machines.everywhere(SPEED_UP)
    machines.everywhere(INSTALL)

    addresses = " ".join(f"{node}={machines.address(node)}" for node in machines.nodes)
    shop.cluster.run(f"pcsx cluster setup prod {addresses} --profile vm --fencing softdog")
    shop.cluster.run(PATIENT)

    shop.create()
    machines.everywhere("sync")


@pytest.fixture(scope="module")
def shop(binary: Path) -> Iterator[Shop]:
    with DiskMachines(3, "standalone-volume") as machines:
        shop = Shop(VolumeCluster(machines))
        if not machines.kept:
            create_shop(shop, binary)
        yield shop


def test_volume_stops_and_starts_again(shop: Shop):
    shop.wait_until_mirrored()

    shop.cluster.run(f"pcsx resource disable shop-data --force --wait={PATIENCE_S}")
    assert [shop.drbd(node) for node in shop.machines.nodes] == ["", "", ""]
    assert shop.cluster.status()["failures"] == []

    shop.cluster.run(f"pcsx resource enable shop-data --wait={PATIENCE_S}")
    shop.wait_until_mirrored()


def test_job_runs_and_a_command_moves_an_address(shop: Shop):
    shop.machines.put("/usr/local/bin/mover", MOVER)
    run = shop.cluster.run

    run(f"pcsx recipe app tick schedule=@yearly 'command=date >/run/tick' --wait={PATIENCE_S}")
    run(f"pcsx job run tick --wait={PATIENCE_S}")
    assert run("cat /run/tick", shop.cluster.place("tick-server"))

    run(
        "pcsx recipe app idle 'command=/bin/sleep infinity' data=none via=/usr/local/bin/mover "
        f"--wait={PATIENCE_S}"
    )
    run("test -e /run/points-here", shop.cluster.place("idle-server"))


def test_no_write_is_lost_in_a_power_cut(shop: Shop):
    primary, standby = shop.wait_until_mirrored()

    with shop.writer() as writer:
        writer.wait_for_a_success()
        shop.machines.cut_power(primary)
        until(lambda: "Primary/Unknown" in shop.drbd(standby), PATIENCE_S, "the failover", 3)
        writer.wait_for_a_success()

    assert shop.count_lost(writer) == 0
