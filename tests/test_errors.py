"""Errors as JSON: the cause of a failure, between this release and earlier ones."""

import json

import pytest

from pcsx.errors import Failed, FailureCause, from_json
from pcsx.protocol import parse


def test_cause_crosses_the_socket_whatever_the_message_says():
    sent = json.dumps(Failed("reworded", "a hint", FailureCause.NOTHING_TO_CHANGE).to_json())
    received = from_json(json.loads(sent))
    assert isinstance(received, Failed) and received.cause == FailureCause.NOTHING_TO_CHANGE


def test_cause_is_no_fact_because_released_clients_know_only_two():
    error = Failed("reason", "advice", FailureCause.NO_SUCH_NODE).to_json()
    assert error["facts"] == {"reason": "reason", "advice": "advice"}
    assert "cause" not in Failed("reason").to_json()


def test_unknown_request_fails_with_its_cause_and_the_released_message():
    with pytest.raises(Failed, match=r"^unknown request 'later'$") as raised:
        parse({"do": "later"})
    assert raised.value.cause == FailureCause.UNKNOWN_REQUEST
