"""Encodes the operations that are running on a node when it sends its full status.

They travel in a private attribute, because the history does not show them all: probes and
notifications are never recorded as pending.
"""

import json
from collections.abc import Iterable
from typing import Final

from pcsx.daemon.state.records import ActionOrder

UNDER_WAY: Final = "#private:under-way"
"""The attribute's name. It belongs to one status, so it is not stored with the others."""

type Running = tuple[ActionOrder, int]
"""The order of a running operation, and for how long it has run, in ms."""


def encoded(running: Iterable[Running]) -> str:
    """Return the attribute's value. It has no parameters, which may be secret."""
    rows = [
        [op.term, op.transition, op.action, op.resource, op.task, op.timeout_ms, age_ms]
        for op, age_ms in running
    ]
    return json.dumps(rows, separators=(",", ":"))


def decoded(text: str) -> list[Running] | None:
    """Return the operations in the attribute's value *text*; None if it is empty or invalid."""
    try:
        rows = json.loads(text)
    except ValueError, RecursionError:
        return None
    if not isinstance(rows, list):
        return None

    running: list[Running] = []
    for row in rows:
        match row:
            case [int(term), int(number), int(action), str(id), str(task), int(limit), int(age_ms)]:
                order = ActionOrder(
                    term,
                    number,
                    action,
                    id,
                    task,
                    key="",
                    agent=("", "", ""),
                    params=(),
                    meta=(),
                    interval_ms=0,
                    timeout_ms=limit,
                )
                running.append((order, age_ms))
            case _:
                return None
    return running
