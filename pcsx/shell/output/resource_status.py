"""The output of `resource status` and `stonith status`: which resources run where."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from pcsx.cib.edit import read
from pcsx.errors import Failed
from pcsx.pe.model import Resource, WorkingSet
from pcsx.pe.report import is_active
from pcsx.pe.state import resource_lines, resource_object
from pcsx.shell.core import args
from pcsx.shell.output.running import read_now, resources_named

if TYPE_CHECKING:
    from pcsx.shell.core.run import Run


def show_running(run: Run, words: Sequence[str], *, stonith: bool) -> None:
    """Show which resources run on which nodes: all, or the resource or tag in *words*."""
    from pcsx.cib.edit import levels
    from pcsx.shell.output.levels import level_lines
    from pcsx.shell.output.pairs import indented

    names, options = args.leading_and_pairs(words)
    if len(names) > 1 or set(options) - {"node"}:
        raise args.misused(run.usage)
    work = read_now(run.cib())
    chosen = _chosen(run, work, names[0] if names else "", stonith=stonith)
    node = options.get("node", "")
    chosen = [
        one
        for one in chosen
        if not node or any(p.name == node for r in one.primitives() for p in r.active)
    ]
    if run.flag("hide-inactive"):
        chosen = [one for one in chosen if is_active(one, partly=True)]
    run.give([resource_object(one) for one in chosen])
    lines = resource_lines(work, chosen)
    if not lines:
        what = "stonith devices" if stonith else "resources"
        known = bool(chosen) or any(_is_stonith(one) == stonith for one in work.resources)
        lines = [f"NO active {what}" if known else f"NO {what} configured"]
    if stonith and not words:
        found = level_lines(levels.levels(run.cib()))
        if found:
            lines += ["", "Fencing Levels:", *indented(found, 1)]
    run.print("\n".join(lines))


def _is_stonith(resource: Resource) -> bool:
    return all(primitive.agent[0] == "stonith" for primitive in resource.primitives())


def _chosen(run: Run, work: WorkingSet, name: str, *, stonith: bool) -> list[Resource]:
    if not name:
        return [one for one in work.resources if _is_stonith(one) == stonith]
    wanted = read.tag_members(run.cib(), name) or [name]
    found = [top for id in wanted for one in resources_named(work, id) for top in [_outermost(one)]]
    if not found:
        raise Failed(f"resource or tag id '{name}' not found")
    return list(dict.fromkeys(found))


def _outermost(one: Resource) -> Resource:
    while one.parent is not None:
        one = one.parent
    return one
