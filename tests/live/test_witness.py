"""A two-node cluster with a witness is partitioned, with each way of reaching the witness."""

import json
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Machine, until
from tests.live.witness_support import pair_with_witness, witness_command

pytestmark = pytest.mark.live

type Figure = Callable[[str, str, float | str], None]


@pytest.fixture(scope="module")
def pair() -> Iterator[Cluster]:
    with pair_with_witness() as (cluster, witness):
        cluster.third = witness  # type: ignore[attr-defined]
        cluster.lab.comes_back = True
        yield cluster


def quorate(cluster: Cluster) -> list[Machine]:
    """Return the machines whose node has quorum, by its own word."""
    found = []
    for machine in cluster.lab.machines:
        ran = cluster.pcsx("quorum status --json", machine, check=False) if machine.is_on else None
        if ran is not None and ran.status == 0 and json.loads(ran.out)["data"]["quorate"]:
            found.append(machine)
    return found


def whole(cluster: Cluster) -> None:
    cluster.wait_online(2, 90)
    until(
        lambda: sum(m.holds(SERVICE) for m in cluster.lab.machines) == 1, 60, "one has the address"
    )
    cluster.settle()


def test_of_two_that_both_reach_the_witness_just_one_goes_on(pair: Cluster, figure: Figure):
    whole(pair)
    one, other = pair.lab.machines
    probe = pair.lab.probe(SERVICE)
    cut = pair.lab.partition((one,), (other,))
    until(lambda: bool(pair.lab.power_log), 30, "the loser is fenced")
    time.sleep(3)
    assert len(quorate(pair)) == 1
    pair.lab.partition()
    whole(pair)
    seen = probe.stop()
    figure("2 nodes and a witness", "partition of the pair: address away", seen.outage_s(cut))
    assert seen.doubled == [] and seen.two_at_once() == []


def test_the_side_that_reaches_the_witness_goes_on_and_the_other_is_fenced(pair: Cluster):
    whole(pair)
    holder = pair.holder()
    (other,) = [machine for machine in pair.lab.machines if machine is not holder]
    pair.lab.power_log.clear()
    probe = pair.lab.probe(SERVICE)
    third = pair.third  # type: ignore[attr-defined]
    pair.lab.partition((holder,), (other, third))
    until(lambda: other.holds(SERVICE), 40, "the side with the witness has the address")
    assert quorate(pair) == [other]
    pair.lab.partition()
    whole(pair)
    seen = probe.stop()
    assert [line for line in pair.lab.power_log if holder.name in str(line)]
    assert seen.doubled == [] and seen.two_at_once() == []


def test_restart_of_the_witness_is_refused_while_a_lost_node_is_still_connected(pair: Cluster):
    whole(pair)
    third = pair.third  # type: ignore[attr-defined]
    can_restart = witness_command(third, "can-restart")
    until(lambda: third.run(can_restart, check=False).status == 0, 30, "both nodes are connected")
    lost, survivor = pair.lab.machines
    pair.lab.partition((lost,), (survivor, third))
    assert third.run(can_restart, check=False).status == 1
    assert lost.address in third.run("ss -Htn state established sport = 5451").out
    pair.lab.partition()
    whole(pair)
    until(lambda: third.run(can_restart, check=False).status == 0, 30, "the node is back")
