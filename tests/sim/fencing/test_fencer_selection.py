"""Exactly one member executes a fencing, also when a member lost with the target returns."""

from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.machine import Machine
from tests.sim.switch import is_of_switch

POWER = """
<primitive id="power" class="stonith" type="fence_pcsx_demo">
  <instance_attributes id="power-i">
    <nvpair id="power-h" name="pcmk_host_list" value="n1 n2 n3 n4 n5"/>
  </instance_attributes>
</primitive>
"""


def fencers_of(cluster: Cluster, target: Machine) -> list[int]:
    """Return the machines on which an agent is at work to cut *target* off."""
    return [
        machine.id
        for machine in cluster.members()
        for child in machine.children.values()
        if is_of_switch(child)
        and cluster.switch.is_switching(child)
        and cluster.switch.target_of(child) is target
    ]


def with_slow_fencing(seed: int, constraints: str = "") -> tuple[Cluster, Machine]:
    """Return five nodes of which one is lost and being fenced, which takes long."""
    faults = Faults(fence_ms=(20_000, 20_000))
    cluster = Cluster(seed, 5, faults=faults, resources=POWER, constraints=constraints)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    lost = cluster.machines[5]
    cluster.power_off(5)
    cluster.until(lambda: bool(fencers_of(cluster, lost)), 20_000)
    return cluster, lost


def test_an_executor_that_is_back_leaves_the_case_to_the_one_that_has_it_now():
    cluster, lost = with_slow_fencing(1)
    (first,) = fencers_of(cluster, lost)
    others = tuple(id for id in (1, 2, 3, 4) if id != first)
    cluster.partition((first,), (*others, 5))
    cluster.until(lambda: len(fencers_of(cluster, lost)) == 2, 10_000)
    cluster.partition()
    met = f"n{first} ring view"
    seen = len(cluster.trace)
    cluster.until(lambda: any(met in line for line in cluster.trace[seen:]), 10_000)
    cluster.run(200)
    (second,) = fencers_of(cluster, lost)
    assert second != first
    cluster.until(lambda: bool(cluster.judge.fencings), 30_000)
    cluster.faults.fence_ms = (20, 200)
    cluster.until(cluster.at_rest, 60_000)
    assert [name for _, name, _ in cluster.judge.fencings].count("n5") == 1


def test_one_that_is_back_goes_on_where_the_other_has_gone():
    cluster, lost = with_slow_fencing(2)
    (first,) = fencers_of(cluster, lost)
    others = tuple(id for id in (1, 2, 3, 4) if id != first)
    cluster.partition((first,), (*others, 5))
    cluster.until(lambda: len(fencers_of(cluster, lost)) == 2, 10_000)
    (second,) = (id for id in fencers_of(cluster, lost) if id != first)
    cluster.faults.fence_ms = (20, 200)
    cluster.power_off(second)
    cluster.partition()
    cluster.until(lambda: "n5" in [name for _, name, _ in cluster.judge.fencings], 40_000)
    cluster.until(cluster.at_rest, 60_000)


def test_an_executor_that_died_and_was_back_before_the_view_changed_is_followed_at_once():
    barred = '<rsc_location id="not-1" rsc="power" node="n1" score="-INFINITY"/>'
    cluster, lost = with_slow_fencing(1, barred)
    (first,) = fencers_of(cluster, lost)
    (dc,) = {m.node.member.cluster_state.dc for m in cluster.members() if m.node and m.node.member}
    assert first != dc, "else another is in charge, and looks at all cases anew"
    cluster.kill(first)
    cluster.run(900)
    cluster.boot(first)
    # The limit of the case would be over after a minute and more.
    cluster.until(lambda: bool(fencers_of(cluster, lost)), 6000)
    cluster.until(lambda: "n5" in [name for _, name, _ in cluster.judge.fencings], 40_000)
