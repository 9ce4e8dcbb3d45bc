"""Finds the resources that run on a node from its history alone, without running the scheduler.

This gives a quick answer to the tools that agents call.
"""

from collections.abc import Iterable
from typing import Final

from pcsx.agents.outcome import (
    DEGRADED,
    DEGRADED_PROMOTED,
    FAILED_PROMOTED,
    INSTALLED,
    NOT_RUNNING,
    OK,
    RUNNING_PROMOTED,
)
from pcsx.agents.types import OperationStatus
from pcsx.daemon.state.records import OpRecord
from pcsx.tools.port import Running

_ROLE_AFTER: Final = {
    ("start", OK): "Started",
    ("promote", OK): "Promoted",
    ("demote", OK): "Started",
    ("migrate_from", OK): "Started",
    ("migrate_to", OK): "",
    ("stop", OK): "",
    ("monitor", OK): "Started",
    ("monitor", DEGRADED): "Started",
    ("monitor", NOT_RUNNING): "",
    ("monitor", INSTALLED): "",
    ("monitor", RUNNING_PROMOTED): "Promoted",
    ("monitor", DEGRADED_PROMOTED): "Promoted",
    ("monitor", FAILED_PROMOTED): "Promoted",
}
"""The role of a resource after each task and exit code; empty if it is not running."""


def running_on(node: str, records: Iterable[OpRecord]) -> list[Running]:
    """Return the resources that run on *node*, by the *records* of its operations.

    The newest operation of each resource decides. If it failed, the role stays as it was.
    Operations that have only begun change nothing.
    """
    roles: dict[str, str] = {}
    for record in sorted(records, key=lambda record: (record.call, record.changed_s)):
        if record.status in (OperationStatus.PENDING, OperationStatus.UNKNOWN):
            continue
        name = record.resource
        has_exited = record.status == OperationStatus.DONE
        role = _ROLE_AFTER.get((record.task, record.rc)) if has_exited else None
        if role is None:
            roles.setdefault(name, "Started" if record.task == "start" else "")
        else:
            roles[name] = role
    return [Running(name, node, role == "Promoted") for name, role in sorted(roles.items()) if role]
