"""Draw a transition as SVG: actions from left to right, with lines for their dependencies.

This is a layered graph layout. Only real actions are drawn: a dependency through pseudo actions
becomes a direct line, and one that is implied by others is omitted. Each action is in a column to
the right of everything that it waits for. A line that crosses a column gets its own lane there, so
that it does not run through a box.
"""

from collections.abc import Callable
from dataclasses import field
from html import escape
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.pe.output.emit import dot, graph_xml
from pcsx.pe.transition import ActionKind, GraphAction, Transition

_BOX_HEIGHT: Final = 42
_GAP_X: Final = 70
_GAP_Y: Final = 16
_LANE_HEIGHT: Final = 14
_CHAR_WIDTH: Final = 7.3
_MARGIN: Final = 24
_TITLE_HEIGHT: Final = 40
_SWEEPS: Final = 8
_LARGE_TRANSITION: Final = 3000
"""From this many actions on, redundant lines are drawn too, as finding them takes too long."""
_COLOURS: Final = {
    "start": "#d9f2dd",
    "promote": "#c8e6f5",
    "stop": "#fbdcd8",
    "demote": "#fdebc8",
    "stonith": "#f5b7b1",
    "monitor": "#f1f1f4",
    "migrate_to": "#e6dcf7",
    "migrate_from": "#e6dcf7",
    "notify": "#f7f3e3",
}
_TASK_LABELS: Final = {"stonith": "fence", "do_shutdown": "shut down", "lrm_delete": "forget"}


@dataclass(slots=True)
class _Place:
    """A box, or if *action* is None, the lane in which a line crosses a column."""

    action: GraphAction | None
    column: int
    before: list[_Place] = field(default_factory=list)
    after: list[_Place] = field(default_factory=list)
    rank: float = 0.0
    """The position in the column, from 0 (top) to 1. *barycenter* is that of its neighbours."""
    barycenter: float = 0.0
    x: float = 0.0
    y: float = 0.0

    @property
    def height(self) -> int:
        return _LANE_HEIGHT if self.action is None else _BOX_HEIGHT


def svg(transition: Transition, title: str = "") -> str:
    """Return the drawing; the same transition always gives the same drawing."""
    columns = _columns(transition)
    widths = [_width(column) for column in columns]
    _reduce_crossings(columns)
    height = _assign_positions(columns, widths)
    width = 2 * _MARGIN + sum(widths) + _GAP_X * max(0, len(widths) - 1)

    real = sum(1 for column in columns for place in column if place.action is not None)
    text = title or (f"{real} action{'' if real == 1 else 's'}" if real else "Nothing to do")
    width = max(width, 2 * _MARGIN + _CHAR_WIDTH * len(text))

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width:.0f}" height="{height:.0f}" '
        f'viewBox="0 0 {width:.0f} {height:.0f}" font-family="DejaVu Sans, sans-serif" '
        'font-size="12">',
        '<defs><marker id="tip" markerWidth="8" markerHeight="8" refX="7" refY="3.5" '
        'orient="auto"><path d="M0,0 L7,3.5 L0,7 z" fill="#667"/></marker></defs>',
        '<rect width="100%" height="100%" fill="white"/>',
        f'<text x="{_MARGIN}" y="26" font-size="15" fill="#223">{escape(text)}</text>',
        *_lines(columns, widths),
        *(
            _box(place, width)
            for column, width in zip(columns, widths, strict=True)
            for place in column
            if place.action is not None
        ),
        "</svg>",
    ]
    return "\n".join(parts) + "\n"


# --- content --------------------------------------------------------------------------------------


def _real_inputs(transition: Transition) -> dict[int, set[int]]:
    """Return the real actions that each real action waits for, without redundant ones."""
    by_id = {action.id: action for action in transition.actions}
    order = _topological_order(by_id)
    direct: dict[int, set[int]] = {}
    """For each action, pseudo or real: the nearest real actions before it."""
    ancestors: dict[int, set[int]] = {}
    for number in order:
        nearest: set[int] = set()
        for input_id in by_id[number].inputs:
            if input_id in direct:
                is_pseudo = by_id[input_id].kind is ActionKind.PSEUDO
                nearest |= direct[input_id] if is_pseudo else {input_id}

        # An input that another input already waits for needs no line of its own.
        indirect: set[int] = set()
        if len(order) < _LARGE_TRANSITION:
            indirect = {ancestor for input_id in nearest for ancestor in ancestors[input_id]}
        direct[number] = nearest - indirect
        ancestors[number] = nearest | indirect

    return {n: direct[n] for n in order if by_id[n].kind is not ActionKind.PSEUDO}


def _topological_order(by_id: dict[int, GraphAction]) -> list[int]:
    """Return the action ids in topological order; a transition has no cycles."""
    unmet = {n: sum(1 for i in set(a.inputs) if i in by_id) for n, a in by_id.items()}
    followers: dict[int, list[int]] = {n: [] for n in by_id}
    for number, action in by_id.items():
        for input_id in sorted(set(action.inputs)):
            if input_id in by_id:
                followers[input_id].append(number)

    ready = [n for n in by_id if not unmet[n]]
    for number in ready:  # it grows by the actions whose inputs are all in it
        for follower in followers[number]:
            unmet[follower] -= 1
            if not unmet[follower]:
                ready.append(follower)
    return ready


def _columns(transition: Transition) -> list[list[_Place]]:
    by_id = {action.id: action for action in transition.actions}
    inputs = _real_inputs(transition)
    column: dict[int, int] = {}
    for number, before in inputs.items():
        column[number] = 1 + max((column[input_id] for input_id in before), default=-1)
    places = {n: _Place(by_id[n], column[n]) for n in inputs}
    columns: list[list[_Place]] = [[] for _ in range(max(column.values(), default=-1) + 1)]
    for number in sorted(places):
        columns[column[number]].append(places[number])
    for number in sorted(places):
        for input_id in sorted(inputs[number]):
            _link(places[input_id], places[number], columns)
    return columns


def _link(first: _Place, then: _Place, columns: list[list[_Place]]) -> None:
    last = first
    for column in range(first.column + 1, then.column):
        lane = _Place(None, column)
        columns[column].append(lane)
        last.after.append(lane)
        lane.before.append(last)
        last = lane
    last.after.append(then)
    then.before.append(last)


# --- positions ------------------------------------------------------------------------------------


def _reduce_crossings(columns: list[list[_Place]]) -> None:
    """Sort each column to reduce crossings, by the neighbours' mean position in several sweeps."""
    for column in columns:
        _rank(column)
    for sweep in range(_SWEEPS):
        forward = sweep % 2 == 0
        ordered = columns if forward else columns[::-1]
        for column in ordered:
            for place in column:
                neighbours = place.before if forward else place.after
                place.barycenter = (
                    sum(p.rank for p in neighbours) / len(neighbours) if neighbours else place.rank
                )
            column.sort(key=lambda place: place.barycenter)
            _rank(column)


def _rank(column: list[_Place]) -> None:
    for number, place in enumerate(column):
        place.rank = (number + 0.5) / len(column)


def _assign_positions(columns: list[list[_Place]], widths: list[float]) -> float:
    """Set the position of each place, close to its neighbours if possible; return the height."""
    x = float(_MARGIN)
    for column, width in zip(columns, widths, strict=True):
        y = float(_TITLE_HEIGHT)
        for place in column:
            place.x = x
            place.y = y
            y += place.height + _GAP_Y
        x += width + _GAP_X

    for sweep in range(_SWEEPS):
        forward = sweep % 2 == 0
        ordered = columns if forward else columns[::-1]
        for column in ordered:
            _align_column(column, forward=forward)

    _close_gaps(sorted((p for column in columns for p in column), key=lambda p: p.y))
    low = max((p.y + p.height for column in columns for p in column), default=float(_TITLE_HEIGHT))
    return low + _MARGIN


def _close_gaps(places: list[_Place]) -> None:
    """Move *places* (sorted from the top) up to close gaps that are empty in all columns."""
    if not places:
        return
    low = places[0].y - _GAP_Y
    shift = places[0].y - _TITLE_HEIGHT
    for place in places:
        shift += max(0.0, place.y - low - _GAP_Y)
        low = max(low, place.y + place.height)
        place.y -= shift


def _align_column(column: list[_Place], *, forward: bool) -> None:
    """Move each place towards its neighbours, without overlaps and without changing the order."""
    targets = []
    for place in column:
        neighbours = place.before if forward else place.after
        middles = [neighbour.y + neighbour.height / 2 for neighbour in neighbours]
        middle = sum(middles) / len(middles) if middles else place.y + place.height / 2
        targets.append(middle - place.height / 2)

    low = float("-inf")
    down = []
    for place, target in zip(column, targets, strict=True):
        y = max(target, low)
        down.append(y)
        low = y + place.height + _GAP_Y

    high = float("inf")
    up = []
    for place, target in zip(reversed(column), reversed(targets), strict=True):
        y = min(target, high - place.height - _GAP_Y)
        up.append(y)
        high = y

    # Resolving overlaps only downwards or only upwards would skew the column, so average the two.
    for place, pushed_down, pushed_up in zip(column, down, reversed(up), strict=True):
        place.y = (pushed_down + pushed_up) / 2


# --- drawing --------------------------------------------------------------------------------------


def _texts(action: GraphAction) -> tuple[str, str]:
    task = _TASK_LABELS.get(action.task, action.task.replace("_", " "))
    if action.task == "monitor":
        task = f"monitor every {action.interval_ms / 1000:g} s" if action.interval_ms else "probe"
    name = action.instance or action.resource or action.node or action.key
    where = f"on {action.node}" if action.node and action.node != name else ""
    if action.task == "stonith" and action.meta_value("stonith_action") == "on":
        task = "unfence"
    return f"{task} {name}", where


def _width(column: list[_Place]) -> float:
    texts = [text for p in column if p.action is not None for text in _texts(p.action)]
    return max((_CHAR_WIDTH * len(text) + 24 for text in texts), default=60.0)


def _box(place: _Place, width: float) -> str:
    assert place.action is not None
    first, second = _texts(place.action)
    colour = _COLOURS.get(place.action.task, "#eceff4")
    return (
        f"<g><title>{escape(place.action.key)} (action {place.action.id})</title>"
        f'<rect x="{place.x:.1f}" y="{place.y:.1f}" width="{width:.1f}" height="{_BOX_HEIGHT}" '
        f'rx="6" fill="{colour}" stroke="#556"/>'
        f'<text x="{place.x + 10:.1f}" y="{place.y + (18 if second else 26):.1f}" '
        f'fill="#112">{escape(first)}</text>'
        f'<text x="{place.x + 10:.1f}" y="{place.y + 34:.1f}" fill="#556" '
        f'font-size="11">{escape(second)}</text></g>'
    )


def _lines(columns: list[list[_Place]], widths: list[float]) -> list[str]:
    """Return a curve for each dependency, from box to box through its lanes."""
    lines = []
    for column in columns:
        for place in column:
            if place.action is None:
                continue
            for then in place.after:
                lines.append(_curve(place, then, widths))
    return lines


def _curve(first: _Place, then: _Place, widths: list[float]) -> str:
    x = first.x + widths[first.column]
    y = first.y + first.height / 2
    path = [f"M{x:.1f},{y:.1f}"]

    current: _Place = then
    while True:
        to_x = current.x
        to_y = current.y + current.height / 2
        half = (x + to_x) / 2
        path.append(f"C{half:.1f},{y:.1f} {half:.1f},{to_y:.1f} {to_x:.1f},{to_y:.1f}")
        if current.action is not None:
            break
        x = current.x + widths[current.column]
        y = to_y
        path.append(f"L{x:.1f},{y:.1f}")
        current = current.after[0]

    return (
        f'<path d="{" ".join(path)}" fill="none" stroke="#889" stroke-width="1.3" '
        'marker-end="url(#tip)"/>'
    )


RENDERERS: Final[dict[str, Callable[[Transition], str]]] = {
    "svg": svg,
    "dot": dot,
    "xml": graph_xml,
}
"""The drawing functions by file suffix."""
