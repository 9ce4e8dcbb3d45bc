"""A program's data follows it through power cuts. The tests of each topology share one cluster.

The two nodes with a witness talk to each other over IPv6.
"""

import contextlib
import time
from collections.abc import Iterator

import pytest

from tests.figures import Figure
from tests.machines.mirrored_shop import DIRECTORY, Shop, shop_cluster
from tests.machines.plain_drbd import Backing, PlainDrbd
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.writes import NumberWriter

pytestmark = pytest.mark.live


@pytest.fixture(scope="module", params=["three nodes", "witness"])
def shop(request: pytest.FixtureRequest) -> Iterator[Shop]:
    has_witness = request.param == "witness"
    name = "volumes-witness" if has_witness else "volumes"
    with shop_cluster(name, has_witness=has_witness, uses_ipv6=has_witness) as shop:
        yield shop


@pytest.fixture
def writer(shop: Shop) -> Iterator[NumberWriter]:
    """A client that writes during the test. Afterwards, the service must be whole again."""
    shop.wait_until_mirrored()
    with shop.writer() as writer:
        writer.wait_for_a_success()
        yield writer

        for node in shop.cluster.all_machines.nodes:
            shop.machines.boot(node)
        primary, _ = shop.wait_until_mirrored()

    assert shop.count_lost(writer) == 0
    assert shop.list_split_brains() == []
    shop.wait_until_green(primary)


def wait_until_refused(shop: Shop, node: str) -> None:
    """Wait until the stale *node* has quorum, says why it does not serve, and has nothing to do."""

    def is_explained() -> bool:
        status = shop.machines.run(node, "pcsx status", check=False).out
        is_fenced = ", quorate" in status and "UNCLEAN" not in status
        return is_fenced and f"on {node}: its copy is stale" in " ".join(status.split())

    until(is_explained, PATIENCE_S, f"{node} reports its stale copy", 5)
    shop.cluster.run(f"pcsx status wait {PATIENCE_S}", node)
    assert "Secondary/Unknown" in shop.drbd(node)
    assert not shop.write(time.time_ns())

    # A start by hand must not create a second set of data.
    assert "unable to open database" in shop.cluster.run("! /opt/shop/serve", node)


def test_standby_takes_over_after_a_power_cut_of_the_primary(shop: Shop, writer: NumberWriter):
    primary, standby = shop.wait_until_mirrored()
    with shop.machines.unplugged(primary):
        writer.wait_for_a_success()
        assert "Primary/Unknown" in shop.drbd(standby)
        assert shop.count_lost(writer) == 0


def test_writes_resume_without_fencing_after_a_power_cut_of_the_standby(
    shop: Shop, writer: NumberWriter, figure: Figure
):
    primary, standby = shop.wait_until_mirrored()
    process = shop.cluster.run("pgrep -f '^/usr/bin/python3 /opt/shop/serve'", primary)

    with shop.machines.without_power_and_bmc(standby):
        cut_at = time.monotonic()
        writer.wait_for_a_success()
        assert shop.record(primary).current == {primary}
        figure("standby lost", "longest time without a write", writer.longest_gap_s(cut_at))

    assert shop.cluster.run("pgrep -f '^/usr/bin/python3 /opt/shop/serve'", primary) == process


def test_service_returns_after_a_power_cut_of_all_machines(shop: Shop, writer: NumberWriter):
    machines = shop.cluster.all_machines
    machines.cut_all_power()
    for node in machines.nodes:
        machines.power_on(node)
    writer.wait_for_a_success()


def test_stale_copy_is_not_promoted_before_or_after_a_power_cut_of_all_machines(
    shop: Shop, writer: NumberWriter
):
    machines = shop.cluster.all_machines
    primary, standby = shop.wait_until_mirrored()
    (third,) = set(machines.nodes) - {primary, standby}

    with shop.broken_mirror(standby):
        until(lambda: "WFConnection" in shop.drbd(primary), PATIENCE_S, "the mirror breaks", 2)
        writer.wait_for_a_success()

        with machines.unplugged(primary):
            wait_until_refused(shop, standby)

            machines.cut_all_power()
            machines.boot(third)
            machines.boot(standby)
            wait_until_refused(shop, standby)


def test_lost_copy_is_rebuilt_on_the_third_node(shop: Shop, writer: NumberWriter):
    if shop.cluster.has_witness:
        pytest.skip("a witness holds no copy")

    primary, standby = shop.wait_until_mirrored()
    (spare,) = set(shop.machines.nodes) - {primary, standby}
    with contextlib.ExitStack() as afterwards:
        shop.cluster.run("pcsx resource update shop-volume rebuild_after=20s")
        afterwards.callback(
            shop.cluster.run, "pcsx resource update shop-volume rebuild_after=", spare
        )

        with shop.machines.unplugged(standby):
            assert shop.wait_until_mirrored() == (primary, spare)

        # The former standby is needed for quorum, and its old copy must not be used.
        shop.machines.boot(standby)
        until(lambda: len(shop.cluster.online()) == 3, PATIENCE_S, f"{standby} is back", 5)

    with shop.machines.unplugged(primary):
        writer.wait_for_a_success()
        assert shop.drbd(spare).split()[1].startswith("Primary/")
        assert shop.count_lost(writer) == 0


def test_foreign_drbd_resource_is_untouched(shop: Shop, writer: NumberWriter):
    foreign = PlainDrbd(shop.machines, 0, Backing.DIRECT_LOOP, size="16M")
    foreign.create()
    describe = (
        f"drbdsetup show {foreign.name}; drbdadm get-gi {foreign.name}; grep ' 0:' /proc/drbd"
    )
    before = shop.cluster.run(f"echo mine >{foreign.directory}/file; {describe}")
    assert "cs:Connected ro:Primary/Secondary" in before

    try:
        shop.cluster.run(f"pcsx resource disable shop-data --force --wait={PATIENCE_S}")
        assert [shop.drbd(node) for node in shop.machines.nodes] == [""] * len(shop.machines.nodes)
        assert shop.cluster.run(f"ls {DIRECTORY}").split() == ["DATA-IS-ON-A-PCSX-VOLUME"]

        shop.cluster.run(f"pcsx resource enable shop-data --wait={PATIENCE_S}")
        shop.wait_until_mirrored()
        assert shop.cluster.run(describe) == before
        assert shop.cluster.run(f"cat {foreign.directory}/file") == "mine\n"
    finally:
        foreign.remove()
