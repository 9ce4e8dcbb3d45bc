"""The request queue serves users in turn, and limits each user separately."""

from pcsx.daemon.events import Caller, ClientGone, Requested
from pcsx.daemon.io.request_queue import WAITING_BYTES_MAX, RequestQueue


def asked(client: int, user: str, size: int = 0) -> Requested:
    caller = Caller(0, 0, 0, user, container="db-0" if client < 0 else "")
    return Requested(client, 1, {"do": "status"}, caller, size)


def test_a_full_queue_of_one_user_neither_refuses_nor_delays_another():
    queue = RequestQueue(3)
    assert [queue.put(asked(1, "bob")) for _ in range(4)] == [
        "",
        "",
        "",
        "3 requests from bob are already queued",
    ]
    assert not queue.put(ClientGone(1))
    assert not queue.put(asked(2, "root"))
    taken = [queue.take() for _ in range(5)]
    assert [event.client for event in taken] == [1, 2, 1, 1, 1]
    assert taken[-1] == ClientGone(1)
    assert not queue


def test_waiting_bytes_are_limited_for_each_user():
    queue = RequestQueue(100)
    assert not queue.put(asked(-1, "root", WAITING_BYTES_MAX))
    assert "MiB of requests" in queue.put(asked(-2, "root", 1))
    assert not queue.put(asked(1, "root", 1))
    queue.take()
    assert not queue.put(asked(-2, "root", 1))
