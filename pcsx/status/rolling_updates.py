"""Status warnings for a rolling update that is in progress or has failed.

Nodes are updated one at a time. The node being updated holds a cluster-wide lock called the *turn*,
and all others wait until it is released.
"""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.edit.procedures import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING
from pcsx.common import problem_kinds as kinds
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import Status

_ACTIVITIES: Final = {
    DRAINING: "draining",
    RUNNING: "running the update command",
    REBOOTING: "rebooting",
    RETURNING: "rejoining",
}


def turn_problems(status: Status) -> Iterator[Problem]:
    """Yield a warning for each turn in *status*, with the command that releases it."""
    online = {node["name"] for node in status["nodes"] if node["online"]}
    for turn in status["rolling"]:
        node = turn["node"]
        since = turn["since"]

        if turn["phase"] == FAILED:
            text = f"The rolling update failed on {node} at {since}: {turn['reason']}"
        elif status["observed"] and node not in online and turn["phase"] != REBOOTING:
            text = f"Node {node} went offline during its rolling update"
        else:
            activity = _ACTIVITIES.get(turn["phase"], "holding the turn")
            text = (
                f"Node {node} is undergoing a rolling update, and has been {activity} since {since}"
            )
            text += "; release its turn only if it is stuck"

        text = (
            f"{text.removesuffix('.')}. No other node will be updated until this node's turn is "
            "released."
        )
        kind = kinds.UPDATE_FAILED if turn["phase"] == FAILED else kinds.ROLLING_UPDATE
        yield new_problem(kind, text, nodes=[node])
