"""The problems in the status that only a Pacemaker cluster has."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.cib.of_pacemaker import NO_STATUS
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.status.model import Status

_ACTIONS_MAX: Final = 8


def pacemaker_problems(status: Status) -> Iterator[Problem]:
    """Report a missing status section, pending actions, and nodes that Corosync does not know."""
    if not status["observed"]:
        yield new_problem(kinds.NO_STATUS, f"T{NO_STATUS[1:]}.")
    if actions := status.get("pending_actions"):
        text = f"Pacemaker is about to {', '.join(actions[:_ACTIONS_MAX])}"
        if len(actions) > _ACTIONS_MAX:
            text += f", and has {len(actions) - _ACTIONS_MAX} more actions pending"
        yield new_problem(kinds.ACTIONS_PENDING, f"{text}.")
    for name in status.get("stale_nodes", ()):
        text = (
            f"Node {name} is in the CIB, but not in corosync.conf. If it is a leftover, remove it "
            f"with crm_node --force --remove {name}."
        )
        yield new_problem(kinds.NODE_STALE, text, nodes=[name])
