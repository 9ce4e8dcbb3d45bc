"""Check a change against its author's ACLs, both before and after it is applied.

A conflict, or the answer that nothing has changed, would reveal what the CIB contains. A patch is
therefore applied only if its author has rights to the elements that it touches. New elements are
then checked in the result.

A patch is a tree of `Edit`s (`patch.py`). Each lists the children of one element that are removed
(`gone`), added (`come`) or edited (`inside`). A removed or added child without `xml` only moves.
"""

from collections.abc import Iterator

from lxml import etree

from pcsx.cib.changes.patch import BOOKKEEPING, Edit, Key, Patch, diff, keys_of, rebase
from pcsx.cib.document import Cib
from pcsx.cib.security.access import Rights, is_limited, path_of, step
from pcsx.cib.security.subject import Subject
from pcsx.errors import NotAuthorised
from pcsx.text.redact import secrets_in


def require_places(cib: Cib, patch: Patch, subject: Subject) -> None:
    """Raise `NotAuthorised` if *patch* touches an element that *subject* may not change."""
    if not is_limited(cib, subject):
        return
    rights = Rights(cib, subject)
    if not rights.may_read_any:
        raise NotAuthorised(subject.name, "change the configuration")
    if patch.root is not None:
        for path in _forbidden_before(patch.root, cib.tree, rights):
            raise NotAuthorised(subject.name, f"change {path}")


def require_change(old: Cib, new: Cib, subject: Subject) -> None:
    """Raise `NotAuthorised` if *subject* may not change *old* to *new*."""
    for path in forbidden_places(old, new, subject):
        raise NotAuthorised(subject.name, f"change {path}")


def require_patch(cib: Cib, text: bytes, subject: Subject) -> None:
    """Run both checks on the serialized patch *text*, without the leader. May raise `Conflict`."""
    if is_limited(cib, subject):
        patch = Patch.from_bytes(text)
        require_places(cib, patch, subject)
        require_change(cib, rebase(cib, patch), subject)


def forbidden_places(old: Cib, new: Cib, subject: Subject) -> Iterator[str]:
    """Yield the path of each difference that *subject* may not make.

    The ACLs of *old* apply, so users cannot grant themselves more rights within the same change.
    """
    root = diff(old, new).root if is_limited(old, subject) else None
    if root is None:
        return
    before = Rights(old, subject)
    after = Rights(new, subject, lists=old)
    is_only_version = not (root.deletions or root.insertions or root.inside)
    # Bumping the version alone, or raising admin_epoch, needs write access to the root.
    if is_only_version or new.version.admin_epoch > old.version.admin_epoch:
        yield from () if before.may_write(old.tree) else ("/cib",)
    paths = [*_forbidden_before(root, old.tree, before), *_forbidden_after(root, new.tree, after)]
    yield from dict.fromkeys(paths)


def _forbidden_before(edit: Edit, element: etree._Element, rights: Rights) -> Iterator[str]:
    """Yield the paths of existing elements that *edit* changes or compares without permission."""
    path = path_of(element)
    if _changes_itself(edit, element) and not rights.may_write(element):
        yield path
        return

    children = _children_by_key(element)
    for entry in edit.deletions:
        existing = children.get(entry.key)
        if existing is None:
            is_allowed = rights.may_read(element)
        else:
            is_allowed = entry.xml is None or _may_write_subtree(existing, rights)
        if not is_allowed:
            yield f"{path}/{step(entry.key)}"

    for entry in edit.insertions:
        existing = children.get(entry.key) if entry.xml is not None else None
        # Otherwise the absence of a conflict would confirm a guessed password.
        if existing is not None and not _may_read_subtree(existing, rights):
            yield f"{path}/{step(entry.key)}"

    for child in edit.inside:
        if child.key in children:
            yield from _forbidden_before(child, children[child.key], rights)
        elif not rights.may_read(element):
            yield f"{path}/{step(child.key)}"


def _forbidden_after(edit: Edit, element: etree._Element, rights: Rights) -> Iterator[str]:
    """Yield the paths that *edit* has written without permission. *element* is its result."""
    if _changes_itself(edit, element) and not rights.may_write(element):
        yield path_of(element)
        return
    children = _children_by_key(element)
    for entry in edit.insertions:
        if entry.xml is not None and not _may_write_subtree(children[entry.key], rights):
            yield path_of(children[entry.key])
    for child in edit.inside:
        yield from _forbidden_after(child, children[child.key], rights)


def _changes_itself(edit: Edit, element: etree._Element) -> bool:
    """Return whether *edit* changes attributes of *element*, or the order of its children."""
    ignored = BOOKKEEPING if element.getparent() is None else ()
    is_moved = any(entry.xml is None for entry in (*edit.deletions, *edit.insertions))
    return is_moved or any(attribute.name not in ignored for attribute in edit.attributes)


def _may_read_subtree(element: etree._Element, rights: Rights) -> bool:
    """Return whether *element* may be read with all its content, including its secrets."""
    for part in element.iter(etree.Element):
        has_secret = secrets_in(part.get("name", ""), part.get("value", ""))
        if not rights.may_read(part) or (has_secret and not rights.may_read_secret(part)):
            return False
    return True


def _may_write_subtree(element: etree._Element, rights: Rights) -> bool:
    """Return whether *element* may be created or deleted with all its content.

    A mere container (see `_is_scaffolding`) needs no permission if its content may be written.
    """
    children = list(element.iterchildren(etree.Element))
    is_allowed = rights.may_write(element) or (bool(children) and _is_scaffolding(element))
    return is_allowed and all(_may_write_subtree(child, rights) for child in children)


def _is_scaffolding(element: etree._Element) -> bool:
    """Return whether *element* has only an id and is not part of the ACLs.

    The entry of a remote node counts too: it is created with the node's first attribute.
    """
    id = element.get("id")
    if element.tag == "node":
        others = (*element.itersiblings(), *element.itersiblings(preceding=True))
        is_entry = dict(element.items()) == {"id": id, "uname": id, "type": "remote"}
        return is_entry and all(sibling.get("uname") != id for sibling in others)
    is_in_acls = element.tag == "acls" or any(True for _ in element.iterancestors("acls"))
    return not is_in_acls and set(element.attrib) <= {"id"}


def _children_by_key(element: etree._Element) -> dict[Key, etree._Element]:
    children = list(element)
    return dict(zip(keys_of(children), children, strict=True))
