"""Words the turn of a rolling update, for the status and for nodes that wait."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from pcsx.cib.edit.upkeep import DRAINING, FAILED, REBOOTING, RETURNING, RUNNING
from pcsx.pe.reserve.wording import warning

_DOES: Final = {
    DRAINING: "moves its services away",
    RUNNING: "runs its command",
    REBOOTING: "reboots",
    RETURNING: "returns",
}


def turn_problems(value: Mapping[str, Any]) -> Iterator[dict[str, str]]:
    """Report each turn in the status *value*, with the command that releases it."""
    online = {node["name"] for node in value["nodes"] if node["online"]}
    for turn in value["rolling"]:
        node, since = turn["node"], turn["since"]
        if turn["phase"] == FAILED:
            text = f"The rolling update failed on {node} at {since}: {turn['reason']}"
        elif value["observed"] and node not in online and turn["phase"] != REBOOTING:
            text = f"Node {node} went offline during its rolling update"
        else:
            does = _DOES.get(turn["phase"], "has the turn")
            text = f"Node {node} is in a rolling update, and {does} since {since}"
            text += "; release its turn only if that is stuck"
        text = f"{text.removesuffix('.')}. No other node is updated until its turn ends"
        yield warning(text, f"pcsx node rolling-release {node}")
