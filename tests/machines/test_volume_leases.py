"""A volume fails over, and outlasts a network outage, without a watchdog or a fence device.

The machines have their own kernels and the default timers. `-k "not 120"` leaves out the longest
outage.
"""

import time
from collections.abc import Iterator
from typing import Final

import pytest

from tests.figures import Figure
from tests.machines.mirrored_shop import Shop, shop_cluster
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.writes import NumberWriter

pytestmark = pytest.mark.live

GRACE_S: Final = 0.5
"""An acknowledgement that was already on its way at the fault does not show a failover."""
SETTLE_S: Final = 12
"""Each monitor has run twice after this time."""
DAEMON: Final = r"""$(systemctl show --property=MainPID --value pcsx) \
    $(ss -xlpH src /run/pcsx/pcsx.sock | grep -oP 'pid=\K\d+')"""
"""The PIDs of the heart and the brain."""


@pytest.fixture(scope="module")
def shop() -> Iterator[Shop]:
    with shop_cluster("volume-leases", profile="standard", uses_bmcs=False) as shop:
        yield shop


@pytest.fixture
def writer(shop: Shop) -> Iterator[NumberWriter]:
    """A client that writes during the test. Afterwards, the service must be whole again."""
    shop.wait_until_mirrored()
    with shop.writer(pause_s=0.05) as writer:
        writer.wait_for_a_success()
        yield writer
        shop.wait_until_mirrored()

    assert shop.count_lost(writer) == 0
    assert shop.list_split_brains() == []


def measure_downtime_s(writer: NumberWriter, since: float) -> float:
    """Return how long after *since* the first write is acknowledged."""

    def list_later() -> list[float]:
        return [moment for moment in writer.successes.copy() if moment > since]

    until(list_later, PATIENCE_S, "a write succeeds", 0.2)
    return list_later()[0] - since


def identify_program(shop: Shop, node: str) -> str:
    return shop.cluster.run("pgrep -f '^/usr/bin/python3 /opt/shop/serve'", node)


def read_console(shop: Shop, node: str) -> str:
    return (shop.machines.folder(node) / "console").read_text(errors="replace")


def is_suspended(shop: Shop, node: str) -> bool:
    return " C s" in shop.cluster.run("cat /proc/drbd", node)


def test_service_fails_over_after_a_power_cut(shop: Shop, writer: NumberWriter, figure: Figure):
    primary, standby = shop.wait_until_mirrored()

    shop.machines.cut_power_at_once([primary])
    failover_s = GRACE_S + measure_downtime_s(writer, time.monotonic() + GRACE_S)
    figure("volume with leases, power cut", "failover", failover_s)

    program = identify_program(shop, standby)
    shop.machines.boot(primary)
    assert shop.wait_until_mirrored() == (standby, primary)
    assert identify_program(shop, standby) == program


def test_isolated_primary_is_replaced_and_killed_when_it_returns(
    shop: Shop, writer: NumberWriter, figure: Figure
):
    primary, standby = shop.wait_until_mirrored()
    kills = read_console(shop, primary).count("killing shop-volume")

    with shop.machines.without_network([primary]):
        failover_s = GRACE_S + measure_downtime_s(writer, time.monotonic() + GRACE_S)
        program = identify_program(shop, standby)
    figure("volume with leases, cable cut", "failover", failover_s)

    assert shop.wait_until_mirrored() == (standby, primary)
    assert identify_program(shop, standby) == program
    assert read_console(shop, primary).count("killing shop-volume") > kills


@pytest.mark.parametrize("signal", ["KILL", "CONT"], ids=["restarted", "resumed"])
def test_primary_whose_daemon_hangs_stays_suspended_until_it_is_killed(
    shop: Shop, writer: NumberWriter, figure: Figure, signal: str
):
    primary, standby = shop.wait_until_mirrored()
    logged = len(read_console(shop, primary))

    pids = shop.cluster.run(f"pids=$(echo {DAEMON}); kill -STOP $pids; echo $pids", primary)
    hung_at = time.monotonic()
    until(lambda: "Primary/" in shop.drbd(standby), PATIENCE_S, f"{standby} is promoted", 1)
    writer.wait_for_a_success()
    figure("volume with leases, hung daemon", "failover", writer.longest_gap_s(hung_at))

    program = identify_program(shop, standby)
    time.sleep(SETTLE_S)
    assert is_suspended(shop, primary)
    assert shop.record(standby).current == {standby}

    shop.cluster.run(f"kill -{signal} {pids}", primary)
    assert shop.wait_until_mirrored() == (standby, primary)
    assert identify_program(shop, standby) == program

    # A daemon that has a file of the volume open is killed with it.
    since_hang = read_console(shop, primary)[logged:]
    assert "killing shop-volume" in since_hang
    assert "killing shop-server" in since_hang
    assert "the brain process exited with status -9" not in since_hang


@pytest.mark.parametrize("outage_s", [2, 5, 30, 120])
def test_program_keeps_running_through_an_outage_of_the_whole_network(
    shop: Shop, writer: NumberWriter, figure: Figure, outage_s: int
):
    primary, _ = shop.wait_until_mirrored()
    program = identify_program(shop, primary)

    with shop.machines.without_network(shop.machines.nodes):
        time.sleep(outage_s)
    served_s = measure_downtime_s(writer, time.monotonic())
    figure(f"volume with leases, no network for {outage_s} s", "served after its return", served_s)

    time.sleep(SETTLE_S)
    assert shop.wait_until_mirrored()[0] == primary
    assert identify_program(shop, primary) == program
