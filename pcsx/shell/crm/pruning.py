"""Delete an element, and clean up everything that refers to it.

If a container is deleted, its members are kept, and references to it move to its first member; its
bans move to all members. If a resource is deleted, it is removed from its constraints, and a
constraint with too few resources left is deleted too.
"""

import itertools
from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from pcsx.cib.editable import Element
from pcsx.cib.elements import COLLECTIVES, RESOURCES
from pcsx.values import INFINITY, parse_score

REFERRING: Final = (
    "rsc",
    "with-rsc",
    "first",
    "then",
    "template",
    "reference",
    "ref",
)
"""Attributes that refer to another element."""

_RESOURCE_ATTRIBUTES: Final = ("rsc", "with-rsc", "first", "then")

# For each resource of a two-resource constraint: the attribute with its id, the attribute with its
# role or action, and the name of the latter in a resource set.
_PLAIN_CONSTRAINT_ATTRIBUTES: Final = {
    "rsc_order": (("first", "first-action", "action"), ("then", "then-action", "action")),
    "rsc_colocation": (("rsc", "rsc-role", "role"), ("with-rsc", "with-rsc-role", "role")),
}


class SideEffect(NamedTuple):
    """A message about a change. It is true only as long as the elements *about* exist."""

    text: str
    about: tuple[str, ...] = ()


class Pruner:
    """Deletes elements from one configuration."""

    def __init__(self, root: Element, section: Callable[[str], Element]) -> None:
        """Work on the configuration *root*; *section* finds or creates a section of it."""
        self._root = root
        self._section = section
        self._originals: dict[tuple[str, str], str] = {}
        """For an element and a member that it now refers to, the container that it referred to."""

    def delete(self, element: Element) -> Iterator[SideEffect]:
        """Delete *element*; yield a message for each other element that changes as a result."""
        parent = self._root.parent_of(element)
        index = next(n for n, child in enumerate(parent.children) if child is element)
        members = element.all(*RESOURCES) if element.tag in COLLECTIVES else []
        parent.children[index : index + 1] = members

        if members:
            yield from self._move_bans_to_members(element.id, [member.id for member in members])
            yield from self.rename_in_constraints(element.id, members[0].id)
            if parent.tag in COLLECTIVES:
                yield SideEffect(f"{parent.id} contained {element.id} and was deleted")
                yield from self.delete(parent)
                return
        elif element.tag in RESOURCES or element.tag == "tag":
            yield from self.remove_resource_references(element.id)

        if parent.tag in COLLECTIVES and not parent.all(*RESOURCES):
            yield SideEffect(f"{parent.id} had no members left and was deleted")
            yield from self.delete(parent)

    def _move_bans_to_members(self, group: str, members: Sequence[str]) -> Iterator[SideEffect]:
        """Apply the bans of *group* to all its *members*; otherwise only the first stays banned."""
        if len(members) <= 1:
            return

        for ban in self._section("constraints").all("rsc_location"):
            is_ban = any(parse_score(part.get("score") or "0") == -INFINITY for part in ban.walk())
            if not is_ban:
                continue

            # Only a resource set can name several resources.
            if ban.get("rsc") == group:
                taken = {element.id for element in self._root.walk()}
                ids = (f"{ban.id}-{number}" for number in itertools.count())
                members_set = Element(
                    "resource_set", {"id": next(i for i in ids if i not in taken)}
                )
                members_set.add("resource_ref", id=ban.attributes.pop("rsc"))
                if role := ban.attributes.pop("role", ""):
                    members_set.attributes["role"] = role
                ban.children.insert(0, members_set)

            for members_set in ban.all("resource_set"):
                if any(reference.id == group for reference in members_set.children):
                    others = (r.id for r in members_set.children if r.id != group)
                    names = dict.fromkeys((*others, *members))
                    members_set.children = [Element("resource_ref", {"id": n}) for n in names]
                    text = f"{ban.id} now refers to {', '.join(members)} instead of {group}"
                    yield SideEffect(text, (ban.id, *members))

    def rename_in_constraints(self, old: str, new: str) -> Iterator[SideEffect]:
        """Replace *old* by *new* in constraints and tags."""
        for section in ("constraints", "tags"):
            for element in self._section(section).children:
                if _replace_references(element, old, new):
                    original = self._originals.get((element.id, old), old)
                    self._originals[element.id, new] = original
                    text = f"{element.id} now refers to {new} instead of {original}"
                    yield SideEffect(text, (element.id, new))

    def move_constraints_to(
        self, container: str, members: Sequence[str], kept: Sequence[str] = ()
    ) -> Iterator[str]:
        """Replace *members* in constraints by the *container* that now contains them.

        Duplicate references are merged, and a constraint that has only one resource left is
        deleted. The constraints whose ids are in *kept* do not change.
        """
        section = self._section("constraints")
        for constraint in [child for child in section.children if child.id not in kept]:
            replaced = []
            for name in members:
                if _replace_references(constraint, name, container):
                    replaced.append(name)
            if not replaced:
                continue
            has_enough_resources = _drop_duplicates(constraint)
            if not has_enough_resources:
                yield (
                    f"{constraint.id} was deleted, because it was a constraint between members of "
                    f"{container}"
                )
                section.children = [c for c in section.children if c is not constraint]
            else:
                yield f"{constraint.id} now refers to {container} instead of {', '.join(replaced)}"

    def remove_resource_references(self, name: str) -> Iterator[SideEffect]:
        """Remove *name* from constraints, tags and fencing levels."""
        yield from self.remove_from_constraints(name)
        yield from self.remove_from_section(name, ("obj_ref",), "tags")
        topology = self._root.find("fencing-topology")
        if topology is None:
            return

        for level in list(topology.children):
            devices = level.get("devices").split(",")
            if name in devices:
                level.attributes["devices"] = ",".join(d for d in devices if d != name)
                if not level.attributes["devices"] and topology is not None:
                    topology.children = [c for c in topology.children if c is not level]
                yield SideEffect(f"fencing level {level.id} no longer includes {name}")

    def remove_from_constraints(self, name: str) -> Iterator[SideEffect]:
        """Remove *name* from resource sets; delete constraints that name it directly."""
        section = self._section("constraints")
        for constraint in list(section.children):
            original = self._originals.get((constraint.id, name), name)
            if any(constraint.get(attribute) == name for attribute in _RESOURCE_ATTRIBUTES):
                yield SideEffect(f"{constraint.id} referred to {original} and was deleted")
                section.children = [c for c in section.children if c is not constraint]
                continue

            if not any(r.id == name for s in constraint.children for r in s.children):
                continue
            for resource_set in constraint.all("resource_set"):
                resource_set.children = [r for r in resource_set.children if r.id != name]
            constraint.children = [
                c for c in constraint.children if c.tag != "resource_set" or c.children
            ]

            has_enough_resources = _simplify(constraint)
            if has_enough_resources:
                yield SideEffect(
                    f"{constraint.id} no longer refers to {original}", (constraint.id,)
                )
            else:
                yield SideEffect(
                    f"{constraint.id} was deleted, because it would have too few resources "
                    f"without {original}"
                )
                section.children = [c for c in section.children if c is not constraint]

    def remove_from_section(
        self, name: str, tags: tuple[str, ...], section_name: str
    ) -> Iterator[SideEffect]:
        """Remove references to *name* (elements *tags*) from a section; delete emptied elements."""
        section = self._section(section_name)
        for element in list(section.children):
            kept = [c for c in element.children if c.tag not in tags or c.id != name]
            if len(kept) == len(element.children):
                continue
            element.children = kept
            if kept:
                original = self._originals.get((element.id, name), name)
                yield SideEffect(f"{element.id} no longer refers to {original}", (element.id,))
            else:
                yield SideEffect(f"{element.id} became empty and was deleted")
                section.children = [c for c in section.children if c is not element]


def _replace_references(element: Element, old: str, new: str) -> bool:
    """Replace *old* by *new* in *element*; return whether anything changed."""
    changed = False
    for inner in element.walk():
        for attribute in _RESOURCE_ATTRIBUTES:
            if inner.get(attribute) == old:
                inner.attributes[attribute] = new
                changed = True
        if inner.tag in ("resource_ref", "obj_ref") and inner.id == old:
            inner.attributes["id"] = new
            changed = True
    return changed


def _drop_duplicates(constraint: Element) -> bool:
    """Keep only the last of duplicate references; return whether enough resources remain."""
    for (first, *_), (second, *_) in itertools.pairwise(
        _PLAIN_CONSTRAINT_ATTRIBUTES.get(constraint.tag, ())
    ):
        if first in constraint.attributes and constraint.get(first) == constraint.get(second):
            return False

    seen: set[str] = set()
    for resource_set in reversed(constraint.all("resource_set")):
        for reference in reversed(list(resource_set.children)):
            if reference.id in seen:
                resource_set.children = [r for r in resource_set.children if r is not reference]
            seen.add(reference.id)

    if not seen:
        return True
    constraint.children = [c for c in constraint.children if c.tag != "resource_set" or c.children]
    return _simplify(constraint)


def _simplify(constraint: Element) -> bool:
    """Convert sets to a plain constraint if possible; return whether enough resources remain."""
    sets = constraint.all("resource_set")
    attribute_names = _PLAIN_CONSTRAINT_ATTRIBUTES.get(constraint.tag, ())
    if len(sets) == 1 and constraint.tag == "rsc_colocation":
        # In one set, a resource is placed with the one before it.
        attribute_names = attribute_names[::-1]

    count = sum(len(resource_set.children) for resource_set in sets)
    if count < len(attribute_names) or not count:
        return False
    other_children = [c for c in constraint.children if c.tag != "resource_set"]
    is_unordered_set = len(sets) == 1 and count > 1 and not _is_sequential(sets[0])
    has_plain_form = count == len(attribute_names) and not is_unordered_set
    if not has_plain_form:
        return True

    for names, (resource_set, reference) in zip(
        attribute_names, ((s, r) for s in sets for r in s.children), strict=True
    ):
        id_attribute, suffix_attribute, set_attribute = names
        constraint.attributes[id_attribute] = reference.id
        if set_attribute in resource_set.attributes:
            constraint.attributes[suffix_attribute] = resource_set.get(set_attribute)
    constraint.children = other_children
    return True


def _is_sequential(members: Element) -> bool:
    return members.get("sequential", "true") != "false"
