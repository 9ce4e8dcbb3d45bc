"""Direct requests between two members, when any packet may be lost."""

from datetime import UTC, datetime
from random import Random

import pytest

from pcsx.daemon.routing.direct_requests import CACHED_MAX, DirectRequests
from pcsx.daemon.state.messages import DirectReply, DirectRequest
from pcsx.values import Now


def at(ms: int) -> Now:
    return Now(ms, datetime(2026, 1, 1, tzinfo=UTC))


def errand(ticket: int, boot: int = 1) -> DirectRequest:
    return DirectRequest(boot, ticket, b"{}", "root:")


@pytest.mark.parametrize("seed", range(20))
def test_each_errand_is_done_once_and_answered_though_packets_are_lost(seed: int) -> None:
    chance = Random(seed)
    asker = DirectRequests()
    server = DirectRequests()
    waits = set(range(1, 6))
    done: list[int] = []

    def serve(sent: DirectRequest) -> None:
        if chance.random() < 0.5:
            return
        if server.begin(1, sent):
            done.append(sent.ticket)
            server.cache_reply(1, DirectReply(sent.boot, sent.ticket, b"ok", 7))
        answer = server.cached_reply(1, sent)
        assert answer is not None and answer.reply == b"ok"
        if chance.random() > 0.5:
            asker.end(answer.ticket)
            waits.discard(answer.ticket)

    for ticket in sorted(waits):
        asker.send(2, errand(ticket), at(0))
        serve(errand(ticket))
    for _ in range(100):
        due_ms = asker.deadline_ms
        if due_ms is None:
            break
        for to, sent in asker.due_retries(at(due_ms)):
            assert to == 2
            serve(sent)
    assert not waits and asker.deadline_ms is None
    assert sorted(done) == [1, 2, 3, 4, 5]


def test_request_in_progress_is_not_started_twice_and_has_no_answer_yet() -> None:
    server = DirectRequests()
    assert server.begin(1, errand(1))
    assert not server.begin(1, errand(1)) and server.cached_reply(1, errand(1)) is None


def test_another_life_of_a_node_has_errands_of_its_own() -> None:
    server = DirectRequests()
    assert server.begin(1, errand(1)) and server.begin(1, errand(1, boot=2))


def test_remembered_requests_of_other_nodes_are_bounded() -> None:
    server = DirectRequests()
    for ticket in range(2 * CACHED_MAX):
        assert server.begin(1, errand(ticket))
    server.cache_reply(1, DirectReply(1, 0, b"late", 0))
    assert server.cached_reply(1, errand(0)) is None
    assert not server.begin(1, errand(2 * CACHED_MAX - 1))
