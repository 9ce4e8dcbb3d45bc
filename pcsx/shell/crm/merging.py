"""A three-way merge of a working copy with what others committed, definition by definition.

`cib.patch.merge` follows the XML, where a group contains its members, and stops at the first
conflict. Here, as in crm syntax, a group only lists its members, so one user can group a resource
while another changes its parameters. To that end, each resource is replaced by a placeholder,
merged separately, and put back. All conflicts are reported, and resolved in favour of one side.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from pcsx.cib.changes.patch import ORDERED
from pcsx.cib.editable import Element
from pcsx.cib.elements import NAMED, RESOURCES
from pcsx.common.lean import dataclass
from pcsx.shell.crm.workspace import name_of

_PLACEHOLDER: Final = "place-of-resource"
"""The tag of the placeholder that stands in for a resource during the merge."""
type _Key = tuple[str, str, int]


@dataclass(frozen=True, slots=True)
class MergedCopy:
    """The merged configuration, and the names of the definitions that were in conflict."""

    root: Element
    conflicts: tuple[str, ...]


def merged(base: Element, mine: Element, theirs: Element, *, mine_wins: bool = True) -> MergedCopy:
    """Return the configuration with the changes from *base* to both *mine* and *theirs*."""
    merge = _Merge(mine_wins)
    flat_base = _FlatConfiguration(base)
    flat_mine = _FlatConfiguration(mine)
    flat_theirs = _FlatConfiguration(theirs)
    root = merge.element(flat_base.root, flat_mine.root, flat_theirs.root, "")
    assert root is not None

    resources = {}
    for id in {**flat_theirs.resources, **flat_mine.resources}:
        base_resource, my_resource, their_resource = (
            side.resources.get(id) for side in (flat_base, flat_mine, flat_theirs)
        )
        if merged_resource := merge.element(base_resource, my_resource, their_resource, id):
            resources[id] = merged_resource

    winner, loser = (flat_mine, flat_theirs) if mine_wins else (flat_theirs, flat_mine)
    for container in [*root.all("resources"), *resources.values()]:
        for placeholder in container.all(_PLACEHOLDER):
            if placeholder.id not in resources:  # one side moved the resource, the other deleted it
                merge.conflicts[placeholder.id] = None
                if placeholder.id in winner.resources:
                    resources[placeholder.id] = winner.resources[placeholder.id]
    merge.restore_resources(root, resources, {**loser.containers, **winner.containers})
    return MergedCopy(root, tuple(merge.conflicts))


class _FlatConfiguration:
    """A configuration whose resources are replaced by placeholders and kept separately, by id.

    *containers* has the id of each resource's container, or "" for a top-level resource.
    """

    def __init__(self, configuration: Element) -> None:
        self.root = configuration.copy()
        self.resources: dict[str, Element] = {}
        self.containers: dict[str, str] = {}
        for section in self.root.all("resources"):
            self._extract_resources(section)

    def _extract_resources(self, container: Element) -> None:
        for n, child in enumerate(container.children):
            if child.tag in RESOURCES:
                self.resources[child.id] = child
                self.containers[child.id] = container.id
                container.children[n] = Element(_PLACEHOLDER, {"id": child.id})
                self._extract_resources(child)


class _Merge:
    """The state of one merge: which side wins, and the conflicts so far."""

    def __init__(self, mine_wins: bool) -> None:
        self.mine_wins = mine_wins
        self.conflicts: dict[str, None] = {}

    def resolve_conflict[T](self, mine: T, theirs: T, name: str) -> T:
        self.conflicts[name] = None
        return mine if self.mine_wins else theirs

    def element(
        self, base: Element | None, mine: Element | None, theirs: Element | None, name: str
    ) -> Element | None:
        """Return the merged element, or None if it is deleted. *name* is its definition's name."""
        if _same(mine, base) or _same(mine, theirs):
            return theirs
        if _same(theirs, base):
            return mine
        if mine is None or theirs is None or mine.tag != theirs.tag:
            return self.resolve_conflict(mine, theirs, name)
        if base is None and mine.tag in NAMED:
            return self.resolve_conflict(mine, theirs, name)

        base = base or Element(mine.tag, {"id": mine.id} if mine.id else {})
        attributes = {}
        for key in {**theirs.attributes, **mine.attributes}:
            base_value, my_value, their_value = (
                side.attributes.get(key) for side in (base, mine, theirs)
            )
            if my_value in (base_value, their_value):
                value = their_value
            elif their_value == base_value:
                value = my_value
            else:
                value = self.resolve_conflict(my_value, their_value, name)
            if value is not None:
                attributes[key] = value
        return Element(mine.tag, attributes, list(self.children(base, mine, theirs, name)))

    def children(
        self, base: Element, mine: Element, theirs: Element, name: str
    ) -> Iterator[Element]:
        sides = base_children, my_children, their_children = [
            _by_key(side.children) for side in (base, mine, theirs)
        ]

        # Only children that all sides have can show a reordering.
        base_order, my_order, their_order = (
            [
                key
                for key in side
                if key in base_children and key in my_children and key in their_children
            ]
            for side in sides
        )

        # One side dictates the order, and the children that only the other has are fitted in.
        if my_order == base_order:
            is_my_order_used = False
        elif their_order not in (base_order, my_order) and mine.tag in ORDERED:
            # Both sides reordered the children differently, and their order matters.
            is_my_order_used = self.resolve_conflict(mine=True, theirs=False, name=name)
        else:
            is_my_order_used = True

        if is_my_order_used:
            keys = _interleaved(list(my_children), list(their_children))
        else:
            keys = _interleaved(list(their_children), list(my_children))

        for key in keys:
            child = my_children.get(key) or their_children[key]
            # A conflict is reported under the name of the enclosing section or definition.
            is_definition = mine.tag == "configuration" or name == mine.tag
            definition_name = (name_of(child) or child.tag) if is_definition else name
            if merged_child := self.element(
                base_children.get(key),
                my_children.get(key),
                their_children.get(key),
                definition_name,
            ):
                yield merged_child

    def restore_resources(
        self, root: Element, resources: dict[str, Element], preferred: dict[str, str]
    ) -> None:
        """Replace the placeholders with *resources*.

        A resource with several placeholders or none is a conflict, and goes to its *preferred*
        container.
        """
        section = root.find("resources")
        if section is None:
            return

        containers = {"": section, **resources}
        containers_by_resource: dict[str, list[str]] = {}
        for id, container in containers.items():
            for placeholder in container.all(_PLACEHOLDER):
                containers_by_resource.setdefault(placeholder.id, []).append(id)

        chosen = {}
        for id in resources:
            candidates = containers_by_resource.get(id, [])
            if len(candidates) == 1:
                chosen[id] = candidates[0]
                continue
            self.conflicts[id] = None
            chosen[id] = preferred[id] if preferred[id] in containers else ""
            if chosen[id] not in candidates:
                containers[chosen[id]].children.append(Element(_PLACEHOLDER, {"id": id}))

        for id, container in containers.items():
            container.children = [
                resources[child.id] if child.tag == _PLACEHOLDER else child
                for child in container.children
                if child.tag != _PLACEHOLDER or chosen.get(child.id) == id
            ]


def _same(first: Element | None, second: Element | None) -> bool:
    return first is second if first is None or second is None else first.same(second)


def _by_key(children: Sequence[Element]) -> dict[_Key, Element]:
    """Key *children* by tag, id and occurrence. An nvpair is identified by name instead of id."""
    seen: Counter[tuple[str, str]] = Counter()
    keyed = {}
    for child in children:
        name = (child.tag, child.get("name") if child.tag == "nvpair" else child.id)
        keyed[*name, seen[name]] = child
        seen[name] += 1
    return keyed


def _interleaved(first: list[_Key], second: list[_Key]) -> list[_Key]:
    """Return *first* plus the keys that only *second* has, each before its successor there."""
    known = set(first)
    before: dict[_Key, list[_Key]] = {}
    waiting: list[_Key] = []
    for key in second:
        if key in known:
            before[key] = waiting
            waiting = []
        else:
            waiting.append(key)
    return [*(item for key in first for item in (*before.get(key, ()), key)), *waiting]
