"""Groups: add, remove and move members; a group without members is deleted."""

from collections.abc import Sequence

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import missing, no_such
from pcsx.cib.edit.tree import (
    CLONES,
    Element,
    all_ids,
    edited,
    id_fault,
    members,
    parent_resource,
    refuse,
    remove,
    replace,
    resource,
    section,
)
from pcsx.errors import Finding, Refused
lazy from pcsx.cib.edit import references


def add(cib: Cib, id: str, member_ids: Sequence[str], *, before: str = "", after: str = "") -> Cib:
    """Return *cib* with *member_ids* added to the group *id*, which is created if needed."""

    def change(conf: Element) -> None:
        findings = _member_faults(conf, id, member_ids)
        if not (before or after):
            findings += _already_member_faults(conf, id, member_ids)
        if findings:
            raise Refused(findings)
        elements = [member for name in member_ids if (member := resource(conf, name)) is not None]
        move_into_group(conf, id, elements, before=before, after=after)

    return edited(cib, change)


def _member_faults(conf: Element, id: str, member_ids: Sequence[str]) -> list[Finding]:
    faults: list[Finding] = []
    if not member_ids:
        faults.append(
            Finding.error("group-empty", id, f"No resources specified for the group '{id}'")
        )

    duplicates = sorted({name for name in member_ids if list(member_ids).count(name) > 1})
    if duplicates:
        listed = ", ".join(f"'{name}'" for name in duplicates)
        faults.append(
            Finding.error("group-member-twice", id, f"Resources specified more than once: {listed}")
        )

    unknown = [name for name in dict.fromkeys(member_ids) if resource(conf, name) is None]
    faults += [missing(conf, "resource", name) for name in unknown]

    for name in dict.fromkeys(member_ids):
        element = resource(conf, name)
        if element is None:
            continue
        outer = parent_resource(element)
        if element.tag != "primitive":
            faults.append(
                Finding.error(
                    "not-a-primitive",
                    name,
                    f"'{name}' is a {element.tag} resource, {element.tag} resources cannot be put "
                    "into a group",
                )
            )
        elif outer is not None and outer.tag != "group":
            faults.append(
                Finding.error(
                    "resource-inside",
                    name,
                    f"'{name}' cannot be put into a group because its parent is a {outer.tag} "
                    "resource",
                )
            )

    return faults


def _already_member_faults(conf: Element, id: str, member_ids: Sequence[str]) -> list[Finding]:
    """Return an error for members that are already in the group."""
    group = resource(conf, id)
    present = {member.get("id") for member in members(group)} if group is not None else set()
    already = sorted(name for name in set(member_ids) if name in present)
    if not already:
        return []
    listed = ", ".join(f"'{name}'" for name in already)
    noun, verb = ("resource", "it is") if len(already) == 1 else ("resources", "they are")
    text = f"Cannot add {noun} {listed}, {verb} already present in group '{id}'"
    return [Finding.error("in-group", already[0], text)]


def move_into_group(
    conf: Element, id: str, elements: Sequence[Element], *, before: str = "", after: str = ""
) -> None:
    """Move *elements* to the end of the group *id*, or beside the given member."""
    group = resource(conf, id)
    neighbour = before or after
    if neighbour and resource(conf, neighbour) is None:
        raise no_such(conf, "resource", neighbour)
    if neighbour and neighbour in [element.get("id") for element in elements]:
        raise refuse(
            "group-beside-itself", neighbour, f"Cannot put resource '{neighbour}' next to itself"
        )

    if group is None:
        group = _create_group(conf, id)
    elif group.tag != "group":
        raise refuse("not-a-group", id, f"'{id}' is not a group")
    if neighbour and neighbour not in [member.get("id") for member in members(group)]:
        raise refuse(
            "not-in-group",
            neighbour,
            f"'{neighbour}' is not a member of the group '{id}'",
        )

    former_parents = [
        outer for element in elements if (outer := parent_resource(element)) is not None
    ]
    for element in elements:
        remove(element)
    _insert_members(group, elements, before, after)

    for outer in dict.fromkeys(former_parents):
        if outer is not group and outer.tag == "group" and not members(outer):
            _delete_empty_group(conf, outer)


def _insert_members(group: Element, elements: Sequence[Element], before: str, after: str) -> None:
    index = len(group)
    for number, child in enumerate(group):
        if child.tag == "primitive" and child.get("id") in (before, after):
            index = number if before else number + 1
    for offset, element in enumerate(elements):
        group.insert(index + offset, element)


def _create_group(conf: Element, id: str) -> Element:
    fault = id_fault(id, "group name")
    if fault is not None:
        raise Refused([fault])
    if id in all_ids(conf):
        raise refuse("id-exists", id, f"'{id}' is not a group")
    return etree.SubElement(section(conf, "resources"), "group", id=id)


def _delete_empty_group(conf: Element, group: Element) -> None:
    """Delete a group that lost its last member, and its clone. Refuse if others refer to it."""
    outer = parent_resource(group)
    to_delete = [group] if outer is None else [group, outer]
    for element in to_delete:
        referrers = references.of(conf, str(element.get("id")))
        if referrers:
            listed = ", ".join(sorted(referrers))
            raise refuse(
                "group-referenced",
                str(element.get("id")),
                f"Unable to remove group '{element.get('id')}', it is referenced in the "
                f"configuration: {listed}",
                hint=f"pcsx resource ungroup {element.get('id')}",
            )
    remove(to_delete[-1])


def ungroup(cib: Cib, id: str, member_ids: Sequence[str] = ()) -> Cib:
    """Return *cib* with the given members, or all, moved out of the group *id*.

    An empty group is deleted, with its constraints. Several members of a cloned group cannot all
    leave it. A single member replaces its group in the clone.
    """

    def change(conf: Element) -> None:
        group = resource(conf, id)
        if group is None or group.tag != "group":
            raise no_such(conf, "group", id)

        current = members(group)
        names = [str(member.get("id")) for member in current]
        for name in member_ids:
            if name not in names:
                raise refuse("not-in-group", name, f"'{name}' is not a member of the group '{id}'")

        leaving = [m for m in current if not member_ids or m.get("id") in member_ids]
        outer = parent_resource(group)
        if outer is not None and outer.tag in CLONES:
            if len(leaving) == len(current) and len(current) > 1:
                raise refuse(
                    "clone-of-many",
                    id,
                    f"Cannot remove all resources from a cloned group '{id}'",
                    hint=f"pcsx resource unclone {id}",
                )
            if len(leaving) < len(current):
                _move_out(conf, outer, leaving)
                return
            replace(group, leaving[0])
            _drop_references(conf, id)
            return

        _move_out(conf, group, leaving)
        if not members(group):
            _drop_references(conf, id)
            remove(group)

    return edited(cib, change)


def _drop_references(conf: Element, id: str) -> None:
    references.drop(conf, id)


def _move_out(conf: Element, beside: Element, leaving: Sequence[Element]) -> None:
    """Move *leaving* to the top level, directly after *beside*, in their order."""
    resources = section(conf, "resources")
    index = list(resources).index(beside) + 1
    for offset, element in enumerate(leaving):
        remove(element)
        resources.insert(index + offset, element)
