"""The line of health that an agent gives status about its resource on one node.

The agent sets the private node attribute `pcsx-health-ID`. A line that begins with `warning:` or
`critical:` is also a problem of the cluster. A line counts only while the resource is active there.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from pcsx.cib.controls import HEALTH
from pcsx.cib.transient import PRIVATE

PREFIX: Final = PRIVATE + HEALTH
LINE_MAX: Final = 400
"""Longer lines are cut, in characters."""
_SEVERITIES: Final = ("warning", "critical")


def lines_in(attributes: Mapping[str, str]) -> dict[str, str]:
    """Return the lines in the stored attributes of a node, by resource."""
    return {
        name.removeprefix(PREFIX): line
        for name, value in sorted(attributes.items())
        if name.startswith(PREFIX) and (line := _printable(value))
    }


def _printable(value: str) -> str:
    return " ".join("".join(c if c.isprintable() else " " for c in value[:LINE_MAX]).split())


def add_health(primitives: Iterable[Any], nodes: Iterable[Mapping[str, Any]]) -> None:
    """Give each active primitive of the status its `health`; if bad, a `health_severity`."""
    lines = {node["name"]: node.get("agent_health", {}) for node in nodes}
    for one in primitives if any(lines.values()) else ():
        own = lines.get(one["nodes"][0], {}) if one["nodes"] else {}
        if line := own.get(one["id"]) or own.get(one["id"].partition(":")[0]):
            severity, _, rest = line.partition(": ")
            is_bad = severity in _SEVERITIES
            one |= {"health": rest, "health_severity": severity} if is_bad else {"health": line}


def health_problems(primitives: Iterable[Mapping[str, Any]]) -> Iterator[dict[str, str]]:
    """Yield the lines that are problems, in the form of the status's problems."""
    for one in primitives:
        if severity := one.get("health_severity"):
            id = one["id"].partition(":")[0]
            text = f"{id} on {one['nodes'][0]}: {one['health']}"
            yield {"severity": severity, "text": text, "next": f"pcsx why {id}"}
