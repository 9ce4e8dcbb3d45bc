"""Validate the structure of resources, their agents and their operations."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from lxml import etree

from pcsx.cib.elements import RESOURCES
from pcsx.cib.properties.options import (
    OPERATION,
    check_options,
)
from pcsx.cib.validation.pieces import Piece, owner_of
from pcsx.cib.validation.unsupported_agents import limitation_of_resource
from pcsx.errors import Finding, Severity
from pcsx.values import parse_duration_ms

_ENGINES: Final = ("docker", "podman", "rkt")
_CLASSES: Final = ("ocf", "lsb", "stonith", "systemd", "service", "heartbeat", "upstart", "nagios")
_BUNDLE_ACCESS_ATTRIBUTES: Final = ("ip-range-start", "control-port")
_ENUMERATED_ATTRIBUTES: Final = ("enabled", "on-fail", "record-pending", "role")
"""Attributes of an operation for which Pacemaker's schema lists the valid values.

Other values cannot be set, not even with force.
"""


def check_resources(piece: Piece) -> Iterator[Finding]:
    for name, resource in piece.resources.items():
        children = [str(child.tag) for child in resource if child.tag in RESOURCES]
        match resource.tag:
            case "group":
                yield from _check_group(name, children)
            case "clone" | "master":
                yield from _check_clone(name, children)
            case "bundle":
                yield from _check_bundle(name, resource)
            case "primitive":
                yield from _check_primitive(name, resource)


def _check_group(name: str, member_kinds: list[str]) -> Iterator[Finding]:
    if not member_kinds:
        yield Finding.error("group-empty", name, f"The group {name} is empty")
    for kind in member_kinds:
        if kind != "primitive":
            yield Finding.error("group-member", name, f"A group cannot contain a {kind}")


def _check_clone(name: str, child_kinds: list[str]) -> Iterator[Finding]:
    if len(child_kinds) != 1:
        text = f"{name} must contain exactly one primitive or group"
        yield Finding.error("clone-child", name, text)
    elif child_kinds[0] not in ("primitive", "group"):
        yield Finding.error("clone-child", name, f"A {child_kinds[0]} cannot be cloned")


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


def check_agents(piece: Piece) -> Iterator[Finding]:
    """Yield a warning for each agent that does not work fully on this cluster."""
    for name, element in (*piece.resources.items(), *piece.templates.items()):
        if element.tag in ("primitive", "template") and (why := limitation_of_resource(element)):
            yield Finding.warning("needs-corosync", name, f"{name}: {why}")


def check_operations(piece: Piece) -> Iterator[Finding]:
    for operations in piece.root.iter("operations"):
        owner = owner_of(operations)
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
