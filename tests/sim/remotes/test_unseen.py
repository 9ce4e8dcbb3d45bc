"""A remote node may still run services when all cluster nodes have restarted and forgotten them."""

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
    cluster = served()
    cluster.faults = Faults(fence_fails=1)
    cluster.partition((1, 2, 3), (4,))
    restart_cluster_nodes(cluster)
    cluster.run(30_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings
    return cluster


def test_services_wait_until_the_fencing_of_an_unseen_node_succeeds() -> None:
    cluster = cut_off_and_not_fenced()
    assert "pcsx stonith confirm n4" in texts(state(cluster, 1))
    cluster.faults = Faults()
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 120_000)
    assert [name for _, name, _ in cluster.judge.fencings] == ["n4"]


def test_services_start_once_an_unseen_node_is_confirmed_to_be_off() -> None:
    cluster = cut_off_and_not_fenced()
    cluster.switch_off(cluster.machines[4])
    cluster.ask(1, ConfirmFence("n4"))
    cluster.until(lambda: bool(cluster.active("db")), 10_000)
    cluster.partition()
    cluster.switch_on(cluster.machines[4])
    cluster.until(lambda: cluster.active("db") == ["n4"], 30_000)


def test_an_unseen_node_that_responds_again_keeps_its_services() -> None:
    cluster = cut_off_and_not_fenced()
    cluster.partition()
    cluster.until(lambda: cluster.online("n4") and cluster.at_rest(), 60_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings


def test_the_target_of_a_migration_is_waited_for_like_any_unseen_node() -> None:
    cluster = migrating_to_remote(4000)
    cluster.faults = Faults(fence_fails=1)
    cluster.pause(4, 50_000)
    cluster.run(25_000)
    restart_cluster_nodes(cluster)
    cluster.run(40_000)
    assert cluster.online("n4") and cluster.active("db") == ["n4"]


def test_without_startup_fencing_nothing_waits_for_an_unseen_node() -> None:
    cluster = served(properties=(("startup-fencing", "false"),))
    cluster.faults = Faults(fence_fails=1)
    cluster.switch_off(cluster.machines[4])
    restart_cluster_nodes(cluster)
    cluster.until(lambda: bool(cluster.active("db")), 20_000)


def test_without_fencing_an_unseen_node_is_taken_over_after_the_usual_wait() -> None:
    cluster = served(properties=UNFENCED)
    cluster.partition((1, 2, 3), (4,))
    restart_cluster_nodes(cluster)
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 40_000)


@pytest.mark.parametrize("reason", ["left", "disabled", "cluster stopped"])
def test_nothing_waits_for_a_node_that_was_drained(reason: str) -> None:
    cluster = served()
    if reason == "left":
        cluster.terminate(4)
    elif reason == "disabled":
        set_role(cluster, "Stopped")
    else:
        cluster.delays_ms[4, "db", "stop"] = (
            1000  # the other nodes have nothing left to stop by then
        )
        for id in (1, 2, 3):
            cluster.terminate(id)
    cluster.run(10_000)
    cluster.faults = Faults(fence_fails=1)
    lose_power(cluster)
    cluster.until(lambda: bool(cluster.active("db")), 30_000)


def test_a_drained_node_is_used_again_without_a_failure() -> None:
    cluster = served()
    set_role(cluster, "Stopped")
    cluster.run(10_000)
    known = len(cluster.trace)
    set_role(cluster, "Started")
    cluster.until(lambda: cluster.active("db") == ["n4"], 5000)
    assert not [line for line in cluster.trace[known:] if "failed" in line or "is lost" in line]
    assert cluster.machines[4].quits[-1] == EXIT_RESTART_AT_ONCE


@pytest.mark.parametrize(
    "doubt", [None, "connection active", "start ordered", "status forgotten", "lost", "claimed"]
)
def test_a_boot_ends_only_if_the_node_is_known_to_be_empty(doubt: str | None) -> None:
    timed = served()
    cluster = timed.machines[1].node.member.cluster_state
    id = timed.remote_id("n4")
    node = cluster.node_table.nodes[id]
    node.present = False
    node.why = ReachReason.SILENCE if doubt == "lost" else ReachReason.HEARD
    node.history.forget("")
    if doubt != "claimed":
        for claim in list(cluster.ledger.claims):
            cluster.ledger.claims.release(claim)
    if doubt != "connection active":
        for host in cluster.node_table.nodes.values():
            host.history.forget("n4")
    if doubt == "start ordered":
        node.remember_orders([Mock(task="start", resource="db")])
    elif doubt == "status forgotten":
        node.boot = Boot(0, 0)
    admissions = Admissions(cluster, lambda _node: False)
    now = timed.machines[1].clock.now(timed.now_ms)
    assert bool(admissions.entries_to_commit(now, at_rest=True)) == (doubt is None)
    # No plan may start the connection again until the end is committed.
    admissions.entries_to_commit(now, at_rest=False)
    assert admissions.is_unsettled == (doubt is None)


def with_prerequisite() -> RemoteCluster:
    """Return a cluster whose connection to n4 starts after the resource `route`."""
    cluster = served()

    def add(tree) -> None:
        append_to(tree, "configuration/resources", ROUTE)
        append_to(tree, "configuration/constraints", ROUTE_NOT_ON_N4)

    cluster.edit(add)
    cluster.run(3000)
    order = '<rsc_order id="route-first" first="route" then="n4"/>'
    cluster.edit(lambda tree: append_to(tree, "configuration/constraints", order))
    cluster.run(3000)
    return cluster


@pytest.mark.parametrize("event", ["disabled", "power cut"])
def test_a_connection_starts_again_after_the_resource_that_it_needs(event: str) -> None:
    cluster = with_prerequisite()
    if event == "disabled":
        set_role(cluster, "Stopped", "route")
        cluster.until(lambda: not cluster.active("route"), 10_000)
        cluster.run(3000)
        set_role(cluster, "Started", "route")
    else:
        lose_power(cluster)
        cluster.switch_on(cluster.machines[4])
    known = len(cluster.trace)
    cluster.until(lambda: cluster.online("n4") and cluster.active("db") == ["n4"], 30_000)
    cluster.run(1000)
    assert [line for line in cluster.trace[known:] if "n4 executor route monitor" in line]


def test_services_wait_while_the_connection_to_an_unseen_node_cannot_start() -> None:
    cluster = with_prerequisite()
    cluster.prefer("db", "n4", "0")
    cluster.prefer("db", "n2", "5")
    maintain(cluster, "cluster", on=True)
    restart_cluster_nodes(cluster)
    set_role(cluster, "Stopped", "route")
    maintain(cluster, "cluster", on=False)
    cluster.run(20_000)
    assert cluster.active("db") == ["n4"] and not cluster.active("route")


def test_a_connection_in_a_group_still_has_its_node() -> None:
    cluster = with_prerequisite()

    def group(tree) -> None:
        (order,) = tree.iterfind("configuration/constraints/rsc_order[@id='route-first']")
        order.getparent().remove(order)
        resources = tree.find("configuration/resources")
        members = [resources.find(f"primitive[@id='{id}']") for id in ("route", "n4")]
        etree.SubElement(resources, "group", id="link").extend(members)

    cluster.edit(group)
    cluster.run(10_000)
    assert cluster.active("db") == ["n4"]
    cluster.switch_off(cluster.machines[4])
    cluster.until(lambda: bool(cluster.active("db")), 30_000)
    cluster.switch_on(cluster.machines[4])
    cluster.until(lambda: cluster.active("db") == ["n4"], 30_000)
    assert [name for _, name, _ in cluster.judge.fencings] == ["n4"]


def test_an_empty_node_is_not_restarted_when_its_connection_fails_over() -> None:
    cluster = served()
    cluster.edit(lambda tree: set_meta(tree, "primitive", "n4", "allow-migrate", "false"))
    for resource in ("db", "all"):
        cluster.prefer(resource, "n4", "-INFINITY")
    cluster.run(5000)
    boot = boot_of(cluster, "n4")
    cluster.prefer("n4", "n2" if cluster.host_of("n4").name != "n2" else "n3")
    cluster.run(5000)
    cluster.power_off(cluster.host_of("n4").id)
    cluster.run(30_000)
    assert cluster.online("n4") and boot_of(cluster, "n4") == boot


@pytest.mark.parametrize("is_restarted_first", [False, True])
def test_disabling_the_connection_is_no_proof_that_a_node_is_empty(is_restarted_first) -> None:
    cluster = served()
    maintain(cluster, "cluster", on=True)
    if not is_restarted_first:
        maintain(cluster, "resource", on=True)
        set_role(cluster, "Stopped")
        maintain(cluster, "cluster", on=False)
        cluster.run(10_000)
    restart_cluster_nodes(cluster)
    cluster.run(10_000)
    assert "pcsx stonith confirm n4" in texts(state(cluster, 1))
    set_role(cluster, "Stopped")
    maintain(cluster, "resource", on=False)
    maintain(cluster, "cluster", on=False)
    cluster.run(20_000)
    assert cluster.active("db") == ["n4"]


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
def test_services_wait_while_the_connection_to_an_unseen_node_is_unmanaged(properties) -> None:
    cluster = served(properties=properties)
    maintain(cluster, "connection", on=True)
    restart_cluster_nodes(cluster)
    cluster.run(20_000)
    assert "might be running on n4" in texts(state(cluster, 1))
    maintain(cluster, "connection", on=False)
    cluster.until(lambda: cluster.online("n4") and cluster.at_rest(), 30_000)
    assert len(cluster.active("db")) == 1 and not cluster.judge.fencings


def test_an_unseen_node_is_not_fenced_once_its_connection_is_unmanaged() -> None:
    cluster = cut_off_and_not_fenced()
    maintain(cluster, "connection", on=True)
    cluster.run(20_000)  # the attempt that is under way
    cluster.faults = Faults()
    cluster.prefer("db", "n1")
    cluster.run(60_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings


def test_only_possible_duplicates_wait_until_a_node_that_is_left_alone_is_confirmed() -> None:
    cluster = served()
    maintain(cluster, "connection", on=True)
    lose_power(cluster)
    cluster.run(20_000)
    assert "executor power start ok" in cluster.tail(60) and len(cluster.active("sentry")) == 3
    assert cluster.active("db") == cluster.active("vip") == []
    cluster.ask(1, ConfirmFence("n4"))
    cluster.until(lambda: bool(cluster.active("db") and cluster.active("vip")), 10_000)


def test_an_unmanaged_connection_to_a_known_node_delays_nothing() -> None:
    cluster = served()
    maintain(cluster, "connection", on=True)
    cluster.edit(lambda tree: append_to(tree, "configuration/resources", PROMOTABLE))
    cluster.edit(
        lambda tree: append_to(tree, "configuration/constraints", PROMOTE_ON.format("n2", 900))
    )
    cluster.until(lambda: promoted(cluster) == ["n2"], 10_000)


def promoted(cluster: RemoteCluster) -> list[str]:
    return [m.name for m in cluster.machines.values() if m.services.get("copy") == "promoted"]


@pytest.mark.parametrize("leader", ["n1", "n4"])
def test_an_instance_is_promoted_only_if_the_unseen_node_cannot_have_the_role(leader: str) -> None:
    cluster = served()

    def add(tree) -> None:
        append_to(tree, "configuration/resources", PROMOTABLE)
        append_to(tree, "configuration/constraints", PROMOTE_ON.format(leader, 500))

    cluster.edit(add)
    cluster.until(lambda: promoted(cluster) == [leader] and cluster.at_rest(), 20_000)
    maintain(cluster, "connection", on=True)
    restart_cluster_nodes(cluster)
    cluster.run(10_000)
    cluster.edit(
        lambda tree: append_to(tree, "configuration/constraints", PROMOTE_ON.format("n2", 900))
    )
    cluster.run(10_000)
    assert promoted(cluster) == (["n4"] if leader == "n4" else ["n2"])


def test_a_running_service_still_moves_while_others_wait_for_an_unseen_node() -> None:
    cluster = served()
    maintain(cluster, "connection", on=True)
    restart_cluster_nodes(cluster)
    cluster.run(10_000)
    assert cluster.active("vip") == ["n1"]
    cluster.prefer("service", "n2", "INFINITY")
    cluster.until(lambda: cluster.active("web") == ["n2"], 10_000)
