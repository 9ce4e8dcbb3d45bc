from dataclasses import replace
from itertools import product

from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.pe.actions.fencing import can_fence, fence_action, request
from pcsx.pe.flags import OPTIONAL

from ..assign.build import add_primitive, node_of
from ..assign.build import cluster as working_set
from ..small import Decision, cluster, decided, primitive, started


def fencing_cluster(names: str):  # type: ignore[no-untyped-def]
    work = working_set(names)
    work.options = replace(work.options, fencing_enabled=True)
    work.has_fencing_hardware = True
    return work


def test_the_first_reason_is_kept() -> None:
    work = fencing_cluster("a")
    request(work, work.nodes[0], "one")
    request(work, work.nodes[0], "two")
    assert work.node_actions["stonith-a-reboot"].reason == "one"
    assert work.nodes[0].unclean


def test_a_request_is_no_order_yet() -> None:
    work = fencing_cluster("a")
    request(work, work.nodes[0], "one")
    assert work.node_actions["stonith-a-reboot"].flags & OPTIONAL
    assert not fence_action(work, work.nodes[0], required=True).flags & OPTIONAL


def test_without_quorum_only_members_can_be_fenced() -> None:
    work = fencing_cluster("a b")
    work.quorate = False
    work.nodes[1].online = False
    assert [can_fence(work, node) for node in work.nodes] == [True, False]


def test_without_a_device_nobody_can_be_fenced() -> None:
    work = fencing_cluster("a")
    work.has_fencing_hardware = False
    assert not can_fence(work, work.nodes[0])


def test_nothing_is_recovered_from_a_node_that_is_not_fenced() -> None:
    cib = cluster(
        primitive("x"), nodes="a b c", lost="c", histories={"c": started("x")}, fencing=True
    )
    decision = Decision(cib)
    assert "fence c" in decision.before("start x b")
    assert "stop x c" not in decision.real, "the fencing implies the stop"


def test_the_dc_is_fenced_last() -> None:
    cib = cluster(
        primitive("x"), nodes="a b c d e", lost="a b", histories={"a": started("x")}, fencing=True
    )
    assert Decision(cib).before("fence a") == ["fence b"]


def test_a_node_that_leaves_in_order_is_shut_down_after_its_last_stop() -> None:
    cib = cluster(
        primitive("x"),
        histories={"b": started("x")},
        attributes={"b": "shutdown=1"},
    )
    decision = Decision(cib)
    assert decision.real == ["do_shutdown b", "start x a", "stop x b"]
    assert decision.before("do_shutdown b") == ["stop x b"]


def test_where_nothing_is_managed_nobody_is_fenced() -> None:
    cib = cluster(
        primitive("x", meta="is-managed=false"),
        lost="b",
        histories={"b": started("x")},
        fencing=True,
        options="maintenance-mode=true",
    )
    assert decided(cib) == []


def add_connection(work, node, *, hosts: str = "", container: str = ""):
    """Make *node* a remote node that *hosts* may connect to, or a guest in *container* on them."""
    node.is_pcmk_remote = True
    node.connection = add_primitive(work, f"{node.name}-connection")
    node.connection.allowed = {node_of(work, name): 0 for name in hosts.split()}
    if container:
        node.connection.launcher = add_primitive(work, container, active=hosts)
    return node.connection


def test_lost_node_is_fenced_only_with_a_device_and_with_quorum_or_the_policy_ignore() -> None:
    for is_enabled, has_device, is_quorate, policy in product(*[(False, True)] * 3, QuorumPolicy):
        work = working_set("a")
        work.options = replace(work.options, fencing_enabled=is_enabled, no_quorum_policy=policy)
        work.has_fencing_hardware = has_device
        work.quorate = is_quorate
        work.nodes[0].online = False
        may_act = is_quorate or policy is QuorumPolicy.IGNORE
        assert can_fence(work, work.nodes[0]) == (is_enabled and has_device and may_act)


def test_without_quorum_a_remote_node_is_fenced_only_if_no_lost_node_may_connect_to_it() -> None:
    for hosts, is_allowed in product(("a", "a lost"), (False, True)):
        work = fencing_cluster("a lost remote")
        work.options = replace(work.options, fence_remote_without_quorum=is_allowed)
        work.quorate = node_of(work, "lost").online = False
        add_connection(work, remote := node_of(work, "remote"), hosts=hosts)
        assert can_fence(work, remote) == (is_allowed or hosts == "a")
        remote.connection = None
        assert can_fence(work, remote)


def test_guest_can_be_fenced_unless_it_may_run_on_a_lost_host_that_cannot() -> None:
    for hosts, has_device in product(("a", "a lost"), (False, True)):
        work = fencing_cluster("a lost guest")
        work.has_fencing_hardware = has_device
        node_of(work, "lost").online = False
        add_connection(work, guest := node_of(work, "guest"), hosts=hosts, container="vm")
        assert can_fence(work, guest) == (has_device or hosts == "a")


def test_guest_is_fenced_by_stopping_its_container_if_that_is_managed_and_has_not_failed() -> None:
    for is_managed, has_failed in product((False, True), repeat=2):
        work = fencing_cluster("a guest")
        guest = node_of(work, "guest")
        vm = add_connection(work, guest, hosts="a", container="vm").launcher
        vm.managed = is_managed
        vm.failed = has_failed
        request(work, guest, "one")
        assert guest.to_be_reset == vm.must_stop == (is_managed and not has_failed)
        assert vm.failed == (is_managed or has_failed) and not work.node_actions


def test_remote_node_is_fenced_unless_it_is_a_guest_that_was_deleted() -> None:
    for is_removed, container, is_managed in product((False, True), ("", "vm"), (False, True)):
        work = fencing_cluster("remote")
        connection = add_connection(work, remote := work.nodes[0])
        connection.removed = is_removed
        connection.managed = is_managed
        connection.meta["container"] = container
        request(work, remote, "one")
        was_guest = is_removed and bool(container)
        assert connection.failed == connection.must_stop == was_guest
        assert remote.unclean == bool(work.node_actions) == (not was_guest)
        assert remote.to_be_reset == (is_managed and not was_guest)


def test_priority_delay_applies_only_if_the_first_request_asks_for_it() -> None:
    work = fencing_cluster("a b")
    a, b = work.nodes
    request(work, a, "one")
    request(work, a, "two", delayed=True)
    request(work, b, "one", delayed=True)
    assert (a.fence_delayed, b.fence_delayed) == (False, True)


def test_explanation_is_the_first_one_for_the_reason_that_was_kept() -> None:
    work = fencing_cluster("remote")
    work.nodes[0].is_pcmk_remote = True
    for reason, explanation in (("b", ""), ("a", "1"), ("c", "2"), ("b", "3"), ("b", "4")):
        request(work, work.nodes[0], reason, explanation=explanation)
    action = fence_action(work, work.nodes[0])
    assert (action.reason, action.explanation) == ("b", "3")


def test_fencing_stays_optional_while_the_node_cannot_be_fenced() -> None:
    work = fencing_cluster("a")
    work.has_fencing_hardware = False
    action = fence_action(work, work.nodes[0], "off", required=True)
    flags = action.flags
    assert flags & OPTIONAL and action.meta["stonith_action"] == "off"
    work.has_fencing_hardware = True
    assert fence_action(work, work.nodes[0], "off", required=True).flags == flags & ~OPTIONAL
