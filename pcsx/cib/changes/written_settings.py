"""The individual settings that a change has written, so that each can be reverted on its own.

A *setting* is an option (`nvpair`), a location constraint or an operation. The inverse of a patch
fails as a whole if anything nearby has changed, which would make a timed or temporary change
permanent. A setting is found again after its set has gained other options, or its resource has
moved into a group. A setting that somebody has overwritten is left alone.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, canonical, parse_element
from pcsx.common.lean import dataclass

Element = etree._Element

_TAGS: Final = ("nvpair", "rsc_location", "op")
_HOLDERS: Final = ("node", "nodes", "crm_config", "rsc_defaults", "op_defaults", "constraints")
_PREFERENCE: Final = "cli-prefer-"


@dataclass(frozen=True, slots=True)
class ElementKey:
    """Identifies an element. Sections and `operations` have no id."""

    tag: str
    id: str


@dataclass(frozen=True, slots=True)
class WrittenSetting:
    """A setting with its XML *before* and *after* a change; None means that it does not exist.

    It is a child of *container*, such as a set of meta attributes, which is a child of *owner*.
    """

    key: ElementKey
    container: ElementKey
    owner: ElementKey
    is_container_new: bool
    before: bytes | None
    after: bytes | None

    def find(self, root: Element) -> Element | None:
        """Return the element that holds this setting now, or None."""
        element = _find(root, self.key)
        if element is not None or self.key.tag != "nvpair":
            return element
        # Loading a configuration as text may give the same option a new id.
        name = parse_element(self.after or self.before or b"").get("name")
        owner = _find(root, self.owner)
        pairs = () if owner is None else owner.iterfind(f"{self.container.tag}/nvpair")
        return next((pair for pair in pairs if pair.get("name") == name), None)

    def is_in_effect(self, cib: Cib) -> bool:
        """Return whether *cib* still has what the change wrote."""
        element = self.find(cib.tree)
        if element is None or self.after is None:
            return element is None and self.after is None
        if element.tag == "nvpair":
            return element.get("value") == parse_element(self.after).get("value")
        return canonical(element) == self.after


def written_settings(before: Cib, after: Cib) -> list[WrittenSetting]:
    """Return the settings that differ between two configurations."""
    old = _settings_of(before)
    new = _settings_of(after)
    written = []
    for key, element in (old | new).items():
        old_xml = canonical(old[key]) if key in old else None
        new_xml = canonical(new[key]) if key in new else None
        if old_xml != new_xml:
            container, owner, *_ = map(_key_of, element.iterancestors())
            is_new = _find_container(before.tree, owner, container) is None
            written.append(
                WrittenSetting(
                    key, container, owner, is_container_new=is_new, before=old_xml, after=new_xml
                )
            )
    return written


def whole_change(before: Cib, after: Cib) -> list[WrittenSetting] | None:
    """Return the settings that differ between two configurations; None if anything else does."""
    settings = written_settings(before, after)
    is_whole = settings and reverted(after, settings).edited(_prune) == before.edited(_prune)
    return settings if is_whole else None


def _prune(root: Element) -> None:
    """Remove the empty elements that may have been created just to hold a setting."""
    for element in reversed(list(root.iter(*_HOLDERS))):
        if not len(element) and (parent := element.getparent()) is not None:
            parent.remove(element)


def temporary_settings(before: Cib, after: Cib) -> list[WrittenSetting]:
    """Return the settings that must be reverted when a command's temporary change ends.

    A move replaces the constraints of earlier moves for good. Restoring them would move the
    resource back.
    """
    return [
        replace(setting, before=None) if setting.key.id.startswith(_PREFERENCE) else setting
        for setting in written_settings(before, after)
        if setting.key.tag != "rsc_location" or setting.after is not None
    ]


def revertible(cib: Cib, settings: Sequence[WrittenSetting]) -> list[WrittenSetting]:
    """Return those *settings* of one change that can be reverted in *cib*."""
    intact = [setting for setting in settings if setting.is_in_effect(cib)]
    if len(intact) == len(settings):
        return intact
    # Some were overwritten, so restore no deleted option. It was deleted so that it could not
    # override another one, as a member's target-role overrides its group's. Restoring it would now
    # override what an administrator has set.
    return [setting for setting in intact if setting.after is not None]


def reverted(cib: Cib, settings: Iterable[WrittenSetting]) -> Cib:
    """Return *cib* with each of *settings* as it was before its change."""

    def change(root: Element) -> None:
        for setting in settings:
            _revert(root, setting)

    return cib.edited(change)


def _revert(root: Element, setting: WrittenSetting) -> None:
    element = setting.find(root)
    former = None if setting.before is None else parse_element(setting.before)
    container = None if element is None else element.getparent()
    if element is None or container is None:
        if former is not None:
            _insert(root, setting, former)
    elif former is not None:
        former.set("id", element.get("id", ""))
        container.replace(element, former)
    else:
        container.remove(element)
        owner = container.getparent()
        if setting.is_container_new and not len(container) and owner is not None:
            owner.remove(container)


def _insert(root: Element, setting: WrittenSetting, element: Element) -> None:
    """Put the deleted *element* back, unless its owner has been deleted too."""
    container = _find_container(root, setting.owner, setting.container)
    if container is None and (owner := _find(root, setting.owner)) is not None:
        attributes = {"id": setting.container.id} if setting.container.id else {}
        container = etree.SubElement(owner, setting.container.tag, attributes)
    if container is not None:
        container.append(element)


def _settings_of(cib: Cib) -> dict[ElementKey, Element]:
    return {
        _key_of(element): element
        for configuration in cib.tree.iterfind("configuration")
        for element in configuration.iter(*_TAGS)
        if element.get("id")
    }


def _key_of(element: Element) -> ElementKey:
    return ElementKey(element.tag, element.get("id", ""))


def _find(root: Element, key: ElementKey) -> Element | None:
    candidates = (
        element
        for configuration in root.iterfind("configuration")
        for element in configuration.iter(key.tag)
    )
    return next((element for element in candidates if element.get("id", "") == key.id), None)


def _find_container(root: Element, owner: ElementKey, container: ElementKey) -> Element | None:
    parent = _find(root, owner)
    children = () if parent is None else parent
    return next((child for child in children if _key_of(child) == container), None)
