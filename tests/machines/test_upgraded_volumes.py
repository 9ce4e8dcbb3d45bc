"""The last release's volumes lose no write in an upgrade, and can then be backed up.

The tests share one cluster with a program, a stack and a job, and run in this order.
"""

from collections.abc import Iterator

import pytest

from tests.machines import container_support
from tests.machines.backup_support import PASSWORD_FILE, VAULT, WAIT, with_vault
from tests.machines.container_support import FILE
from tests.machines.mirrored_shop import DIRECTORY, Shop
from tests.machines.orders_support import request_order
from tests.machines.pages import Visitor
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import DiskMachines, VolumeCluster
from tests.released.tree import RELEASED_VERSION

pytestmark = pytest.mark.live

STACK_ADDRESS = f"{NET}.83"

TICKS = f"{DIRECTORY}/ticks"
RECIPES = (
    f"stack compose={FILE} ip={STACK_ADDRESS} port=80 data=all size=96M",
    f"tick with=shop schedule=minutely 'command=date +%s >>{TICKS}'",
)


class StackWriter(Visitor):
    """The stack numbers its orders, so it gives a number twice once it has lost one."""

    def __init__(self, cluster: VolumeCluster) -> None:
        super().__init__(self._order, pause_s=1)
        self.numbers: list[int] = []
        self._cluster = cluster

    def _order(self) -> int:
        if number := request_order(self._cluster, STACK_ADDRESS):
            self.numbers.append(number)
        return number

    def has_lost_none(self) -> bool:
        return self.numbers == sorted(set(self.numbers))


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    options = {"memory": "1G", "packages": container_support.PACKAGES}
    with DiskMachines(3, "upgraded-volumes", pcsx_release=RELEASED_VERSION, **options) as machines:
        cluster = VolumeCluster(machines)
        container_support.prepare_engines(machines, is_light=False)
        container_support.install_engine(machines, "docker")
        machines.put(FILE, container_support.STACK)
        cluster.create()

        shop = Shop(cluster)
        shop.create()
        for recipe in RECIPES:
            cluster.run(f"pcsx recipe app {recipe} {WAIT}")
        shop.wait_until_mirrored()
        with with_vault(cluster):
            yield shop


def count_ticks(shop: Shop) -> int:
    active = shop.cluster.place("shop-server")
    return len(shop.cluster.run(f"cat {TICKS} 2>/dev/null || :", active).split())


def test_upgrade_loses_no_write(shop: Shop):
    with shop.writer(0.3) as writer, StackWriter(shop.cluster) as stack:
        stack.wait_for_a_success()
        shop.cluster.upgrade()
        shop.wait_until_mirrored()

        ticks = count_ticks(shop)
        until(lambda: count_ticks(shop) > ticks, PATIENCE_S, "the job runs", 5)
        writer.wait_for_a_success()
        stack.wait_for_a_success()

    print("writes:", len(writer.acknowledged), len(stack.numbers))
    assert shop.count_lost(writer) == 0 and stack.has_lost_none()
    assert shop.cluster.fenced() == []


def test_volumes_are_backed_up_and_restored(shop: Shop):
    run = shop.cluster.run
    with shop.writer(0.3) as writer, StackWriter(shop.cluster) as stack:
        stack.wait_for_a_success()
        for app in ("shop", "stack"):
            run(f"pcsx app secret set {app} BACKUP_PASSWORD <{PASSWORD_FILE}")
            run(f"pcsx app set {app} backup.to={VAULT}/{app} backup.schedule=@yearly {WAIT}")
        writer.wait_for_a_success()
        stack.wait_for_a_success()
    assert stack.has_lost_none()

    for app in ("shop", "stack"):
        assert "tested" in run(f"pcsx backup now {app} && pcsx backup list {app}")
    assert (
        shop.write(1)
        and request_order(shop.cluster, STACK_ADDRESS)
        and request_order(shop.cluster, STACK_ADDRESS)
    )

    for app in ("shop", "stack"):
        run(f"pcsx backup restore {app} --yes {WAIT}")
    assert shop.count_lost(writer) == 0 and 1 not in shop.list_numbers()
    assert request_order(shop.cluster, STACK_ADDRESS) == stack.numbers[-1] + 1
