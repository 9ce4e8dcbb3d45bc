"""Decide which resources fail over without quorum, fencing or a wait.

A resource is *duplicable* if the administrator has declared with `requires=nothing` that a brief
second copy is harmless. Where `exclusive.py` exempts a resource that might have this value, here it
must be certain: a default or a rule does not count.
"""

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from lxml import etree

from pcsx.catalog.tables import STATEFUL_TYPES
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.resources.exclusive import possible_meta_values
from pcsx.cib.resources.health_checks import CHECKER
from pcsx.cib.resources.required_stops import colocated_steps
from pcsx.cib.resources.stop_order import reachable, stop_orders
from pcsx.values import parse_bool

_STATEFUL_AGENT: Final = re.compile(
    rf"({STATEFUL_TYPES})([-@.].*)?|.*\.(auto)?mount", re.IGNORECASE
)
"""The agents and systemd units of storage, databases and virtual machines."""


class Declarations(NamedTuple):
    """What becomes of the primitives that may have `requires=nothing`."""

    duplicable: frozenset[str] = frozenset()
    stateful: frozenset[str] = frozenset()
    """Those whose data a second copy would damage."""
    ineffective: frozenset[str] = frozenset()
    """Those that are not declared with certainty, or need a resource that is not duplicable."""
    covers_all_services: bool = False
    """Whether there are services, and all of them are duplicable."""

    @property
    def requested(self) -> frozenset[str]:
        """Return all services that may have the value. None of them waits for fencing."""
        return (self.duplicable - {CHECKER}) | self.stateful | self.ineffective


def duplicable_resources(cib: Cib) -> frozenset[str]:
    """Return the ids of the primitives that may run twice for a moment."""
    return read_declarations(cib).duplicable


@by_sections("resources", "constraints", "tags", "rsc_defaults")
def read_declarations(cib: Cib) -> Declarations:
    """Return the effect of `requires=nothing` in *cib*."""
    if cib.tree.find("configuration//nvpair[@name='requires']") is None:
        return Declarations()

    defaults = cib.tree.findall("configuration/rsc_defaults")
    services = {bundle.get("id", "") for bundle in cib.tree.iter("bundle")}
    requested = set[str]()
    declared = set[str]()
    stateful = set[str]()

    for id, agent, owners in _list_services(cib):
        services.add(id)
        if "nothing" not in _requirements([*owners, *defaults]):
            continue
        requested.add(id)
        if _STATEFUL_AGENT.fullmatch(agent) or _is_promotable(owners, defaults):
            stateful.add(id)
        elif _requirements(owners) == {"nothing"} and not _involves_node(agent, owners):
            declared.add(id)

    if declared:
        # Otherwise it would keep running without quorum while its file system is unmounted.
        declared -= reachable(services - declared, _dependencies(cib))

    return Declarations(
        # A node that starts without quorum must run the health checks of these services too.
        frozenset((*declared, CHECKER) if declared else ()),
        frozenset(stateful),
        frozenset(requested - declared - stateful),
        covers_all_services=bool(declared) and declared == services,
    )


def _list_services(cib: Cib) -> Iterator[tuple[str, str, list[etree._Element]]]:
    """Yield each primitive's id, its agent's type, and the elements with its meta attributes."""
    templates = {item.get("id"): item for item in cib.tree.iter("template")}
    for primitive in cib.tree.iter("primitive"):
        id = primitive.get("id", "")
        template = templates.get(primitive.get("template"), primitive)
        if template.get("class") != "stonith" and id != CHECKER:
            parents = primitive.iterancestors("group", "clone", "master", "bundle")
            yield id, template.get("type", ""), [primitive, template, *parents]


def _requirements(owners: list[etree._Element]) -> set[str]:
    return {value.lower() for value in possible_meta_values(owners, "requires")}


def _is_promotable(owners: list[etree._Element], defaults: list[etree._Element]) -> bool:
    values = possible_meta_values([owners[-1], *defaults], "promotable")
    return owners[-1].tag == "master" or any(map(parse_bool, values))


def _involves_node(agent: str, owners: list[etree._Element]) -> bool:
    """Return whether a primitive provides a node or is in a bundle. Both need quorum."""
    is_guest = any(possible_meta_values(owners, "remote-node"))
    return agent == "remote" or is_guest or owners[-1].tag == "bundle"


def _dependencies(cib: Cib) -> Iterator[tuple[str, str]]:
    """Yield (a, b) for each b that cannot run without a."""
    for order in stop_orders(cib, group_ends_only=True):
        if order.is_mandatory:
            yield order.dependency, order.dependent
    for (primary, _), (dependent, _) in colocated_steps(cib):
        yield primary, dependent
