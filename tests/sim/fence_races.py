"""Two-node clusters with slow fence devices: which seeds draw them, and the invariant S17.

S17 says that a broken link never leaves both nodes without power. It is promised only if both
nodes notice the loss at about the same time, so it is judged in seeds whose only faults are cuts,
with or without the fence devices.
"""

from __future__ import annotations

from random import Random
from typing import Final

from tests.sim.faults import Faults
from tests.sim.trouble import Scene

SLOW_DEVICES_FROM: Final = 30_000_000
"""From this seed on, half of the two-node clusters have a slow device; one seed in 8 is a race."""
MENU_NAMES: Final = ("cut_link", "cut_link", "reboot_switch", "reboot_switch", "flap", "standby")


def is_race(seed: int) -> bool:
    """Return whether *seed* is a two-node cluster whose link breaks again and again."""
    return seed >= SLOW_DEVICES_FROM and seed % 8 == 7


def slow_down_devices(faults: Faults, seed: int) -> None:
    """Give the devices of a two-node cluster up to 10 s to cut the power, if *seed* draws that."""
    chance = Random(f"slow devices {seed}")
    if seed >= SLOW_DEVICES_FROM and (is_race(seed) or chance.random() < 0.5):
        faults.fence_late_ms = chance.choice(((3000, 3000), (200, 10_000), (9500, 10_000)))
        if is_race(seed) and chance.random() < 0.5:
            faults.fence_late_ms, faults.fence_unverified_ms = None, faults.fence_late_ms


def with_foreign_agent(resources: str) -> str:
    """Return *resources* with an agent that, unlike a bundled one, does not verify its *off*."""
    return resources.replace("fence_pcsx_demo", "fence_bmc")


def race_resources(resources: str, seed: int) -> str:
    """Return *resources* for a race. Without a host list, a `list` call may precede the order."""
    if Random(f"host list {seed}").random() < 0.75:
        hosts = '<nvpair id="p-hosts" name="pcmk_host_list" value="n1 n2"/>'
        params = f'<instance_attributes id="p">{hosts}</instance_attributes>'
        resources = resources.replace(
            '"fence_pcsx_demo"/>', f'"fence_pcsx_demo">{params}</primitive>'
        )
    return with_foreign_agent(resources)


def race_faults(seed: int) -> Faults:
    """Return the faults of a race: none that would keep one node from noticing the cut in time."""
    chance = Random(f"race {seed}")
    return Faults(
        delay_ms=chance.choice(((0, 2), (0, 80))),
        sync_ms=chance.choice(((1, 4), (1, 40))),
        fence_ms=chance.choice(((20, 200), (20, 1000))),
        drift=chance.choice((0.0, 1e-3)),
    )


def cut_link(run: Scene) -> None:
    """Break the link a few times, so that it may return before, during or after each fencing."""
    for _ in range(run.chance.randint(1, 3)):
        run.cluster.partition(*((id,) for id in run.ids))
        run.cluster.run(run.chance.choice((3200, 4500, 9000, 14_000, 19_000, 32_000)))
        run.cluster.partition()
        run.cluster.run(run.chance.choice((300, 1500, 4000)))


def reboot_switch(run: Scene) -> None:
    """Take the link and the fence devices away together. The link may return later than they do."""
    cluster, outage_ms = run.cluster, run.chance.randint(2000, 70_000)
    cluster.switch.unreachable_until_ms = cluster.now_ms + outage_ms
    cluster.partition(*((id,) for id in run.ids))
    cluster.run(outage_ms + run.chance.choice((0, 0, 3000, 30_000)))
    cluster.partition()
    cluster.run(run.chance.choice((1500, 12_000)))


MENU: Final = {"cut_link": cut_link, "reboot_switch": reboot_switch}
