"""Track which `pcsx apply` owns each element, in a comment on that element.

The owner is the name given with `--owner`, or else the path of the file. `--prune` deletes an
element when its last owner no longer defines it.
"""

import hashlib
import os
import re
from collections.abc import Iterator, Mapping, Set
from pathlib import Path
from typing import Final

from pcsx.cib.editable import COMMENTS, Element
from pcsx.shell.crm.workspace import Workspace, name_of
from pcsx.text.released_texts import APPLY_MARK, OWNER_MARK

OWNER: Final = re.compile(r"[\w.:/@+-]{1,200}")
UNKNOWN: Final = ""
"""The owner of what came from standard input, or from any file up to release 0.7. It never prunes,
because it stands for several files."""
_PATH_MAX: Final = 180
_OWNABLE: Final = ("resources", "constraints", "tags", "alerts", "acls")

type Owners = Mapping[str, Set[str]]
"""The owners of each element by name; empty if no apply created it."""


def owner_of_file(path: str) -> str:
    """Return the owner that stands for the file *path*; `UNKNOWN` for standard input or a pipe."""
    if path == "-" or not Path(path).is_file():
        return UNKNOWN

    # The name alone would not do, because mail/main.crm would prune shop/main.crm.
    real_path = os.path.realpath(path)
    if OWNER.fullmatch(real_path):
        return real_path

    # The digest keeps paths apart that differ only in what is replaced or cut off.
    digest = hashlib.sha256(os.fsencode(real_path)).hexdigest()[:16]
    readable = re.sub(r"[^\w./-]", "_", real_path)[-_PATH_MAX:]
    return f"{readable}@{digest}"


def owners_in(workspace: Workspace) -> Owners:
    """Return the owners of all elements that a file can own."""
    return {
        name_of(element): {
            owner for owner in map(_owner_in, _comments(element)) if owner is not None
        }
        for element in _ownable(workspace)
    }


def after_apply(
    before: Owners, owner: str, defined: Set[str], *, file_owner: str, prunes: bool
) -> Owners:
    """Return the changed owners after *owner* applies a file that defines the ids *defined*.

    The owner takes elements over from `UNKNOWN`, and from the path of that file (*file_owner*).
    Manually created elements get no owner.
    """
    superseded = {UNKNOWN, file_owner}
    after: dict[str, Set[str]] = {}

    for name in defined:
        previous = before.get(name, {owner})
        if previous and owner != UNKNOWN:
            after[name] = (previous - superseded) | {owner}
        else:
            after[name] = previous

    if prunes:
        for name, previous in before.items():
            if owner in previous and name not in defined:
                after[name] = previous - superseded - {owner}
    return after


def without_sharing(before: Owners, after: Owners) -> Owners:
    """Return *after*, except that no element gains an owner beside those that it has."""
    return {
        name: before[name] if before.get(name) and before[name] < owners else owners
        for name, owners in after.items()
    }


def mark(workspace: Workspace, owners: Owners) -> None:
    """Write *owners* into the comments of their elements."""
    current = owners_in(workspace)
    for element in _ownable(workspace):
        name = name_of(element)
        if owners.get(name, current[name]) != current[name]:
            others = [line for line in _comments(element) if _owner_in(line) is None]
            marks = map(_mark_of, sorted(owners[name]))
            element.attributes[COMMENTS] = "\n".join([*others, *marks])


def _mark_of(owner: str) -> str:
    return OWNER_MARK.format(owner=owner) if owner else APPLY_MARK.wording()


def _owner_in(comment: str) -> str | None:
    """Return the owner that the line *comment* names, or None if it is a user's own comment."""
    if (match := OWNER_MARK.search(comment)) and OWNER.fullmatch(match["owner"]):
        return match["owner"]
    return UNKNOWN if APPLY_MARK.matches(comment) else None


def _ownable(workspace: Workspace) -> Iterator[Element]:
    """Yield the elements that a file can own: those with an id of their own."""
    for section in workspace.root.children:
        if section.tag in _OWNABLE:
            for top in section.children:
                inner = top.walk() if section.tag == "resources" else iter((top,))
                yield from (e for e in inner if e is top or e.tag in ("primitive", "group"))


def _comments(element: Element) -> list[str]:
    return [line for line in element.get(COMMENTS).split("\n") if line]
