"""Differences between two CIBs: compute, apply, invert, and merge them into a third CIB.

A `Patch` is a tree of `Edit`s that mirrors the structure of the CIB. Elements are identified by tag
and id, or, without an id, by tag and position among their siblings. A patch therefore also applies
to a CIB in which other parts have changed. `apply` is exact, and every node uses it for committed
changes. `rebase` and `merge` tolerate concurrent changes, and raise `Conflict` if both affect the
same element. Permissions are checked in `change_rights.py`, and the result in `check.py`.
"""

import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from lxml import etree

from pcsx.cib.document import (
    SECTIONS,
    Attributes,
    Cib,
    Place,
    Rewrite,
    Version,
    canonical,
    parse_element,
)
from pcsx.common.lean import dataclass
from pcsx.errors import Conflict, Finding, Refused
from pcsx.text.redact import masked
from pcsx.values import is_secret

Key = tuple[str, str, int]
"""Identifies an element among its siblings: tag, id or "", and number of equal ones before it."""

BOOKKEEPING: Final = frozenset(
    (
        "admin_epoch",
        "epoch",
        "num_updates",
        "cib-last-written",
        "update-origin",
        "update-client",
        "update-user",
    )
)
"""The root's version, time and author attributes. They are never merged."""

ORDERED: Final = frozenset(("group", "resource_set", "acl_role", "rule", "operations"))
"""Elements in which the order of children matters. Losing a position in them is a conflict."""

_FREE_TEXT: Final = ("value", "options", "run-command")
"""Attributes that may contain a secret. A conflict does not show their values."""

_FORMAT: Final = 1


@dataclass(frozen=True, slots=True)
class AttributeChange:
    """An attribute that was set, changed or removed (*new* is None). *old* is its former value."""

    name: str
    old: str | None
    new: str | None


@dataclass(frozen=True, slots=True)
class PlacedElement:
    """An element between its siblings *after* and *before* (None at the end of the list).

    With *xml* (canonical text), it is inserted or deleted. Without, it moves among its siblings
    with its content.
    """

    key: Key
    xml: str | None
    after: Key | None
    before: Key | None


@dataclass(frozen=True, slots=True)
class Edit:
    """The changes to one element: its attributes, and its children.

    *deletions* lists the deleted children in their old order, and *insertions* the inserted ones in
    their new order. A moved child is in both. *inside* has the edits of the children that stay.
    """

    key: Key
    attributes: tuple[AttributeChange, ...] = ()
    deletions: tuple[PlacedElement, ...] = ()
    insertions: tuple[PlacedElement, ...] = ()
    inside: tuple[Edit, ...] = ()

    def inverse(self) -> Edit:
        """Return the edit that reverts this one."""
        return Edit(
            self.key,
            tuple(AttributeChange(a.name, a.new, a.old) for a in self.attributes),
            self.insertions,
            self.deletions,
            tuple(edit.inverse() for edit in self.inside),
        )


@dataclass(frozen=True, slots=True)
class Patch:
    """The difference between a CIB at *base* and one at *target*. *root* is None if equal."""

    base: Version
    target: Version
    root: Edit | None

    def __bool__(self) -> bool:
        return self.root is not None

    def inverse(self) -> Patch:
        """Return the patch that reverts this one."""
        return Patch(self.target, self.base, self.root.inverse() if self.root else None)

    def to_bytes(self) -> bytes:
        """Return the patch as compact bytes, for the log and the network."""
        value = [
            _FORMAT,
            _version_json(self.base),
            _version_json(self.target),
            _edit_json(self.root) if self.root else None,
        ]
        return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()

    @classmethod
    def from_bytes(cls, text: bytes) -> Patch:
        """Read the output of `to_bytes`. Raise `Refused` if it is invalid."""
        try:
            number, base, target, root = json.loads(text)
            if b"\\u" in text:  # an escape could be a lone surrogate, which fails to encode
                json.dumps(root, ensure_ascii=False).encode()
            if number != _FORMAT:
                raise ValueError(f"format {number!r}")
            return cls(
                _version_from(base),
                _version_from(target),
                None if root is None else _edit_from(root),
            )
        except (ValueError, TypeError, KeyError, RecursionError) as error:
            raise _invalid_patch(str(error)) from error

    def summary(self, names: Mapping[str, str] | None = None) -> tuple[str, ...]:
        """Return a line for each changed place: `+`, `-`, `~` or `>` (moved), and its path.

        Secrets are hidden. A patch contains only the id of an `nvpair`, not the name of the option.
        *names* has the names by id. The values of options that are not in it are hidden.
        """
        return tuple(_describe_edit(self.root, "", names)) if self.root else ()

    def deleted(self, section: str, attribute: str) -> Iterator[tuple[str, str]]:
        """Yield the id and an attribute of each element deleted from a section."""
        if not self.root:
            return

        for part in self.root.inside:
            for edit in part.inside:
                if edit.key[0] != section:
                    continue

                for placed in edit.deletions:
                    if placed.xml is not None:
                        element = parse_element(placed.xml.encode())
                        yield placed.key[1], element.get(attribute, "")


def diff(old: Cib, new: Cib) -> Patch:
    """Return the patch from *old* to *new*: `apply(old, diff(old, new)) == new`."""
    root = (
        None
        if old.digest == new.digest
        else _diff_element(keys_of([old.tree])[0], old.tree, new.tree)
    )
    return Patch(old.version, new.version, root)


def apply(cib: Cib, patch: Patch) -> Cib:
    """Return *cib* after *patch*. Raise `Conflict` if it does not fit exactly."""
    return _apply_patch(cib, patch, strict=True)


def rebase(cib: Cib, patch: Patch) -> Cib:
    """Return *cib* with the change in *patch*, which was made from another CIB.

    Parts of the change that *cib* already has are skipped. If *cib* differs at a place that *patch*
    changes, raise `Conflict` with this place. The version and the other bookkeeping of *cib* are
    kept.
    """
    return _apply_patch(cib, patch, strict=False)


def rebased(cib: Cib, patch: Patch) -> tuple[Cib, Edit | None]:
    """Return the result of `rebase`, and the edit if it is exactly that of *patch*.

    The edit is None if *cib* already had a part of the change, or if an element had to be inserted
    at another position.
    """
    if patch.root is None:
        return cib, None
    applier = _EditApplier(str(patch.base), str(cib.version), strict=False)
    root = _without_bookkeeping(patch.root)
    result = _apply_edit(cib, root, applier)  # this sets `deviated`
    return result, (None if applier.deviated else root)


def between(old: Cib, new: Cib, edit: Edit | None) -> Patch:
    """Return `diff(old, new)`, where *edit* contains all differences except the root's attributes.

    Without *edit*, the CIBs are compared.
    """
    if edit is None:
        return diff(old, new)
    attributes = tuple(_diff_attributes(old.attributes, new.attributes))
    root = Edit(edit.key, attributes, edit.deletions, edit.insertions, edit.inside)
    return Patch(old.version, new.version, root)


def merge(base: Cib, mine: Cib, theirs: Cib) -> Cib:
    """Return *theirs* with the changes from *base* to *mine*. Raise `Conflict` if they collide."""
    change = diff(base, mine)
    if theirs == base and change.root is not None:  # no other changes: all places are known
        applier = _EditApplier(str(base.version), str(theirs.version), strict=True)
        return _apply_edit(theirs, _without_bookkeeping(change.root), applier)
    return rebase(theirs, change)


def _invalid_patch(why: str) -> Refused:
    return Refused([Finding.error("patch-garbled", "patch", f"The patch cannot be read: {why}")])


# --- computing ---------------------------------------------------------------------------------


def keys_of(children: Iterable[etree._Element]) -> list[Key]:
    """Return the key of each of *children*, which have the same parent."""
    seen: dict[tuple[str, str], int] = {}
    keys: list[Key] = []
    for child in children:
        name = (child.tag, child.get("id", ""))
        number = seen.get(name, 0)
        seen[name] = number + 1
        keys.append((name[0], name[1], number))
    return keys


def _diff_element(key: Key, old: etree._Element, new: etree._Element) -> Edit | None:
    """Return the edit between two elements with the same key, or None if they are equal."""
    attributes = tuple(_diff_attributes(old.attrib, new.attrib))
    deletions, insertions, inside = _diff_children(old, new)
    if not (attributes or deletions or insertions or inside):
        return None
    return Edit(key, attributes, deletions, insertions, inside)


def _diff_attributes(old: Attributes, new: Attributes) -> Iterator[AttributeChange]:
    before = {str(name): str(value) for name, value in old.items()}
    after = {str(name): str(value) for name, value in new.items()}
    for name in sorted(before.keys() | after.keys()):
        if before.get(name) != after.get(name):
            yield AttributeChange(name, before.get(name), after.get(name))


def _diff_children(
    old: etree._Element, new: etree._Element
) -> tuple[tuple[PlacedElement, ...], tuple[PlacedElement, ...], tuple[Edit, ...]]:
    old_children = list(old)
    new_children = list(new)
    old_keys = keys_of(old_children)
    new_keys = keys_of(new_children)
    old_index = {key: n for n, key in enumerate(old_keys)}
    new_index = {key: n for n, key in enumerate(new_keys)}

    inside = tuple(
        edit
        for n, key in enumerate(new_keys)
        if key in old_index
        and (edit := _diff_child(key, old_children[old_index[key]], new_children[n])) is not None
    )
    if old_keys == new_keys:
        return (), (), inside

    moved = _moved_keys([key for key in new_keys if key in old_index], old_index)
    deletions = tuple(
        _place_element(old_keys, n, None if key in new_index else old_children[n])
        for n, key in enumerate(old_keys)
        if key not in new_index or key in moved
    )
    insertions = tuple(
        _place_element(new_keys, n, None if key in old_index else new_children[n])
        for n, key in enumerate(new_keys)
        if key not in old_index or key in moved
    )
    return deletions, insertions, inside


def _diff_child(key: Key, old: etree._Element, new: etree._Element) -> Edit | None:
    if etree.tostring(old) == etree.tostring(new):
        return None  # the common case, and far faster than walking both
    return _diff_element(key, old, new)


def _place_element(keys: Sequence[Key], n: int, element: etree._Element | None) -> PlacedElement:
    return PlacedElement(
        keys[n],
        None if element is None else canonical(element).decode(),
        keys[n - 1] if n else None,
        keys[n + 1] if n + 1 < len(keys) else None,
    )


def _moved_keys(common: Sequence[Key], old_index: dict[Key, int]) -> frozenset[Key]:
    """Return the fewest elements that must move: all but a longest increasing subsequence."""
    tails: list[int] = []  # the smallest old position at which a run of each length ends
    tail_keys: list[int] = []  # the index in *common* of that last element
    previous: list[int] = []  # for each element, the index of the one before it in its run, or -1
    for n, key in enumerate(common):
        length = bisect_left(tails, old_index[key])
        previous.append(tail_keys[length - 1] if length else -1)
        if length == len(tails):
            tails.append(old_index[key])
            tail_keys.append(n)
        else:
            tails[length] = old_index[key]
            tail_keys[length] = n

    # Walk back through the longest run.
    stay = set()
    n = tail_keys[-1] if tail_keys else -1
    while n >= 0:
        stay.add(common[n])
        n = previous[n]
    return frozenset(key for key in common if key not in stay)


def surely_changes(edit: Edit) -> bool:
    """Return whether *edit* certainly changes a CIB, judging only by its attribute values."""
    for attribute in edit.attributes:
        if attribute.old != attribute.new and attribute.name not in BOOKKEEPING:
            return True
    return any(surely_changes(child) for child in edit.inside)


def sections_of(root: Edit) -> frozenset[str] | None:
    """Return the sections of the configuration that *root* changes; None if unknown."""
    touched: set[str] = set()
    for edit in root.inside:
        if edit.key[0] == "configuration":
            touched |= {child.key[0] for child in edit.inside}
            touched |= {placed.key[0] for placed in (*edit.deletions, *edit.insertions)}
    if any(placed.key[0] == "configuration" for placed in (*root.deletions, *root.insertions)):
        return None
    return frozenset(touched)


def edits_inside(root: Edit) -> dict[Place, Edit] | None:
    """Return the edits inside children of sections, if *root* changes nothing else.

    The root's bookkeeping is ignored. Return None also if a child has no unique id.
    """
    if root.deletions or root.insertions or any(a.name not in BOOKKEEPING for a in root.attributes):
        return None
    edits: dict[Place, Edit] = {}
    for configuration in root.inside:
        if configuration.key != ("configuration", "", 0) or _is_changed_itself(configuration):
            return None
        for section in configuration.inside:
            tag, name, number = section.key
            if tag not in SECTIONS or name or number or _is_changed_itself(section):
                return None
            for child in section.inside:
                kind, id, number = child.key
                place = (tag, kind, id)
                if not id or number or place in edits:
                    return None
                edits[place] = child
    return edits


def _is_changed_itself(edit: Edit) -> bool:
    return bool(edit.attributes or edit.deletions or edit.insertions)


# --- applying ----------------------------------------------------------------------------------


def _apply_patch(cib: Cib, patch: Patch, *, strict: bool) -> Cib:
    if patch.root is None:
        return cib
    applier = _EditApplier(str(patch.base), str(cib.version), strict=strict)
    return _apply_edit(cib, patch.root if strict else _without_bookkeeping(patch.root), applier)


def _without_bookkeeping(root: Edit) -> Edit:
    kept = tuple(a for a in root.attributes if a.name not in BOOKKEEPING)
    return Edit(root.key, kept, root.deletions, root.insertions, root.inside)


def _apply_edit(cib: Cib, root: Edit, applier: _EditApplier) -> Cib:
    try:
        edits = edits_inside(root)
        inside = _apply_to_children(cib, root, edits, applier) if edits else None
        if inside is not None:
            return inside
        return cib.edited(lambda tree: applier.edit(tree, root, ""), touches=sections_of(root))
    except ValueError as error:  # names and values that XML does not allow
        raise _invalid_patch(str(error)) from error


def _apply_to_children(
    cib: Cib, root: Edit, edits: dict[Place, Edit], applier: _EditApplier
) -> Cib | None:
    """Return *cib* after *edits*, which are all of *root*, copying only the changed children."""
    path = f"/{_path_step(root.key)}"

    def stamp(element: etree._Element) -> None:
        for attribute in root.attributes:
            applier.set(element, attribute, path)

    def inside(place: Place) -> Rewrite:
        return lambda element: applier.edit(
            element, edits[place], f"{path}/configuration/{place[0]}"
        )

    stamped = cib.with_root(stamp) if root.attributes else cib
    return stamped.edited_inside({place: inside(place) for place in edits})


@dataclass(slots=True)
class _EditApplier:
    """Applies edits in place to a private copy of the tree."""

    base: str
    current: str
    strict: bool
    deviated: bool = False
    """Whether the result deviates from the edit, which is allowed unless *strict*."""

    def conflict(self, where: str, what: str) -> Conflict:
        return Conflict(self.base, self.current, f"{where or '/cib'}: {what}")

    def edit(self, element: etree._Element, edit: Edit, path: str) -> None:
        path = f"{path}/{_path_step(edit.key)}"
        for attribute in edit.attributes:
            self.set(element, attribute, path)

        if not (edit.deletions or edit.insertions or edit.inside):
            return

        # The usual edit has one child, which can be found without indexing all of them.
        if not (edit.deletions or edit.insertions) and len(edit.inside) == 1:
            only = edit.inside[0]
            target = _find_first_child(element, only.key)
            if target is not None:
                self.edit(target, only, path)
                return

        children = list(element)
        by_key: dict[Key, etree._Element] = dict(zip(keys_of(children), children, strict=True))
        for child in edit.inside:
            if child.key not in by_key:
                raise self.conflict(f"{path}/{_path_step(child.key)}", "no longer exists")
            self.edit(by_key[child.key], child, path)

        if not self.strict:
            self.check_concurrent_moves(by_key, edit, path)
        for placed in edit.deletions:
            if placed.xml is not None:
                self.remove(element, by_key, placed, path)
        for placed in edit.insertions:
            self.place(element, by_key, placed, path)

    def set(self, element: etree._Element, attribute: AttributeChange, path: str) -> None:
        present = element.get(attribute.name)
        if present == attribute.new and not self.strict:
            self.deviated |= present != attribute.old
            return
        if present != attribute.old:
            difference = f"is {present!r}, but was expected to be {attribute.old!r}"
            may_be_secret = attribute.name in _FREE_TEXT
            raise self.conflict(
                f"{path}/@{attribute.name}", "was changed" if may_be_secret else difference
            )
        if attribute.new is None:
            del element.attrib[attribute.name]
        else:
            element.set(attribute.name, attribute.new)

    def remove(
        self,
        parent: etree._Element,
        by_key: dict[Key, etree._Element],
        placed: PlacedElement,
        path: str,
    ) -> None:
        where = f"{path}/{_path_step(placed.key)}"
        element = by_key.pop(placed.key, None)
        if element is None:
            if self.strict:
                raise self.conflict(where, "no longer exists")
            self.deviated = True
            return
        if canonical(element).decode() != placed.xml:
            raise self.conflict(where, "was changed, so it cannot be deleted")
        parent.remove(element)

    def place(
        self,
        parent: etree._Element,
        by_key: dict[Key, etree._Element],
        placed: PlacedElement,
        path: str,
    ) -> None:
        where = f"{path}/{_path_step(placed.key)}"
        element = by_key.get(placed.key)
        if placed.xml is None:
            if element is None:
                raise self.conflict(where, "no longer exists")
        elif element is not None:
            if self.strict or canonical(element).decode() != placed.xml:
                raise self.conflict(where, "already exists, with different content")
            self.deviated = True
            return
        else:
            element = parse_element(placed.xml.encode())
            if element.tag != placed.key[0] or element.get("id", "") != placed.key[1]:
                raise self.conflict(where, "the patch contradicts itself")
            by_key[placed.key] = element
        self.put(parent, element, by_key, placed, where)

    def put(
        self,
        parent: etree._Element,
        element: etree._Element,
        by_key: dict[Key, etree._Element],
        placed: PlacedElement,
        where: str,
    ) -> None:
        """Insert *element* at the position *placed*; at the end if both neighbours are gone."""
        after = by_key.get(placed.after) if placed.after else None
        before = by_key.get(placed.before) if placed.before else None
        if after is not None and after is not element:
            after.addnext(element)
            return
        self.deviated = True  # no known neighbour before it; this is rare
        if placed.after is None and (self.strict or before is None):
            # It was the first child. If it was also the only one, it follows those added meanwhile.
            parent.insert(0 if self.strict or placed.before else len(parent), element)
        elif self.strict:
            raise self.conflict(where, "the preceding element no longer exists")
        elif before is not None and before is not element:
            before.addprevious(element)
        elif parent.tag in ORDERED and len(parent):
            raise self.conflict(where, "its neighbouring elements no longer exist")
        else:
            parent.append(element)

    def check_concurrent_moves(
        self, by_key: dict[Key, etree._Element], edit: Edit, path: str
    ) -> None:
        """Raise `Conflict` if a concurrent change also reordered the elements that *edit* moves."""
        if edit.key[0] not in ORDERED:
            return
        order = {key: n for n, key in enumerate(by_key)}
        inserted = {placed.key: placed for placed in edit.insertions}
        for placed in edit.deletions:
            at_old_position = _neighbours_in_order(order, placed)
            if placed.xml is None and not all(at_old_position):
                at_new_position = (
                    _neighbours_in_order(order, inserted[placed.key])
                    if placed.key in inserted
                    else []
                )
                if at_new_position and all(at_new_position):
                    continue  # others moved it to the same place
                raise self.conflict(f"{path}/{_path_step(placed.key)}", "was moved by someone else")


def _find_first_child(parent: etree._Element, key: Key) -> etree._Element | None:
    """Return the child of *parent* with *key*, if it is the first with this tag and id.

    Most edits change a single child, so the keys of the others are not needed.
    """
    tag, id, number = key
    if number:
        return None
    # Not with `find`, which would interpret the tag as a pattern.
    return next((child for child in parent if child.tag == tag and child.get("id", "") == id), None)


def _neighbours_in_order(order: dict[Key, int], placed: PlacedElement) -> list[bool]:
    """Return for each known neighbour of *placed* whether it is on the expected side in *order*."""
    pairs = ((placed.after, placed.key), (placed.key, placed.before))
    return [
        order[left] < order[right]
        for left, right in pairs
        if left is not None and right is not None and left in order and right in order
    ]


def _path_step(key: Key) -> str:
    tag, name, number = key
    text = f"{tag}[@id='{name}']" if name else tag
    return f"{text}[{number + 1}]" if number else text


def _describe_edit(edit: Edit, path: str, names: Mapping[str, str] | None) -> Iterator[str]:
    path = f"{path}/{_path_step(edit.key)}"
    hides = _hides_value(edit.key, names)
    for attribute in edit.attributes:
        if hides and attribute.name == "value":
            yield f"~ {path}/@value: (hidden)"
        elif edit.key[0] != "cib" or attribute.name not in BOOKKEEPING:
            old, new = (text and masked("", text) for text in (attribute.old, attribute.new))
            yield f"~ {path}/@{attribute.name}: {old!r} -> {new!r}"
    for placed in edit.deletions:
        if placed.xml is not None:
            yield f"- {path}/{_path_step(placed.key)}"
    for placed in edit.insertions:
        yield f"{'>' if placed.xml is None else '+'} {path}/{_path_step(placed.key)}"
    for child in edit.inside:
        yield from _describe_edit(child, path, names)


def _hides_value(key: Key, names: Mapping[str, str] | None) -> bool:
    """Return whether the element is an option whose value is, or may be, a secret."""
    if key[0] != "nvpair":
        return False
    id = str(key[1])
    if names is not None and id not in names:
        return True
    return is_secret(id.rpartition("attributes-")[2]) or is_secret((names or {}).get(id, ""))


# --- bytes -------------------------------------------------------------------------------------


def _version_json(version: Version) -> list[int]:
    return [version.admin_epoch, version.epoch, version.num_updates]


def _version_from(value: Any) -> Version:
    numbers = [_expect_type(int, number) for number in value]
    if len(numbers) != 3:
        raise ValueError("a version must consist of three numbers")
    return Version(*numbers)


def _edit_json(edit: Edit) -> list[Any]:
    return [
        list(edit.key),
        [[a.name, a.old, a.new] for a in edit.attributes],
        [_placed_json(placed) for placed in edit.deletions],
        [_placed_json(placed) for placed in edit.insertions],
        [_edit_json(child) for child in edit.inside],
    ]


def _placed_json(placed: PlacedElement) -> list[Any]:
    return [list(placed.key), placed.xml, placed.after, placed.before]


def _edit_from(value: Any) -> Edit:
    key, attributes, deletions, insertions, inside = value
    return Edit(
        _key_from(key),
        tuple(_attribute_from(item) for item in attributes),
        tuple(_placed_from(item) for item in deletions),
        tuple(_placed_from(item) for item in insertions),
        tuple(_edit_from(item) for item in inside),
    )


def _attribute_from(value: Any) -> AttributeChange:
    name, old, new = value
    return AttributeChange(
        _expect_type(str, name),
        None if old is None else _expect_type(str, old),
        None if new is None else _expect_type(str, new),
    )


def _placed_from(value: Any) -> PlacedElement:
    key, xml, after, before = value
    return PlacedElement(
        _key_from(key),
        None if xml is None else _expect_type(str, xml),
        None if after is None else _key_from(after),
        None if before is None else _key_from(before),
    )


def _key_from(value: Any) -> Key:
    tag, name, number = value
    return (_expect_type(str, tag), _expect_type(str, name), _expect_type(int, number))


def _expect_type[T](kind: type[T], value: Any) -> T:
    if not isinstance(value, kind):
        raise ValueError(f"{value!r} is not a {kind.__name__}")
    return value
