"""The location and colocation constraints of a resource."""

from collections.abc import Iterable, Iterator

from pcsx.pe.model import Colocation, Resource, Role, WorkingSet
from pcsx.pe.read.working_set import read_constraints
from pcsx.tools.call import ToolCall
from pcsx.tools.markup import element, joined
from pcsx.tools.port import ToolResult, shown
from pcsx.tools.resource.chosen import resource_of
from pcsx.values import score_text

type _Row = tuple[str, list[str]]
"""A line of text, and its XML."""


def constraints(call: ToolCall) -> ToolResult:
    """Return the constraints of the clone or group around the resource, or with --force its own.

    With --recursive, those of the resources in its colocations are listed as well.
    """
    work = call.work
    named = resource_of(call)
    rsc = named if "force" in call.options else named.topmost
    recursive = bool(call.options.keys() & {"recursive", "stack"})
    read_constraints(work)
    rows = [
        *_locations(work, rsc, 0),
        *_colocations(work, rsc, 0, {rsc}, recursive=recursive, dependents=True),
        *_colocations(work, rsc, 0, {rsc}, recursive=recursive, dependents=False),
    ]
    xml = element("constraints", None, joined(xml for _, xml in rows))
    return shown((text for text, _ in rows), xml)


def _line(depth: int, text: str, xml: Iterable[str] = ()) -> _Row:
    return f"{'  ' * depth}* {text}" if depth else text, list(xml)


def _locations(work: WorkingSet, rsc: Resource, depth: int) -> Iterator[_Row]:
    rows = [
        {"node": node.name, "rsc": rsc.id, "id": location.id, "score": score_text(score)}
        for location in work.locations
        if location.rsc is rsc
        for node, score in location.scores.items()
    ]
    yield from [_line(depth, "Locations:")] if rows else ()
    for values in rows:
        text = "Node {node} (score={score}, id={id}, rsc={rsc})".format(**values)
        yield _line(depth + 1, text, element("rsc_location", values))


def _colocations(
    work: WorkingSet,
    rsc: Resource,
    depth: int,
    seen: set[Resource],
    *,
    recursive: bool,
    dependents: bool,
) -> Iterator[_Row]:
    """Yield the resources placed with *rsc* (*dependents*), or those it is placed with."""
    related = [
        (colocation.dependent if dependents else colocation.primary, colocation)
        for colocation in work.colocations
        if colocation.explicit
        and (colocation.primary if dependents else colocation.dependent) is rsc
    ]
    related.sort(key=lambda pair: (-pair[0].priority, -pair[0].kind, pair[1].id))

    if related:
        title = f"Resources colocated with {rsc.id}:"
        yield _line(depth, title if dependents else f"Resources {rsc.id} is colocated with:")

    for other, constraint in related:
        if other in seen:
            yield _line(depth + 1, f"{other.id} (id={constraint.id} - loop)")
            continue

        text = f"{other.id} ({_details(constraint, dependents=dependents)})"
        yield _line(depth + 1, text, _element(constraint))
        yield from _locations(work, other, depth + 2)
        if recursive:
            seen.add(other)
            yield from _colocations(
                work, other, depth + 2, seen, recursive=True, dependents=dependents
            )


def _details(constraint: Colocation, *, dependents: bool) -> str:
    role = constraint.primary_role
    word = "needs" if dependents else "with"
    needed = f", {word} role={role.label}" if role > Role.STARTED else ""
    return f"score={score_text(constraint.score)}{needed}, id={constraint.id}"


def _element(constraint: Colocation) -> list[str]:
    roles = {"rsc-role": constraint.dependent_role, "with-rsc-role": constraint.primary_role}
    values = {
        "id": constraint.id,
        "rsc": constraint.dependent.id,
        "with-rsc": constraint.primary.id,
        "score": score_text(constraint.score),
        **{name: role.label for name, role in roles.items() if role > Role.STARTED},
    }
    return element("rsc_colocation", values)
