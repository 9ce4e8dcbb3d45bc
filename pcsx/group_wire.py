"""The binary format of process group (CPG) messages on the local socket.

All other messages on that socket are JSON (`protocol.py`). Group messages are frequent and their
payload is opaque, so the length is instead followed by a type byte that cannot start a JSON text,
fixed-width fields, and the raw payload.
"""

import struct
from collections.abc import Mapping
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.protocol import HEADER, GroupSend, pack

NO_ANSWER: Final = 0
"""The id of a `GroupSend` that is answered only if it fails."""

SEND: Final = 1
_ARRIVED: Final = 2
_PLACED: Final = 3

_SEND_HEAD: Final = struct.Struct(">BQBB")
"""The type byte, the request's id, 1 for a safe message, the length of the group's name."""
_ARRIVED_HEAD: Final = struct.Struct(">BQQIB")
"""The type byte, the id of the join request, the sender's key and pid, its node name's length."""
_PLACED_BODY: Final = struct.Struct(">BQQQ")
"""The type byte, the id of the send request, the view's epoch, the position in the view."""
_PLACED_LENGTH: Final = HEADER.pack(_PLACED_BODY.size)


@dataclass(frozen=True, slots=True)
class Arrived:
    """A message delivered to a group member. Its sender is the client *key* on *node*."""

    node: str
    key: int
    pid: int
    payload: bytes


@dataclass(frozen=True, slots=True)
class Placed:
    """The response to a `GroupSend`: its sequence number *place* in the membership *epoch*."""

    epoch: int
    place: int


def is_json(body: bytes | bytearray) -> bool:
    """Return whether the *body* of a message is JSON, not a group message."""
    return not body or body[0] > _PLACED


def pack_send(id: int, request: GroupSend) -> bytes:
    """Return *request* in its binary format."""
    head = send_head(id, request.group, safe=request.safe)
    return b"".join((HEADER.pack(len(head) + len(request.message)), head, request.message))


def send_head(id: int, group: str, *, safe: bool = False) -> bytes:
    """Return the bytes of a `GroupSend` between its length and its message."""
    name = group.encode()
    return _SEND_HEAD.pack(SEND, id, safe, len(name)) + name


def read_send(body: bytes) -> tuple[int, GroupSend]:
    """Return the id and the request in *body*; raises `ValueError` if it is invalid."""
    try:
        mark, id, safe, length = _SEND_HEAD.unpack_from(body)
    except struct.error as error:
        raise ValueError(str(error)) from None
    start = _SEND_HEAD.size + length
    if mark != SEND or safe > 1 or start > len(body):
        raise ValueError("invalid group message")
    return id, GroupSend(body[_SEND_HEAD.size : start].decode(), body[start:], safe == 1)


def pack_reply(id: int, reply: Mapping[str, object] | Arrived | Placed) -> bytes:
    """Return the *reply* to the request *id* in its binary format."""
    if reply.__class__ is dict:
        return pack({"id": id, **reply})
    if isinstance(reply, Arrived):
        node = reply.node.encode()
        head = _ARRIVED_HEAD.pack(_ARRIVED, id, reply.key, reply.pid, len(node))
        size = len(head) + len(node) + len(reply.payload)
        return b"".join((HEADER.pack(size), head, node, reply.payload))
    assert isinstance(reply, Placed)
    return _PLACED_LENGTH + _PLACED_BODY.pack(_PLACED, id, reply.epoch, reply.place)


def read_arrived(body: bytes) -> tuple[str, int, bytes] | None:
    """Return the sender's node and key, and the payload; None if *body* is another reply."""
    if body[0] != _ARRIVED:
        return None
    _, _, key, _, length = _ARRIVED_HEAD.unpack_from(body)
    start = _ARRIVED_HEAD.size + length
    return body[_ARRIVED_HEAD.size : start].decode(), key, body[start:]


def read_reply(body: bytes) -> dict[str, object]:
    """Return the reply in *body* in the form that JSON replies have; it is not validated."""
    if body[0] == _PLACED:
        _, id, epoch, place = _PLACED_BODY.unpack(body)
        return {"id": id, "ok": {"place": [epoch, place]}}
    _, id, key, pid, length = _ARRIVED_HEAD.unpack_from(body)
    start = _ARRIVED_HEAD.size + length
    sender = {"node": body[_ARRIVED_HEAD.size : start].decode(), "pid": pid, "key": key}
    return {"id": id, "progress": {"message": body[start:], "from": sender}}
