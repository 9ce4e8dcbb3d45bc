"""The text of `pcsx monitor`: three panes, a cursor, a filter, and events between two states.

These are pure functions from the cluster state and the view settings to styled lines. `monitor.py`
displays them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.common.status_model import Status, StatusNode, StatusResource, leaves
from pcsx.shell.output.status import headline, summary_line

type Row = tuple[str, str]
"""A style (empty, `title`, `good`, `warning`, `critical`, `chosen`) and a line of text."""

_FRAME_ROWS: Final = 4
"""The headline and the keys, each with a blank row beside it."""
KEYS: Final = "Enter why  s standby  f failures  / filter  n r e panes  ? help  q quit"
_SIGNS: Final = {"critical": "✗ ", "warning": "! "}
"""Symbols before problems, so that their severity does not depend on colour."""
PANES: Final = ("nodes", "resources", "events")


@dataclass(frozen=True, slots=True)
class ScreenView:
    """The user's choices: open *panes*, the line *chosen* by the cursor, and a *filter*."""

    panes: frozenset[str] = frozenset(PANES)
    failures_only: bool = False
    filter: str = ""
    chosen: int = 0

    def toggled(self, pane: str) -> ScreenView:
        """Return the view with *pane* opened or closed; the last open pane stays open."""
        panes = self.panes ^ {pane}
        return replace(self, panes=panes or self.panes, chosen=0)

    def moved(self, by: int, count: int) -> ScreenView:
        """Return the view with the cursor moved *by* lines; there are *count* lines."""
        return replace(self, chosen=max(0, min(self.chosen + by, count - 1)))


@dataclass(frozen=True, slots=True)
class ScreenTarget:
    """What a line is about: a `node` or a `resource`, by name."""

    kind: str
    name: str


def targets(value: Status, view: ScreenView) -> list[ScreenTarget]:
    """Return the nodes and resources that the cursor can reach, from top to bottom."""
    selectable = []
    if "nodes" in view.panes:
        selectable += [ScreenTarget("node", node["name"]) for node in _nodes(value, view)]
    if "resources" in view.panes:
        selectable += [
            ScreenTarget("resource", resource["id"]) for _, resource in _resources(value, view)
        ]
    return selectable


def rows(
    value: Status, events: Sequence[str], view: ScreenView, *, height: int, width: int
) -> list[Row]:
    """Return the screen: *height* lines of at most *width* characters."""
    body: list[Row] = []
    chosen_row = 0
    number = 0
    for style, line, is_target in _body(value, view):
        if is_target:
            if number == view.chosen:
                chosen_row = len(body)
                style = "chosen"
            number += 1
        body.append((style, line))

    # Scroll so that the chosen row is in the middle of the room that the events leave.
    event_rows = _list_event_rows(events, height) if "events" in view.panes else []
    reserved = _FRAME_ROWS + (len(event_rows) + 1 if event_rows else 0)
    room = max(height - reserved, 1)
    first = max(0, min(chosen_row - room // 2, len(body) - room))
    shown = body[first : first + room]

    filtered = f"  filter: {view.filter}" if view.filter else ""
    head = headline(value) if len(headline(value)) <= width else summary_line(value)
    lines: list[Row] = [(_headline_style(value), head + filtered), ("", "")]
    lines += shown + [("", "")] * (room - len(shown))
    lines += event_rows

    # The keys are in the last row, however small or large the terminal is.
    lines = lines[: height - 1]
    lines += [("", "")] * (height - 1 - len(lines))
    return [(style, line[:width]) for style, line in [*lines, ("keys", KEYS)]]


def _list_event_rows(events: Sequence[str], height: int) -> list[Row]:
    """Return the title, and the newest events in a quarter of the screen."""
    newest = events[-max(height // 4, 1) :]
    return [("title", "Events"), *(("", f"  {line}" if line else "") for line in newest)]


def _headline_style(value: Status) -> str:
    severities = {problem["severity"] for problem in value["problems"]}
    if "critical" in severities:
        return "critical"
    return "warning" if severities else "good"


def _body(value: Status, view: ScreenView) -> Iterator[tuple[str, str, bool]]:
    for problem in value["problems"]:
        yield problem["severity"], _SIGNS[problem["severity"]] + problem["text"], False

    if "nodes" in view.panes:
        yield "title", "Nodes", False
        for node in _nodes(value, view):
            dc = "  DC" if node["dc"] else ""
            line = f"  {node['name']:<20} {node['state']:<14} {node['running']} running{dc}"
            style = ""
            if not node["online"]:
                style = "critical" if node["unclean"] else "warning"
            yield style, line, True

    if "resources" in view.panes:
        yield "title", "Failures" if view.failures_only else "Resources", False
        for depth, resource in _resources(value, view):
            yield *_resource_row(depth, resource), True


def _resource_row(depth: int, resource: StatusResource) -> Row:
    marks = [word for word in ("failed", "blocked") if resource.get(word)]
    if not resource["managed"]:
        marks.append("unmanaged")
    tail = f"  ({', '.join(marks)})" if marks else ""
    if "children" in resource:
        return "", f"  {'  ' * depth}{resource['id']} ({resource['kind']}){tail}"
    name = "  " * depth + resource["name"]
    if resource["failed"] or resource["blocked"]:
        style = "critical"
    elif resource["nodes"] or resource["disabled"]:
        style = ""
    else:
        style = "warning"
    return style, f"  {name:<28} {resource['role']:<12} {' '.join(resource['nodes'])}{tail}"


def _nodes(value: Status, view: ScreenView) -> list[StatusNode]:
    return [node for node in value["nodes"] if view.filter in node["name"]]


def _resources(value: Status, view: ScreenView) -> Iterator[tuple[int, StatusResource]]:
    """Yield the visible resources with their depth; containers only if nothing is filtered out."""
    is_filtered = bool(view.filter) or view.failures_only
    for depth, resource in _walk(value["resources"], 0):
        if "children" in resource:
            if not is_filtered:
                yield depth, resource
            continue
        is_wanted = resource["failed"] or resource["blocked"] or not view.failures_only
        if is_wanted and view.filter in resource["name"]:
            yield depth, resource


def events_between(old: Status | None, new: Status) -> list[str]:
    """Return the events between two states as sentences; none if there is no older state."""
    if old is None:
        return []

    events = []
    nodes = {node["name"]: node["state"] for node in old["nodes"]}
    for node in new["nodes"]:
        if nodes.get(node["name"]) != node["state"]:
            events.append(f"node {node['name']} is {node['state']}")

    before = _places(old)
    after = _places(new)
    events += [f"{name} is {place}" for name, place in after.items() if before.get(name) != place]
    events += [f"{name} no longer exists" for name in before if name not in after]

    is_quorate = new["cluster"]["quorate"]
    if is_quorate != old["cluster"]["quorate"]:
        events.append("quorum restored" if is_quorate else "quorum lost")
    return events


def _places(value: Status) -> dict[str, str]:
    """Return the roles and nodes of every resource as text; instances of a clone are combined."""
    roles: dict[str, dict[str, list[str]]] = {}
    for resource in leaves(value["resources"]):
        by_role = roles.setdefault(resource["name"], {})
        for node in resource["nodes"]:
            role = resource["role"].lower() + (", failed," if resource["failed"] else "")
            by_role.setdefault(role, []).append(node)
    unknown = {leaf["name"] for leaf in leaves(value["resources"]) if "unknown_on" in leaf}

    places = {}
    for name, by_role in roles.items():
        parts = [f"{role} on {', '.join(sorted(nodes))}" for role, nodes in by_role.items()]
        inactive = "unknown" if name in unknown else "stopped"
        places[name] = " and ".join(parts) or inactive
    return places


def _walk(resources: Sequence[StatusResource], depth: int) -> Iterator[tuple[int, StatusResource]]:
    for resource in resources:
        yield depth, resource
        if "children" in resource:
            yield from _walk(resource["children"], depth + 1)
