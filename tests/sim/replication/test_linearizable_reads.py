"""A fresh read has all that was acknowledged anywhere before it was asked for, or is refused."""

from dataclasses import replace
from typing import Any

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import property_of
from pcsx.protocol import GetCib, WaitIdle
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Call, Cluster, set_property
from tests.sim.faults import Faults

FRESH = GetCib(bare=True, fresh=True)


def standing() -> Cluster:
    cluster = Cluster(3, 3, faults=Faults(delay_ms=(0, 80)), resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    return cluster


def value_in(call: Call, name: str) -> str | None:
    answer: Any = call.ok
    assert answer is not None, call.replies
    return property_of(Cib.from_bytes(answer["cib"].encode()), name)


def test_write_acknowledged_by_one_node_is_read_on_another():
    cluster = standing()
    for number in range(12):
        by = 1 + number % 3
        at = 1 + (number + 1) % 3
        wrote = cluster.commit(by, lambda tree, n=number: set_property(tree, "n", f"{n}"))
        cluster.until(lambda wrote=wrote: wrote.done, 10_000, 1)
        read = cluster.ask(at, FRESH)
        cluster.until(lambda read=read: read.done, 10_000, 1)
        assert wrote.ok is None or value_in(read, "n") == str(number)
        cluster.run(500)


def test_without_quorum_a_fresh_read_is_refused_and_any_other_answered():
    cluster = standing()
    leader = cluster.machines[1].node.member.cluster_state.leader  # type: ignore[union-attr]
    cluster.partition((leader,), tuple(id for id in cluster.machines if id != leader))
    early = cluster.ask(leader, FRESH)
    made_ms = cluster.now_ms
    cluster.until(lambda: early.done, 30_000)
    assert cluster.now_ms - made_ms < 15_000
    cluster.run(10_000)
    for asked, is_ok in ((FRESH, False), (GetCib(bare=True), True)):
        call = cluster.ask(leader, asked)
        cluster.until(lambda call=call: call.done, 10_000)
        assert (call.ok is not None) is is_ok, call.replies


def test_who_hears_the_leader_and_sees_no_quorum_yet_has_it_asked_all_the_same():
    cluster = standing()
    leader = cluster.machines[1].node.member.cluster_state.leader  # type: ignore[union-attr]
    one, other = (id for id in cluster.machines if id != leader)
    for id, first in ((one, other), (other, one)):
        cluster_state = cluster.machines[id].node.member.cluster_state  # type: ignore[union-attr]
        cluster_state.quorum = replace(
            cluster_state.quorum, quorate=False
        )  # as in the moment after it came
        cluster_state.committed[first] = (
            cluster_state.ledger.index + 1
        )  # who would schedule without quorum
        call = cluster.ask(id, WaitIdle(20_000))
        cluster.until(lambda call=call: call.done, 30_000)
        assert call.ok is not None, call.replies
