"""Tell the user of a recipe where a program that has not run yet will probably keep local data.

Once it runs, the nodes find out for certain (`daemon/io/local_data.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from posixpath import basename, normpath

from pcsx.errors import Finding
from pcsx.readiness.machine import data_files
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.services.catalog import AGENTS
from pcsx.services.recipes.template import Values
from pcsx.text.listing import listed


def find_state_directories(values: Values, node: MachineFacts) -> list[str]:
    """Return the state directories that the `unit` or `command` in *values* has on *node*."""
    unit = values.get("unit", "").removesuffix(".service")
    words = re.findall(r"[^\s'\"=]+", values.get("command", ""))
    name = unit.partition("@")[0] or basename(next(iter(words), ""))

    # Web servers and proxies have such a directory too, but only for buffers.
    if not name or any(agent.type == name and not agent.keeps_data for agent in AGENTS):
        return []

    declared = node.unit_properties("unit-places", unit).get("StateDirectory", "") if unit else ""
    paths = [f"/var/lib/{entry.partition(':')[0]}" for entry in declared.split()]

    customary = (f"/var/lib/{name}", f"/var/lib/{name.removesuffix('-server')}")
    named = filter(data_files.is_state_directory, (values.get("directory", ""), *words[1:]))
    paths += (path for path in (*customary, *named) if node.kind(path) == "directory")

    mounts = data_files.parse_mounts(node.lines("/proc/self/mounts")) if paths else []
    storage = data_files.FileSystems(mounts, fstab=[], moving=(), has_providers=False)
    return [
        normpath(path)
        for path in dict.fromkeys(paths)
        if data_files.can_hold_data(path) and storage.is_local(node.real_path(path))
    ]


def warn_of_likely_data(values: Values, directories: Iterable[str]) -> Finding | None:
    """Return the warning about the state *directories* of all nodes; None if there are none."""
    paths = sorted(set(directories))
    if not paths:
        return None

    id = values["id"]
    text = f"{id} probably keeps data in {listed(paths)}, which will not follow it to another node."
    if values.get("requires"):
        text += (
            " With requires=nothing, two copies also accept writes during a network split, and "
            "those of one copy are then lost."
        )
    text += (
        f" To mirror the data, repeat the recipe with data={','.join(paths)} --update"
        f"{', and without requires=' if values.get('requires') else ''}. If it is dispensable, "
        "use data=none."
    )
    return Finding.warning("reserve", id, text)


def note_unknown_data(values: Values) -> Finding:
    """Return the note for a program of whose data nothing is known before it runs."""
    id = values["id"]
    text = (
        f"It is not known yet whether {id} keeps data on its node, which would not follow it. "
        "If it does, the status will name the directory."
    )
    return Finding.info("reserve", id, text)
