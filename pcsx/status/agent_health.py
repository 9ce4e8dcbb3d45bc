"""Read the agents' health reports (`common/health.py`), and add them to the status.

A report with a severity is also listed as a problem. It counts only while the resource is active on
that node.
"""

import contextlib
from collections.abc import Container, Iterable, Iterator, Mapping
from typing import Final

from pcsx.cib.security.controls import HEALTH, HEALTH_FIELDS
from pcsx.cib.state.transient import PRIVATE
from pcsx.common import problem_kinds as kinds
from pcsx.common.health import AgentHealth, HealthFields, checksum_of
from pcsx.common.problems import Problem, new_problem
from pcsx.common.status_model import DaemonNode, StatusPrimitive
from pcsx.text.json_input import json_value
from pcsx.text.typed_json import decode

PREFIX: Final = PRIVATE + HEALTH
FIELDS_PREFIX: Final = PRIVATE + HEALTH_FIELDS
LINE_MAX: Final = 400
"""The maximum length of a message, in characters. Longer ones are truncated."""


def lines_in(attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the health messages among the stored attributes of a node, by resource."""
    return {
        name.removeprefix(PREFIX): line
        for name, value in sorted(attributes.items())
        if name.startswith(PREFIX) and (line := _printable(value))
    }


def _printable(value: str) -> str:
    return " ".join("".join(c if c.isprintable() else " " for c in value[:LINE_MAX]).split())


def fields_in(attributes: Mapping[str, str]) -> dict[str, HealthFields]:
    """Return the fields of those health messages that have valid ones, by resource."""
    stored = stored_fields_in(attributes).items()
    return {id: fields for id, fields in stored if is_for_line(fields, id, attributes)}


def is_for_line(fields: HealthFields, id: str, attributes: Mapping[str, str]) -> bool:
    """Return whether *fields* belong to the present health message of the resource *id*."""
    # The agent of an earlier release replaces only the line, and leaves the fields behind.
    return fields["line_checksum"] == checksum_of(attributes.get(PREFIX + id, ""))


def stored_fields_in(attributes: Mapping[str, str]) -> dict[str, HealthFields]:
    """Return all well-formed fields by resource, even if they belong to another message."""
    fields_by_id = {}
    for name in sorted(name for name in attributes if name.startswith(FIELDS_PREFIX)):
        id = name.removeprefix(FIELDS_PREFIX)
        with contextlib.suppress(ValueError):
            fields_by_id[id] = decode(HealthFields, json_value(attributes[name]))
    return fields_by_id


def agent_health_of(node: DaemonNode) -> dict[str, AgentHealth]:
    """Return the health of each resource that has reported one on *node*."""
    fields = node.get("health_fields", {})
    return {
        id: AgentHealth.from_line(line, fields.get(id))
        for id, line in node.get("agent_health", {}).items()
    }


def add_health(
    primitives: Iterable[StatusPrimitive],
    nodes: Iterable[DaemonNode],
    unmonitored: Container[str] = (),
    in_maintenance: Container[str] = (),
) -> None:
    """Add `health` to each active primitive of the status, and `health_severity` for a problem.

    No monitors run on the nodes in *unmonitored*, or for the resources *in_maintenance*, so their
    messages are marked as outdated.
    """
    reports = {node["name"]: agent_health_of(node) for node in nodes}
    if not any(reports.values()):
        return

    for primitive in primitives:
        id = primitive["id"]
        node = next(iter(primitive["nodes"]), "")
        on_node = reports.get(node, {})
        if health := on_node.get(id) or on_node.get(id.partition(":")[0]):
            primitive["health"] = health.text
            if node in unmonitored or id in in_maintenance:
                primitive["health"] += " (not updated during maintenance)"
            if health.severity:
                primitive["health_severity"] = health.severity
            if health.replica is not None and not (primitive["failed"] or primitive["pending"]):
                primitive["replica"] = health.replica


def health_problems(primitives: Iterable[StatusPrimitive]) -> Iterator[Problem]:
    """Yield a problem for the status for each health message that has a severity."""
    for primitive in primitives:
        if severity := primitive.get("health_severity"):
            id = primitive["id"].partition(":")[0]
            node = primitive["nodes"][0]
            text = f"{id} on {node}: {primitive['health']}"
            kind = kinds.SERVICE_CRITICAL if severity == "critical" else kinds.SERVICE_WARNING
            yield new_problem(kind, text, nodes=[node], resources=[id])
