"""Validate the elements and attributes of a CIB against the schema table in `grammar.py`."""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import lru_cache
from typing import Final

from lxml import etree

from pcsx.cib.document import COMMENTS, Cib, canonical
from pcsx.cib.schema.grammar import GRAMMAR, ROOT, Shape
from pcsx.common.checksums import checksum_of
from pcsx.errors import Finding
lazy from pcsx.cib.validation.touched import ChangedElement

PIECES_MAX: Final = 16384
_PIECE_CACHE: Final[dict[tuple[str, str], tuple[Finding, ...]]] = {}
"""Findings in children of sections, by digest and path."""


def check_shape(cib: Cib) -> list[Finding]:
    """Return an error for each element and attribute that is invalid at its place.

    The content of unknown elements is not checked, nor is `status`, which the cluster writes.
    """
    return list(_schema_findings(cib))


def new_shape_findings(
    old: Cib, new: Cib, touched: Sequence[ChangedElement] | None = None
) -> list[Finding]:
    """Return the findings of *new* that *old* does not have.

    If *touched* are all differences and have no findings, the rest is not checked.
    """
    if touched is not None and all(_is_valid_child(child.after) for child in touched):
        return []
    known = set(_schema_findings(old))
    return [finding for finding in _schema_findings(new) if finding not in known]


@lru_cache(maxsize=4)
def _schema_findings(cib: Cib) -> tuple[Finding, ...]:
    findings = []
    for configuration in cib.tree.iterfind(ROOT):
        findings += list(_check(configuration, "", cib.sections))
    return tuple(findings)


def _check(
    element: etree._Element,
    path: str,
    sections: Mapping[str, bytes] | None = None,
    check_child: Callable[[etree._Element, str], Iterable[Finding]] | None = None,
) -> Iterator[Finding]:
    """Check *element* and its descendants. *sections* has the canonical text of the sections.

    If *check_child* is given, it is called for the children instead of this function.
    """
    shape = GRAMMAR[str(element.tag)]
    name = element.get("id")
    path = f"{path}/{element.tag}[@id='{name}']" if name else f"{path}/{element.tag}"
    yield from _check_attributes(element, shape, path)

    counts: Counter[str] = Counter()
    for child in element:
        tag = str(child.tag)
        if tag not in shape.children:
            yield _schema_error(path, f"<{tag}> is not allowed in <{element.tag}>")
            continue
        counts[tag] += 1
        if sections is not None:
            yield from _check_section(sections.get(tag) or canonical(child), path)
        else:
            yield from (check_child or _check)(child, path)

    for tag, allowed in shape.children.items():
        if allowed.most is not None and counts[tag] > allowed.most:
            yield _schema_error(
                path, f"<{element.tag}> has {counts[tag]} <{tag}> elements, but only one is allowed"
            )
        if counts[tag] < allowed.least:
            yield _schema_error(path, f"<{element.tag}> requires a <{tag}> element")


@lru_cache(maxsize=64)
def _check_section(text: bytes, path: str) -> tuple[Finding, ...]:
    """Check one section. The result is cached, because a change usually affects only one."""
    return tuple(_check(etree.fromstring(text), path, check_child=_check_piece))


def _check_piece(element: etree._Element, path: str) -> Iterable[Finding]:
    """Check one child of a section. The result is cached: a change usually affects only one."""
    # The element comes from canonical text, so the fast `tostring` is canonical too.
    text = etree.tostring(element, with_tail=False)
    key = (checksum_of((text,)), path)
    findings = _PIECE_CACHE.get(key)
    if findings is None:
        if len(_PIECE_CACHE) >= PIECES_MAX:
            _PIECE_CACHE.clear()
        findings = _PIECE_CACHE[key] = tuple(_check(element, path))
    return findings


def _is_valid_child(child: bytes) -> bool:
    """Return whether a child of a section has no findings. Its place does not matter."""
    element = etree.fromstring(child)
    return element.tag in GRAMMAR and not _check_piece(element, "")


def _check_attributes(element: etree._Element, shape: Shape, path: str) -> Iterator[Finding]:
    for key, text in element.items():
        name = str(key)
        value = str(text)
        allowed = shape.attributes.get(name)
        if allowed is None:
            if name != COMMENTS:
                yield _schema_error(path, f"<{element.tag}> does not support the attribute {name}")
        elif allowed.values and value.lower() not in allowed.values:
            yield _schema_error(
                path,
                f"{name}={value!r} of <{element.tag}> must be one of {', '.join(allowed.values)}",
            )
    if "id-ref" in element.attrib:
        return
    for name, wanted in shape.attributes.items():
        if wanted.required and name not in element.attrib:
            yield _schema_error(path, f"<{element.tag}> requires the attribute {name}")


def _schema_error(path: str, text: str) -> Finding:
    return Finding.error("schema", path, text, force="schema")
