"""Where resources run, as the scheduler reads it from the status section."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from pcsx.cib.document import Cib
from pcsx.cib.edit import read
from pcsx.errors import Failed
from pcsx.pe.model import Primitive, Resource, Role, WorkingSet
from pcsx.pe.read.working_set import working_set
from pcsx.pe.report import is_active
from pcsx.pe.state import resource_lines, resource_object
from pcsx.shell.core import args

if TYPE_CHECKING:
    from pcsx.shell.core.context import CommandContext


def read_now(cib: Cib) -> WorkingSet:
    """Return the scheduler's working set of *cib* for the present time."""
    return working_set(cib, datetime.now(UTC))


def _named(work: WorkingSet, id: str) -> list[Resource]:
    """Return the resource *id*, or all its instances if it is inside a clone."""
    found = work.by_id.get(id)
    if found is not None:
        return [found]
    return list(work.by_base_id.get(id, ()))


def primitives_of(work: WorkingSet, id: str) -> list[Primitive]:
    """Return the primitives in the resource *id*, with all their instances."""
    return [primitive for resource in _named(work, id) for primitive in resource.primitives()]


def active_nodes(primitives: Iterable[Primitive]) -> list[str]:
    """Return the nodes on which any of *primitives* is active."""
    return sorted({node.name for primitive in primitives for node in primitive.active})


def nodes_of(cib: Cib, id: str) -> list[str]:
    """Return the nodes on which the resource *id*, or any resource inside it, runs."""
    return active_nodes(primitives_of(read_now(cib), id))


def promoted_on(cib: Cib, id: str) -> list[str]:
    """Return the nodes on which an instance of *id* is promoted."""
    return active_nodes(
        each for each in primitives_of(read_now(cib), id) if each.role is Role.PROMOTED
    )


def running_on(cib: Cib, name: str) -> list[str]:
    """Return the ids of the resources on the node *name*, without fence devices."""
    found = {
        primitive.base_id
        for resource in read_now(cib).resources
        for primitive in resource.primitives()
        if primitive.agent[0] != "stonith"
        for node in primitive.active
        if node.name == name
    }
    return sorted(found)


def show_running(run: CommandContext, words: Sequence[str], *, stonith: bool) -> None:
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


def _chosen(run: CommandContext, work: WorkingSet, name: str, *, stonith: bool) -> list[Resource]:
    if not name:
        return [one for one in work.resources if _is_stonith(one) == stonith]
    wanted = read.tag_members(run.cib(), name) or [name]
    found = [top for id in wanted for one in _named(work, id) for top in [_outermost(one)]]
    if not found:
        raise Failed(f"resource or tag id '{name}' not found")
    return list(dict.fromkeys(found))


def _outermost(one: Resource) -> Resource:
    while one.parent is not None:
        one = one.parent
    return one
