"""A mirrored volume in a cluster whose only means of fencing are the nodes' leases."""

import pytest

from tests.sim import volumes as model
from tests.sim.cluster import Cluster
from tests.sim.configurations import POWER
from tests.sim.fencing.lease_support import isolate
from tests.sim.resources.volume_support import await_healing

DISK = '<primitive id="disk" class="ocf" provider="heartbeat" type="LVM-activate"/>'
DISK_ON_PRIMARY = '<rsc_location id="disk-home" rsc="disk" node="n1" score="INFINITY"/>'


def start(resources: str = "", constraints: str = "") -> tuple[Cluster, model.Volumes]:
    """Return a cluster of three, and its volume with the primary n1 and the standby n2."""
    cluster = Cluster(
        1, 3, resources=model.RESOURCES + resources, constraints=model.CONSTRAINTS + constraints
    )
    cluster.leases.is_available = True
    volumes = model.Volumes(cluster)

    cluster.boot()
    await_healing(volumes)
    assert (volumes.record().primary, volumes.record().current) == ("n1", {"n1", "n2"})
    return cluster, volumes


def hang_daemon(cluster: Cluster, id: int) -> None:
    until_ms = cluster.now_ms + 40_000
    cluster.machines[id].hung_ms |= {"heart": until_ms, "node": until_ms}


def await_write(volumes: model.Volumes) -> int:
    """Return how long it takes until the next write is acknowledged."""
    count = len(volumes.acknowledged)
    return volumes.cluster.until(lambda: len(volumes.acknowledged) > count, 60_000, 100)


def record_calls(cluster: Cluster, id: int) -> list[str]:
    """Return a list that gets each action other than a monitor that machine *id* runs."""
    calls = []

    def note(machine, invocation) -> bool:
        action = invocation.action
        if machine.id == id and action is not None and action.task != "monitor":
            calls.append(f"{action.resource} {action.task}")
        return False

    cluster.spawn_hooks.append(note)
    return calls


@pytest.mark.sample(2)
@pytest.mark.parametrize("return_ms", [30_000, 500])
@pytest.mark.parametrize("fault", [Cluster.kill, hang_daemon, isolate, Cluster.power_off])
def test_former_primary_returns_without_disturbing_its_successor(fault, return_ms):
    cluster, volumes = start()

    fault(cluster, 1)
    cluster.until(lambda: cluster.active(model.SERVICE) == ["n2"], 8000)
    assert await_write(volumes) <= 500

    calls = record_calls(cluster, 2)
    cluster.run(return_ms)
    assert fault is Cluster.power_off or volumes.is_suspended(cluster.machines[1])

    cluster.partition()
    if fault is Cluster.kill:
        cluster.boot(1)
    cluster.power_on(1)
    await_healing(volumes)

    assert (volumes.primary().id, calls) == (2, [])


def test_restarted_daemon_probes_nothing_before_it_knows_of_the_takeover():
    cluster, volumes = start()
    cluster.kill(1)
    cluster.until(lambda: cluster.active(model.SERVICE) == ["n2"], 8000)

    calls = record_calls(cluster, 2)
    cluster.leases.check_ms = 3000
    cluster.boot(1)
    await_healing(volumes)

    assert (volumes.primary().id, calls) == (2, [])


def test_volume_is_killed_with_its_service_beside_an_uncovered_resource():
    cluster, volumes = start(DISK + POWER, DISK_ON_PRIMARY)

    cluster.partition((1,), (2,), (3,))
    cluster.run(15_000)
    assert volumes.primary() is None
    assert not {"disk", model.SERVICE} & {*cluster.machines[1].services}

    cluster.partition()
    await_healing(volumes)


@pytest.mark.sample(2)
@pytest.mark.parametrize("outage_ms", [30_000, 2000, 5000, 120_000])
def test_network_outage_is_a_pause(outage_ms):
    cluster, volumes = start()
    calls = [record_calls(cluster, id) for id in cluster.machines]

    cluster.partition((1,), (2,), (3,))
    cluster.run(outage_ms)
    cluster.partition()

    assert await_write(volumes) <= 3000
    cluster.run(15_000)
    await_healing(volumes)
    assert calls == [[], [], []]
