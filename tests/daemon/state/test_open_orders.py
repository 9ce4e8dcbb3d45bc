"""A node's status lists the operations that were ordered and have not finished."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.executor.unprobed import probe
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.messages import NodeStatus
from pcsx.daemon.state.node_states import NodeHistory
from pcsx.daemon.state.open_orders import OpenOrders
from pcsx.daemon.state.under_way import UNDER_WAY, encoded
from pcsx.ring.transport.frames import Boot
from pcsx.values import Now

NOW = Now(9000, datetime(2026, 1, 1, tzinfo=UTC))
DB, WEB, FAR = (
    replace(probe(id, ("ocf", "pcsx", "dummy"), [("password", "x")]), task="start", action=number)
    for number, id in enumerate(("db", "web", "far"))
)


def open_after(*attributes):
    """Return the open orders once node 1, with the start of `web` pending, has sent a status."""
    orders = OpenOrders()
    outcome = Outcome(193, OperationStatus.PENDING)
    orders.add(1, (DB, WEB), NOW)
    orders.add(2, (FAR,), NOW)
    history = NodeHistory(
        [record_of(WEB, outcome, None, call=1, changed_s=0, exec_ms=0, queue_ms=0)]
    )
    status = NodeStatus(Boot(1, 1), 0, attributes, (), (), (), (), (), 0, 0, 0)
    orders.sync_with_status(1, status, history, NOW)
    return {each.order.resource: each.began_ms for each in orders.orders}


def test_a_status_replaces_the_orders_of_its_node():
    text = encoded([(DB, 4000)])
    assert open_after((UNDER_WAY, text)) == {"db": 5000, "far": 9000}
    assert "password" not in text


def test_orders_of_two_partitions_may_have_the_same_number():
    orders = OpenOrders()
    orders.add(1, (DB,), NOW)
    orders.add(2, (replace(DB, resource="far"),), NOW)
    orders.answered(2, (DB.term, DB.transition, DB.action), NOW)
    assert [(each.node, each.order) for each in orders.orders] == [(1, DB)]


def test_a_member_can_decline_only_its_own_order_or_that_of_a_remote_node():
    orders = OpenOrders()
    id = (DB.term, DB.transition, DB.action)
    orders.add(7, (DB,), NOW)
    assert (orders.addressee(id, 1, [7]), orders.addressee(id, 1, [])) == (7, 1)
    orders.add(1, (DB,), NOW)
    assert orders.addressee(id, 1, [7]) == 1


def test_of_a_node_of_the_last_release_the_pending_operations_stay():
    assert open_after() == {"web": 9000, "far": 9000}


@pytest.mark.parametrize(
    "text", ("{", "7", "[[1]]", '[[1,2,3,4,"start",5,6]]', "[" * 5000), ids=len
)
def test_an_invalid_list_counts_as_missing(text):
    assert open_after((UNDER_WAY, text)) == open_after()
