"""A client of a remote node cannot break the node's connection."""

from pcsx.daemon.remote import client_limits
from pcsx.daemon.remote.client_limits import OPEN_MAX, check_request_limits, limit_reply_size
from pcsx.text.json_input import STRUCTURE_MAX


def test_a_request_that_grows_beyond_a_limit_on_its_way_is_refused(monkeypatch):
    numbers = {"do": "status", "more": [0] * (STRUCTURE_MAX // 3)}
    assert "lists and objects" in str(check_request_limits(numbers, STRUCTURE_MAX * 2 // 3, ()))
    monkeypatch.setattr(client_limits, "MESSAGE_MAX", 2 << 20)
    assert check_request_limits({"patch": "e" * (1 << 20)}, 1 << 20, ()) is None
    assert "larger than 2 MiB" in str(check_request_limits({"patch": "é" * (1 << 19)}, 1 << 20, ()))


def test_a_user_has_only_so_many_open_requests():
    assert check_request_limits({}, 10, [10] * (OPEN_MAX - 1)) is None
    assert "busy" in str(check_request_limits({}, 10, [10] * OPEN_MAX))
    assert "busy" in str(check_request_limits({}, 10, [client_limits.MESSAGE_MAX]))


def test_an_answer_that_the_node_could_not_read_becomes_an_error():
    assert limit_reply_size({"ok": {"a": 1}}) == {"ok": {"a": 1}}
    assert (
        "cannot be sent over" in limit_reply_size({"ok": {"a": float("inf")}})["error"]["message"]
    )
