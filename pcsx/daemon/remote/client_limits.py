"""Limits for the clients of a remote node, whose requests and answers share its one connection.

A message that the other end cannot read would close that connection, and the node might be fenced.
So such a request or answer is refused before it is sent.
"""

import json
from collections.abc import Iterable, Mapping
from typing import Final

from pcsx.errors import Failed
from pcsx.text.json_input import STRUCTURE_MAX, json_object

MESSAGE_MAX: Final = 60 << 20
"""Size limit of a request or an answer on the connection, and of one user's open requests."""
OPEN_MAX: Final = 1024
"""Maximum number of one user's open requests."""
_SURELY_FITS: Final = STRUCTURE_MAX // 8
# Requests up to this size cannot exceed the JSON parser's limits, and need no trial parse.


def check_request_limits(
    request: Mapping[str, object], size: int, open_sizes: Iterable[int]
) -> Failed | None:
    """Return why a *request* of *size* bytes is refused, given the same user's open ones."""
    sizes = list(open_sizes)
    if sizes and (len(sizes) >= OPEN_MAX or size + sum(sizes) > MESSAGE_MAX):
        text = f"this node is busy: this user already has {len(sizes)} open requests"
        return Failed(text, "Try again in a moment.")
    return None if size <= _SURELY_FITS else _size_error("request", request)


def limit_reply_size(reply: Mapping[str, object]) -> Mapping[str, object]:
    """Return *reply*, or an error in its place if the remote node could not read it."""
    error = _size_error("response", reply)
    return reply if error is None else {"error": error.to_json()}


def _size_error(kind: str, value: Mapping[str, object]) -> Failed | None:
    # The padding stands in for the envelope in which the value is sent.
    text = json.dumps({"in": {"its": value, "envelope": [0] * 100}})
    try:
        if len(text) > MESSAGE_MAX:
            raise ValueError(f"it is larger than {MESSAGE_MAX >> 20} MiB")
        json_object(text)
    except ValueError as error:
        text = f"the {kind} cannot be sent over a remote node's connection: {error}"
        return Failed(text, "Run the command on a cluster node.")
    return None
