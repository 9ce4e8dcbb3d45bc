"""The fencing history is the same on every node, and an administrator can clear it."""

from dataclasses import replace
from typing import Any

import pytest
from lxml import etree

from pcsx.cib.security.subject import Subject
from pcsx.daemon.member.message_dispatch import MessageDispatch
from pcsx.daemon.requests.context import RequestContext
from pcsx.daemon.state import messages
from pcsx.daemon.state.ledger import FenceClosed, encode
from pcsx.errors import NotAuthorised
from pcsx.protocol import Fence, FenceHistory, ForgetFences, NodeRemove, Tool
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster


def targets(cluster: Cluster, at: int, node: str = "") -> list[str]:
    """Return the targets of the fencing on record at one node."""
    call = cluster.ask(at, FenceHistory(node))
    cluster.until(lambda: call.done, 5000)
    assert call.ok is not None
    return [case["target"] for case in call.ok["history"]]


def test_fencing_history_is_cleared_by_node_or_entirely_on_all_nodes():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    for name in ("n2", "n3", "n2"):
        done = cluster.ask(1, Fence(name))
        cluster.until(lambda done=done: done.done, 30_000)
        cluster.run(4000)
        cluster.until(cluster.at_rest, 60_000)
    assert targets(cluster, 3) == ["n2", "n3", "n2"]
    gone = cluster.ask(3, ForgetFences("n2"))
    cluster.until(lambda: gone.done, 5000)
    assert gone.ok == {"forgotten": 2}
    assert [targets(cluster, at) for at in (1, 2, 3)] == [["n3"]] * 3
    gone = cluster.ask(2, ForgetFences())
    cluster.until(lambda: gone.done, 5000)
    assert [targets(cluster, at) for at in (1, 2, 3)] == [[]] * 3
    wrong = cluster.ask(1, ForgetFences("nobody"))
    cluster.until(lambda: wrong.done, 5000)
    assert wrong.ok is None


def test_a_removed_node_keeps_its_name_in_the_history(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr("pcsx.ring.log.applying.SNAPSHOT_ENTRIES", 1)
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    for request in (Fence("n3", "off"), NodeRemove("n3", force=True)):
        done = cluster.ask(1, request)
        cluster.until(lambda done=done: done.done, 30_000)
        assert done.ok is not None
        cluster.until(
            lambda: 3 not in cluster.machines[1].node.member.cluster_state.members, 30_000
        )
        cluster.run(100)
    cluster.until(
        lambda: len(cluster.machines[2].node.member.cluster_state.config.nodes) == 2, 5000
    )
    assert [targets(cluster, at) for at in (1, 2)] == [["n3"]] * 2
    cluster.until(lambda: len(cluster.machines[1].disk.snapshot.config.nodes) == 2, 20_000)
    cluster.kill(1)
    cluster.boot(1)
    cluster.until(cluster.at_rest, 60_000)
    assert targets(cluster, 1) == ["n3"], "also after a restart"


def test_node_ordered_to_fence_in_this_view_does_so_despite_an_older_status():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    nodes = {id: cluster.machines[id].node for id in (1, 2)}
    dc, executor = (node.member for node in nodes.values() if node is not None)
    assert dc is not None and executor is not None
    now = cluster.machines[1].clock.now(cluster.now_ms)
    older = executor._my_status(now, is_full=True)
    order = messages.FenceOrder(dc.cluster_state.term, 999, 2, "n3", "reboot", 60_000)
    MessageDispatch.deliver(dc.message_dispatch, 1, messages.encode(order), 0, now)
    MessageDispatch.deliver(dc.message_dispatch, 2, messages.encode(older), 1, now)
    assert 999 in dc.cluster_state.node_table.nodes[2].fencing
    result = messages.FenceResult(999, False, "void", "", 0)
    MessageDispatch.deliver(dc.message_dispatch, 2, messages.encode(result), 2, now)
    MessageDispatch.deliver(dc.message_dispatch, 2, messages.encode(older), 3, now)
    assert 999 not in dc.cluster_state.node_table.nodes[2].fencing


def test_lost_success_is_reported_again_when_the_case_is_ordered_again(
    monkeypatch: pytest.MonkeyPatch,
):
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    node = cluster.machines[2].node
    assert node is not None and node.member is not None
    executor = node.member
    now = cluster.machines[2].clock.now(cluster.now_ms)
    done = messages.FenceResult(999, True, "", "fence", 3)
    executor.fences._results[999] = done  # told before the other was in charge
    order = messages.FenceOrder(executor.cluster_state.term, 999, 2, "n3", "reboot", 60_000)
    sent: list[messages.ViewMessage] = []
    member_port = replace(
        executor.member_port, multicast=lambda message, now: sent.append(message) or []
    )
    monkeypatch.setattr(executor.fences, "_member_port", member_port)
    executor.fences.order(order, now)
    assert sent == [done]


def test_a_case_that_is_closed_twice_ends_once():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    done = cluster.ask(1, Fence("n3"))
    cluster.until(lambda: done.done, 30_000)
    cluster.run(1000)  # so that who does not lead has heard of it
    members = [cluster.machines[id].node for id in (1, 2)]
    now = cluster.machines[1].clock.now(cluster.now_ms)
    for node in members:
        assert node is not None and node.member is not None
        (case,) = node.member.ledger.fencings.values()
        again = FenceClosed(case.case, "failed", "late word", "", 0, 0, 0)
        assert node.member.decided_facts.committed(10_000, 1, encode(again), now) == []
        assert node.member.ledger.fencings[case.case].verdict == "done"


def test_tool_needs_the_permission_for_its_action():
    def limit(tree: etree._Element) -> None:
        options = tree.find("configuration/crm_config/cluster_property_set")
        etree.SubElement(options, "nvpair", id="acl", name="enable-acl", value="true")
        acls = etree.SubElement(tree.find("configuration"), "acls")
        role = etree.SubElement(acls, "acl_role", id="see")
        etree.SubElement(role, "acl_permission", id="p", kind="read", xpath="/cib")
        reader = etree.SubElement(acls, "acl_target", id="reader")
        etree.SubElement(reader, "role", id="see")

    cluster = Cluster(1, 3, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    done = cluster.commit(1, limit)
    cluster.until(lambda: done.done, 10_000)
    assert done.ok is not None
    node = cluster.machines[1].node
    assert node is not None and node.member is not None
    now = cluster.machines[1].clock.now(cluster.now_ms)
    replies: list[Any] = []

    def answer(reply: Any, last: bool) -> list[Any]:
        replies.append(reply)
        return []

    for user, words in (
        ("reader", ("stonith_admin", "-F", "n3")),
        ("reader", ("attrd_updater", "-n", "x", "-U", "1")),
        ("reader", ("crm_resource", "-C")),
        ("root", ("attrd_updater", "-n", "x", "-U", "1")),
        ("reader", ("attrd_updater", "-n", "x", "-Q")),
    ):
        context = RequestContext(
            node.requests.node_port, Tool(words[0], words[1:]), Subject(user), answer
        )
        node.requests.serve(context.request.to_json(), context, now)
    assert [isinstance(each, NotAuthorised) for each in replies] == [True, True, True, False, False]
    assert replies[-1]["stdout"] == 'name="x" host="n1" value="1"\n'
