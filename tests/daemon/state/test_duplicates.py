"""The scheduler is told about copies only while a resource runs more than once."""

from dataclasses import replace

import pytest

from pcsx.agents.types import OperationStatus, Outcome
from pcsx.cib.document import Cib
from pcsx.daemon.executor.unprobed import probe
from pcsx.daemon.state.duplicates import ISOLATION, copy_attributes, stray_attributes
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.node_states import NodeHistory, NodeStatusTable
from pcsx.ring.transport.frames import Boot


def node_after(task: str, rc: int = 0, isolation: str = "0") -> NodeStatusTable:
    order = replace(probe("vip", ("ocf", "pcsx", "dummy"), ()), task=task, target_rc=0)
    outcome = Outcome(rc, OperationStatus.DONE)
    record = record_of(order, outcome, None, call=1, changed_s=100, exec_ms=0, queue_ms=0)
    return NodeStatusTable(Boot(1, 1), NodeHistory([record]), {ISOLATION: isolation}, present=True)


def test_each_copy_is_described_with_its_health_and_isolation():
    nodes = {1: node_after("start"), 2: node_after("start", rc=1, isolation="3")}
    assert copy_attributes(nodes, {"vip"}) == {
        1: {"#copy:vip": "1 0 100"},
        2: {"#copy:vip": "0 3 100"},
    }
    assert copy_attributes(nodes, {"other"}) == {}


def test_single_copy_is_not_described():
    assert copy_attributes({1: node_after("start"), 2: node_after("stop")}, {"vip"}) == {}


def test_copy_that_failed_to_stop_is_left_to_its_on_fail():
    nodes = {1: node_after("start"), 2: node_after("stop", rc=1)}
    assert copy_attributes(nodes, {"vip"})[2] == {}


@pytest.mark.parametrize(
    ("agent", "first", "second", "is_stray"),
    [
        ("vm", "start", "monitor", True),
        ("compose", "migrate_from", "monitor", True),
        ("dummy", "start", "monitor", False),
        ("vm", "monitor", "monitor", False),
        ("vm", "start", "start", False),
        ("vm", "migrate_to", "monitor", False),
    ],
)
def test_only_a_probed_stack_or_guest_beside_the_clusters_own_is_a_stray(
    agent, first, second, is_stray
):
    primitive = f'<primitive id="vip" class="ocf" provider="pcsx" type="{agent}"/>'
    text = f"<cib><configuration><resources>{primitive}</resources></configuration></cib>"
    nodes = {1: node_after(first), 2: node_after(second)}
    expected = {2: {"#copy:vip": "1 0 100"}} if is_stray else {}
    assert stray_attributes(nodes, Cib.from_bytes(text.encode())) == expected


def test_guest_that_a_third_node_is_sending_is_no_stray():
    primitive = '<primitive id="vip" class="ocf" provider="pcsx" type="vm"/>'
    text = f"<cib><configuration><resources>{primitive}</resources></configuration></cib>"
    nodes = {1: node_after("start"), 2: node_after("monitor"), 3: node_after("migrate_to", rc=1)}
    assert stray_attributes(nodes, Cib.from_bytes(text.encode())) == {}
