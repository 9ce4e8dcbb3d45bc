"""Draw resources with their order and colocation constraints, as Graphviz dot or as SVG.

An order is an arrow that points down, to the resource that starts later. A colocation is a dashed
line without an arrow. Each box shows the kind of resource and its members.
"""

from collections.abc import Iterable
from html import escape
from itertools import pairwise
from typing import Final

from pcsx.cib.editable import Element
from pcsx.common.lean import dataclass

_WIDTH: Final = 150
_HEIGHT: Final = 40
_GAP_X: Final = 30
_GAP_Y: Final = 60


@dataclass(frozen=True, slots=True)
class Edge:
    """A line between two resources; *kind* is `order` or `colocation`."""

    kind: str
    start: str
    end: str
    label: str
    optional: bool = False


@dataclass(frozen=True, slots=True)
class Drawing:
    """A box (id and caption) for each top-level resource, and the lines between the boxes."""

    boxes: tuple[tuple[str, str], ...]
    edges: tuple[Edge, ...]


def picture_of(configuration: Element) -> Drawing:
    """Return the drawing of a configuration: its resources, orders and colocations."""
    resources = configuration.find("resources")
    boxes: list[tuple[str, str]] = []
    box_of: dict[str, str] = {}
    if resources is not None:
        for top in resources.children:
            if top.tag == "template":
                continue
            members = [
                element.id
                for element in top.walk()
                if element.tag in ("primitive", "group") and element is not top
            ]
            boxes.append((top.id, f"{top.tag}: {' '.join(members)}" if members else top.tag))
            box_of |= {element.id: top.id for element in top.walk() if element.id}

    edges: list[Edge] = []
    constraints = configuration.find("constraints")
    if constraints is not None:
        for constraint in constraints.children:
            edges += _edges(constraint, box_of)
    return Drawing(tuple(boxes), tuple(dict.fromkeys(edges)))


def _edges(constraint: Element, box_of: dict[str, str]) -> Iterable[Edge]:
    pairs: list[tuple[str, str]] = []
    sets = [[ref.id for ref in members.children] for members in constraint.all("resource_set")]
    match constraint.tag:
        case "rsc_order":
            pairs = [(constraint.get("first"), constraint.get("then"))]
        case "rsc_colocation":
            pairs = [(constraint.get("rsc"), constraint.get("with-rsc"))]
        case _:
            return

    if sets:
        pairs = [(a, b) for members in sets for a, b in pairwise(members)]
        pairs += [
            (members[-1], next_members[0])
            for members, next_members in pairwise(sets)
            if members and next_members
        ]

    kind = constraint.tag.removeprefix("rsc_")
    label = constraint.get("kind") or constraint.get("score")
    optional = label in ("Optional", "0")
    for start, end in pairs:
        if start in box_of and end in box_of and box_of[start] != box_of[end]:
            yield Edge(kind, box_of[start], box_of[end], label, optional)


def dot(picture: Drawing) -> str:
    """Return *picture* in Graphviz's dot language."""
    lines = ["digraph configuration {", "  node [shape=box];"]
    for name, text in picture.boxes:
        label = _quoted(name + "\n" + text)
        lines.append(f"  {_quoted(name)} [label={label}];")
    for edge in picture.edges:
        if edge.kind == "colocation":
            style = "dashed"
        else:
            style = "dotted" if edge.optional else "solid"
        arrow = "none" if edge.kind == "colocation" else "normal"
        rank = ", constraint=false" if edge.kind == "colocation" else ""
        lines.append(
            f"  {_quoted(edge.start)} -> {_quoted(edge.end)} "
            f"[style={style}, arrowhead={arrow}, label={_quoted(edge.label)}{rank}];"
        )
    return "\n".join([*lines, "}"]) + "\n"


def _quoted(text: str) -> str:
    return '"' + text.replace('"', "'").replace("\n", "\\n") + '"'


def svg(picture: Drawing) -> str:
    """Return *picture* as SVG, with a row of boxes for each depth of orders."""
    rows = _rows(picture)
    positions: dict[str, tuple[int, int]] = {}
    for y, row in enumerate(rows):
        for x, name in enumerate(row):
            positions[name] = (20 + x * (_WIDTH + _GAP_X), 20 + y * (_HEIGHT + _GAP_Y))
    width = 20 + max((len(row) for row in rows), default=1) * (_WIDTH + _GAP_X)
    height = 20 + max(1, len(rows)) * (_HEIGHT + _GAP_Y)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
        'font-family="sans-serif" font-size="12">',
        '<defs><marker id="a" markerWidth="8" markerHeight="8" refX="7" refY="3" orient="auto">'
        '<path d="M0,0 L7,3 L0,6 z"/></marker></defs>',
    ]

    for edge in picture.edges:
        x1, y1 = positions[edge.start]
        x2, y2 = positions[edge.end]
        half = _WIDTH // 2
        if y2 > y1:  # the line leaves the upper box at its bottom
            y1 += _HEIGHT
        else:
            y2 += _HEIGHT
        dash = ' stroke-dasharray="5,4"' if edge.kind == "colocation" or edge.optional else ""
        end = "" if edge.kind == "colocation" else ' marker-end="url(#a)"'
        parts.append(
            f'<line x1="{x1 + half}" y1="{y1}" x2="{x2 + half}" y2="{y2}" stroke="black"'
            f"{dash}{end}><title>{escape(edge.kind)} {escape(edge.label)}</title></line>"
        )

    for name, text in picture.boxes:
        x, y = positions[name]
        parts.append(
            f'<rect x="{x}" y="{y}" width="{_WIDTH}" height="{_HEIGHT}" rx="4" fill="#eef" '
            f'stroke="#336"/><text x="{x + 8}" y="{y + 16}">{escape(name)}</text>'
            f'<text x="{x + 8}" y="{y + 32}" fill="#555">{escape(text[:22])}</text>'
        )
    return "\n".join([*parts, "</svg>"]) + "\n"


def _rows(picture: Drawing) -> list[list[str]]:
    """Arrange the names in rows, each below those that start before it. Loops are broken."""
    predecessors: dict[str, list[str]] = {name: [] for name, _ in picture.boxes}
    for edge in picture.edges:
        if edge.kind == "order":
            predecessors[edge.end].append(edge.start)
    depth = _depths(predecessors)

    rows: list[list[str]] = [[] for _ in range(max(depth.values(), default=-1) + 1)]
    for name, _ in picture.boxes:
        rows[depth[name]].append(name)
    return rows


def _depths(predecessors: dict[str, list[str]]) -> dict[str, int]:
    """Return the row of each box: one below its deepest predecessor, or 0 if it has none.

    This is a depth-first search with its own stack, because a long chain of orders could exceed the
    recursion limit. No box is its own predecessor, since `_edges` leaves out such lines.
    """
    depth: dict[str, int] = {}
    for first in predecessors:
        # Each entry is a box, and the boxes that are waiting for its depth.
        stack = [(first, frozenset[str]())]
        while stack:
            box, waiting = stack.pop()

            # A predecessor that is itself waiting closes a loop, and is ignored.
            unplaced = [
                name for name in predecessors[box] if name not in depth and name not in waiting
            ]
            if unplaced:
                stack.append((box, waiting))  # come back once they are placed
                stack += [(name, waiting | {box}) for name in unplaced]
            elif box not in depth:
                rows_above = [depth[name] for name in predecessors[box] if name in depth]
                depth[box] = max(rows_above) + 1 if rows_above else 0
    return depth
