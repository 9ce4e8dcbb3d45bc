"""Helpers that `test_fencing_loops.py` shares with other tests."""

from pcsx.agents.types import Exit
from tests.sim.cluster import Cluster

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
WEB = '<primitive id="web" class="ocf" provider="x" type="x"/>'
BAD = '<primitive id="bad" class="ocf" provider="x" type="x">{}</primitive>'
WATCHED = BAD.format(
    '<operations><op id="m" name="monitor" interval="1s" on-fail="fence"/></operations>'
)


def start_cluster(count: int, bad: str = "", **more) -> Cluster:
    cluster = Cluster(1, count, profile="fast", resources=POWER + WEB + bad, **more)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(cluster.at_rest, 30_000)
    return cluster


def fail(cluster: Cluster, *actions: str, on: tuple[int, ...] = ()) -> set[str]:
    """Have *actions* of `bad` fail on the machines *on*, or all; return the set, to change it."""
    failing = set(actions)
    for id in on or cluster.machines:
        machine = cluster.machines[id]

        def run(invocation, machine=machine, obeys=machine.run_agent):
            is_bad = ("OCF_RESOURCE_INSTANCE", "bad") in invocation.env
            action = invocation.argv[-1]
            if is_bad and action in failing and (action != "monitor" or "bad" in machine.services):
                return Exit(code=1)
            return obeys(invocation)

        machine.run_agent = run
    return failing


def offs(cluster: Cluster) -> list[str]:
    return [name for _, name, action in cluster.judge.fencings if action != "on"]


def settle(cluster: Cluster, count: int) -> None:
    """Wait until all nodes are back and nothing is fenced any more."""
    while True:
        before = offs(cluster)
        assert len(before) < 6, cluster.tail()
        cluster.run(8000)
        if offs(cluster) == before:
            break
    cluster.until(lambda: len(cluster.members()) == count and cluster.at_rest(), 30_000)
