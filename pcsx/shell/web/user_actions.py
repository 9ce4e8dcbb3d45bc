"""Translate the actions of the web UI to the commands that a user would type.

Only names that exist in the cluster are accepted, so that no name can be taken for an option. An
action "on trial" uses `--confirmed`, so the cluster undoes it unless the user confirms it.
"""

import re
from collections.abc import Mapping
from typing import Final

from pcsx.cib.edit.moves import preference_id
from pcsx.errors import Failed, unknown
from pcsx.shell.output.dangers import OFF_WARNING
from pcsx.shell.web.overview_model import Overview, ResourceRow

TRIAL: Final = "5m"
"""Time after which an unconfirmed change is undone."""
TRIAL_LIFETIME: Final = "lifetime=PT10M"
"""Lifetime of the constraints of a move. It must be longer than the trial."""
_CHANGE: Final = re.compile(r"\d+\.\d+")
_RESOURCE_COMMANDS: Final = {
    "stop": ("resource", "disable"),
    "restart": ("resource", "restart"),
    "cleanup": ("resource", "cleanup"),
    "run-job": ("job", "run"),
    "clear-job": ("job", "clear"),
}
_NODE_COMMANDS: Final = {
    "standby": ("node", "standby"),
    "unstandby": ("node", "unstandby"),
}
_MAINTENANCE: Final = {"maintenance": "on", "unmaintenance": "off"}
IMMEDIATE_ACTIONS: Final = ("cleanup", "run-job", "clear-job", "confirm", "confirm-off")
"""Actions that do not change the configuration, so that there is nothing to preview."""


def commands_of(action: Mapping[str, object], overview: Overview) -> list[list[str]]:
    """Return the commands that carry out *action*, in order, without `pcsx`.

    An *action* has the keys `do`, then `resource`, `node` or `change`, and `trial`. Raise `Failed`
    if it is unknown, or names something that does not exist.
    """
    name = str(action.get("do"))
    on_trial = action.get("trial") is True
    if on_trial and name in (*IMMEDIATE_ACTIONS, "restart", "pin"):
        raise Failed(f"'{name}' takes effect immediately and cannot be rolled back automatically")

    if name == "move":
        return _move_commands(
            _require_resource(action, overview), _require_node(action, overview), on_trial=on_trial
        )

    if name == "pin":
        words = ["resource", "move", _require_resource(action, overview)["id"]]
        words += [_require_node(action, overview), "--keep-constraint", "--wait"]
    elif name == "start":
        words = ["resource", "enable", *_list_disabled(_require_resource(action, overview))]
    elif name in _RESOURCE_COMMANDS:
        words = [*_RESOURCE_COMMANDS[name], _require_resource(action, overview)["id"]]
    elif name in _NODE_COMMANDS:
        words = [*_NODE_COMMANDS[name], _require_node(action, overview)]
    elif name in _MAINTENANCE:
        words = ["maintenance", _MAINTENANCE[name]]
        if "node" in action:
            words += ["--node", _require_node(action, overview)]
        if "resource" in action:
            words += ["--resource", _require_resource(action, overview)["id"]]
    elif name == "confirm-off":
        words = ["stonith", "confirm", _require_node(action, overview), "--force"]
    elif name == "undo":
        words = ["undo", _require_change(action)]
    elif name == "confirm":
        commands = [["confirm", _require_change(action)]]
        if action.get("resource"):
            # Only the trial's own constraint goes. `resource clear` would also lift every ban.
            constraint = preference_id(_require_resource(action, overview)["id"])
            commands.append(["constraint", "delete", constraint, "--idempotent"])
        return commands
    else:
        raise Failed(f"unknown web UI action {name!r:.40}")

    return [_with_confirmation(words) if on_trial else words]


def trial_commands_of(action: Mapping[str, object], overview: Overview) -> list[list[str]]:
    """Return the commands that carry out *action* on trial; none if it cannot be tried."""
    try:
        return commands_of({**action, "trial": True}, overview)
    except Failed:
        return []


def danger_of(action: Mapping[str, object]) -> str:
    """Return the warning that the user must accept before *action* is carried out, if any."""
    return OFF_WARNING.format(node=action["node"]) if action["do"] == "confirm-off" else ""


def _list_disabled(row: ResourceRow) -> list[str]:
    """Return what a start must enable. A group's members can be disabled one by one."""
    parts = row["disabled_parts"]
    return parts if parts and not row["disabled"] else [*dict.fromkeys((row["id"], *parts))]


def _with_confirmation(words: list[str]) -> list[str]:
    return ["--confirmed", TRIAL, *words]


def _move_commands(row: ResourceRow, node: str, *, on_trial: bool) -> list[list[str]]:
    """Return the commands that move a resource to *node*.

    On trial, the first command ties the resource to its present node, and the second moves it. If
    the cluster undoes the second one, the first one brings the resource back. Both constraints
    expire later. With `--wait`, a move that fails is rolled back at once.
    """
    id = row["id"]
    if not on_trial:
        role = ["--promoted"] if row["kind"] == "promotable" else []
        return [["resource", "move", id, node, *role]]
    current_nodes = sorted(row["on"])
    if row["kind"] in ("clone", "promotable") or len(current_nodes) != 1:
        raise Failed(
            f"'{id}' is not running on exactly one node, so its move cannot be rolled back "
            "automatically"
        )
    move = ["resource", "move-with-constraint", id]
    return [
        [*move, current_nodes[0], TRIAL_LIFETIME],
        _with_confirmation([*move, node, TRIAL_LIFETIME, "--wait"]),
    ]


def _require_resource(action: Mapping[str, object], overview: Overview) -> ResourceRow:
    row = overview["rows"].get(str(action.get("resource")))
    if row is None or row["id"].startswith("-"):
        raise Failed(*unknown("resource", f"{action.get('resource')!s:.80}"))
    return row


def _require_node(action: Mapping[str, object], overview: Overview) -> str:
    for node in overview["nodes"]:
        if node["name"] == action.get("node") and not node["name"].startswith("-"):
            return node["name"]
    raise Failed(*unknown("node", f"{action.get('node')!s:.80}"))


def _require_change(action: Mapping[str, object]) -> str:
    name = str(action.get("change"))
    if not _CHANGE.fullmatch(name):
        raise Failed(*unknown("change", f"{name:.40}"))
    return name
