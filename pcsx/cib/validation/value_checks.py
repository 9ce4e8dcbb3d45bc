"""Validate the values of attributes and options, in whichever element they are."""

from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from lxml import etree

from pcsx.cib.properties.options import (
    CLUSTER,
    FENCING,
    META,
    OPERATION,
    Table,
    check_options,
    check_value,
)
from pcsx.cib.properties.property_sets import BOOTSTRAP
from pcsx.cib.validation.pieces import Piece, owner_of, pairs_in, subject_of
from pcsx.errors import Finding, Severity
from pcsx.values import parse_bool, parse_role, parse_score

VALUE_MAX: Final = 120 << 10
"""Maximum size of a value in bytes.

Agents receive each value as an environment variable, and Linux does not start a program with one
above 128 KiB.
"""
OPTIONS_MAX: Final = 1 << 20
"""Maximum size of all values of one resource in bytes: Linux limits the whole environment too."""
_OPTION_TABLES: Final = {
    "cluster_property_set": (CLUSTER, Severity.WARNING),
    "meta_attributes": (META, None),
}
_BOOLEAN_ATTRIBUTES: Final = (
    "symmetrical",
    "sequential",
    "require-all",
    "enabled",
    "record-pending",
    "add-host",
)
_NUMERIC_ATTRIBUTES: Final = (
    "control-port",
    "host-netmask",
    "port",
    "internal-port",
    "replicas",
    "replicas-per-host",
    "promoted-max",
    "masters",
)
_BUNDLE_PARTS: Final = ("docker", "podman", "rkt", "network", "port-mapping")
_TAGS_WITH_EXCLUSIONS: Final = ("op", "rsc_location", "rsc_colocation", "acl_permission", "select")


def check_lengths(piece: Piece) -> Iterator[Finding]:
    if piece.size_bytes <= VALUE_MAX:
        return
    for element in piece.elements:
        for name, value in element.items():
            if len(value) > VALUE_MAX // 4 and (size := len(str(value).encode())) > VALUE_MAX:
                option = element.get("name") if name == "value" else None
                text = f"the value of {option or str(name)}"
                yield _too_long(subject_of(element), text, size, VALUE_MAX)
        if element.tag in ("primitive", "template"):
            pairs = element.iterfind("instance_attributes/nvpair")
            size = sum(len(pair.get("value", "").encode()) for pair in pairs)
            if size > OPTIONS_MAX:
                text = f"the total size of {subject_of(element)}'s parameters"
                yield _too_long(subject_of(element), text, size, OPTIONS_MAX)


def _too_long(subject: str, what: str, size: int, limit: int) -> Finding:
    return Finding.error(
        "value-too-long",
        subject,
        f"{what} is {size} bytes, which exceeds the limit of {limit}",
        hint="Store the text in a file on each node, and configure that file's path instead.",
    )


def check_values(piece: Piece) -> Iterator[Finding]:
    """Check attributes that have the same meaning in every element."""
    for element in piece.elements:
        for name in _BOOLEAN_ATTRIBUTES:
            value = element.get(name)
            if value is not None and parse_bool(value) is None:
                yield _bad_value(element, name, value, "true or false")
        if element.tag not in _BUNDLE_PARTS:
            continue

        for name in _NUMERIC_ATTRIBUTES:
            value = element.get(name)
            if value is not None and not (value.isascii() and value.isdigit()):
                yield _bad_value(element, name, value, "an integer")


def _bad_value(element: etree._Element, name: str, value: str, expected: str) -> Finding:
    subject = subject_of(element)
    return Finding.error("option-value", subject, f"{subject}: {name}={value} is not {expected}")


def check_scores(piece: Piece) -> Iterator[Finding]:
    for element in piece.elements:
        score = element.get("score")
        if score is not None and element.tag != "nvpair" and parse_score(score) is None:
            yield Finding.error(
                "score-invalid",
                subject_of(element),
                f"The score {score!r} is not an integer, INFINITY or -INFINITY",
            )
        for attribute in ("role", "rsc-role", "with-rsc-role"):
            role = element.get(attribute)
            if (
                role is not None
                and element.tag not in ("op", "lrm_resource")
                and parse_role(role) is None
            ):
                yield Finding.error("role-unknown", subject_of(element), f"unknown role {role}")


def check_rules(piece: Piece) -> Iterator[Finding]:
    for rule in piece.root.iter("rule"):
        if len(rule) == 0 and rule.get("id-ref") is None:
            yield Finding.error("rule-empty", subject_of(rule), "A rule has no condition")


def check_tags(piece: Piece) -> Iterator[Finding]:
    for name, tag in piece.tags.items():
        if len(tag) == 0:
            yield Finding.error("tag-empty", name, f"The tag {name} is empty")


def check_exclusive_attributes(piece: Piece) -> Iterator[Finding]:
    """Check for attributes that exclude each other, as in Pacemaker's schema 3.9."""
    for element in piece.elements:
        if element.tag not in _TAGS_WITH_EXCLUSIONS:
            continue

        name = subject_of(element)
        attributes = element.attrib.keys()
        match element.tag:
            case "op" if {"start-delay", "interval-origin"} <= {*attributes}:
                text = f"{name} has both start-delay and interval-origin; only one is allowed"
            case "rsc_location" if (
                "role" in attributes and element.find("resource_set") is not None
            ):
                text = f"{name} uses resource sets, so the role must be specified on each set"
            case "rsc_colocation" if "score-attribute" in attributes:
                text = f"{name} uses score-attribute, which colocation constraints do not support"
            case "acl_permission" if "attribute" in attributes and "object-type" not in attributes:
                text = f"{name} sets 'attribute', which also requires 'object-type'"
            case "acl_permission" if (
                len({*attributes} & {"xpath", "reference", "object-type"}) != 1
            ):
                text = f"{name} must specify exactly one of xpath, reference or object-type"
            case "select" if len({child.tag for child in element}) < len(element):
                text = f"{name} selects the same event type twice"
            case _:
                continue

        yield Finding.error("not-together", name, text)


def check_option_sets(piece: Piece) -> Iterator[Finding]:
    for element in piece.elements:
        if isinstance(element.tag, str) and element.tag in _OPTION_TABLES:
            if element.tag == "meta_attributes" and _belongs_to_operation_or_alert(element):
                continue
            table, unknown = _OPTION_TABLES[element.tag]
            if element.tag == "cluster_property_set" and not _has_cluster_options(table, element):
                unknown = None  # a set of another program, such as SAPHanaSR
            yield from check_options(table, pairs_in(element), owner_of(element), unknown=unknown)
            yield from _check_duplicate_options(element)


def _has_cluster_options(table: Table, element: etree._Element) -> bool:
    """Return whether *element* is the cluster's own set, or sets an option in *table*."""
    return element.get("id") == BOOTSTRAP or any(name in table for name, _ in pairs_in(element))


def check_known_options(piece: Piece) -> Iterator[Finding]:
    for name, resource in piece.resources.items():
        if resource.get("class") == "stonith":
            for attributes in resource.iterfind("instance_attributes"):
                yield from _check_known(FENCING, pairs_in(attributes), name)
    for pairs in piece.root.iterfind("op_defaults/meta_attributes"):
        yield from _check_known(OPERATION, pairs_in(pairs), "op_defaults")


def _belongs_to_operation_or_alert(attributes: etree._Element) -> bool:
    parent = attributes.getparent()
    return parent is not None and parent.tag in ("op", "op_defaults", "alert", "recipient")


def _check_known(table: Table, pairs: Iterable[tuple[str, str]], subject: str) -> Iterator[Finding]:
    for name, value in pairs:
        if (option := table.get(name)) is not None:
            yield from check_value(option, value, subject)


def _check_duplicate_options(attributes: etree._Element) -> Iterator[Finding]:
    for name, count in Counter(name for name, _ in pairs_in(attributes)).items():
        if count > 1:
            yield Finding.warning(
                "option-twice",
                owner_of(attributes),
                f"{name} is set {count} times in the same attribute set",
            )
