"""The wire format of process group messages on the local socket."""

import contextlib
from itertools import product
from typing import Any

from hypothesis import given
from hypothesis import strategies as some

from pcsx.group_wire import (
    Arrived,
    Placed,
    is_json,
    pack_reply,
    pack_send,
    read_reply,
    read_send,
)
from pcsx.protocol import HEADER, GroupSend, pack

ids = some.integers(0, 2**64 - 1)
names = some.text(min_size=1, max_size=60)
payloads = some.binary(max_size=2000)


def body_of(packed: bytes) -> bytes:
    (length,) = HEADER.unpack_from(packed)
    assert len(packed) == HEADER.size + length
    return packed[HEADER.size :]


@given(ids, names, payloads, some.booleans())
def test_group_message_reads_back_unchanged(id: int, group: str, payload: bytes, safe: bool):
    sent = GroupSend(group, payload, safe)
    body = body_of(pack_send(id, sent))
    assert not is_json(body)
    assert read_send(body) == (id, sent)


@given(ids, names, ids, some.integers(0, 2**32 - 1), payloads)
def test_a_message_reaches_a_client_as_it_arrived(
    id: int, node: str, key: int, pid: int, payload: bytes
):
    body = body_of(pack_reply(id, Arrived(node, key, pid, payload)))
    assert not is_json(body)
    sender = {"node": node, "pid": pid, "key": key}
    assert read_reply(body) == {"id": id, "progress": {"message": payload, "from": sender}}


@given(ids, ids, ids)
def test_a_place_reaches_a_client_in_the_shape_of_every_answer(id: int, epoch: int, place: int):
    body = body_of(pack_reply(id, Placed(epoch, place)))
    assert not is_json(body)
    assert read_reply(body) == {"id": id, "ok": {"place": [epoch, place]}}


@given(some.dictionaries(some.text(max_size=9), some.integers(), max_size=3))
def test_no_json_is_taken_for_a_message(message: dict[str, Any]):
    assert is_json(body_of(pack(message)))
    assert is_json(b"")


def test_bytes_are_read_only_if_they_are_what_would_be_written():
    valid = body_of(pack_send(7, GroupSend("group", b"payload", True)))
    bodies = [valid[:length] for length in range(len(valid))]
    for at, byte in product(range(len(valid)), (0, 1, 2, 12, 13, 255)):
        bodies.append(valid[:at] + bytes([byte]) + valid[at + 1 :])
    accepted = {}
    for body in bodies:
        with contextlib.suppress(ValueError):
            accepted[body] = read_send(body)
    assert valid in accepted
    for body, (id, sent) in accepted.items():
        assert body_of(pack_send(id, sent)) == body
