"""Formats the resources in `crm_mon`'s text output: as a list, by node, or as counts (--brief)."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from pcsx.pe.assign.nodes import current_node
from pcsx.pe.model import Clone, Node, Primitive, Resource, ResourceGroup, WorkingSet
from pcsx.pe.output.report import is_active, node_status, resource_lines
from pcsx.tools.mon.selection import Selection

_NODE_LIST: Final = re.compile(r"(.*)\[ (.*) \]")
_STOPPED: Final = re.compile(r" *\* Stopped(?: \(.*\))?: \[")
"""Lines for the nodes on which a clone is stopped."""


def node_line(node: Node, *, detailed: bool = False) -> str:
    """Return the line of a node that is not listed with others."""
    kind = "GuestNode" if node.is_guest else "RemoteNode" if node.is_pcmk_remote else "Node"
    id = f" ({node.id})" if detailed and node.id != node.name else ""
    return f"  * {kind} {node.name}{id}: {node_status(node)}"


class ResourceLines:
    """Writes the chosen resources of a working set, as `crm_mon` does with the same options."""

    def __init__(self, work: WorkingSet, chosen: Selection, options: Mapping[str, str]) -> None:
        self._work = work
        self._chosen = chosen
        self._inactive = "inactive" in options
        self._brief = "brief" in options
        self._detailed = "show-detail" in options

    def full_list(self) -> Iterator[str]:
        """Yield all resources. With --brief, ungrouped primitives are counted first."""
        top_level = [
            rsc
            for rsc in self._work.resources
            if self._is_shown(rsc) and (self._inactive or is_active(rsc, partly=True))
        ]
        if self._brief:
            primitives = [rsc for rsc in top_level if isinstance(rsc, Primitive)]
            yield from _brief_lines(primitives, 1, total=self._inactive)
            top_level = [rsc for rsc in top_level if not isinstance(rsc, Primitive)]
        yield from self._lines(top_level, 1)

    def by_node(self) -> Iterator[str]:
        """Yield the chosen nodes, each with the resources that run there."""
        for node in self._work.nodes:
            shown = (rsc for rsc in node.running if not (rsc.is_connection and rsc.launcher))
            running = [rsc for rsc in shown if self._chosen.has(rsc)]
            if not self._chosen.has_node(node.name) or (self._brief and not running):
                continue
            yield f"{node_line(node)}:"
            yield "    * Resources:"
            if self._brief:
                yield from _brief_lines(running, 3, total=False, location="")
                continue
            node_suffix = re.compile(rf"(\):\t .*?) {re.escape(node.name)}(?=$| \()")
            for line in resource_lines(self._work, running, depth=3):
                yield node_suffix.sub(r"\1", line)

    def inactive(self) -> Iterator[str]:
        """Yield the lines of the resources that are at least partly stopped."""
        top_level = [rsc for rsc in self._work.resources if not is_active(rsc, partly=False)]
        yield from self._lines([rsc for rsc in top_level if self._chosen.has(rsc)], 1)

    def _is_shown(self, rsc: Resource) -> bool:
        hidden = rsc.removed and not is_active(rsc, partly=True)
        return self._chosen.has(rsc) and self._chosen.is_on_selected_node(rsc) and not hidden

    def _lines(self, resources: Iterable[Resource], depth: int) -> Iterator[str]:
        for rsc in resources:
            lines = resource_lines(self._work, [rsc], depth=depth)
            if isinstance(rsc, ResourceGroup):
                yield from self._group(rsc, lines[0], depth)
            elif isinstance(rsc, Clone) and (rsc.globally_unique or self._detailed):
                yield lines[0]
                yield from self._lines(self._instances(rsc), depth + 1)
            elif isinstance(rsc, Primitive):
                yield from lines
            else:
                yield from self._on_chosen_nodes(lines)

    def _instances(self, clone: Clone) -> Iterator[Resource]:
        """Yield the chosen instances; those of groups are left out where they do not run."""
        for child in clone.children:
            hidden = isinstance(child, ResourceGroup) and not is_active(child, partly=True)
            if self._is_shown(child) and (self._inactive or not hidden):
                yield child

    def _group(self, group: ResourceGroup, title: str, depth: int) -> Iterator[str]:
        members = [child for child in group.primitives() if self._is_shown(child)]
        if not self._inactive:
            stopped = sum(not is_active(child, partly=True) for child in group.children)
            title = _title_with_stopped_count(title, stopped)
            if not self._brief:
                members = [child for child in members if is_active(child, partly=True)]
        yield title
        if self._brief:
            yield from _brief_lines(members, depth + 1, total=True)
        else:
            yield from self._lines(members, depth + 1)

    def _on_chosen_nodes(self, lines: Iterable[str]) -> Iterator[str]:
        """Yield the lines of a clone, with its node lists reduced to the selected nodes."""
        for line in lines:
            if not self._inactive and _STOPPED.match(line):
                continue
            if node_list := _NODE_LIST.fullmatch(line):
                names = [name for name in node_list[2].split() if self._chosen.has_node(name)]
                if names:
                    yield f"{node_list[1]}[ {' '.join(names)} ]"
            else:
                yield line


def _title_with_stopped_count(title: str, count: int) -> str:
    """Return the *title* of a group with the number of its stopped members."""
    if not count:
        return title
    text = f"{count} member{'' if count == 1 else 's'} inactive"
    head, bracket, rest = title.removesuffix(":").partition(" (")
    return f"{head} ({text}{', ' + rest if bracket else ')'}:"


def _brief_lines(
    primitives: Iterable[Primitive], depth: int, *, total: bool, location: str | None = None
) -> Iterator[str]:
    """Yield the number of active resources by agent and node, and with *total* out of how many.

    *location* replaces the node names.
    """
    by_agent: dict[str, list[Primitive]] = {}
    for rsc in primitives:
        by_agent.setdefault(":".join(part for part in rsc.agent if part), []).append(rsc)
    for agent, members in sorted(by_agent.items()):
        nodes = [current_node(rsc) for rsc in members if is_active(rsc, partly=True)]
        active = Counter(node.name for node in nodes if node is not None)
        out_of = f"/{len(members)}" if total else ""
        for name, count in sorted(active.items()):
            where = name if location is None else location
            yield f"{'  ' * depth}* {count}{out_of}\t({agent}):\tActive {where}"
        if total and not active:
            yield f"{'  ' * depth}* 0{out_of}\t({agent}):\tActive"
