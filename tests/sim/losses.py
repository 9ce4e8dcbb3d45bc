"""Compares failover readiness with what really happens when a node of a random cluster is lost."""

import multiprocessing
import os
from collections import Counter
from typing import NamedTuple

from pcsx.readiness.verdict import assess_readiness
from tests.sim.random_clusters import RandomCluster

LOSSES_OF_A_CLUSTER = 3
RECOVERY_MS = 60_000
"""The time that services have to run again. They must then keep running for `LASTS_MS`."""
LASTS_MS = 3000
_FORK = multiprocessing.get_context("fork")


class LossOutcome(NamedTuple):
    seed: int
    node: str
    survives: bool | None
    """The forecast."""
    down: list[str]
    """What really stayed down."""

    @property
    def verdict(self) -> str:
        if self.survives is None:
            return "unverified"
        if self.survives:
            return "false green" if self.down else "right green"
        return "right red" if self.down else "false alarm"


def forecasts(cluster: RandomCluster) -> dict[str, bool | None]:
    """Return whether each node's loss is survived; nodes with services come first."""
    facts = cluster.facts(cluster.members()[0].id)
    if facts["forecast"]:  # `stays_down` counts only what ran before the loss
        facts["forecast"] = facts["forecast"] | {"stopped": {}}
    reserve = assess_readiness(facts)
    busy = {machine.name for machine in cluster.members() if machine.services}
    nodes = cluster.configuration.random.sample(reserve["nodes"], len(reserve["nodes"]))
    nodes.sort(key=lambda node: node["name"] not in busy)
    return {node["name"]: node["survives"] for node in nodes}


def stays_down(cluster: RandomCluster, node: str, *, is_expected: bool) -> list[str]:
    """Lose *node*, and return what ran before and does not run again."""
    before = cluster.running()
    cluster.lose(node)
    cluster.run(5000)
    for _ in range((12_000 if is_expected else RECOVERY_MS) // 1000):
        if before <= cluster.running() and cluster.at_rest():
            break
        cluster.run(1000)
    cluster.run(LASTS_MS)
    return sorted(before - cluster.running())


def losses_of(seed: int, most: int = LOSSES_OF_A_CLUSTER) -> list[LossOutcome]:
    """Return the outcomes for the cluster of *seed*. Each loss happens in a copy of the process."""
    cluster = RandomCluster(seed)
    outcomes = []
    for node, survives in list(forecasts(cluster).items())[:most]:
        receiver, sender = _FORK.Pipe(duplex=False)
        if (pid := os.fork()) == 0:
            _report(sender, cluster, node, is_expected=survives is False)
        sender.close()
        down = receiver.recv()
        os.waitpid(pid, 0)
        assert isinstance(down, list), f"seed {seed}, loss of {node}: {down}"
        outcomes.append(LossOutcome(seed, node, survives, down))
    return outcomes


def _report(sender, cluster: RandomCluster, node: str, *, is_expected: bool) -> None:
    try:
        sender.send(stays_down(cluster, node, is_expected=is_expected))
    except Exception as error:
        sender.send(repr(error)[:2000])
    finally:
        os._exit(0)


def check(seed: int, *, is_verbose: bool = False) -> Counter[str]:
    """Count the verdicts on the losses of *seed*. A false green is raised."""
    outcomes = losses_of(seed)
    for outcome in outcomes:
        is_wrong = outcome.verdict == "false green"
        if is_verbose:
            print(f"{outcome.verdict}: {outcome}")
        if is_verbose and outcome.verdict.startswith("false"):
            _trace(seed, outcome.node)
        assert not is_wrong, f"false green: {outcome}"
    return Counter(outcome.verdict for outcome in outcomes)


def _trace(seed: int, node: str) -> None:
    cluster = RandomCluster(seed)
    print(cluster.members()[0].node.member.ledger.replica.cib.to_bytes().decode())
    print(f"failing starts: {cluster.unfit}; survives: {forecasts(cluster)}")
    print({machine.name: machine.services for machine in cluster.members()})
    lines = len(cluster.trace)
    down = stays_down(cluster, node, is_expected=False)
    print(*cluster.trace[lines:], f"down: {down}", sep="\n")
