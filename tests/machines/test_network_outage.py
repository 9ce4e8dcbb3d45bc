"""With watchdog fencing, a network outage resets no machine, and the service returns with its data.

The machines have their own kernels, with softdog and the default timers. `-k "not 120"` leaves out
the long outages.

A kill must end within 1.75 s. Three of these machines on two slow cores need 0.7 to 1.7 s for
PostgreSQL, mostly to fork, so on such a host a watchdog sometimes resets a replica.
"""

import contextlib
import time
from collections.abc import Callable, Iterator
from itertools import pairwise
from typing import NamedTuple

import pytest

from tests.figures import Figure
from tests.machines import postgresql
from tests.machines.mirrored_shop import Shop
from tests.machines.postgresql import Database
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import VolumeCluster, volume_cluster

pytestmark = pytest.mark.live

REPETITIONS = 3
PAUSE_S = 2
"""A shorter time without a write is a slow commit, and not downtime."""
SETTLE_S = 6
"""A node that has lost its lease has stopped its services after this time."""
GRACE_S = 0.5
"""An acknowledgement that was already on its way at the cut does not show that the service runs."""


class Service(NamedTuple):
    """A replicated service with a client that is writing."""

    name: str
    cluster: VolumeCluster
    wait_until_whole: Callable[[], str]
    """Waits until all replicas are current, and returns the primary's node."""
    list_successes: Callable[[], list[float]]
    check_data: Callable[[], None]


@contextlib.contextmanager
def run_application() -> Iterator[Service]:
    with volume_cluster("outage-application", profile="standard") as cluster:
        shop = Shop(cluster)
        if not cluster.machines.kept:
            shop.create()
            shop.wait_until_mirrored()
            cluster.fence_with_watchdogs()

        def check_data() -> None:
            assert shop.count_lost(writer) == 0
            assert shop.list_split_brains() == []

        with shop.writer(pause_s=0.05) as writer:
            yield Service(
                name="application with data=",
                cluster=cluster,
                wait_until_whole=lambda: shop.wait_until_mirrored()[0],
                list_successes=writer.successes.copy,
                check_data=check_data,
            )


@contextlib.contextmanager
def run_postgresql() -> Iterator[Service]:
    packages = "postgresql e2fsprogs"
    with volume_cluster("outage-postgresql", profile="standard", packages=packages) as cluster:
        database = Database(cluster)
        if not cluster.machines.kept:
            recipe = f"pcsx recipe run postgresql id=db ip={postgresql.ADDRESS}"
            cluster.run(f"{recipe} --wait={PATIENCE_S}")
            database.wait_until_whole()
            database.make_table()
            cluster.fence_with_watchdogs()

        def check_data() -> None:
            acknowledged = set(writer.acknowledged)
            assert not acknowledged - database.rows(database.primary())

        with postgresql.Writer(cluster.machines) as writer:
            yield Service(
                name="PostgreSQL",
                cluster=cluster,
                wait_until_whole=database.wait_until_whole,
                list_successes=lambda: sorted(writer.acknowledged.copy().values()),
                check_data=check_data,
            )


@pytest.fixture(scope="module", params=[run_application, run_postgresql])
def service(request: pytest.FixtureRequest) -> Iterator[Service]:
    with request.param() as service:
        yield service


@pytest.fixture
def primary(service: Service) -> Iterator[str]:
    """The node that serves. The test must neither reset a machine nor lose a write."""
    machines = service.cluster.machines
    primary = service.wait_until_whole()
    await_write(service, time.monotonic())
    yield primary

    reset = machines.list_reset()
    for node in reset:
        machines.cut_power(node)
        machines.boot(node)

    service.wait_until_whole()
    service.check_data()
    assert reset == []


def await_write(service: Service, since: float) -> float:
    """Return how long after *since* the first write is acknowledged."""

    def list_later() -> list[float]:
        return [moment for moment in service.list_successes() if moment > since]

    machines = service.cluster.machines
    until(lambda: list_later() or machines.list_reset(), PATIENCE_S, "a write succeeds", 0.5)
    assert machines.list_reset() == []
    return list_later()[0] - since


def measure_return_s(service: Service, since: float) -> float:
    """Return how long after *since* clients are served for good.

    After a short outage, a write may succeed just before the service is stopped after all.
    """
    first_s = await_write(service, since)
    time.sleep(SETTLE_S)
    await_write(service, time.monotonic())

    moments = [moment - since for moment in service.list_successes() if moment > since]
    resumptions = [later for earlier, later in pairwise(moments) if later - earlier > PAUSE_S]
    return max(resumptions, default=first_s)


@pytest.mark.parametrize("repetition", range(REPETITIONS))
@pytest.mark.parametrize("outage_s", [2, 5, 15, 120])
def test_service_returns_by_itself_after_the_whole_network(
    service: Service, primary: str, figure: Figure, outage_s: int, repetition: int
):
    machines = service.cluster.machines
    with machines.without_network(machines.nodes):
        time.sleep(outage_s)

    served_s = measure_return_s(service, time.monotonic())
    figure(f"{service.name}, no network for {outage_s} s", "served after its return", served_s)


def test_isolated_primary_is_replaced_and_rejoins_without_a_reset(
    service: Service, primary: str, figure: Figure
):
    with service.cluster.machines.without_network([primary]):
        failover_s = GRACE_S + await_write(service, time.monotonic() + GRACE_S)
    figure(f"{service.name}, primary cut off", "failover", failover_s)

    assert service.wait_until_whole() != primary


BLOCK_IN_KERNEL = """
truncate --size=16M /frozen.img && mkfs.ext4 -qF /frozen.img && mount /frozen.img /mnt
fsfreeze --freeze /mnt
setsid touch /mnt/file >/dev/null 2>&1 </dev/null &
group=$(systemctl show --property=ControlGroup --value pcsx-app-shop-server)
echo $! >"/sys/fs/cgroup$group/cgroup.procs"
"""
"""Gives the program's unit a process that SIGKILL does not end."""
HANG_BRAIN = r"kill -STOP $(ss -xlpH src /run/pcsx/pcsx.sock | grep -oP 'pid=\K\d+')"


@pytest.mark.parametrize("service", [run_application], indirect=True)
@pytest.mark.parametrize("fault", [BLOCK_IN_KERNEL, HANG_BRAIN], ids=["unkillable", "hung daemon"])
def test_node_that_cannot_stop_its_service_is_reset_before_the_takeover(
    service: Service, fault: str
):
    machines = service.cluster.machines
    victim = service.wait_until_whole()
    machines.run(victim, fault)

    with machines.without_network([victim]):
        cut_at = time.monotonic() + GRACE_S
        until(machines.list_reset, PATIENCE_S, f"{victim} is reset", 0.2)
        last_write_at = service.list_successes()[-1]
        reset = machines.list_reset()
        machines.cut_power(victim)

    machines.boot(victim)
    assert reset == [victim] and last_write_at < cut_at
    assert service.wait_until_whole() != victim
    service.check_data()
