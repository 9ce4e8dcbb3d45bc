"""Withhold secrets from earlier versions of the CIB, and from the changes between them.

Today's permissions decide. An element that still exists has its own, and a deleted one has those of
its nearest ancestor that exists. A value is therefore withheld from all versions or from none, so
that a client can still rewind the configuration that it sees with the patches that it gets.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from typing import Final

from lxml import etree

from pcsx.cib.changes.patch import AttributeChange, Edit, Patch, PlacedElement
from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib, canonical, parse_element
from pcsx.cib.security.access import HIDDEN_DIGEST, Rights, hide_digests, withhold_from_cib
from pcsx.cib.security.secrets import withhold_secrets
from pcsx.cib.security.subject import Subject
from pcsx.text.redact import HIDDEN, outline_of

type _Step = tuple[str, str]
"""The tag and the id of an element."""
type _Path = tuple[_Step, ...]
"""The steps from the root down to an element."""
_SECTIONS: Final = (".", "configuration", "configuration/*")
"""The elements that are unique although they have no id."""


class PastSecrets:
    """Filters the past for a *subject* who may read all of the *present* configuration."""

    def __init__(self, present: Cib, subject: Subject, private: Collection[str]) -> None:
        self._rights = Rights(present, subject)
        self._private = private
        paths = (*_SECTIONS, "configuration//*[@id]")
        self._present = {
            _step_of(element): element for path in paths for element in present.tree.iterfind(path)
        }

    def withhold_from_version(self, past: Cib) -> Cib:
        """Return the earlier CIB *past* as the subject may see it."""

        def change(root: etree._Element) -> None:
            withhold_from_cib(root, self._private, lambda part: self._may_read(_path_of(part)))
            if self._withhold_from_deleted(root, ()):
                hide_digests(root)

        return past.edited(change)

    def withhold_from_changes(self, changes: Sequence[Change]) -> list[Change]:
        """Return *changes*, the oldest first, as the subject may see them."""
        # A patch has only the id of an `nvpair`. Rewinding from the present yields its name.
        names = {
            id: element.get("name", "")
            for (tag, id), element in self._present.items()
            if tag == "nvpair"
        }

        filtered = []
        sensitive = {change.command for change in changes if _may_quote_command(change.command)}
        for change in reversed(changes):
            patch = Patch.from_bytes(change.patch)
            root = patch.root and self._filter_edit(patch.root, (), names)
            if root != patch.root:
                change = replace(change, patch=replace(patch, root=root).to_bytes())
                sensitive.add(change.command)
            # A digest of the whole configuration could be used to verify a guessed password.
            filtered.append(replace(change, base_digest=HIDDEN_DIGEST, digest=HIDDEN_DIGEST))

        # One command line can have made several changes, of which only one has the secret.
        return [
            replace(change, command=outline_of(change.command))
            if change.command in sensitive
            else change
            for change in reversed(filtered)
        ]

    def _may_read(self, path: _Path) -> bool:
        element = next(self._present[step] for step in reversed(path) if step in self._present)
        return self._rights.may_read_secret(element)

    def _filter_edit(self, edit: Edit, parent: _Path, names: dict[str, str]) -> Edit:
        """Return *edit* without its secrets, and update *names* to the version before it."""
        path = (*parent, edit.key[:2])
        id = edit.key[1]

        old_name = new_name = names.get(id)
        for attribute in edit.attributes:
            if attribute.name == "name" and attribute.old:
                old_name = names[id] = attribute.old

        attributes = tuple(
            AttributeChange(
                attribute.name,
                old=self._filter_text(path, old_name, attribute.name, attribute.old),
                new=self._filter_text(path, new_name, attribute.name, attribute.new),
            )
            for attribute in edit.attributes
        )
        return Edit(
            edit.key,
            attributes,
            deletions=tuple(self._filter_placed(entry, path, names) for entry in edit.deletions),
            insertions=tuple(self._filter_placed(entry, path, {}) for entry in edit.insertions),
            inside=tuple(self._filter_edit(child, path, names) for child in edit.inside),
        )

    def _filter_text(
        self, path: _Path, name: str | None, attribute: str, text: str | None
    ) -> str | None:
        """Return the *text* of an *attribute* of the element at *path*, which sets *name*."""
        if not text:
            return text

        tag, id = path[-1]
        if (tag, attribute, name) == ("nvpair", "value", None):
            return text if self._may_read(path) else HIDDEN

        element = etree.Element(tag, {"id": id, "name": name or "", attribute: text})
        self._filter_element(element, path[:-1])
        return element.get(attribute)

    def _filter_placed(
        self, placed: PlacedElement, parent: _Path, names: dict[str, str]
    ) -> PlacedElement:
        if placed.xml is None:
            return placed

        element = parse_element(placed.xml.encode())
        names.update((pair.get("id", ""), pair.get("name", "")) for pair in element.iter("nvpair"))
        if not self._filter_element(element, parent):
            return placed
        return replace(placed, xml=canonical(element).decode())

    def _filter_element(self, element: etree._Element, parent: _Path) -> bool:
        """Withhold the secrets of *element* in place, and return whether it had any."""
        changed = withhold_secrets(
            element, self._private, lambda part: self._may_read(parent + _path_of(part))
        )
        return self._withhold_from_deleted(element, parent) or bool(changed)

    def _withhold_from_deleted(self, element: etree._Element, parent: _Path) -> bool:
        """Withhold all parameters of deleted resources, and return whether there were any.

        The daemon no longer knows which of them their agents declare private.
        """
        pairs = list(self._find_deleted_parameters(element, parent))
        for pair in pairs:
            pair.set("value", HIDDEN)
        return bool(pairs)

    def _find_deleted_parameters(
        self, element: etree._Element, parent: _Path
    ) -> Iterator[etree._Element]:
        for pair in element.iter("nvpair"):
            path = parent + _path_of(pair)
            if path[-2][0] != "instance_attributes" or not pair.get("value"):
                continue
            resources = (step for step in path if step[0] in ("primitive", "template"))
            is_deleted = any(step not in self._present for step in resources)
            if is_deleted and path[-1] not in self._present and not self._may_read(path):
                yield pair


def _may_quote_command(command_line: str) -> bool:
    """Return whether *command_line* may repeat a service's command, even without changing it."""
    return any(mark in command_line for mark in ("'", '"', " -- "))


def _step_of(element: etree._Element) -> _Step:
    return str(element.tag), element.get("id", "")


def _path_of(element: etree._Element) -> _Path:
    return tuple(map(_step_of, (*reversed(list(element.iterancestors())), element)))
