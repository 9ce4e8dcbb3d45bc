"""The README's file and commands with the standalone binary, and a stack beside that shop.

The tests share one cluster, and run in this order.
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines import backup_support, container_support
from tests.machines.backup_support import VAULT
from tests.machines.container_support import FILE
from tests.machines.orders_support import request_order
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import SPEED_UP, TRUST_USERS, DiskMachines, VolumeCluster
from tests.machines.year_support import PROJECT, ManualShop

pytestmark = pytest.mark.live

STACK_ADDRESS = f"{NET}.83"

INSTALL = "dpkg --purge pcsx && install /host/download /root/pcsx && /root/pcsx install-unit"
STACK_APP = f"""[app.stack]
compose = "{FILE}"
ip = "{STACK_ADDRESS}"
port = 80
data = "all"
size = "96M"
backup = {{ to = "{VAULT}/stack", schedule = "@yearly" }}
"""


@pytest.fixture(scope="module")
def shop(binary: Path) -> Iterator[ManualShop]:
    packages = container_support.PACKAGES
    with DiskMachines(3, "standalone-readme", memory="1G", packages=packages) as machines:
        cluster = VolumeCluster(machines)
        for node in machines.nodes:
            shutil.copy(binary, machines.folder(node) / "download")
        machines.everywhere(f"{SPEED_UP}; {INSTALL} && {TRUST_USERS}")

        with backup_support.with_vault(cluster):
            shop = ManualShop(cluster)
            shop.prepare(machines.nodes)
            yield shop


def test_readme_deploys_and_backs_up_the_shop(shop: ManualShop):
    shop.follow_readme()
    state = shop.ask("a.pdf")

    assert "tested" in shop.run("pcsx backup now shop --test && pcsx backup list shop")
    shop.ask("mistake")
    shop.run("pcsx backup restore shop --wait")
    assert shop.ask() == state


def test_stack_is_deployed_and_backed_up(shop: ManualShop):
    machines = shop.machines
    container_support.prepare_engines(machines, is_light=False)
    container_support.install_engine(machines, "docker")
    machines.put(FILE, container_support.STACK)
    machines.put(f"{PROJECT}/stack.toml", STACK_APP, ["n1"])

    shop.run("pcsx app secret set stack BACKUP_PASSWORD <password.txt")
    shop.run("pcsx apply stack.toml --wait")

    assert request_order(shop.cluster, STACK_ADDRESS) == 1
    assert "tested" in shop.run("pcsx backup now stack && pcsx backup list stack")


def test_shop_and_stack_survive_a_power_cut(shop: ManualShop):
    cluster = shop.cluster
    active = cluster.place("shop-server")
    if cluster.place("stack-server") != active:
        shop.run(f"pcsx volume relocate stack {active} --wait")
        shop.run(f"pcsx resource move stack {active} --wait && pcsx resource clear stack")
    state = shop.ask("b.pdf")
    count = request_order(shop.cluster, STACK_ADDRESS)
    until(lambda: cluster.status()["reserve"]["state"] == "whole", PATIENCE_S, "readiness", 3)

    shop.machines.cut_power(active)

    assert shop.ask() == state
    until(lambda: request_order(shop.cluster, STACK_ADDRESS), PATIENCE_S, "the stack answers", 2)
    assert request_order(shop.cluster, STACK_ADDRESS) > count + 1
