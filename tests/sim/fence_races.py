"""Two-node clusters with slow fence devices: their faults, and the invariant S17.

S17 says that a broken link never leaves both nodes without power. It is promised only if both
nodes notice the loss at about the same time, so it is judged in seeds whose only faults are cuts,
with or without the fence devices.
"""

from random import Random
from typing import Final

from tests.sim.cluster_faults import Scene

DEVICE_MS: Final = ((3000, 3000), (200, 10_000), (9500, 10_000))
"""How long a device takes to cut the power. S17 allows 10 s."""


def judge_survival(run: Scene) -> None:
    """Have the devices report power, and the judge check S17."""
    run.cluster.switch.report({})
    run.cluster.faults.fence_ms = Random(f"race {run.seed}").choice(((20, 200), (20, 1000)))
    run.cluster.judge.one_survives = True


def with_foreign_agent(resources: str) -> str:
    """Return *resources* with an agent that, unlike a bundled one, does not verify its *off*."""
    return resources.replace("fence_pcsx_demo", "fence_bmc")


def with_host_list(resources: str) -> str:
    """Return *resources* with a host list. Without it, a `list` call may precede the order."""
    hosts = '<nvpair id="p-hosts" name="pcmk_host_list" value="n1 n2"/>'
    params = f'<instance_attributes id="p">{hosts}</instance_attributes>'
    return resources.replace('"fence_pcsx_demo"/>', f'"fence_pcsx_demo">{params}</primitive>')


def cut_link(run: Scene) -> None:
    """Break the link a few times, so that it may return before, during or after each fencing."""
    for _ in range(run.chance.randint(1, 3)):
        run.cluster.partition(*((id,) for id in run.ids))
        run.cluster.run(run.chance.choice((3200, 4500, 9000, 14_000, 19_000, 32_000)))
        run.cluster.partition()
        run.cluster.run(run.chance.choice((300, 1500, 4000)))


def reboot_switch(run: Scene) -> None:
    """Take the link and the fence devices away together. The link may return later than they do."""
    cluster = run.cluster
    outage_ms = run.chance.randint(2000, 70_000)
    cluster.switch.unreachable_until_ms = cluster.now_ms + outage_ms
    cluster.partition(*((id,) for id in run.ids))
    cluster.run(outage_ms + run.chance.choice((0, 0, 3000, 30_000)))
    cluster.partition()
    cluster.run(run.chance.choice((1500, 12_000)))
