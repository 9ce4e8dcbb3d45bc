"""Fencing levels as text, as the commands that create them, and as JSON."""

import shlex
from collections.abc import Sequence

from pcsx.cib.edit.levels import LevelEntry


def level_lines(levels: Sequence[LevelEntry]) -> list[str]:
    """Return the levels as lines, nodes first, then patterns, then attributes."""
    targets = list(dict.fromkeys(level.target for level in levels))
    kinds = ("node", "pattern", "attribute")
    targets.sort(
        key=lambda target: (
            next(rank for rank, kind in enumerate(kinds) if getattr(target, kind)),
            target.text,
        )
    )
    lines = []
    for target in targets:
        label = "Target (regexp)" if target.pattern else "Target"
        lines.append(f"{label}: {target.text}")
        of_target = [level for level in levels if level.target == target]
        of_target.sort(key=lambda level: int(level.index) if level.index.isdigit() else 0)
        lines += [f"  Level {level.index} - {','.join(level.devices)}" for level in of_target]
    return lines


def level_commands(levels: Sequence[LevelEntry]) -> list[str]:
    """Return the commands that create the levels."""
    return [
        shlex.join(
            [
                "pcs",
                "stonith",
                "level",
                "add",
                "--force",
                "--",
                level.index,
                level.target.spelled,
                *level.devices,
                f"id={level.id}",
            ]
        )
        for level in levels
    ]


def levels_object(levels: Sequence[LevelEntry]) -> dict[str, list[dict[str, object]]]:
    """Return the levels by kind of target (node, pattern, attribute), for callers of pcs."""
    kinds: dict[str, list[dict[str, object]]] = {
        "target_node": [],
        "target_regex": [],
        "target_attribute": [],
    }
    for level in levels:
        index = int(level.index) if level.index.isdigit() else 0
        value = {"id": level.id, "index": index, "devices": list(level.devices)}
        target = level.target
        if target.node:
            kinds["target_node"].append({"target": target.node, **value})
        elif target.pattern:
            kinds["target_regex"].append({"target_pattern": target.pattern, **value})
        else:
            attribute_target = {"target_attribute": target.attribute, "target_value": target.value}
            kinds["target_attribute"].append({**attribute_target, **value})
    return kinds
