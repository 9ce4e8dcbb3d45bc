"""A volume loses no write because of a missing fsync, or of `force-new`. The tests run in order."""

import time
from collections.abc import Iterator

import pytest

from tests.machines.mirrored_shop import DIRECTORY, Shop, shop_cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

NO_WRITEBACK = "echo 0 >/proc/sys/vm/dirty_writeback_centisecs"


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with shop_cluster("volume-losses") as shop:
        yield shop


def test_write_without_fsync_reaches_the_device_and_a_move_ends_the_flushing(shop: Shop):
    primary, standby = shop.wait_until_mirrored()
    shop.cluster.run(f"{NO_WRITEBACK}; echo never-synced >{DIRECTORY}/note", primary)

    def succeeds(line: str) -> bool:
        return shop.machines.run(primary, line, check=False).status == 0

    device = f"$(findmnt -nvo SOURCE {DIRECTORY})"
    search = f"dd if={device} iflag=direct bs=1M | grep -ac never-synced"
    until(lambda: succeeds(search), PATIENCE_S, "the device has the text", 1)

    shop.cluster.run(f"pcsx resource move shop {standby} --wait={PATIENCE_S}")
    shop.cluster.run("pcsx resource clear shop")
    until(lambda: not succeeds("pgrep -f 'pcsx-flus[h]'"), PATIENCE_S, "the flushing ends", 1)


def test_survivor_of_force_new_waits_until_the_loss_is_accepted(shop: Shop):
    primary, survivor = shop.wait_until_mirrored()
    (spare,) = set(shop.machines.nodes) - {primary, survivor}

    # The survivor's log still lists its copy as current.
    shop.cluster.run("sync", survivor)
    shop.machines.cut_power(survivor)
    with shop.writer() as writer:
        writer.wait_for_a_success()
    shop.machines.cut_all_power()
    shop.machines.boot(survivor)

    def run(line: str) -> str:
        return " ".join(shop.machines.run(survivor, line, check=False).out.split())

    force_new = f"pcsx cluster force-new --accept-loss {primary} {spare} --yes"
    until(lambda: "as its only node" in run(force_new), PATIENCE_S, "force-new succeeds", 3)
    until(lambda: "may have later writes" in run("pcsx status"), PATIENCE_S, "it says why", 3)
    assert shop.record(survivor).current == {primary, survivor}
    assert not shop.write(time.time_ns())

    shop.cluster.run(f"pcsx volume promote shop {survivor} --accept-loss --wait", survivor)
    assert shop.count_lost(writer) > 0
