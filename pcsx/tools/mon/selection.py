"""Works out which sections, nodes and resources the options of `crm_mon` select."""

import re
from collections.abc import Iterable, Iterator
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.common.lean import dataclass
from pcsx.common.status_model import FencingCase
from pcsx.pe.model import FailedOperation, Resource, Role, WorkingSet
from pcsx.pe.read.working_set import read_constraints
from pcsx.tools.arguments import Arguments
from pcsx.tools.exits import ToolError
from pcsx.tools.fencings import event_status
from pcsx.tools.mon.records import RecordedResource, recorded

SUMMARY: Final = frozenset(("stack", "dc", "times", "counts", "maint-mode"))
_FENCING: Final = frozenset(("fencing-failed", "fencing-pending", "fencing-succeeded"))
_DEFAULT_SECTIONS: Final = SUMMARY | {
    "nodes",
    "resources",
    "failures",
    "fencing-failed",
    "fencing-pending",
}
_ON_REQUEST: Final = {"attributes", "bans", "failcounts", "operations", "options", "tickets"}
EVERYTHING: Final = _DEFAULT_SECTIONS | _FENCING | _ON_REQUEST
_GROUPS: Final = {
    "all": EVERYTHING - {"options"},
    "default": _DEFAULT_SECTIONS,
    "summary": SUMMARY,
    "fencing": _FENCING,
}
_BY_OPTION: Final = {
    "show-node-attributes": "attributes",
    "operations": "operations",
    "timing-details": "operations",
    "failcounts": "failcounts",
    "tickets": "tickets",
    "neg-locations": "bans",
}
_FENCE_LEVELS: Final = {
    "0": frozenset[str](),
    "1": _FENCING - {"fencing-succeeded"},
    "2": _FENCING,
    "3": _FENCING,
}
_SECTION_BY_STATUS: Final = {
    "failed": "fencing-failed",
    "pending": "fencing-pending",
    "success": "fencing-succeeded",
}
_BANS: Final = re.compile(r"\bbans:([^,]*)")
"""Matches `bans:PREFIX` in --include, which selects bans by the prefix of their ids."""


@dataclass(frozen=True, slots=True)
class Selection:
    """Names of sections, nodes and resources to print; None stands for all nodes or resources."""

    sections: frozenset[str] = EVERYTHING
    nodes: frozenset[str] | None = None
    resources: frozenset[str] | None = None
    bans: str = ""
    """The prefix of the ids of the bans to print."""
    shows_clock: bool = True
    """Whether the section `times` includes the present time."""

    def has_node(self, name: str) -> bool:
        """Return whether the node is to be printed."""
        return self.nodes is None or name in self.nodes

    def has(self, rsc: Resource) -> bool:
        """Return whether *rsc*, one of its members or one of its parents is selected by id."""
        if self.resources is None:
            return True
        outer_ids = [rsc.id, rsc.base_id]
        outer = rsc.parent
        while outer is not None:
            outer_ids = [*outer_ids, outer.id, outer.base_id]
            outer = outer.parent
        inner_ids = (id for part in rsc.walk() for id in (part.id, part.base_id))
        return not self.resources.isdisjoint((*outer_ids, *inner_ids))

    def is_on_selected_node(self, rsc: Resource) -> bool:
        """Return whether *rsc* is running on a selected node, or not running at all."""
        active = {node.name for primitive in rsc.primitives() for node in primitive.active}
        return self.nodes is None or not active or not self.nodes.isdisjoint(active)

    def fencings(self, cases: Iterable[FencingCase]) -> list[FencingCase]:
        """Return the fencings of the chosen nodes that belong to a chosen section."""
        return [
            case
            for case in cases
            if self.has_node(case["target"])
            and _SECTION_BY_STATUS[event_status(case)] in self.sections
        ]

    def failures(self, work: WorkingSet) -> list[FailedOperation]:
        """Return the failures of the chosen resources on the chosen nodes."""
        return [
            failure
            for failure in work.failures
            if self.has_node(failure.node.name) and self.has(failure.rsc)
        ]


ALL: Final = Selection()


def selection(cib: Cib, options: Arguments, *, xml: bool) -> Selection:
    """Return what *options* ask for; XML has all sections by default."""
    bans = options.get("neg-locations") or "".join(
        _BANS.findall(",".join(options.all_of("include")))[-1:]
    )
    return Selection(
        _sections(options, EVERYTHING if xml else _DEFAULT_SECTIONS),
        _node_names(cib, _expand_tag(cib, options.get("node"))),
        _expand_tag(cib, options.get("resource")),
        bans,
    )


def _expand_tag(cib: Cib, name: str | None) -> frozenset[str] | None:
    """Return *name* and everything tagged with it."""
    if name in (None, "*"):
        return None
    tags = cib.tree.iterfind("configuration/tags/tag")
    tagged = (reference.get("id") for tag in tags if tag.get("id") == name for reference in tag)
    return frozenset(map(str, (name, *tagged)))


def _node_names(cib: Cib, chosen: frozenset[str] | None) -> frozenset[str] | None:
    """Return *chosen* plus the names of the nodes that it lists by id, as a tag does."""
    if chosen is None:
        return None
    nodes = cib.tree.iterfind("configuration/nodes/node")
    return chosen | {node.get("uname", "") for node in nodes if node.get("id") in chosen}


def _sections(options: Arguments, default: frozenset[str]) -> frozenset[str]:
    """Return the sections; each option changes what the earlier ones chose."""
    shown = default
    for option, value in options.pairs:
        if option == "hide-headers":
            shown -= SUMMARY
        elif option in _BY_OPTION:
            shown |= {_BY_OPTION[option]}
        elif option == "fence-history":
            if (level := value or "2") not in _FENCE_LEVELS:
                raise ToolError(f"--fence-history: '{level}' is not a level from 0 to 3")
            shown = shown - _FENCING | _FENCE_LEVELS[level]
        elif option in ("include", "exclude"):
            for name, sections in _parse_section_list(option, value):
                if (option, name) in (("include", "none"), ("exclude", "all")):
                    shown = frozenset()
                elif name == "none":
                    shown = default | _GROUPS["all"]
                else:
                    shown = shown | sections if option == "include" else shown - sections
    return shown


def _parse_section_list(option: str, text: str) -> Iterator[tuple[str, frozenset[str]]]:
    if not text:
        return

    for name in _BANS.sub("bans", text).split(","):
        if name not in EVERYTHING | {"none", *_GROUPS}:
            names = ", ".join(("all", "none", *sorted(EVERYTHING | {*_GROUPS} - {"all"})))
            raise ToolError(f"--{option}: unknown section '{name}'; valid sections are: {names}")
        yield name, _GROUPS.get(name, frozenset((name,)))


class Ban(NamedTuple):
    """A negative location constraint for one node."""

    id: str
    resource: str
    node: str
    score: int
    promoted_only: bool


def bans(work: WorkingSet, chosen: Selection) -> Iterator[Ban]:
    """Yield the negative location constraints, the last one of the CIB first."""
    if not work.locations:
        read_constraints(work)
    for location in reversed(work.locations):
        id = location.rule or location.id
        if not id.startswith(chosen.bans) or not chosen.has(location.rsc):
            continue
        for node, score in location.scores.items():
            if score < 0:
                yield Ban(id, location.rsc.id, node.name, score, location.role == Role.PROMOTED)


def chosen_records(
    work: WorkingSet, chosen: Selection, *, with_operations: bool
) -> Iterator[tuple[str, list[RecordedResource]]]:
    """Yield the chosen nodes with the operations, or the fail counts, of the chosen resources."""
    for name, resources in recorded(work, with_operations=with_operations).items():
        selected = [record for record in resources if _is_chosen(record.id, work, chosen)]
        if selected and chosen.has_node(name):
            yield name, selected


def _is_chosen(name: str, work: WorkingSet, chosen: Selection) -> bool:
    """Return whether the resource with the displayed *name* is chosen."""
    candidates = (work.by_id.get(name), *work.by_base_id.get(name, ()))
    return chosen.resources is None or any(
        rsc is not None and chosen.has(rsc) for rsc in candidates
    )
