"""Check how a change to groups and clones affects constraints and running resources."""

from collections.abc import Iterator

from pcsx.change.facts import PendingChange
from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import Element
from pcsx.cib.elements import CONSTRAINTS, RESOURCES
from pcsx.cib.resources.resource_structure import promotables
from pcsx.errors import Finding
from pcsx.values import INFINITY, parse_score
lazy from pcsx.cib.changes.running_state import records_of


def check_groups(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each group that is split, and a warning for each lost constraint."""
    base = change.base
    new = change.new
    if splits := _splitting_colocations(new):
        for id in sorted(splits.keys() - _splitting_colocations(base).keys()):
            group = splits[id]
            text = f"{id} keeps two members of the group {group} apart, which would split the group"
            hint = f"Remove one of them from the group first: pcsx resource ungroup {group} MEMBER"
            yield Finding.error("group-split", id, text, hint=hint, force="group-split")
    yield from _dropped_constraints(base, new)


def check_uncloned_databases(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each replicated service that would no longer be in a promotable clone."""
    base = change.base
    new = change.new
    if uncloned := set(promotables(base.tree)) - set(promotables(new.tree)):
        owners = {record.owner for record in records_of(base).values()}
        for id in sorted(uncloned & owners & _resources(new).keys()):
            text = f"{id} would no longer be promotable, so the service would have no primary"
            yield Finding.error("loses-primary", id, text, force="loses-primary")


def _splitting_colocations(cib: Cib) -> dict[str, str]:
    """Return the group of each -INFINITY colocation between two of its members, by constraint."""
    apart = [
        colocation
        for colocation in cib.tree.iterfind("configuration/constraints/rsc_colocation[@rsc]")
        if parse_score(colocation.get("score", "")) == -INFINITY
    ]
    members = cib.tree.iterfind("configuration/resources//group/primitive") if apart else ()
    group_of = {item.get("id"): next(item.iterancestors()).get("id", "") for item in members}
    return {
        colocation.get("id", ""): group
        for colocation in apart
        if (group := group_of.get(colocation.get("rsc")))
        and group == group_of.get(colocation.get("with-rsc"))
    }


def _dropped_constraints(base: Cib, new: Cib) -> Iterator[Finding]:
    """Warn of each constraint that is deleted with a group or clone whose members remain."""
    kept = {element.get("id") for element in new.tree.iterfind("configuration/constraints/*")}
    constraints = base.tree.iterfind("configuration/constraints/*")
    if not (dropped := [element for element in constraints if element.get("id") not in kept]):
        return

    before = _resources(base)
    after = _resources(new)
    for constraint in dropped:
        names = [constraint.get(name, "") for name in CONSTRAINTS.get(str(constraint.tag), ())]
        names += [reference.get("id", "") for reference in constraint.iter("resource_ref")]

        for name in (name for name in names if name in before and name not in after):
            members = (member.get("id", "") for member in before[name].iter("primitive"))
            if remaining := ", ".join(member for member in members if member in after):
                id = constraint.get("id", "")
                text = f"the constraint {id} is deleted along with {name}, and no longer applies to"
                hint = (
                    "Recreate the constraint for those resources, or revert the change with pcsx "
                    "undo."
                )
                yield Finding.warning("constraint-dropped", id, f"{text} {remaining}", hint=hint)
                break


def _resources(cib: Cib) -> dict[str, Element]:
    sections = cib.tree.iterfind("configuration/resources")
    return {item.get("id", ""): item for section in sections for item in section.iter(*RESOURCES)}
