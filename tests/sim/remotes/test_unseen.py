"""A remote node may still run services when all cluster nodes have restarted and forgotten them."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from lxml import etree

from pcsx.daemon.controller.admissions import Admissions
from pcsx.daemon.io.supervisor import EXIT_RESTART_AT_ONCE
from pcsx.protocol import ConfirmFence
from pcsx.ring.transport.frames import Boot, ReachReason
from tests.sim.faults import Faults
from tests.sim.remotes.hands_off_support import maintain
from tests.sim.remotes.migration_support import migrating_to_remote
from tests.sim.remotes.remotes_support import UNFENCED, boot_of, served
from tests.sim.remotes.unseen_support import lose_power, restart_cluster_nodes, set_role
from tests.sim.remotes.world import RemoteCluster, append_to
from tests.sim.reporting.recovery_status_support import state, texts
from tests.sim.resources.left_running_support import set_meta

PROMOTABLE = """<clone id="store">
  <meta_attributes id="store-meta"><nvpair id="store-p" name="promotable" value="true"/>
  </meta_attributes>
  <primitive id="copy" class="ocf" provider="pcsx" type="dummy"/>
</clone>"""
ROUTE = '<primitive id="route" class="ocf" provider="pcsx" type="dummy"/>'
ROUTE_NOT_ON_N4 = '<rsc_location id="route-on-n4" rsc="route" node="n4" score="-INFINITY"/>'
PROMOTE_ON = '<rsc_location id="lead-{0}" rsc="store" role="Promoted" node="{0}" score="{1}"/>'


def cut_off_and_not_fenced() -> RemoteCluster:
    made = served()
    made.faults = Faults(fence_fails=1)
    made.partition((1, 2, 3), (4,))
    restart_cluster_nodes(made)
    made.run(30_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings
    return made


def test_services_wait_until_the_fencing_of_an_unseen_node_succeeds() -> None:
    made = cut_off_and_not_fenced()
    assert "pcsx stonith confirm n4" in texts(state(made, 1))
    made.faults = Faults()
    made.until(lambda: made.active("db") not in ([], ["n4"]), 120_000)
    assert [name for _, name, _ in made.judge.fencings] == ["n4"]


def test_services_start_once_an_unseen_node_is_confirmed_to_be_off() -> None:
    made = cut_off_and_not_fenced()
    made.switch_off(made.machines[4])
    made.ask(1, ConfirmFence("n4"))
    made.until(lambda: bool(made.active("db")), 10_000)
    made.partition()
    made.switch_on(made.machines[4])
    made.until(lambda: made.active("db") == ["n4"], 30_000)


def test_an_unseen_node_that_responds_again_keeps_its_services() -> None:
    made = cut_off_and_not_fenced()
    made.partition()
    made.until(lambda: made.online("n4") and made.at_rest(), 60_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings


def test_the_target_of_a_migration_is_waited_for_like_any_unseen_node() -> None:
    made = migrating_to_remote(4000)
    made.faults = Faults(fence_fails=1)
    made.pause(4, 50_000)
    made.run(25_000)
    restart_cluster_nodes(made)
    made.run(40_000)
    assert made.online("n4") and made.active("db") == ["n4"]


def test_without_startup_fencing_nothing_waits_for_an_unseen_node() -> None:
    made = served(properties=(("startup-fencing", "false"),))
    made.faults = Faults(fence_fails=1)
    made.switch_off(made.machines[4])
    restart_cluster_nodes(made)
    made.until(lambda: bool(made.active("db")), 20_000)


def test_without_fencing_an_unseen_node_is_taken_over_after_the_usual_wait() -> None:
    made = served(properties=UNFENCED)
    made.partition((1, 2, 3), (4,))
    restart_cluster_nodes(made)
    made.until(lambda: made.active("db") not in ([], ["n4"]), 40_000)


@pytest.mark.parametrize("reason", ["left", "disabled", "cluster stopped"])
def test_nothing_waits_for_a_node_that_was_drained(reason: str) -> None:
    made = served()
    if reason == "left":
        made.terminate(4)
    elif reason == "disabled":
        set_role(made, "Stopped")
    else:
        made.delays_ms[4, "db", "stop"] = 1000  # the other nodes have nothing left to stop by then
        for id in (1, 2, 3):
            made.terminate(id)
    made.run(10_000)
    made.faults = Faults(fence_fails=1)
    lose_power(made)
    made.until(lambda: bool(made.active("db")), 30_000)


def test_a_drained_node_is_used_again_without_a_failure() -> None:
    made = served()
    set_role(made, "Stopped")
    made.run(10_000)
    known = len(made.story)
    set_role(made, "Started")
    made.until(lambda: made.active("db") == ["n4"], 5000)
    assert not [line for line in made.story[known:] if "failed" in line or "is lost" in line]
    assert made.machines[4].quits[-1] == EXIT_RESTART_AT_ONCE


@pytest.mark.parametrize(
    "doubt", [None, "connection active", "start ordered", "status forgotten", "lost"]
)
def test_a_boot_ends_only_if_the_node_is_known_to_be_empty(doubt: str | None) -> None:
    made = served()
    cluster = made.machines[1].node.member.cluster_state
    id = made.remote_id("n4")
    node = cluster.node_table.nodes[id]
    node.present = False
    node.why = ReachReason.SILENCE if doubt == "lost" else ReachReason.HEARD
    node.history.forget("")
    if doubt != "connection active":
        for host in cluster.node_table.nodes.values():
            host.history.forget("n4")
    if doubt == "start ordered":
        node.remember_orders([Mock(task="start", resource="db")])
    elif doubt == "status forgotten":
        node.boot = Boot(0, 0)
    admissions = Admissions(cluster, lambda _node: False)
    now = made.machines[1].clock.now(made.now_ms)
    assert bool(admissions.entries_to_commit(now, at_rest=True)) == (doubt is None)
    # No plan may start the connection again until the end is committed.
    admissions.entries_to_commit(now, at_rest=False)
    assert admissions.is_unsettled == (doubt is None)


def with_prerequisite() -> RemoteCluster:
    """Return a cluster whose connection to n4 starts after the resource `route`."""
    made = served()

    def add(tree) -> None:
        append_to(tree, "configuration/resources", ROUTE)
        append_to(tree, "configuration/constraints", ROUTE_NOT_ON_N4)

    made.edit(add)
    made.run(3000)
    order = '<rsc_order id="route-first" first="route" then="n4"/>'
    made.edit(lambda tree: append_to(tree, "configuration/constraints", order))
    made.run(3000)
    return made


@pytest.mark.parametrize("event", ["disabled", "power cut"])
def test_a_connection_starts_again_after_the_resource_that_it_needs(event: str) -> None:
    made = with_prerequisite()
    if event == "disabled":
        set_role(made, "Stopped", "route")
        made.until(lambda: not made.active("route"), 10_000)
        made.run(3000)
        set_role(made, "Started", "route")
    else:
        lose_power(made)
        made.switch_on(made.machines[4])
    known = len(made.story)
    made.until(lambda: made.online("n4") and made.active("db") == ["n4"], 30_000)
    made.run(1000)
    assert [line for line in made.story[known:] if "n4 executor route monitor" in line]


def test_services_wait_while_the_connection_to_an_unseen_node_cannot_start() -> None:
    made = with_prerequisite()
    made.prefer("db", "n4", "0")
    made.prefer("db", "n2", "5")
    maintain(made, "cluster", on=True)
    restart_cluster_nodes(made)
    set_role(made, "Stopped", "route")
    maintain(made, "cluster", on=False)
    made.run(20_000)
    assert made.active("db") == ["n4"] and not made.active("route")


def test_a_connection_in_a_group_still_has_its_node() -> None:
    made = with_prerequisite()

    def group(tree) -> None:
        (order,) = tree.iterfind("configuration/constraints/rsc_order[@id='route-first']")
        order.getparent().remove(order)
        resources = tree.find("configuration/resources")
        members = [resources.find(f"primitive[@id='{id}']") for id in ("route", "n4")]
        etree.SubElement(resources, "group", id="link").extend(members)

    made.edit(group)
    made.run(10_000)
    assert made.active("db") == ["n4"]
    made.switch_off(made.machines[4])
    made.until(lambda: bool(made.active("db")), 30_000)
    made.switch_on(made.machines[4])
    made.until(lambda: made.active("db") == ["n4"], 30_000)
    assert [name for _, name, _ in made.judge.fencings] == ["n4"]


def test_an_empty_node_is_not_restarted_when_its_connection_fails_over() -> None:
    made = served()
    made.edit(lambda tree: set_meta(tree, "primitive", "n4", "allow-migrate", "false"))
    for resource in ("db", "all"):
        made.prefer(resource, "n4", "-INFINITY")
    made.run(5000)
    boot = boot_of(made, "n4")
    made.prefer("n4", "n2" if made.host_of("n4").name != "n2" else "n3")
    made.run(5000)
    made.power_off(made.host_of("n4").id)
    made.run(30_000)
    assert made.online("n4") and boot_of(made, "n4") == boot


@pytest.mark.parametrize("is_restarted_first", [False, True])
def test_disabling_the_connection_is_no_proof_that_a_node_is_empty(is_restarted_first) -> None:
    made = served()
    maintain(made, "cluster", on=True)
    if not is_restarted_first:
        maintain(made, "resource", on=True)
        set_role(made, "Stopped")
        maintain(made, "cluster", on=False)
        made.run(10_000)
    restart_cluster_nodes(made)
    made.run(10_000)
    assert "pcsx stonith confirm n4" in texts(state(made, 1))
    set_role(made, "Stopped")
    maintain(made, "resource", on=False)
    maintain(made, "cluster", on=False)
    made.run(20_000)
    assert made.active("db") == ["n4"]


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
def test_services_wait_while_the_connection_to_an_unseen_node_is_unmanaged(properties) -> None:
    made = served(properties=properties)
    maintain(made, "connection", on=True)
    restart_cluster_nodes(made)
    made.run(20_000)
    assert "might be running on n4" in texts(state(made, 1))
    maintain(made, "connection", on=False)
    made.until(lambda: made.online("n4") and made.at_rest(), 30_000)
    assert len(made.active("db")) == 1 and not made.judge.fencings


def test_an_unseen_node_is_not_fenced_once_its_connection_is_unmanaged() -> None:
    made = cut_off_and_not_fenced()
    maintain(made, "connection", on=True)
    made.run(20_000)  # the attempt that is under way
    made.faults = Faults()
    made.prefer("db", "n1")
    made.run(60_000)
    assert made.active("db") == ["n4"] and not made.judge.fencings


def test_only_possible_duplicates_wait_until_a_node_that_is_left_alone_is_confirmed() -> None:
    made = served()
    maintain(made, "connection", on=True)
    lose_power(made)
    made.run(20_000)
    assert "executor power start ok" in made.tail(60) and len(made.active("sentry")) == 3
    assert made.active("db") == made.active("vip") == []
    made.ask(1, ConfirmFence("n4"))
    made.until(lambda: bool(made.active("db") and made.active("vip")), 10_000)


def test_an_unmanaged_connection_to_a_known_node_delays_nothing() -> None:
    made = served()
    maintain(made, "connection", on=True)
    made.edit(lambda tree: append_to(tree, "configuration/resources", PROMOTABLE))
    made.edit(
        lambda tree: append_to(tree, "configuration/constraints", PROMOTE_ON.format("n2", 900))
    )
    made.until(lambda: promoted(made) == ["n2"], 10_000)


def promoted(made: RemoteCluster) -> list[str]:
    return [m.name for m in made.machines.values() if m.services.get("copy") == "promoted"]


@pytest.mark.parametrize("leader", ["n1", "n4"])
def test_an_instance_is_promoted_only_if_the_unseen_node_cannot_have_the_role(leader: str) -> None:
    made = served()

    def add(tree) -> None:
        append_to(tree, "configuration/resources", PROMOTABLE)
        append_to(tree, "configuration/constraints", PROMOTE_ON.format(leader, 500))

    made.edit(add)
    made.until(lambda: promoted(made) == [leader] and made.at_rest(), 20_000)
    maintain(made, "connection", on=True)
    restart_cluster_nodes(made)
    made.run(10_000)
    made.edit(
        lambda tree: append_to(tree, "configuration/constraints", PROMOTE_ON.format("n2", 900))
    )
    made.run(10_000)
    assert promoted(made) == (["n4"] if leader == "n4" else ["n2"])


def test_a_running_service_still_moves_while_others_wait_for_an_unseen_node() -> None:
    made = served()
    maintain(made, "connection", on=True)
    restart_cluster_nodes(made)
    made.run(10_000)
    assert made.active("vip") == ["n1"]
    made.prefer("service", "n2", "INFINITY")
    made.until(lambda: made.active("web") == ["n2"], 10_000)
