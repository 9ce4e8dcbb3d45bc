"""Messages that are too large for the ring go in parts, and what has no parts is refused."""

from random import Random

import pytest

from pcsx.cib.state.transient import Update
from pcsx.daemon.member.message_size import (
    ATTRIBUTES_MAX,
    SMALL_ATTRIBUTES_EXTRA,
    check_attributes,
    split_message,
)
from pcsx.daemon.state import messages
from pcsx.daemon.state.messages import AttributesChanged
from pcsx.daemon.state.records import ActionOrder
from pcsx.errors import Failed
from pcsx.ring.port import ViewId
from pcsx.ring.ring import PAYLOAD_MAX

AGENT = ("ocf", "heartbeat", "Dummy")


def test_orders_and_attributes_go_in_as_many_messages_as_they_need():
    noise = Random(1)
    orders = [
        ActionOrder(1, 1, at, "r", "start", "r_start_0", AGENT, (("text", text),), (), 0, 1000)
        for at in range(40)
        for text in (noise.randbytes(100_000).hex(),)
    ]
    whole = messages.Orders(3, ViewId(1, 1), 2, tuple(orders))
    parts = [messages.decode(payload) for payload in split_message(whole)]
    assert len(parts) > 1
    assert [each for part in parts for each in part.orders] == orders  # type: ignore[union-attr]
    pairs = tuple((f"a{at}", noise.randbytes(100_000).hex()) for at in range(20))
    payloads = list(split_message(AttributesChanged(1, pairs)))
    assert max(map(len, payloads)) <= PAYLOAD_MAX
    sent = [messages.decode(payload).attributes for payload in payloads]  # type: ignore[union-attr]
    assert tuple(pair for some in sent for pair in some) == pairs
    assert len(list(split_message(AttributesChanged(1, (("a", "b"),))))) == 1


def test_attributes_that_do_not_fit_a_nodes_state_are_refused():
    half = "y" * (ATTRIBUTES_MAX // 2)
    check_attributes("n1", {"old": half}, [Update(1, "old", half)])
    check_attributes("n2", {}, [Update(2, "new", half)])
    for updates in (
        [Update(1, "new", half)],
        [Update(1, half, "1")],
        [Update(1, f"a{number}", half[:2000]) for number in range(200)],
    ):
        with pytest.raises(Failed, match="the attributes of n1"):
            check_attributes("n1", {"old": half}, updates)


def test_small_attributes_have_a_reserve_which_also_ends():
    score = [Update(1, "master-db", "10")]
    check_attributes("n1", {"old": "x" * ATTRIBUTES_MAX}, score)
    full = {"old": "x" * (ATTRIBUTES_MAX + SMALL_ATTRIBUTES_EXTRA)}
    with pytest.raises(Failed, match="master-db was not set"):
        check_attributes("n1", full, score)
    check_attributes("n1", full | {"master-db": "20"}, score)
