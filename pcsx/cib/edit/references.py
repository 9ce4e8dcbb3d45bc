"""References to an id in constraints, sets, tags, fencing levels and permissions.

When an element is deleted, all references to it are deleted too: constraints on it, its entries in
resource sets, tags and fencing levels, and permissions for it. Sets, tags, levels and constraints
that become empty are also deleted.
"""

from collections.abc import Iterator

from pcsx.cib.edit.tree import Element, remove
from pcsx.cib.elements import CONSTRAINTS


def _constraints(conf: Element) -> Iterator[Element]:
    constraints = conf.find("constraints")
    if constraints is not None:
        yield from list(constraints)


def of(conf: Element, id: str) -> list[str]:
    """Return the ids of the constraints and tags that refer to *id*, in their order."""
    referrers = []
    for constraint in _constraints(conf):
        if _refers_to(constraint, id) or any(ref.get("id") == id for ref in _set_refs(constraint)):
            referrers.append(str(constraint.get("id")))
    for tag in conf.iterfind("tags/tag"):
        if any(ref.get("id") == id for ref in tag.iter("obj_ref")):
            referrers.append(str(tag.get("id")))
    return referrers


def _refers_to(constraint: Element, id: str) -> bool:
    attributes = CONSTRAINTS.get(str(constraint.tag), ())
    return any(constraint.get(attribute) == id for attribute in attributes)


def _set_refs(constraint: Element) -> list[Element]:
    return list(constraint.iterfind("resource_set/resource_ref"))


def point_to(conf: Element, old: str, new: str) -> None:
    """Make location, colocation and order constraints on *old* name *new*, except in sets."""
    for constraint in _constraints(conf):
        if constraint.tag != "rsc_ticket":
            for attribute in CONSTRAINTS.get(str(constraint.tag), ()):
                if constraint.get(attribute) == old:
                    constraint.set(attribute, new)


def drop(conf: Element, id: str) -> list[str]:
    """Remove all references to *id*. Return a line for each removed element."""
    notes: list[str] = []
    for constraint in _constraints(conf):
        if _refers_to(constraint, id):
            notes.append(f"Removing Constraint - {constraint.get('id')}")
            remove(constraint)
            continue
        for ref in _set_refs(constraint):
            if ref.get("id") == id:
                notes += _drop_from_set(constraint, ref)

    for tag in list(conf.iterfind("tags/tag")):
        notes += _drop_from_tag(conf, tag, id)
    notes += _drop_from_levels(conf, id)

    for permission in list(conf.iterfind("acls/acl_role/acl_permission")):
        if permission.get("reference") != id:
            continue
        if permission.get("kind") == "deny":
            # Without the denial, the role could read the deleted element in the history. Unlike a
            # reference, an XPath may select nothing.
            del permission.attrib["reference"]
            permission.set("xpath", f"//*[@id='{id}']")
        else:
            remove(permission)

    return notes


def _drop_from_set(constraint: Element, ref: Element) -> list[str]:
    resource_set = ref.getparent()
    assert resource_set is not None
    notes = [f"Removing {ref.get('id')} from set {resource_set.get('id')}"]
    resource_set.remove(ref)
    if not len(resource_set):
        notes.append(f"Removing set {resource_set.get('id')}")
        constraint.remove(resource_set)
    if constraint.find("resource_set") is None:
        notes.append(f"Removing constraint {constraint.get('id')}")
        remove(constraint)
    return notes


def _drop_from_tag(conf: Element, tag: Element, id: str) -> list[str]:
    """Remove *id* from *tag*. A tag that becomes empty is deleted, with the references to it."""
    refs = [ref for ref in tag.findall("obj_ref") if ref.get("id") == id]
    name = str(tag.get("id"))
    if not refs:
        return []
    for ref in refs:
        tag.remove(ref)
    if tag.find("obj_ref") is not None:
        return [f"Removing {id} from tag {name}"]
    tags = tag.getparent()
    remove(tag)
    if tags is not None and not len(tags):
        remove(tags)
    return [f"Removing tag {name}", *drop(conf, name)]


def _drop_from_levels(conf: Element, id: str) -> list[str]:
    notes = []
    for level in list(conf.iterfind("fencing-topology/fencing-level")):
        devices = level.get("devices", "").split(",")
        if id not in devices:
            continue
        remaining = [device for device in devices if device != id]
        if remaining:
            level.set("devices", ",".join(remaining))
        else:
            notes.append(f"Removing Fencing Level - {level.get('id')}")
            remove(level)
    return notes
