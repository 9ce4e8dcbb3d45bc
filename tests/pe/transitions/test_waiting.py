"""What a transition leaves out while earlier operations are still running."""

import pytest
from lxml import etree

from pcsx.cib.resources.removals import removal_of
from pcsx.pe.incremental.replan import Replanner
from pcsx.pe.schedule import schedule
from pcsx.pe.simulation.whatif import with_removal
from pcsx.pe.transition import FENCING
from tests.pe.small import (
    NOON,
    clone,
    cluster,
    group,
    history,
    operation,
    order,
    primitive,
    started,
    stopped,
    word,
)

TWO = primitive("a") + primitive("b")


REMOTE = '<primitive id="r" class="ocf" provider="pacemaker" type="remote"/>'
CONNECTED = history("r", operation("r", "start", 2), agent="ocf pacemaker remote")


def prefer(resource: str, node: str) -> str:
    return f'<rsc_location id="l-{resource}" rsc="{resource}" node="{node}" score="INFINITY"/>'


def with_remote(runs: str, *locations: str):
    """Return a cluster whose node `a` is connected to the remote node `r`, where *runs* runs."""
    cib = cluster(REMOTE + TWO, histories={"a": CONNECTED}, constraints="".join(locations))

    def connect(tree: etree._Element) -> None:
        lrm = f'<lrm id="r"><lrm_resources>{started(runs)}</lrm_resources></lrm>'
        state = f'<node_state remote_node="true" id="r" uname="r">{lrm}</node_state>'
        tree.find("status").append(etree.fromstring(state))

    return cib.edited(connect)


def done(cib, *busy):
    return sorted(word(action) for action in schedule(cib, NOON, busy).actions if action.node)


def test_only_unrelated_resources_go_on():
    cib = cluster(TWO + primitive("c"), constraints=order("a", "b"))
    assert done(cib, ("a", "b")) == ["start c a"]
    assert done(cib, ("c", "a")) == ["start a a", "start b b"]


def test_resources_that_keep_apart_wait_for_each_other():
    apart = '<rsc_colocation id="k" rsc="b" with-rsc="a" score="-INFINITY"/>'
    assert done(cluster(TWO, constraints=apart), ("a", "a")) == []


def with_follower(influence="false", score="INFINITY", symmetrical="false"):
    """Return a cluster in which `a` has to move, and `b` after it."""
    tie = f'<rsc_colocation id="k" rsc="b" with-rsc="a" score="{score}" influence="{influence}"/>'
    after = order("a", "b", kind="Optional", symmetrical=symmetrical)
    histories = {"a": started("a") + started("b"), "b": stopped("a") + stopped("b")}
    return cluster(TWO, constraints=tie + after + prefer("a", "b"), histories=histories)


def test_follower_waits_for_its_service_but_delays_no_move():
    assert done(with_follower(), ("b", "a")) == ["start a b", "stop a a"]
    assert done(with_follower(), ("a", "a")) == []


@pytest.mark.parametrize(
    "link", [{"influence": "true"}, {"score": "-INFINITY"}, {"symmetrical": "true"}]
)
def test_service_waits_for_a_resource_that_can_affect_it(link):
    assert done(with_follower(**link), ("b", "a")) == []


def test_members_and_instances_wait_together():
    cib = cluster(group("g", TWO) + clone("k", primitive("c")) + primitive("d"))
    assert done(cib, ("b", "a"), ("c", "b")) == ["start d b"]


def sized(id: str) -> str:
    cpu = f'<utilization id="{id}-u"><nvpair id="{id}-cpu" name="cpu" value="0"/></utilization>'
    return f'<primitive id="{id}" class="ocf" provider="pcsx" type="dummy">{cpu}</primitive>'


def test_only_starts_that_need_capacity_wait_for_a_resource_that_has_to_free_it():
    locations = prefer("a", "b") + prefer("b", "a") + prefer("c", "a") + prefer("d", "b")
    resources = sized("a") + sized("b") + primitive("c") + sized("d")
    options = "placement-strategy=utilization"
    leaving = cluster(
        resources, constraints=locations, options=options, histories={"a": started("a")}
    )
    assert done(leaving, ("a", "a")) == ["start c a", "start d b"]
    # Its start has been ordered, and is not in the history yet.
    starting = cluster(resources, constraints=locations, options=options)
    assert done(starting, ("a", "a")) == ["start c a", "start d b"]
    assert done(starting, ("a", "b")) == ["start b a", "start c a", "start d b"]


def test_unrelated_resource_leaves_a_node_that_shuts_down():
    both = {"a": started("a") + started("b")}
    cib = cluster(TWO, histories=both, attributes={"a": "shutdown=1"})
    assert done(cib, ("a", "a")) == ["start b b", "stop b a"]


def test_unrelated_resource_is_recovered_in_the_transition_that_fences():
    lost = cluster(TWO, histories={"b": started("b")}, fencing=True, lost="b")
    assert {"fence b", "start b a"} <= set(done(lost, ("a", "a")))
    assert done(lost, (FENCING, "b")) == []


def test_node_that_is_being_fenced_gets_no_work():
    cib = cluster(TWO, constraints=prefer("a", "a") + prefer("b", "b"))
    assert done(cib, (FENCING, "b")) == ["start a a"]


def test_a_node_stays_until_its_operations_have_ended():
    leaves = {"a": "shutdown=1"}
    cib = cluster(TWO, histories={"b": started("b")}, attributes=leaves)
    assert "do_shutdown a" in done(cib)
    assert "do_shutdown a" not in done(cib, ("a", "a"))
    assert "do_shutdown a" in done(cib, ("a", "b"))


def test_a_living_node_is_not_fenced_while_a_resource_moves():
    failed = history("a", operation("a", "stop", 3, rc=1))
    cib = cluster(TWO, histories={"a": started("b") + failed}, fencing=True)
    assert "fence a" in done(cib)
    assert "fence a" in done(cib, ("c", "a"))
    assert "fence a" not in done(cib, ("c", "a"), ("c", "b"), ("", "a"), ("", "b"))


def test_a_lost_node_is_fenced_whatever_waits():
    lost = cluster(TWO, histories={"b": started("b")}, fencing=True, lost="b")
    assert "fence b" in done(lost)
    assert "fence b" in done(lost, ("b", "a"), ("b", "b"), ("", "a"), ("", "b"))


def test_removed_resource_holds_nothing_up():
    assert done(cluster(TWO), ("gone", "a")) == done(cluster(TWO))


def test_new_name_waits_for_a_start_that_the_history_does_not_show():
    other = {"histories": {"b": stopped("other")}, "constraints": prefer("other", "b")}
    before = cluster(primitive("old") + primitive("other"), **other)
    after = cluster(primitive("new") + primitive("other"), **other)
    cib = with_removal(after, removal_of(before, after))
    assert done(cib) == ["start new a", "start other b"]
    assert done(cib, ("old", "a")) == ["start other b"]


def test_the_next_plan_after_one_with_busy_resources_is_whole():
    cib = cluster(TWO)
    replanner = Replanner()
    replanner.plan(cib, NOON, changed=None)
    assert replanner.plan(cib, NOON, changed=frozenset(), busy=(("a", "a"),)) == schedule(
        cib, NOON, (("a", "a"),)
    )
    assert replanner.plan(cib, NOON, changed=frozenset()) == schedule(cib, NOON)


def test_plan_around_a_busy_resource_is_incremental():
    ids = "abcdef"
    busy = (("a", "a"),)
    replanner = Replanner()
    running = {"a": "".join(map(started, ids[1:4])), "b": "".join(map(started, ids[4:]))}
    locations = "".join(prefer(id, "a" if id < "e" else "b") for id in ids)
    cib = cluster("".join(map(primitive, ids)), histories=running, constraints=locations)
    replanner.plan(cib, NOON, changed=None, busy=busy)
    for waits_for in (busy, ()):
        expected = schedule(cib, NOON, waits_for)
        assert replanner.plan(cib, NOON, changed=frozenset(), busy=waits_for) == expected
        assert replanner.was_incremental
    assert expected.actions


def test_only_the_connection_waits_for_an_operation_on_a_remote_node():
    cib = with_remote("a", prefer("a", "r"), prefer("b", "b"), prefer("r", "b"))
    assert done(cib) == ["migrate_from r b", "migrate_to r a", "start b b", "stop r a"]
    assert done(cib, ("a", "r")) == ["start b b"]


def test_a_remote_node_whose_connection_stays_is_used_meanwhile():
    cib = with_remote("a", prefer("a", "r"), prefer("b", "r"))
    assert done(cib, ("a", "r")) == ["start b r"]
