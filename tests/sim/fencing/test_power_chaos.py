"""Machines lose their power, their network or some time, while fence devices report power wrongly.

The invariants must hold whatever the devices report, as long as they cut power when they say so.
"""

from random import Random

import pytest

from tests.sim.chaos import EXCLUSIVE, RESOURCES, SECOND
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.switch import HABITS

pytestmark = pytest.mark.gate


def trouble(seed: int) -> Cluster:
    """Return a cluster after one to three losses within some seconds of each other."""
    chance = Random(f"power and loss {seed}")
    cluster = Cluster(
        seed,
        chance.choice((2, 3, 3, 4, 5)),
        profile=chance.choice(("standard", "standard", "fast")),
        faults=Faults(fence_ms=chance.choice(((20, 200), (300, 400), (1000, 2500)))),
        resources=RESOURCES + (SECOND if chance.random() < 0.5 else ""),
    )
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.faults.fence_lingers_ms = Random(f"lingering {seed}").choice((0, 2000, 6000, 20_000))
    cluster.power_poll_ms = 500
    cluster.switch.report({side: chance.choice(HABITS) for side in ("", "2")})
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    cluster.run(chance.choice((5_000, 30_000)))
    for _ in range(chance.randint(1, 3)):
        victim = chance.choice([machine.id for machine in cluster.machines.values()])
        others = tuple(id for id in cluster.machines if id != victim)
        match chance.choice(("power", "power", "cut", "pause", "link")):
            case "power" if cluster.machines[victim].powered:
                cluster.power_off(victim)
            case "cut":
                cluster.partition((victim,), others)
                cluster.at(chance.choice((900, 1300, 1700, 3500, 9000)), cluster.partition)
            case "pause":
                cluster.pause(victim, chance.choice((900, 1300, 1700, 3500, 9000)))
            case "link":
                other = chance.choice(others)
                cluster.network.deaf = {(victim, other), (other, victim)}
        cluster.run(chance.choice((50, 300, 1000, 1500, 4000, 12_000)))
    cluster.network.deaf = set()
    cluster.partition()
    cluster.run(15_000)
    return cluster


@pytest.mark.parametrize("seed", range(20))
@pytest.mark.sample(5)
def test_no_service_runs_twice_whatever_the_devices_report(seed: int):
    trouble(seed)
