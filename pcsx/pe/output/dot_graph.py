"""Render a scheduled working set as a Graphviz graph, including actions that will not run.

Actions in the transition are bold and green. Required actions that cannot run are dashed and red.
If all actions are shown, optional ones are blue, and the names of unmanaged resources purple. In
contrast, `emit.dot` draws only the finished transition.
"""

from collections.abc import Iterator

from pcsx.pe.flags import FREES_CAPACITY, IN_GRAPH, OPTIONAL, PSEUDO
from pcsx.pe.model import Action, WorkingSet


def render_graph(work: WorkingSet, *, every: bool) -> str:
    """Return the graph of *work*, newest action first. *every* adds the optional actions."""
    actions = sorted(work.actions, key=lambda action: -action.id)
    styles = {action: colour for action in actions if (colour := _style_of(action, every=every))}
    nodes = (
        f'"{name_of(action)}" [ style={style} color="{colour}" fontcolor="{font}"]\n'
        for action, (style, colour, font) in styles.items()
    )
    edges = (edge for action in actions for edge in _edges(action, styles, every=every))
    return "".join((' digraph "g" {\n', *nodes, *edges, "}\n"))


def name_of(action: Action) -> str:
    """Return the name of *action* in the graph."""
    node = action.node.name if action.node is not None else ""
    if action.task == "stonith":
        return f"stonith '{action.meta.get('stonith_action', '')}' {node}"
    if action.task == "cancel":
        return f"Cancel {action.key} {node}"
    if action.flags & PSEUDO:
        return f"{action.key} {node}".rstrip()
    if action.rsc is not None:
        return f"{action.key} {node or '<none>'}"
    return f"{action.task} {node}" if node else action.key


def _style_of(action: Action, *, every: bool) -> tuple[str, str, str] | None:
    """Return line style, colour and font colour; None if the action is not shown."""
    font = "orange" if action.flags & PSEUDO else "black"
    if action.flags & IN_GRAPH:
        return "bold", "green", font
    if action.rsc is not None and not action.rsc.managed:
        return ("dashed", "red", "purple") if every else None
    if action.flags & OPTIONAL:
        return ("dashed", "blue", font) if every else None
    return "dashed", "red", font


def _edges(
    action: Action, shown: dict[Action, tuple[str, str, str]], *, every: bool
) -> Iterator[str]:
    for link in sorted(action.before, key=lambda link: -link.first.id):
        if not link.in_graph and not link.kind:
            continue
        are_both_shown = action in shown and link.first in shown and link.kind != FREES_CAPACITY
        if link.in_graph or are_both_shown or every:
            style = "bold" if link.in_graph else "dashed"
            yield f'"{name_of(link.first)}" -> "{name_of(action)}" [ style = {style}]\n'
