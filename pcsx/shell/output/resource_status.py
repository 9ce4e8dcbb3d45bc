"""The output of `resource status` and `stonith status`: which resources run where."""

from collections.abc import Sequence

from pcsx.cib.edit import read
from pcsx.errors import Failed
from pcsx.pe.model import Resource, WorkingSet
from pcsx.pe.output.report import is_active, resource_lines
from pcsx.shell.core import args
from pcsx.shell.output.running import read_now, resources_named
from pcsx.status.build import resource_object
lazy from pcsx.cib.edit import levels
lazy from pcsx.shell.core.run import Run
lazy from pcsx.shell.output.levels import level_lines
lazy from pcsx.shell.output.pairs import indented


def show_running(run: Run, words: Sequence[str], *, stonith: bool) -> None:
    """Show which resources run on which nodes: all, or the resource or tag in *words*."""
    names, options = args.leading_and_pairs(words)
    if len(names) > 1 or set(options) - {"node"}:
        raise args.misused(run.usage)

    work = read_now(run.cib())
    chosen = _select_resources(run, work, names[0] if names else "", stonith=stonith)
    node = options.get("node", "")
    chosen = [
        resource
        for resource in chosen
        if not node or any(p.name == node for r in resource.primitives() for p in r.active)
    ]
    if run.flag("hide-inactive"):
        chosen = [resource for resource in chosen if is_active(resource, partly=True)]
    run.give([resource_object(resource) for resource in chosen])

    lines = resource_lines(work, chosen)
    if not lines:
        what = "stonith devices" if stonith else "resources"
        has_any = bool(chosen) or any(
            _is_stonith(resource) == stonith for resource in work.resources
        )
        lines = [f"NO active {what}" if has_any else f"NO {what} configured"]

    if stonith and not words:
        level_text = level_lines(levels.levels(run.cib()))
        if level_text:
            lines += ["", "Fencing Levels:", *indented(level_text, 1)]
    run.print("\n".join(lines))


def _is_stonith(resource: Resource) -> bool:
    return all(primitive.agent[0] == "stonith" for primitive in resource.primitives())


def _select_resources(run: Run, work: WorkingSet, name: str, *, stonith: bool) -> list[Resource]:
    if not name:
        return [resource for resource in work.resources if _is_stonith(resource) == stonith]
    ids = read.tag_members(run.cib(), name) or [name]
    selected = [
        top
        for id in ids
        for resource in resources_named(work, id)
        for top in [_outermost(resource)]
    ]
    if not selected:
        raise Failed(f"resource or tag id '{name}' not found")
    return list(dict.fromkeys(selected))


def _outermost(resource: Resource) -> Resource:
    while resource.parent is not None:
        resource = resource.parent
    return resource
