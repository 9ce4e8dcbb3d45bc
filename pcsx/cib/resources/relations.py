"""Relations of a resource: its containers, members, constraints, tags and fencing levels."""

from collections.abc import Iterator

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import members, parent_resource, resource
from pcsx.cib.elements import CONSTRAINTS, WORDS
from pcsx.common.lean import dataclass


@dataclass(frozen=True, slots=True)
class Relation:
    """A relation of a *kind*: *id* is the element that defines it, *others* its other resources."""

    kind: str
    id: str
    text: str
    others: tuple[str, ...]


def relations(cib: Cib, id: str) -> list[Relation] | None:
    """Return all relations of the resource *id*, nearest first; None if it does not exist."""
    conf = cib.tree.find("configuration")
    element = resource(conf, id) if conf is not None else None
    if conf is None or element is None:
        return None
    return list(_relations(conf, element, id))


def _relations(conf: etree._Element, element: etree._Element, id: str) -> Iterator[Relation]:
    parent = parent_resource(element)
    if parent is not None:
        name = parent.get("id", "")
        yield Relation("outer", name, f"is in the {parent.tag} {name}", (name,))
    for member in members(element):
        name = member.get("id", "")
        yield Relation("inner", name, f"contains the {member.tag} {name}", (name,))

    if template := element.get("template"):
        yield Relation("template", template, f"uses the template {template}", (template,))

    for constraint in conf.iterfind("constraints/*"):
        yield from _constraint_relations(constraint, id)

    for tag in conf.iterfind("tags/tag"):
        names = [ref.get("id", "") for ref in tag.iterfind("obj_ref")]
        if id in names:
            others = tuple(name for name in names if name != id)
            yield Relation("tag", tag.get("id", ""), f"has the tag {tag.get('id')}", others)

    for level in conf.iterfind("fencing-topology/fencing-level"):
        if id in [name.strip() for name in level.get("devices", "").split(",")]:
            target = level.get("target") or level.get("target-pattern") or level.get("target-value")
            text = f"is in fencing level {level.get('index')} of {target}"
            yield Relation("level", level.get("id", ""), text, ())


def _constraint_relations(constraint: etree._Element, id: str) -> Iterator[Relation]:
    names = [constraint.get(name) for name in ("first", "then", "rsc", "with-rsc")]
    names += [ref.get("id") for ref in constraint.iterfind("resource_set/resource_ref")]
    if constraint.tag not in CONSTRAINTS or id not in names:
        return
    kind = WORDS[str(constraint.tag)]
    others = tuple(dict.fromkeys(name for name in names if name and name != id))
    yield Relation(
        kind, constraint.get("id", ""), _describe_constraint(constraint, kind, id), others
    )


def _describe_constraint(constraint: etree._Element, kind: str, id: str) -> str:
    get = constraint.get
    if constraint.find("resource_set") is not None:
        sets = [
            " ".join(ref.get("id", "") for ref in resource_set.iterfind("resource_ref"))
            for resource_set in constraint.iterfind("resource_set")
        ]
        tail = f" of ticket {get('ticket')}" if kind == "ticket" else ""
        return f"{kind} of sets{tail}: " + " | ".join(sets)

    match kind:
        case "order":
            first = get("first-action", "start")
            then = get("then-action")
            then = then or first
            return f"{first} {get('first')} then {then} {get('then')} ({get('kind', 'Mandatory')})"
        case "colocation":
            return f"{get('rsc')} with {get('with-rsc')} (score {get('score', 'INFINITY')})"
        case "location":
            where = f"on {get('node')} (score {get('score')})" if get("node") else "by a rule"
            return f"{id} {where}"
    return f"{id} needs the ticket {get('ticket')}"
