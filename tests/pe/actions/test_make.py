from dataclasses import replace

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.actions.base import matching_actions, new_link
from pcsx.pe.actions.make import ensure_action
from pcsx.pe.flags import FIRST_BLOCKS_THEN, FIRST_IMPLIES_THEN, OPTIONAL, ORDERED, RUNNABLE
from pcsx.pe.model import Requires, Role

from ..assign.build import add_primitive, cluster


def test_asking_twice_gives_the_same_action() -> None:
    work = cluster("a b")
    rsc = add_primitive(work, "x")
    first = ensure_action(work, rsc, "stop", work.nodes[0], required=False)
    assert ensure_action(work, rsc, "stop", work.nodes[0], required=True) is first
    assert ensure_action(work, rsc, "stop", work.nodes[1], required=True) is not first
    assert [action.id for action in work.actions] == [1, 2]


def test_required_action_stays_required() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    stop = ensure_action(work, rsc, "stop", work.nodes[0], required=True)
    ensure_action(work, rsc, "stop", work.nodes[0], required=False)
    assert not stop.flags & OPTIONAL


def test_an_action_without_a_node_takes_the_first_that_is_asked_for_and_can_run_then() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    start = ensure_action(work, rsc, "start", None, required=True)
    assert not start.flags & RUNNABLE
    assert ensure_action(work, rsc, "start", work.nodes[0], required=False) is start
    assert start.node is work.nodes[0] and start.flags & RUNNABLE


def test_one_off_actions_of_unmanaged_resources_are_optional_and_monitors_are_not() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    rsc.managed = False
    assert ensure_action(work, rsc, "stop", work.nodes[0], required=True).flags & OPTIONAL
    monitor = ensure_action(work, rsc, "monitor", work.nodes[0], required=True, interval_ms=10_000)
    assert not monitor.flags & OPTIONAL


def test_a_stop_on_a_lost_node_asks_for_its_fencing() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    work.nodes[0].online = False
    stop = ensure_action(work, rsc, "stop", work.nodes[0], required=True)
    assert not stop.flags & RUNNABLE
    assert work.nodes[0].unclean
    assert work.node_actions["stonith-a-reboot"].reason == "stop is unrunnable"


def test_without_quorum_what_needs_none_can_run_and_what_needs_it_cannot() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    rsc.requires = Requires.QUORUM
    work.quorate = False
    start = ensure_action(work, rsc, "start", work.nodes[0], required=True)
    assert (start.flags & RUNNABLE, start.reason) == (0, "no quorum")
    assert ensure_action(work, rsc, "stop", work.nodes[0], required=True).flags & RUNNABLE


def test_a_frozen_partition_starts_nothing_new() -> None:
    work = cluster("a")
    work.quorate = False
    work.options = replace(work.options, no_quorum_policy=QuorumPolicy.FREEZE)
    new = add_primitive(work, "new")
    old = add_primitive(work, "old", active="a")
    for rsc in (new, old):
        rsc.requires = Requires.QUORUM
        rsc.next_role = Role.STARTED
    start = ensure_action(work, new, "start", work.nodes[0], required=True)
    assert (start.flags & RUNNABLE, start.reason) == (0, "quorum freeze")
    assert ensure_action(work, old, "start", work.nodes[0], required=True).flags & RUNNABLE


def test_the_policy_demote_lowers_what_is_promoted_and_stops_the_rest() -> None:
    work = cluster("a")
    work.quorate = False
    work.options = replace(work.options, no_quorum_policy=QuorumPolicy.DEMOTE)
    rsc = add_primitive(work, "x", active="a")
    rsc.requires = Requires.QUORUM
    rsc.role = Role.PROMOTED
    rsc.next_role = Role.PROMOTED
    assert ensure_action(work, rsc, "start", work.nodes[0], required=False).flags & RUNNABLE
    assert rsc.next_role == Role.UNPROMOTED
    plain = add_primitive(work, "y")
    plain.requires = Requires.QUORUM
    assert not ensure_action(work, plain, "start", work.nodes[0], required=True).flags & RUNNABLE


def test_two_actions_are_linked_again_only_by_kinds_that_are_all_new() -> None:
    work = cluster("a")
    rsc = add_primitive(work, "x")
    stop = ensure_action(work, rsc, "stop", work.nodes[0], required=True)
    start = ensure_action(work, rsc, "start", work.nodes[0], required=True)
    assert new_link(stop, start, ORDERED | FIRST_IMPLIES_THEN)
    assert not new_link(stop, start, ORDERED | FIRST_BLOCKS_THEN)
    assert new_link(stop, start, FIRST_BLOCKS_THEN)
    assert not new_link(stop, stop, ORDERED)
    assert not new_link(stop, start, 0)
    start.before[0].kind = 0
    assert not new_link(stop, start, ORDERED), "a dropped link still hides one like it"


def test_matches_come_oldest_first() -> None:
    work = cluster("a b")
    rsc = add_primitive(work, "x")
    stops = [ensure_action(work, rsc, "stop", node, required=True) for node in work.nodes]
    assert matching_actions(rsc, "x_stop_0") == stops
