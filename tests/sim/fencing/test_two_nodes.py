"""The survivor of two nodes continues only with proof, whichever node fences and however late."""

import pytest

from pcsx.cib.state.sbd_report import ATTRIBUTE, ReaderReport
from pcsx.daemon import events
from pcsx.daemon.fencing.pair import total_priority
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.protocol import Fence, Tool
from tests.daemon.executor.running_support import records
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults


def pair(seed: int = 1, **more: object) -> Cluster:
    cluster = Cluster(seed, 2, resources=RESOURCES, **more)  # type: ignore[arg-type]
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    return cluster


def active_on(cluster: Cluster, resource: str) -> int:
    (where,) = cluster.active(resource)
    return int(where[1:])


@pytest.mark.parametrize("lost", [1, 2])
def test_the_survivor_fences_the_lost_one_and_takes_its_resources_over(lost: int):
    cluster = pair()
    cluster.power_off(lost)
    cluster.until(lambda: all(cluster.active(r) == [f"n{3 - lost}"] for r in EXCLUSIVE), 20_000)
    assert [name for _, name, _ in cluster.judge.fencings] == [f"n{lost}"]


def test_the_lost_one_comes_back_as_a_voter():
    cluster = pair()
    cluster.power_off(2)
    cluster.until(cluster.at_rest, 30_000)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 30_000)
    for machine in cluster.members():
        assert [node.votes for node in machine.node.member.cluster_state.config.nodes] == [1, 1]


def test_a_cut_kills_one_of_the_two_at_most_and_the_other_goes_on():
    cluster = pair()
    cluster.partition((1,), (2,))
    cluster.run(4500)
    assert len(cluster.judge.fencings) == 1
    cluster.partition()
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 60_000)
    assert len(cluster.judge.fencings) == 1


@pytest.mark.parametrize("target", [1, 2])
def test_a_live_node_is_fenced_once_by_an_agent_that_waits_as_sbd_does(target: int):
    cluster = pair(faults=Faults(fence_lingers_ms=5000))
    cluster.ask(3 - target, Fence(f"n{target}", "off", 60_000))
    cluster.run(7000)
    assert [each[1:] for each in cluster.judge.fencings] == [(f"n{target}", "off")]
    assert all(cluster.active(r) == [f"n{3 - target}"] for r in EXCLUSIVE)


def test_fencing_on_request_has_time_for_a_long_msgwait():
    cluster = pair(faults=Faults(fence_ms=(1000, 1000)))
    report = str(ReaderReport(180, ("a1",)))
    cluster.ask(2, Tool("attrd_updater", ("-n", ATTRIBUTE, "-U", report)))
    cluster.run(300)
    cluster.ask(1, Fence("n2"))
    cluster.run(300)
    assert cluster.machines[1].node.member.ledger.open_case(2).limit_ms > 180_000


def test_both_shoot_and_both_come_back():
    cluster = pair(faults=Faults(fence_late_ms=(20_000, 20_000)))
    cluster.partition((1,), (2,))
    cluster.until(lambda: len(cluster.judge.fencings) == 2, 45_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {"n1", "n2"}
    cluster.partition()
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 120_000)


METADATA = b"""<resource-agent name="fence_pcsx_demo"><shortdesc>Power</shortdesc>
<parameters><parameter name="plug"><content type="string"/></parameter></parameters>
<actions><action name="on"/><action name="off"/><action name="reboot"/>
<action name="status"/><action name="list"/></actions></resource-agent>"""


def left_off() -> tuple[Cluster, int]:
    """Return a pair without power, and the node that had switched the other one off."""
    cluster = Cluster(1, 2, resources=RESOURCES)
    for machine in cluster.machines.values():
        machine.fence_metadata = METADATA
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    cluster.partition((1,), (2,))
    cluster.until(lambda: len(cluster.members()) == 1, 12_000, step_ms=1)  # *off*, and no *on* yet
    (survivor,) = cluster.members()
    survivor.pending.clear()  # its decision to go on alone does not reach the disk
    cluster.power_off(survivor.id)
    cluster.partition()
    cluster.run(10_000)
    assert not cluster.members()
    return cluster, survivor.id


def test_a_node_left_off_by_one_that_lost_its_own_power_is_switched_on_again():
    cluster, survivor = left_off()
    cluster.boot(survivor)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 60_000)
    assert [action for _, _, action in cluster.judge.fencings] == ["off", "on"]


def test_a_node_that_was_switched_on_and_does_not_return_may_be_switched_off_for_repair():
    cluster, survivor = left_off()
    other = cluster.machines[3 - survivor]
    other.disk.failing = "boot"
    cluster.boot(survivor)
    cluster.until(lambda: other.powered, 60_000)
    cluster.power_off(other.id)
    cluster.run(330_000)
    assert not other.powered


def test_a_node_that_is_off_for_repair_stays_off():
    cluster = Cluster(1, 2, resources=RESOURCES)
    for machine in cluster.machines.values():
        machine.fence_metadata = METADATA
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    cluster.power_off(2)
    cluster.until(lambda: len(cluster.judge.fencings) == 2 and cluster.at_rest(), 30_000)
    cluster.machines[2].disk.failing = "boot"
    cluster.run(5000)
    cluster.power_off(2)
    before = len(cluster.judge.fencings)
    cluster.power_off(1)
    cluster.boot(1)
    cluster.run(60_000)
    assert cluster.at_rest() and len(cluster.judge.fencings) == before


def test_fencing_that_acts_after_the_heal_harms_nothing():
    cluster = pair(faults=Faults(fence_late_ms=(6000, 6000)))
    cluster.partition((1,), (2,))
    cluster.run(5000)
    cluster.partition()
    cluster.until(cluster.at_rest, 4000)
    assert not cluster.judge.fencings
    cluster.until(lambda: bool(cluster.judge.fencings), 20_000)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 120_000)


def test_one_that_started_alone_starts_nothing_and_fences_nobody():
    cluster = pair()
    for id in (1, 2):
        cluster.power_off(id)
    cluster.boot(1)
    cluster.run(60_000)
    assert not cluster.judge.fencings
    assert not cluster.machines[1].services


def test_a_pair_without_a_fence_device_holds_and_never_takes_over():
    cluster = pair(properties=(("stonith-enabled", "false"),))
    where = active_on(cluster, "vip")
    cluster.partition((1,), (2,))
    cluster.run(120_000)
    assert cluster.active("vip") == [f"n{where}"]
    assert not cluster.judge.fencings


@pytest.mark.parametrize("leaver", [1, 2])
def test_one_that_leaves_in_good_order_takes_its_vote_along_and_gets_it_back(leaver: int):
    cluster = pair()
    machine = cluster.machines[leaver]
    cluster._step_node(machine, events.Terminate())
    cluster.until(lambda: machine.quits == [0] and cluster.at_rest(), 30_000)
    assert all(cluster.active(r) == [f"n{3 - leaver}"] for r in EXCLUSIVE)
    cluster.boot(leaver)
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 30_000)
    for machine in cluster.members():
        config = machine.node.member.cluster_state.config
        assert [node.votes for node in config.nodes] == [1, 1] and not config.options
    assert not cluster.judge.fencings


def test_both_may_be_stopped_at_once():
    cluster = pair()
    for machine in cluster.machines.values():
        cluster._step_node(machine, events.Terminate())
    cluster.until(lambda: all(m.quits == [0] for m in cluster.machines.values()), 60_000)
    cluster.boot()
    cluster.until(lambda: len(cluster.members()) == 2 and cluster.at_rest(), 60_000)
    assert not cluster.judge.fencings


def test_a_lone_one_that_may_not_fence_rests():
    cluster = pair(properties=(("stonith-enabled", "false"),))
    cluster.kill(2)
    cluster.run(10_000)
    node = cluster.machines[1].node
    assert node is not None
    began = cluster.now_ms
    while cluster.now_ms < began + 2_000:
        due = node.deadline_ms
        assert due is None or due > cluster.now_ms, "a deadline in the past is a turn without end"
        cluster.run(50)


@pytest.mark.parametrize("important", ["db", "vip", ""])
def test_who_runs_what_matters_more_shoots_first(important: str):
    head = f'<primitive id="{important}" class="ocf" provider="pcsx" type="dummy">'
    pairs = '<nvpair id="m-p" name="priority" value="10"/>'
    matters = f'<meta_attributes id="m">{pairs}</meta_attributes>'
    assert not important or head in RESOURCES
    cluster = Cluster(
        1,
        2,
        resources=RESOURCES.replace(head, head + matters),
        properties=(("priority-fencing-delay", "4s"),),
        constraints=f'<rsc_location id="l" rsc="{important or "db"}" node="n2" score="100"/>',
    )
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    assert active_on(cluster, important or "db") == 2
    cluster.partition((1,), (2,))
    cluster.until(lambda: bool(cluster.judge.fencings), 20_000)
    cluster.run(8000)
    # Where nothing matters more, the one that led (the first) goes on.
    assert [name for _, name, _ in cluster.judge.fencings] == ["n1" if important else "n2"]


def test_what_is_promoted_counts_one_more_where_it_counts_at_all():
    def weight(*history: str, **priorities: int) -> int:
        return total_priority(NodeHistory(tuple(records(*history))), priorities)

    assert weight("start 0", r=5) == 5
    assert weight("start 0", "promote 0", r=5) == 6
    assert weight("start 0", "promote 0", "stop 0", r=5) == 0
    assert weight("start 0", "promote 0", other=5) == 0
