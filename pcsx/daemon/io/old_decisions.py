"""Convert the decisions that releases up to 0.7 stored as pickles. Only for this node's own files.

The pickles name classes, and hold the values of their fields in order. They are read into plain
lists, so today's classes can change freely, and no pickle can call anything else.
"""

import io
import json
import pickle
import zlib
from enum import StrEnum
from typing import Final

from pcsx.daemon.controller.past_decisions import packed
from pcsx.pe.reasons import QuorumBlock, Why
from pcsx.pe.transition import ActionKind

_ACTION_FIELDS: Final = (
    "id", "kind", "task", "key", "node", "node_id", "router", "resource", "instance", "agent",
    "params", "meta", "inputs", "priority", "interval_ms", "timeout_ms", "target_rc", "can_fail",
    "internal_key", "downed", "maintenance", "shutdown_lock_s",
)  # fmt: skip
_REASON_FIELDS: Final = ("why", "resource", "node", "facts")
_TRANSITION_FIELDS: Final = (
    "actions", "cluster_delay_ms", "fencing_timeout_ms", "batch_limit", "migration_limit",
    "failed_start_fatal", "failed_stop_fatal", "recheck_at_s", "reasons", "notices", "blocked",
)  # fmt: skip


class _Row(list[object]):
    """Stands in for a pickled transition, action or reason."""

    def __setstate__(self, values: list[object]) -> None:
        self.extend(values)


def _find_member(enum: type[StrEnum], name: str) -> StrEnum:
    return enum[name]


_STAND_INS: Final[dict[str, object]] = {
    "Transition": _Row,
    "Action": _Row,
    "Reason": _Row,
    "ActionKind": ActionKind,
    "Why": Why,
    "QuorumBlock": QuorumBlock,
    "getattr": _find_member,  # some versions of Python pickle an enum's members by name
}


class _PlainUnpickler(pickle.Unpickler):
    def find_class(self, _module: str, name: str, /) -> object:
        return _STAND_INS[name]


def convert_decision(head: bytes, body: bytes) -> tuple[bytes, bytes] | None:
    """Return the head and the body of an old decision in today's format; None for any other."""
    try:
        header = json.loads(head)
        del header["transition"]  # today's key is `result`
        read = body[: header["read"]]
        result = body[header["read"] :]

        # After a crash in the middle of a conversion, the body is JSON already.
        if result and (stored := zlib.decompress(result)).startswith(pickle.PROTO):
            result = packed(_to_json(stored).encode())
    except ValueError, LookupError, TypeError, EOFError, zlib.error, pickle.UnpicklingError:
        return None

    header["result"] = len(result)
    return json.dumps(header).encode(), read + result


def _to_json(stored: bytes) -> str:
    values = _PlainUnpickler(io.BytesIO(stored)).load()
    details = dict(zip(_TRANSITION_FIELDS, values, strict=True))
    document = {
        "version": 1,
        "actions": {"columns": _ACTION_FIELDS, "rows": details.pop("actions")},
        "reasons": {"columns": _REASON_FIELDS, "rows": details.pop("reasons")},
        "details": details,
    }
    return json.dumps(document, separators=(",", ":"))
