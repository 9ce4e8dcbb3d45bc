"""The resources that a daemon must not stop when it leaves: unmanaged, or in maintenance.

The scheduler decides this while there is a DC. A daemon has no clock for rules, so a value under a
rule counts only if it leaves the resource alone.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from lxml import etree

from pcsx.cib.cluster_options import cluster_options
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.remote import implied_nodes
from pcsx.values import parse_bool

_PART_OF_BUNDLE: Final = re.compile(r"(.+?)-(?:ip-.+|(?:docker-|podman-|rkt-)?\d+)")


@by_sections("resources", "rsc_defaults")
def left_alone(cib: Cib) -> tuple[str, ...]:
    """Return the ids of the primitives and bundles that are unmanaged or in maintenance.

    A slash follows the id of a bundle: its parts have names of their own.
    """
    templates = {each.get("id"): each for each in cib.tree.iterfind("configuration//template")}
    defaults = cib.tree.findall("configuration/rsc_defaults")
    found = []
    for element in cib.tree.iter("primitive", "bundle"):
        template = [templates[name]] if (name := element.get("template")) in templates else []
        owners = (element, *template, *element.iterancestors(), *defaults)
        sets = [each for owner in owners for each in owner.iterfind("meta_attributes")]
        if False in _values(sets, "is-managed") or True in _values(sets, "maintenance"):
            found.append(f"{element.get('id')}{'/' * (element.tag == 'bundle')}")
    return tuple(sorted(found))


def nodes_left_alone(cib: Cib, names: Iterable[str]) -> tuple[str, ...]:
    """Return those of the nodes *names* that are in maintenance.

    A remote or guest node is, too, if the resource that makes it a node is left alone.
    """
    if cluster_options(cib).maintenance_mode:
        return tuple(names)
    found = {
        node.get("uname")
        for node in cib.tree.iterfind("configuration/nodes/node")
        if True in _values(node.iterfind("instance_attributes"), "maintenance")
    }
    if resources := left_alone(cib):
        found |= {name for name, node in implied_nodes(cib).items() if node.resource in resources}
    return tuple(name for name in names if name in found)


def instances_of(ids: Collection[str], names: Iterable[str]) -> frozenset[str]:
    """Return those of *names* that are one of the resources *ids*, or an instance or part of it."""

    def belongs(name: str) -> bool:
        part = _PART_OF_BUNDLE.fullmatch(name)
        return name.partition(":")[0] in ids or (part is not None and f"{part[1]}/" in ids)

    return frozenset(filter(belongs, names))


def _values(sets: Iterable[etree._Element], name: str) -> Iterator[bool | None]:
    """Yield the values that *name* may have: those under rules, up to the first without a rule."""
    for block in sets:
        for pair in block.iterfind(f"nvpair[@name='{name}']"):
            yield parse_bool(pair.get("value") or "")
            if block.find("rule") is None:
                return
