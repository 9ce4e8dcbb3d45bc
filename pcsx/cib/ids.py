"""Generate the ids that crm syntax may omit, such as those of name-value pairs and operations.

An id is derived from the id of the parent, as in `vip-instance_attributes-ip`. If it is taken,
`-0`, `-1`, … is appended; elements of some kinds are always numbered. The parser uses this to fill
in missing ids, and the printer to omit the ids that the parser would generate.
"""

from collections.abc import Iterator
from typing import Final

from pcsx.cib.editable import Element
from pcsx.cib.elements import NAMED, REFERENCES

_SETS: Final = frozenset(("instance_attributes", "meta_attributes", "utilization"))
_NAMED_BY_TAG: Final = frozenset(("date_spec", "duration"))
_EXPRESSIONS: Final = frozenset(
    ("expression", "date_expression", "rsc_expression", "op_expression")
)
_ALWAYS_NUMBERED: Final = frozenset(
    (
        "resource_set",
        "acl_permission",
        "attribute",
        "port-mapping",
        "storage-mapping",
        "read",
        "write",
        "deny",
    )
)


class IdGenerator:
    """Generates unique ids."""

    def __init__(self, taken: set[str]) -> None:
        """Start with the ids in *taken*; every id that is generated or seen is added to it."""
        self.taken = taken

    def fill(self, element: Element, prefix: str = "") -> None:
        """Generate the missing ids of *element* and its descendants."""
        for descendant, generated in self._walk(element, prefix):
            if generated and "id" not in descendant.attributes:
                descendant.attributes["id"] = generated

    def with_custom_ids(self, element: Element, prefix: str = "") -> Iterator[Element]:
        """Yield the elements whose actual ids differ from those that would be generated."""
        for descendant, generated in self._walk(element, prefix):
            if generated is not None and descendant.id != generated:
                yield descendant

    def _walk(self, element: Element, prefix: str) -> Iterator[tuple[Element, str | None]]:
        """Yield each element with the id it would be given, or None if its kind gets none."""
        generated = self._generate(element, prefix)
        yield element, generated
        if element.id and element.tag not in REFERENCES:
            self.taken.add(element.id)
        child_prefix = _child_prefix(element, prefix)
        for child in element.children:
            yield from self._walk(child, child_prefix)

    def _generate(self, element: Element, prefix: str) -> str | None:
        if element.tag in NAMED or element.tag in REFERENCES or "id-ref" in element.attributes:
            return None
        match element.tag:
            case "nvpair":
                return self._unique(f"{prefix}-{element.get('name')}")
            case "op":
                interval = element.get("interval", "0")
                return self._unique(f"{prefix}-{element.get('name')}-{interval}")
            case "rule":
                return self._unique(f"{prefix}-rule")
            case "recipient":
                return self._numbered(f"{prefix}-recipient", 1)
            case "fencing-level":
                return self._unique("fencing")
            case tag if tag in _SETS or tag in _NAMED_BY_TAG:
                return self._unique(f"{prefix}-{tag}")
            case tag if tag in _EXPRESSIONS:
                return self._unique(f"{prefix}-expression")
            case tag if tag in _ALWAYS_NUMBERED:
                return self._numbered(prefix, 0)
        return None

    def _unique(self, name: str) -> str:
        return name if name not in self.taken else self._numbered(name, 0)

    def _numbered(self, name: str, start: int) -> str:
        number = start
        while f"{name}-{number}" in self.taken:
            number += 1
        return f"{name}-{number}"


def _child_prefix(element: Element, prefix: str) -> str:
    """Return the prefix for the generated ids of *element*'s children."""
    if element.tag == "node":
        return element.get("uname") or element.id
    if element.tag in REFERENCES:
        return prefix
    return element.id or prefix


def ids_in(element: Element) -> Iterator[str]:
    """Yield the ids that *element* and its descendants define."""
    for descendant in element.walk():
        if descendant.tag not in REFERENCES and descendant.id:
            yield descendant.id
