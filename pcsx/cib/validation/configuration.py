"""Semantic validation of the configuration: references, loops, options and scores.

`check` returns all findings of a CIB at once and never raises. Within each kind of check, they are
in document order. An error is something that no node can interpret. A warning is a setting whose
effect may surprise its author. The schema is checked in `schema/`, and the parameters of agents by
the shell.

To keep this fast for large CIBs, each section is split into pieces with one child each.
`LOCAL_CHECKS` run on one piece and are cached; `GLOBAL_CHECKS` run on an index of all pieces.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property, lru_cache
from typing import Any, Final, NamedTuple

from lxml import etree

from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.alerting.bundled_alerts import check_bundled_alerts
from pcsx.cib.document import SECTIONS, Cib, canonical
from pcsx.cib.elements import CONSTRAINTS, ELEMENTS, REFERENCES, RESOURCES
from pcsx.cib.properties.cluster_options import options_from
from pcsx.cib.properties.options import (
    CLUSTER,
    FENCING,
    META,
    OPERATION,
    Table,
    check_options,
    check_value,
)
from pcsx.cib.properties.property_sets import BOOTSTRAP, Setting, safely_in_effect, settings_in
from pcsx.cib.resources.health_checks import check_pairs
from pcsx.cib.resources.resource_structure import ordered_groups, promotables
from pcsx.cib.validation.loops import cyclic_components
from pcsx.cib.validation.order_loops import LoopHarm, OrderLoop, order_loops
from pcsx.cib.validation.property_checks import check_settings
from pcsx.cib.validation.touched import ChangedElement
from pcsx.cib.validation.unsupported_agents import limitation_of_resource
from pcsx.errors import Finding, Severity
from pcsx.values import RoleName, parse_bool, parse_duration_ms, parse_role, parse_score

VALUE_MAX: Final = 120 << 10
"""Maximum size of a value in bytes.

Agents receive each value as an environment variable, and Linux does not start a program with one
above 128 KiB.
"""

OPTIONS_MAX: Final = 1 << 20
"""Maximum size of all values of one resource in bytes: Linux limits the whole environment too."""

_XML_ID: Final = re.compile(r"[^\W\d][\w.\-]*")
_OPTION_TABLES: Final = {
    "cluster_property_set": (CLUSTER, Severity.WARNING),
    "meta_attributes": (META, None),
}


class _Section:
    """A section, or a piece of one: its elements by id and kind, and its local findings."""

    def __init__(self, text: bytes) -> None:
        self.root = etree.Element("configuration")
        self.size = len(text)
        """The size of its text, in bytes."""
        if text:
            self.root.append(etree.fromstring(text))
        self.tag = str(self.root[0].tag) if text else ""
        self.elements = list(self.root.iter(etree.Element))[1:]

        self.by_id: dict[str, etree._Element] = {}
        for element in self.elements:
            # The entry of a remote node has the same id as its connection.
            is_entry = element.tag == "node" and element.get("type") == "remote"
            if element.tag not in REFERENCES and not is_entry and (name := element.get("id")):
                self.by_id.setdefault(name, element)
        self.defined_ids = [
            name
            for element in self.elements
            if (name := element.get("id")) is not None
            and element.tag not in REFERENCES
            and element.tag != "node"  # node ids come from the cluster membership
        ]

        self.referring = [e for e in self.elements if _has_reference(e)]
        self.resources = self._tagged(*RESOURCES)
        self.templates = self._tagged("template")
        self.tags = self._tagged("tag")

        self.nodes = {node.get("uname", "") for node in self.root.iterfind("nodes/node")}
        self.nodes |= set(_remote_nodes(self.resources.values()))
        self.members = [
            (str(node.get("id")), str(node.get("uname")))
            for node in self.root.iterfind("nodes/node")
        ]

        self.ordered = list(ordered_groups(self.root))
        self.promotable = sorted(set(promotables(self.root)))
        self.local_findings = [tuple(run_check(self)) for run_check in LOCAL_CHECKS]

    def _tagged(self, *tags: str) -> dict[str, etree._Element]:
        return {name: element for name, element in self.by_id.items() if element.tag in tags}


class _Index:
    """The elements of all sections by id and kind, created once for each check."""

    def __init__(self, sections: Sequence[_Section]) -> None:
        self.sections = sections
        self.by_id: dict[str, etree._Element] = {}
        self.resources: dict[str, etree._Element] = {}
        self.templates: dict[str, etree._Element] = {}
        self.tags: dict[str, etree._Element] = {}
        self.nodes: set[str] = set()
        self.promotable = {name for section in sections for name in section.promotable}
        for section in reversed(sections):  # the first definition of an id wins
            self.by_id.update(section.by_id)
            self.nodes |= section.nodes
        for section in sections:
            for kind in ("resources", "templates", "tags"):
                if known := getattr(section, kind):
                    getattr(self, kind).update(self._first_definitions(known))

    def _first_definitions(self, known: dict[str, etree._Element]) -> dict[str, etree._Element]:
        return {name: element for name, element in known.items() if self.by_id[name] is element}

    def iterfind(self, path: str) -> Iterator[etree._Element]:
        """Yield the elements at *path*, which begins with the name of a section."""
        tag = path.partition("/")[0]
        for section in self.sections:
            if section.tag == tag:
                yield from section.root.iterfind(path)

    @cached_property
    def settings(self) -> list[Setting]:
        """The pairs of all property sets, in order of precedence."""
        return settings_in(self.iterfind("crm_config/cluster_property_set"), self.by_id.get)

    @cached_property
    def order_loops(self) -> list[OrderLoop]:
        """Return the loops that orders form."""
        return order_loops(self.iterfind("constraints/rsc_order"), self.by_id, self.promotable)

    def is_constrainable(self, name: str) -> bool:
        """Return whether a constraint may name *name*: a resource, instance, template or tag."""
        return (
            name in self.resources
            or name in self.templates
            or name in self.tags
            or name.rpartition(":")[0] in self.resources
        )


def _has_reference(element: etree._Element) -> bool:
    """Return whether *element* refers to other elements by id."""
    return (
        element.tag in ("obj_ref", "role", "role_ref")
        or element.get("id-ref") is not None
        or (element.tag == "primitive" and bool(element.get("template")))
    )


def _remote_nodes(resources: Iterable[etree._Element]) -> Iterator[str]:
    for resource in resources:
        if resource.get("provider") == "pacemaker" and resource.get("type") == "remote":
            yield resource.get("id", "")
        for pair in resource.iterfind("meta_attributes/nvpair"):
            if pair.get("name") == "remote-node":
                yield pair.get("value", "")


def check(cib: Cib) -> list[Finding]:
    """Return all errors and warnings of *cib*, in a stable order."""
    return list(_run_checks(cib).findings)


class _CheckResult(NamedTuple):
    """The findings of a configuration, and the ids of its order constraints that deadlock."""

    findings: tuple[Finding, ...]
    deadlocked_orders: frozenset[str]


def _run_checks(cib: Cib) -> _CheckResult:
    sections = cib.sections
    if sections:
        return _check_texts(tuple(sections.values()))
    configuration = cib.tree.find("configuration")
    return _check_texts(
        () if configuration is None else tuple(canonical(child) for child in configuration)
    )


@lru_cache(maxsize=4)
def _check_texts(texts: tuple[bytes, ...]) -> _CheckResult:
    """Check a configuration, given as the text of its sections."""
    sections = _section_cache.of([piece for text in texts for piece in _split_section(text)])
    index = _Index(sections)
    local_results = (
        result
        for results in zip(*(s.local_findings for s in sections), strict=True)
        for result in results
    )
    global_results = (tuple(run_check(index)) for run_check in GLOBAL_CHECKS)
    findings = dict.fromkeys(
        finding for results in (*local_results, *global_results) for finding in results
    )
    deadlocked_orders = frozenset(
        id for loop in index.order_loops if loop.harm is LoopHarm.STUCK for id in loop.entangled
    )
    return _CheckResult(tuple(findings), deadlocked_orders)


@lru_cache(maxsize=14)
def _split_section(text: bytes) -> tuple[bytes, ...]:
    """Split a section into several sections with one child each.

    A change then invalidates only one of them. No local check compares two children of a section.
    """
    section = etree.fromstring(text)
    if len(section) < 2 or section.nsmap or section.tag not in SECTIONS:
        return (text,)  # an unknown section may have findings that its pieces do not have
    tag = str(section.tag).encode()
    # The input is canonical, so `tostring` writes canonical text too, and is ten times faster.
    first, *others = (etree.tostring(child, with_tail=False) for child in section)
    first_piece = first.join((_start_tag(section), b"</%s>" % tag))
    return first_piece, *(b"<%s>%s</%s>" % (tag, child, tag) for child in others)


def _start_tag(section: etree._Element) -> bytes:
    """Return the start tag of *section*, with its own attributes."""
    bare = etree.Element(section.tag)
    bare.attrib.update(section.attrib)
    return canonical(bare).removesuffix(b"</%s>" % str(section.tag).encode())


class _SectionCache:
    """A cache of the checked pieces of the last two configurations."""

    def __init__(self) -> None:
        self._last: dict[bytes, _Section] = {}
        self._before: dict[bytes, _Section] = {}

    def of(self, pieces: Iterable[bytes]) -> list[_Section]:
        """Return each of *pieces* as a section with its findings."""
        sections = []
        fresh: dict[bytes, _Section] = {}
        for piece in pieces:
            section = fresh.get(piece) or self._last.get(piece) or self._before.get(piece)
            fresh[piece] = section = section or _Section(piece)
            sections.append(section)
        self._before = self._last
        self._last = fresh
        return sections


_section_cache = _SectionCache()


def new_findings(
    old: Cib, new: Cib, touched: Sequence[ChangedElement] | None = None
) -> list[Finding]:
    """Return the findings of *new* that *old* does not have, so errors can be fixed one by one.

    *touched*, if given, lists all differences. If these have no findings and cannot affect the
    global checks, the rest of the CIB is not checked.
    """
    if touched is not None and all(_is_harmless_change(child) for child in touched):
        return []
    before = _run_checks(old)
    after = _run_checks(new)
    known = set(before.findings)
    # no new deadlock; an old one may just be reported with different members
    if after.deadlocked_orders <= before.deadlocked_orders:
        known.update(finding for finding in after.findings if finding.force == "order-loop")
    return [finding for finding in after.findings if finding not in known]


def _is_harmless_change(touched: ChangedElement) -> bool:
    """Return whether the child has no findings and looks unchanged to the global checks."""
    piece = b"<%s>%%s</%s>" % ((touched.section.encode(),) * 2)
    is_valid, fingerprint = _summarize_piece(piece % touched.after)
    return is_valid and fingerprint == _summarize_piece(piece % touched.before)[1]


@lru_cache(maxsize=512)
def _summarize_piece(piece: bytes) -> tuple[bool, tuple[Any, ...]]:
    """Return whether *piece* has no findings, and everything that `GLOBAL_CHECKS` read of it."""
    section = _Section(piece)
    if section.referring or section.tag in _GLOBALLY_CHECKED_SECTIONS:
        fingerprint: tuple[Any, ...] = (piece,)
    else:
        agents = {**section.resources, **section.templates}
        fingerprint = (
            section.defined_ids,
            [(name, element.tag) for name, element in section.by_id.items()],
            [(name, agent.get("class"), agent.get("template")) for name, agent in agents.items()],
            section.nodes,
            section.members,
            section.ordered,
            section.promotable,
            [
                (block.get("id"), block.get("score"), block.find("rule") is None, pair)
                for block in section.root.iterfind("crm_config/cluster_property_set")
                for pair in _pairs(block)
                if pair[0] in CLUSTER and pair[0] != "last-lrm-refresh"
            ],
        )

    return not any(section.local_findings), fingerprint


_GLOBALLY_CHECKED_SECTIONS: Final = ("constraints", "fencing-topology")


# --- ids and references ------------------------------------------------------------------------


def _check_ids(index: _Index) -> Iterator[Finding]:
    seen: set[str] = set()
    for section in index.sections:
        for name in section.defined_ids:
            if name in seen:
                yield Finding.error("id-twice", name, f"Duplicate id {name}")
            seen.add(name)


def _check_nodes(index: _Index) -> Iterator[Finding]:
    """Yield an error for each id and each name that two nodes have."""
    members = [member for section in index.sections for member in section.members]
    for column, field in ((0, "id"), (1, "name")):
        for value, count in Counter(member[column] for member in members).items():
            if count > 1:
                names = ", ".join(
                    dict.fromkeys(name for id, name in members if value in (id, name))
                )
                yield Finding.error(
                    "node-twice", value, f"Two nodes have the same {field} {value}: {names}"
                )


def _check_id_forms(section: _Section) -> Iterator[Finding]:
    for name in section.defined_ids:
        if not _XML_ID.fullmatch(name):
            yield Finding.error(
                "id-invalid",
                name,
                f"{name!r} is not a valid id: it must begin with a letter or '_', and contain "
                "only letters, digits, '_', '.' and '-'",
            )


def _check_missing_ids(section: _Section) -> Iterator[Finding]:
    for element in section.elements:
        if (
            element.tag in ELEMENTS
            and ELEMENTS[element.tag].needs_id
            and not element.get("id")
            and not element.get("id-ref")
        ):
            yield Finding.error(
                "id-missing", _subject(element), f"A <{element.tag}> element has no id"
            )


def _check_references(index: _Index) -> Iterator[Finding]:
    for element in (referrer for section in index.sections for referrer in section.referring):
        if (name := element.get("id-ref")) is not None:
            target = index.by_id.get(name)
            if target is None:
                yield _unknown_reference(
                    element, name, f"id-ref: {element.tag} {name} does not exist"
                )
            elif target.tag != element.tag:
                yield _unknown_reference(
                    element, name, f"{name} is a {target.tag}, not a {element.tag}"
                )

        template = element.get("template")
        element_id = element.get("id", "")
        if element.tag == "primitive" and template and template not in index.templates:
            yield _unknown_reference(element, template, f"template {template} does not exist")

        if element.tag == "obj_ref" and element_id not in index.by_id:
            yield Finding.warning(
                "reference-unknown",
                _subject(element),
                f"The tag refers to {element_id}, which does not exist",
            )
        if (
            element.tag in ("role", "role_ref")
            and _tag_of(index.by_id.get(element_id)) != "acl_role"
        ):
            yield _unknown_reference(element, element_id, f"role {element_id} does not exist")


def _unknown_reference(element: etree._Element, name: str, text: str) -> Finding:
    return Finding.error(
        "reference-unknown",
        _subject(element),
        text,
        hint=f"Create {name} first.",
        force="reference-unknown",
    )


def _tag_of(element: etree._Element | None) -> str:
    return "" if element is None else str(element.tag)


def _check_lengths(section: _Section) -> Iterator[Finding]:
    if section.size <= VALUE_MAX:
        return
    for element in section.elements:
        for name, value in element.items():
            if len(value) > VALUE_MAX // 4 and (size := len(str(value).encode())) > VALUE_MAX:
                option = element.get("name") if name == "value" else None
                text = f"the value of {option or str(name)}"
                yield _too_long(_subject(element), text, size, VALUE_MAX)
        if element.tag in ("primitive", "template"):
            pairs = element.iterfind("instance_attributes/nvpair")
            size = sum(len(pair.get("value", "").encode()) for pair in pairs)
            if size > OPTIONS_MAX:
                text = f"the total size of {_subject(element)}'s parameters"
                yield _too_long(_subject(element), text, size, OPTIONS_MAX)


def _too_long(subject: str, what: str, size: int, limit: int) -> Finding:
    return Finding.error(
        "value-too-long",
        subject,
        f"{what} is {size} bytes, which exceeds the limit of {limit}",
        hint="Store the text in a file on each node, and configure that file's path instead.",
    )


# --- resources ---------------------------------------------------------------------------------


def _check_resources(section: _Section) -> Iterator[Finding]:
    for name, resource in section.resources.items():
        children = [child for child in resource if child.tag in RESOURCES]
        match resource.tag:
            case "group":
                if not children:
                    yield Finding.error("group-empty", name, f"The group {name} is empty")
                for child in children:
                    if child.tag != "primitive":
                        yield Finding.error(
                            "group-member",
                            name,
                            f"A group cannot contain a {child.tag}",
                        )
            case "clone" | "master":
                if len(children) != 1:
                    yield Finding.error(
                        "clone-child", name, f"{name} must contain exactly one primitive or group"
                    )
                elif children[0].tag not in ("primitive", "group"):
                    yield Finding.error(
                        "clone-child", name, f"A {children[0].tag} cannot be cloned"
                    )
            case "bundle":
                yield from _check_bundle(name, resource)
            case "primitive":
                yield from _check_primitive(name, resource)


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


def _check_values(section: _Section) -> Iterator[Finding]:
    """Check attributes that have the same meaning in every element."""
    for element in section.elements:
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


_BUNDLE_PARTS: Final = ("docker", "podman", "rkt", "network", "port-mapping")


def _bad_value(element: etree._Element, name: str, value: str, expected: str) -> Finding:
    subject = _subject(element)
    return Finding.error("option-value", subject, f"{subject}: {name}={value} is not {expected}")


def _check_rules(section: _Section) -> Iterator[Finding]:
    for rule in section.root.iter("rule"):
        if len(rule) == 0 and rule.get("id-ref") is None:
            yield Finding.error("rule-empty", _subject(rule), "A rule has no condition")


_ENGINES: Final = ("docker", "podman", "rkt")
_CLASSES: Final = ("ocf", "lsb", "stonith", "systemd", "service", "heartbeat", "upstart", "nagios")


def _check_bundle(name: str, resource: etree._Element) -> Iterator[Finding]:
    if not any(resource.find(engine) is not None for engine in _ENGINES):
        yield Finding.error("bundle-engine", name, f"The bundle {name} has no container engine")
    elif resource.find("rkt") is not None:
        yield Finding.warning(
            "bundle-engine",
            name,
            f"{name} will not run: rkt is not supported. Use podman or docker",
        )
    elif (inner := resource.find("primitive")) is not None:
        network = resource.find("network")
        is_reachable = network is not None and any(map(network.get, _BUNDLE_ACCESS_ATTRIBUTES))
        if not is_reachable:
            yield Finding.warning(
                "bundle-unreachable",
                name,
                f"{name} will not run: its network settings must include ip-range-start or "
                f"control-port, so that the cluster can manage {inner.get('id')} inside the "
                "container",
            )


_BUNDLE_ACCESS_ATTRIBUTES: Final = ("ip-range-start", "control-port")


def _check_primitive(name: str, resource: etree._Element) -> Iterator[Finding]:
    if resource.get("template") is None and not (resource.get("class") and resource.get("type")):
        yield Finding.error(
            "agent-missing", name, f"{name} does not specify an agent (class and type)"
        )
    kind = resource.get("class")
    if kind is not None and kind not in _CLASSES:
        yield Finding.error(
            "agent-class", name, f"{name}: unknown agent class {kind}", force="agent-class"
        )
    if kind == "ocf" and not resource.get("provider"):
        yield Finding.error("agent-provider", name, f"{name}: an OCF agent requires a provider")


def _check_operations(section: _Section) -> Iterator[Finding]:
    for operations in section.root.iter("operations"):
        owner = _owner_of(operations)
        seen: Counter[tuple[str, int | None]] = Counter()
        for op in operations.iterfind("op"):
            pairs = [(str(key), str(value)) for key, value in op.items()]
            free_form = [pair for pair in pairs if pair[0] not in _ENUMERATED_ATTRIBUTES]
            yield from check_options(OPERATION, free_form, owner, unknown=Severity.WARNING)
            enumerated = (pair for pair in pairs if pair[0] in _ENUMERATED_ATTRIBUTES)
            for finding in check_options(OPERATION, enumerated, owner):
                yield replace(finding, force="")
            if op.get("id-ref") is None:
                seen[op.get("name", ""), parse_duration_ms(op.get("interval", "0"))] += 1

        for (action, interval), count in seen.items():
            if count > 1:
                yield Finding.error(
                    "operation-twice",
                    owner,
                    f"{owner} has {count} {action} operations with the same interval ({interval} "
                    "ms)",
                    force="operation-twice",
                )


_ENUMERATED_ATTRIBUTES: Final = ("enabled", "on-fail", "record-pending", "role")
"""Attributes of an operation for which Pacemaker's schema lists the valid values.

Other values cannot be set, not even with force.
"""


def _check_option_sets(section: _Section) -> Iterator[Finding]:
    for element in section.elements:
        if isinstance(element.tag, str) and element.tag in _OPTION_TABLES:
            if element.tag == "meta_attributes" and _belongs_to_operation_or_alert(element):
                continue
            table, unknown = _OPTION_TABLES[element.tag]
            if element.tag == "cluster_property_set" and not _has_cluster_options(table, element):
                unknown = None  # a set of another program, such as SAPHanaSR
            yield from check_options(table, _pairs(element), _owner_of(element), unknown=unknown)
            yield from _check_duplicate_options(element)


def _has_cluster_options(table: Table, element: etree._Element) -> bool:
    """Return whether *element* is the cluster's own set, or sets an option in *table*."""
    return element.get("id") == BOOTSTRAP or any(name in table for name, _ in _pairs(element))


def _check_known_options(section: _Section) -> Iterator[Finding]:
    for name, resource in section.resources.items():
        if resource.get("class") == "stonith":
            for attributes in resource.iterfind("instance_attributes"):
                yield from _check_known(FENCING, _pairs(attributes), name)
    for pairs in section.root.iterfind("op_defaults/meta_attributes"):
        yield from _check_known(OPERATION, _pairs(pairs), "op_defaults")


def _belongs_to_operation_or_alert(attributes: etree._Element) -> bool:
    parent = attributes.getparent()
    return parent is not None and parent.tag in ("op", "op_defaults", "alert", "recipient")


def _check_known(table: Table, pairs: Iterable[tuple[str, str]], subject: str) -> Iterator[Finding]:
    for name, value in pairs:
        if (option := table.get(name)) is not None:
            yield from check_value(option, value, subject)


def _check_duplicate_options(attributes: etree._Element) -> Iterator[Finding]:
    for name, count in Counter(name for name, _ in _pairs(attributes)).items():
        if count > 1:
            yield Finding.warning(
                "option-twice",
                _owner_of(attributes),
                f"{name} is set {count} times in the same attribute set",
            )


def _pairs(attributes: etree._Element) -> list[tuple[str, str]]:
    return [
        (pair.get("name", ""), pair.get("value", ""))
        for pair in attributes.iterfind("nvpair")
        if pair.get("name") and pair.get("value") not in (None, "#default")
    ]


# --- constraints -------------------------------------------------------------------------------

_ACTIONS: Final = ("start", "stop", "promote", "demote")
_KINDS: Final = ("Mandatory", "Optional", "Serialize")
_DISCOVERIES: Final = ("always", "never", "exclusive")
_LOSS_POLICIES: Final = ("stop", "demote", "fence", "freeze")


def _check_constraints(index: _Index) -> Iterator[Finding]:
    for constraint in index.iterfind("constraints/*"):
        name = _subject(constraint)
        for attribute in CONSTRAINTS.get(str(constraint.tag), ()):
            rsc = constraint.get(attribute)
            if rsc is not None and not index.is_constrainable(rsc):
                yield _unknown_reference(constraint, rsc, f"{name}: resource {rsc} does not exist")
            elif (
                rsc in index.resources
                and rsc not in index.promotable
                and _targets_promoted_role(constraint, attribute)
            ):
                yield Finding.warning(
                    "never-promoted",
                    name,
                    f"{name}: {rsc} is not promotable, so the constraint has no effect",
                )

        yield from _check_constraint_complete(constraint, name)
        for reference in constraint.iterfind("resource_set/resource_ref"):
            rsc = reference.get("id", "")
            if not index.is_constrainable(rsc):
                yield _unknown_reference(constraint, rsc, f"{name}: resource {rsc} does not exist")
        for group in constraint.iterfind("resource_set"):
            if len(group) == 0 and group.get("id-ref") is None:
                yield Finding.error("set-empty", name, f"{name}: a resource set is empty")

        match constraint.tag:
            case "rsc_location":
                yield from _check_location(index, constraint, name)
            case "rsc_colocation":
                if (rsc := constraint.get("rsc")) and rsc == constraint.get("with-rsc"):
                    yield Finding.error(
                        "colocation-self",
                        name,
                        f"{name}: {rsc} is colocated with itself",
                        force="colocation-self",
                    )
            case "rsc_order":
                yield from _check_order(constraint, name)
            case "rsc_ticket":
                policy = constraint.get("loss-policy")
                if policy is not None and policy not in _LOSS_POLICIES:
                    yield _invalid_choice(name, "loss-policy", policy, _LOSS_POLICIES)
                if not constraint.get("ticket"):
                    yield Finding.error("ticket-missing", name, f"{name} does not specify a ticket")


def _targets_promoted_role(constraint: etree._Element, attribute: str) -> bool:
    """Return whether *constraint* concerns the promoted role of the resource in *attribute*."""
    role = {"rsc": "rsc-role", "with-rsc": "with-rsc-role"}.get(attribute, "")
    if constraint.tag == "rsc_location":
        role = "role"
    role_name = constraint.get(role) if role else None
    return role_name is not None and parse_role(role_name) is RoleName.PROMOTED


def _check_constraint_complete(constraint: etree._Element, name: str) -> Iterator[Finding]:
    """Yield an error if a constraint has neither resource sets nor all its resources."""
    if constraint.find("resource_set") is not None:
        return
    for attribute in CONSTRAINTS.get(str(constraint.tag), ()):
        pattern = constraint.get("rsc-pattern") if attribute == "rsc" else None
        if constraint.get(attribute) is None and pattern is None:
            yield Finding.error(
                "constraint-incomplete", name, f"{name} does not specify a resource for {attribute}"
            )


def _check_location(index: _Index, constraint: etree._Element, name: str) -> Iterator[Finding]:
    node = constraint.get("node")
    if node is not None:
        if constraint.get("score") is None and constraint.find("lifetime") is None:
            yield Finding.error("score-missing", name, f"{name} specifies a node but no score")
        if node not in index.nodes:
            yield Finding.warning("node-unknown", name, f"{name}: node {node} does not exist")
    elif constraint.find("rule") is None:
        yield Finding.error("location-nowhere", name, f"{name} specifies neither a node nor a rule")
    discovery = constraint.get("resource-discovery")
    if discovery is not None and discovery not in _DISCOVERIES:
        yield _invalid_choice(name, "resource-discovery", discovery, _DISCOVERIES)


def _check_order(constraint: etree._Element, name: str) -> Iterator[Finding]:
    first = constraint.get("first")
    then = constraint.get("then")
    for attribute in ("first-action", "then-action"):
        action = constraint.get(attribute)
        if action is not None and action not in _ACTIONS:
            yield _invalid_choice(name, attribute, action, _ACTIONS)
    kind = constraint.get("kind")
    if kind is not None and kind not in _KINDS:
        yield _invalid_choice(name, "kind", kind, _KINDS)
    if first and first == then:
        is_same_action = constraint.get("first-action", "start") == constraint.get(
            "then-action", constraint.get("first-action", "start")
        )
        if is_same_action:
            yield Finding.error(
                "order-self", name, f"{name}: {first} is ordered after itself", force="order-self"
            )


def _invalid_choice(name: str, option: str, value: str, choices: tuple[str, ...]) -> Finding:
    return Finding.error(
        "option-value", name, f"{option}={value}: expected one of {', '.join(choices)}"
    )


def _check_order_loops(index: _Index) -> Iterator[Finding]:
    """Yield a finding for each loop of orders."""
    for loop in index.order_loops:
        group_conflicts = _orders_against_groups(index)
        if loop.harm is LoopHarm.STUCK and loop.entangled <= group_conflicts.keys():
            for id in sorted(loop.entangled):
                yield Finding.error("against-group", id, group_conflicts[id], force="order-loop")
            continue

        steps = (*loop.steps, loop.steps[0])
        chain = " then ".join(f"{action} {id}" for id, action in steps)
        hint = (
            f"Change or delete one of {', '.join(loop.orders)}. An order constraint also applies "
            "in reverse, unless it has symmetrical=false."
        )

        if loop.harm is not LoopHarm.STUCK:
            text = (
                "Order constraints form a loop, so the optional constraints in it are not "
                f"enforced: {chain}"
            )
            if loop.harm is LoopHarm.RARE:
                text = (
                    "Order constraints form a loop that blocks recovery if a clone stops and "
                    f"starts instances at the same time: {chain}"
                )
            yield Finding.warning("order-loop", steps[0][0], text, hint=hint)
            continue

        text = f"Order constraints form a loop, so these actions wait for each other: {chain}"
        if all(action == "start" for _, action in steps):
            text = (
                "Order constraints form a loop, so nothing can start: "
                f"{' then '.join((id for id, _ in steps))}"
            )
        yield Finding.error("order-loop", steps[0][0], text, hint=hint, force="order-loop")


def _check_rule_loops(index: _Index) -> Iterator[Finding]:
    """Yield an error for each rule that contains itself through references."""
    references: dict[str, list[str]] = {}
    for element in (referrer for section in index.sections for referrer in section.referring):
        if element.tag == "rule":
            for outer in (element, *element.iterancestors("rule")):
                references.setdefault(outer.get("id", ""), []).append(element.get("id-ref", ""))
    for component in cyclic_components(references):
        name = min(component)
        yield Finding.error("rule-loop", name, f"The rule {name} refers to itself through id-ref")


def _orders_against_groups(index: _Index) -> dict[str, str]:
    """Return a message for each order constraint that contradicts a group's order, by id."""
    groups = [ordered_group for section in index.sections for ordered_group in section.ordered]
    messages = {}
    if groups:
        for order in index.iterfind("constraints/rsc_order"):
            id = _subject(order)
            first = order.get("first", "")
            then = order.get("then", "")
            for group, members in groups:
                if {first, then} <= {*members} and members.index(first) > members.index(then):
                    messages[id] = (
                        f"{id}: {first} is ordered before {then}, but group {group} starts {then} "
                        "first. The two resources wait for each other, and the group cannot "
                        "be stopped"
                    )
    return messages


def _check_scores(section: _Section) -> Iterator[Finding]:
    for element in section.elements:
        score = element.get("score")
        if score is not None and element.tag != "nvpair" and parse_score(score) is None:
            yield Finding.error(
                "score-invalid",
                _subject(element),
                f"The score {score!r} is not an integer, INFINITY or -INFINITY",
            )
        for attribute in ("role", "rsc-role", "with-rsc-role"):
            role = element.get(attribute)
            if (
                role is not None
                and element.tag not in ("op", "lrm_resource")
                and parse_role(role) is None
            ):
                yield Finding.error("role-unknown", _subject(element), f"unknown role {role}")


# --- others ------------------------------------------------------------------------------------


def _check_fencing(index: _Index) -> Iterator[Finding]:
    devices = {
        id
        for id, device_element in index.resources.items()
        if device_element.get("class") == "stonith"
    }
    devices |= {
        id
        for id, device_element in index.resources.items()
        if (template := index.templates.get(device_element.get("template", ""))) is not None
        and template.get("class") == "stonith"
    }

    options = options_from(safely_in_effect(index.settings))
    if (
        index.resources
        and not devices
        and options.fencing_enabled
        and not options.watchdog_timeout_ms
    ):
        yield Finding.warning(
            "fencing-missing",
            "cluster",
            "No fence device exists, so no resource will be started",
            hint="Create a device with pcsx stonith create, or run pcsx stonith watchdog enable.",
        )

    if not options.fencing_enabled:
        for name, resource in index.resources.items():
            allowed = any(
                pair.get("name") == "allow_stonith_disabled" and parse_bool(pair.get("value", ""))
                for pair in resource.iterfind("instance_attributes/nvpair")
            )
            if resource.get("type") in LOCK_MANAGERS and not allowed:
                yield Finding.warning(
                    "locks-need-fencing",
                    name,
                    f"{name}: the lock manager (DLM) cannot start without fencing",
                    hint="Set stonith-enabled=true, and create a fence device for each node.",
                )

    for level in index.iterfind("fencing-topology/fencing-level"):
        for device in level.get("devices", "").split(","):
            if device and device not in devices:
                name = _subject(level)
                yield Finding.warning(
                    "reference-unknown", name, f"{name}: fence device {device} does not exist"
                )

        number = level.get("index", "")
        if not (number.isascii() and number.isdigit() and 1 <= int(number[:9]) <= 99):
            yield Finding.error(
                "level-index", _subject(level), f"level {number!r} is not between 1 and 99"
            )


def _check_tags(section: _Section) -> Iterator[Finding]:
    for name, tag in section.tags.items():
        if len(tag) == 0:
            yield Finding.error("tag-empty", name, f"The tag {name} is empty")


def _check_exclusive_attributes(section: _Section) -> Iterator[Finding]:
    """Check for attributes that exclude each other, as in Pacemaker's schema 3.9."""
    for element in section.elements:
        if element.tag not in _TAGS_WITH_EXCLUSIONS:
            continue

        name = _subject(element)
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


_TAGS_WITH_EXCLUSIONS: Final = ("op", "rsc_location", "rsc_colocation", "acl_permission", "select")


def _check_agents(section: _Section) -> Iterator[Finding]:
    """Yield a warning for each agent that does not work fully on this cluster."""
    for name, element in (*section.resources.items(), *section.templates.items()):
        if element.tag in ("primitive", "template") and (why := limitation_of_resource(element)):
            yield Finding.warning("needs-corosync", name, f"{name}: {why}")


LOCAL_CHECKS: Final[tuple[Callable[[_Section], Iterator[Finding]], ...]] = (
    _check_id_forms,
    _check_missing_ids,
    _check_lengths,
    _check_resources,
    _check_rules,
    _check_values,
    _check_operations,
    _check_option_sets,
    _check_known_options,
    _check_scores,
    _check_tags,
    _check_exclusive_attributes,
    _check_agents,
    lambda section: check_pairs(section.elements),
    lambda section: check_bundled_alerts(section.elements),
)
"""Checks that need only a single piece of a section."""


def _check_fenced_hosts(index: _Index) -> Iterator[Finding]:
    """Yield a warning for fence devices whose hosts are not nodes."""
    for name, device in index.resources.items():
        if device.get("class") != "stonith" or not index.nodes:
            continue
        for attributes in device.iterfind("instance_attributes"):
            for parameter, value in _pairs(attributes):
                if parameter in ("pcmk_host_list", "pcmk_host_map"):
                    parts = re.split(
                        r"[;\s]+" if parameter == "pcmk_host_map" else r"[;,\s]+", value
                    )
                    hosts = [part.partition(":")[0] for part in parts if part]
                    unknown_hosts = [host for host in hosts if host not in index.nodes]
                    if unknown_hosts:
                        yield Finding.warning(
                            "fence-host",
                            name,
                            f"{name}: {parameter} lists {', '.join(unknown_hosts)}, which is not "
                            "a cluster node",
                        )


GLOBAL_CHECKS: Final[tuple[Callable[[_Index], Iterator[Finding]], ...]] = (
    _check_ids,
    _check_nodes,
    _check_references,
    _check_constraints,
    _check_order_loops,
    _check_rule_loops,
    lambda index: check_settings(index.settings),
    _check_fencing,
    _check_fenced_hosts,
)
"""Checks that need the whole configuration."""


def _subject(element: etree._Element) -> str:
    """Return the id of *element* or of its nearest ancestor with an id."""
    current: etree._Element | None = element
    while current is not None:
        if current.tag not in REFERENCES and (name := current.get("id")):
            return name
        current = current.getparent()
    return str(element.tag)


def _owner_of(inner: etree._Element) -> str:
    parent = inner.getparent()
    if parent is None or parent.tag in ("crm_config", "rsc_defaults", "op_defaults"):
        return _subject(inner)
    return _subject(parent)
