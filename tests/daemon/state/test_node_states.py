"""Which results count as failures, and which records a node's operation history keeps."""

from dataclasses import replace

import pytest
from lxml import etree

from pcsx.common.status_model import leaves
from pcsx.daemon.state.messages import LostNode, NodeStatus
from pcsx.daemon.state.node_states import NodeHistory, NodeStatusTable, NodeTable, failed
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.daemon.state.watchdog_attribute import WATCHDOG
from pcsx.ring.transport.frames import Boot, ReachReason
from pcsx.status.build import status_object
from pcsx.values import NodeName
from tests.pe import small


def record(task: str, rc: int, *, interval_ms: int = 0, wanted: int = 0, status: int = 0):
    agent = ("ocf", "pcsx", "dummy")
    return OpRecord(
        "r",
        agent,
        f"r_{task}_{interval_ms}",
        task,
        interval_ms,
        1,
        rc,
        status,
        "",
        1,
        1,
        1,
        wanted,
        0,
        0,
        0,
        "",
    )


def status(boot: Boot, *records: OpRecord):
    return NodeStatus(boot, 0, (), records, (), (), (), (), 0, 0, 0)


@pytest.mark.parametrize(("rc", "wanted"), [(0, 0), (190, 0), (8, 8), (191, 8)])
def test_degraded_is_running_and_no_failure(rc: int, wanted: int):
    assert not failed(record("monitor", rc, interval_ms=10_000, wanted=wanted))


@pytest.mark.parametrize(("rc", "wanted"), [(191, 0), (190, 8), (1, 0), (7, 0)])
def test_another_role_than_wanted_is_a_failure(rc: int, wanted: int):
    assert failed(record("monitor", rc, interval_ms=10_000, wanted=wanted))


def test_a_probe_fails_only_where_the_agent_could_not_tell():
    assert not any(failed(record("monitor", rc, wanted=7)) for rc in (0, 7, 8, 190, 191, 5))
    assert failed(record("monitor", 1, wanted=7))


def test_histories_written_share_by_share_are_those_written_at_once():
    names = [f"r{n}" for n in range(10)]
    records = [replace(record("start", 0), resource=name) for name in names]
    whole = NodeHistory(records)
    shares = NodeHistory(records)
    done = []
    while count := shares.prepare(NodeName("a"), "0" * 32, 4):
        done.append(count)
    assert done == [4, 4, 2]
    assert shares.xml(NodeName("a"), "0" * 32) == whole.xml(NodeName("a"), "0" * 32)
    assert shares.xml(NodeName("a"), "0" * 32) is shares.xml(NodeName("a"), "0" * 32)


def test_a_resource_of_which_nothing_is_known_any_more_has_no_history():
    history = NodeHistory([record("monitor", 0, interval_ms=10_000)])
    history.drop("r", "r_monitor_10000")
    assert history.xml(NodeName("a"), "0" * 32) == ()


def test_a_running_stop_is_known_where_nothing_else_tells_that_the_resource_may_run():
    probe = replace(record("monitor", 7, wanted=7), key="r_monitor_0")
    stop = replace(record("stop", 193, status=-1), call=2)
    history = NodeHistory([probe, stop])
    assert list(history.stops) == ["r"], "it has migrated here"
    assert list(NodeHistory(history.records()).stops) == ["r"]
    history.take(replace(stop, call=3))
    assert list(history.stops) == ["r"], "it was told to stop twice"
    history.take(replace(stop, call=4, rc=0, status=0))
    assert not history.stops
    assert not NodeHistory([record("start", 0), stop]).stops


def test_unanswered_start_on_a_lost_node_may_be_running_there():
    agent = ("ocf", "pcsx", "dummy")
    boot = Boot(1, 1)
    node_state = NodeTable()
    node_state.gone(2, boot, ReachReason.SILENCE, 0)
    node = node_state.nodes[2]
    for action, task in enumerate(("start", "start", "stop", "monitor"), 1):
        name = f"r{action}"
        node.remember_orders(
            [ActionOrder(3, 4, action, name, task, f"{name}_{task}_0", agent, (), (), 0, 1000)]
        )
    node.answered(3, 4, 2)
    assert node.history.active == []
    node_state.gone(2, boot, ReachReason.SILENCE, 0)
    assert node.history.active == ["r1", "r4"], "a probe may have found what it was to find"


def test_resource_probed_on_a_lost_node_and_running_elsewhere_is_not_held():
    agent = ("ocf", "pcsx", "dummy")
    boot = Boot(1, 1)
    node_state = NodeTable()
    node_state.take(1, status(boot, record("start", 0)))
    node_state.take(2, status(boot))
    order = ActionOrder(3, 4, 1, "r", "monitor", "r_monitor_0", agent, (), (), 0, 1000)
    node_state.nodes[2].remember_orders([order])
    node_state.gone(2, boot, ReachReason.SILENCE, 0)
    assert node_state.nodes[2].history.active == []


def test_a_boot_lost_before_it_was_probed_may_run_what_the_one_before_it_ran():
    node_state = NodeTable()
    node_state.take(2, status(Boot(1, 1), record("start", 0)))
    node_state.gone(2, Boot(1, 1), ReachReason.SILENCE, 0)
    node_state.take(2, status(Boot(2, 1)))
    assert node_state.nodes[2].history.active == []
    node_state.gone(2, Boot(2, 1), ReachReason.SILENCE, 0)
    assert node_state.nodes[2].history.active == ["r"]


def test_of_a_lost_node_what_another_member_has_heard_later_is_taken_and_nothing_earlier():
    boot = Boot(7, 1)
    started = replace(record("start", 0), call=4)
    stopped = replace(record("stop", 0), call=9)
    elsewhere = replace(started, resource="s", key="s_start_0", call=5)

    def table_after(mine: list[OpRecord], theirs: list[OpRecord], *, boot_of_theirs: Boot = boot):
        node_state = NodeTable()
        node_state.nodes[1] = NodeStatusTable(boot, NodeHistory(mine))
        lost = LostNode(1, boot_of_theirs, ReachReason.SILENCE, 0, (), tuple(theirs))
        node_state.take(3, NodeStatus(Boot(1, 1), 0, (), (), (lost,), (), (), (), 0, 0, 0))
        return node_state.nodes[1].history.active

    assert table_after([], [started]) == table_after([started], []) == ["r"]
    assert table_after([started], [stopped]) == table_after([stopped], [started]) == []
    assert table_after([started], [elsewhere]) == ["r", "s"]
    assert table_after([started], [stopped], boot_of_theirs=Boot(6, 1)) == ["r"]
    probed = replace(record("monitor", 7, wanted=7), call=1)
    assert table_after([started], [], boot_of_theirs=Boot(8, 1)) == ["r"]
    assert table_after([started], [probed], boot_of_theirs=Boot(8, 1)) == []


@pytest.mark.parametrize(
    ("reported", "expected"),
    [
        ({WATCHDOG: "5000:quorum"}, "5000:quorum"),
        ({WATCHDOG: "2000:quorum"}, "5000:quorum"),
        ({WATCHDOG: "30000:quorum"}, "30000:quorum"),
        ({WATCHDOG: "5000"}, "5000"),
        ({"#other": "1"}, None),
        ({}, "5000:quorum"),
    ],
)
def test_watchdog_of_a_lost_node_counts_only_as_far_as_all_reports_agree(reported, expected):
    boot = Boot(7, 1)
    table = NodeTable()
    table.nodes[1] = NodeStatusTable(boot, attributes={WATCHDOG: "5000:quorum"})
    lost = LostNode(1, boot, ReachReason.SILENCE, 0, tuple(reported.items()), ())

    table.take(3, NodeStatus(Boot(1, 1), 0, (), (), (lost,), (), (), (), 0, 0, 0))

    assert table.nodes[1].attributes.get(WATCHDOG) == expected


def test_a_recovered_instance_is_not_failed_while_it_is_promoted():
    history = NodeHistory()
    steps = (record("monitor", 1, interval_ms=10_000), record("stop", 0), record("start", 0))
    for call, step in enumerate((*steps, record("promote", 193, status=-1)), 1):
        history.take(replace(step, call=call, agent=("ocf", "pacemaker", "Dummy")))
    (own,) = history.xml(NodeName("a"), "0" * 32)
    entries = (etree.Element("lrm_rsc_op", dict(op.attributes), id=op.id) for op in own.operations)
    text = small.history("r", *(etree.tostring(entry).decode() for entry in entries))
    clone = small.clone("all", small.primitive("r"), "promotable=true")
    cib = small.cluster(clone, nodes="a", histories={"a": text})
    (instance,) = leaves(status_object(cib, None, small.NOON)[0]["resources"])
    assert (instance["pending"], instance["failed"]) == ("promote", False)


@pytest.mark.parametrize("is_reversed", [False, True])
def test_monitor_that_has_healed_stays_healed_when_the_history_is_rebuilt(is_reversed):
    history = NodeHistory([replace(record("start", 0), call=0)])
    for rc in (7, 0):
        history.take(record("monitor", rc, interval_ms=2000))

    start, *monitors = history.records()
    rebuilt = NodeHistory((start, *(reversed(monitors) if is_reversed else monitors)))
    assert rebuilt.slots("r") == history.slots("r")
    assert rebuilt.is_running("r") and history.is_running("r")


@pytest.mark.parametrize("failed_s", [100, 102])
def test_scheduler_sees_a_healed_failure_before_the_success_whatever_the_clocks_say(failed_s):
    history = NodeHistory()
    history.take(replace(record("monitor", 1, interval_ms=500), changed_s=failed_s))
    history.take(replace(record("monitor", 0, interval_ms=500), changed_s=100))

    (resource,) = history.xml(NodeName("n1"), "c" * 32)
    times = {entry.id: dict(entry.attributes)["last-rc-change"] for entry in resource.operations}
    assert times == {"r_last_failure_0": "99", "r_monitor_500": "100"}


@pytest.mark.parametrize(("last_rc", "has_failed"), [(0, False), (1, True)])
def test_cancelled_monitor_takes_only_a_healed_failure_with_it(last_rc, has_failed):
    history = NodeHistory([replace(record("start", 0), call=0)])
    for rc in (1, last_rc):
        history.take(record("monitor", rc, interval_ms=2000))

    history.drop("r", "r_monitor_2000")
    assert history.has_failed("r") == has_failed
