"""Secrets in the configuration: find them, mask them with stars, and restore them after an edit.

`redact.py` defines what is secret. The argument *private* lists the parameters that agents declare
private.

A display *masks* the secrets that it recognizes. From someone who may not change a value, they are
*withheld*, and so is a whole command, because no list of programs and their options is complete.
"""

import re
from collections.abc import Callable, Collection, Iterator
from dataclasses import replace
from typing import Any, Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.elements import RESOURCES
from pcsx.cib.resources import health_checks
from pcsx.errors import Finding, Refused
from pcsx.text.redact import HIDDEN, masked, secrets_in, unmasked

_STARS: Final = re.compile(r"\*{6,8}")
"""The stars that crmsh and pcsx print in place of a secret."""
_OWNERS: Final = (*RESOURCES, "template", "alert", "node")
_TEXTS: Final = ("value", "options", "run-command", "path", "description")
"""XML attributes with free text, which may hold a secret."""
_COMMAND_NAME: Final = r"(^|[_-])(command|cmd|cmdline)([_-]options)?$|^run_opts$"
"""Names of parameters whose value is a command line, or a part of one."""
_INCIDENTAL: Final = ("id", "score")
"""Attributes in the rule of a set that do not change its meaning."""


class _Value(NamedTuple):
    """The *attribute* of *element*."""

    element: etree._Element
    attribute: str

    @property
    def text(self) -> str:
        return self.element.get(self.attribute, "")

    @property
    def name(self) -> str:
        """The name of the parameter, or of a bundle's command line attribute; otherwise ""."""
        if self.attribute in ("options", "run-command"):
            return self.attribute
        return self.element.get("name", "") if self.element.tag == "nvpair" else ""

    @property
    def owner(self) -> str:
        """Return the id of the resource, template, alert or node that has this value."""
        chain = (self.element, *self.element.iterancestors())
        return next((element.get("id", "") for element in chain if element.tag in _OWNERS), "")

    @property
    def key(self) -> tuple[str, ...]:
        """A key shared with the values of the same name in the owner's other sets."""
        path = [element.tag for element in self._up_to_owner()]
        return (self.owner, self.name or self.attribute, *path)

    @property
    def conditions(self) -> tuple[object, ...]:
        """The conditions under which this value applies: its rule, operation and recipient.

        Ids are left out, because crm's configuration language assigns them by position.
        """
        conditions: list[object] = []
        for element in self._up_to_owner():
            if element.tag == "op":
                conditions += [element.get(name) for name in ("name", "interval", "role")]
            if element.tag == "recipient":
                conditions.append(_STARS.sub("", masked("", element.get("value", ""))))
            for part in (part for rule in element.iterfind("rule") for part in rule.iter("*")):
                conditions.append(
                    sorted(item for item in part.items() if item[0] not in _INCIDENTAL)
                )
        return tuple(conditions)

    def parent_attribute(self, attribute: str) -> str | None:
        parent = self.element.getparent()
        return None if parent is None else parent.get(attribute)

    def _up_to_owner(self) -> Iterator[etree._Element]:
        for element in (self.element, *self.element.iterancestors()):
            if element.tag in _OWNERS:
                return
            yield element


def _text_values(root: etree._Element) -> Iterator[_Value]:
    for element in root.iter(etree.Element):
        yield from (_Value(element, name) for name in _TEXTS if element.get(name))


def secrets_of(cib: Cib, private: Collection[str] = ()) -> list[str]:
    """Return all secret texts in *cib*."""
    values = _text_values(cib.tree)
    return sorted(
        {text for value in values for text in secrets_in(value.name, value.text, private)}
    )


def with_stars(cib: Cib, private: Collection[str] = (), shown: Callable[[str], str] = str) -> Cib:
    """Return *cib* with stars in place of its secrets, and each text as *shown* returns it."""
    return cib.edited(lambda root: put_stars(root, private, shown))


def put_stars(
    part: etree._Element, private: Collection[str] = (), shown: Callable[[str], str] = str
) -> None:
    """Do what `with_stars` does, in place, to the element *part* and all below it."""
    for value in _text_values(part):
        value.element.set(value.attribute, shown(masked(value.name, value.text, private)))


def without_command(name: str, value: str) -> str:
    """Return the *value* of the setting *name*, with stars in place of a command in it."""
    if re.search(_COMMAND_NAME, name):
        return value and HIDDEN
    if not name.startswith(health_checks.PREFIX):
        return value

    try:
        check = health_checks.parse(value)
    except Refused:
        return HIDDEN
    return replace(check, command=(HIDDEN,)).text if check.command else value


def withheld(name: str, value: str, private: Collection[str] = ()) -> str:
    """Return the *value* of the setting *name*, for someone who may not change it."""
    return masked(name, without_command(name, value), private)


def withhold_secrets(
    part: etree._Element, private: Collection[str], may_read: Callable[[etree._Element], bool]
) -> list[etree._Element]:
    """Withhold the secrets in and below *part*, except in the elements that *may_read* accepts.

    Return the elements that were changed.
    """
    changed = []
    for value in _text_values(part):
        text = withheld(value.name, value.text, private)
        if text != value.text and not may_read(value.element):
            value.element.set(value.attribute, text)
            changed.append(value.element)
    return changed


def xml_with_stars(xml: str, private: Collection[str] = ()) -> str:
    """Return *xml*, a CIB or a part of one as pcsx wrote it, with stars in place of its secrets."""
    root = etree.fromstring(xml.encode(), etree.XMLParser(huge_tree=True))
    put_stars(root, private)
    return etree.tostring(root, encoding="unicode")


def starred_names(cib: Cib) -> set[str]:
    """Return the names of the values in *cib* that have stars; empty if no value has."""
    return {value.name for value in _masked_values(cib.tree)}


def _masked_values(root: etree._Element) -> list[_Value]:
    attributes: Any = root.xpath("configuration//@*[contains(., '******')]")
    return [
        _Value(attribute.getparent(), attribute.attrname)
        for attribute in attributes
        if attribute.attrname in _TEXTS
    ]


def with_secrets(new: Cib, old: Cib, private: Collection[str] = ()) -> Cib:
    """Return *new* with its masked values replaced by the corresponding secrets of *old*.

    This lets users edit or reload a masked export. Raise `Refused` if it is not certain which
    secret the stars stand for.
    """
    if not _masked_values(new.tree):
        return new
    before = _values_by_key(old.tree)

    def change(root: etree._Element) -> None:
        after = _values_by_key(root)
        findings = []
        filled = []
        for value in _masked_values(root):
            is_command = _is_withheld_command(value)
            secrets = secrets_in(value.name, value.text, private)
            if not (is_command or any(map(_STARS.fullmatch, secrets))):
                continue

            previous_text = _find_previous_text(value, before.get(value.key, []), after[value.key])
            if previous_text is None:
                text = None
            elif is_command:
                is_same = without_command(value.name, previous_text) == value.text
                text = previous_text if is_same else None
            else:
                text = unmasked(value.name, value.text, previous_text, private)

            if text is None:
                findings.append(_masked_value_error(value))
            else:
                filled.append((value, text))

        if findings:
            raise Refused(findings)
        for value, text in filled:
            value.element.set(value.attribute, text)

    return new.edited(change)


def _is_withheld_command(value: _Value) -> bool:
    if value.name.startswith(health_checks.PREFIX):
        return value.text.endswith(f"-- '{HIDDEN}'")
    return value.text == HIDDEN and re.search(_COMMAND_NAME, value.name) is not None


def _values_by_key(root: etree._Element) -> dict[tuple[str, ...], list[_Value]]:
    grouped: dict[tuple[str, ...], list[_Value]] = {}
    for value in _text_values(root):
        grouped.setdefault(value.key, []).append(value)
    return grouped


def _find_previous_text(value: _Value, before: list[_Value], after: list[_Value]) -> str | None:
    """Return the previous text of *value*, or None if it is ambiguous.

    *before* and *after* are all values with the same key in the old and the new CIB.
    """
    if len(before) == len(after) == 1:
        return before[0].text

    # Among the values with the same conditions, the score of their set decides. So does its id,
    # unless values were added or removed, which may have shifted the ids.
    candidates = [other for other in before if other.conditions == value.conditions]
    has_same_count = len(candidates) == sum(other.conditions == value.conditions for other in after)
    tie_breakers = ("score", "id") if has_same_count else ("score",)
    for attribute in tie_breakers:
        if len({other.text for other in candidates}) > 1:
            candidates = [
                other
                for other in candidates
                if other.parent_attribute(attribute) == value.parent_attribute(attribute)
            ]
    texts = {other.text for other in candidates}
    return texts.pop() if len(texts) == 1 else None


def _masked_value_error(value: _Value) -> Finding:
    text = f"{value.owner}: the value of {value.name or value.element.tag} is masked in this text"
    hint = (
        "Enter the actual value, or start from a file that includes secrets: pcsx configure save "
        "FILE"
    )
    return Finding.error("hidden", value.owner, text, hint=hint)
