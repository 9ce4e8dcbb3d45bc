"""Find the resources that a daemon must not stop when it shuts down: unmanaged, or in maintenance.

Such a resource is "left alone". While there is a DC, the scheduler decides this. The daemon itself
does not evaluate rules, so it errs on the side of not stopping: a value under a rule applies only
if it keeps the resource running.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.nodes.remote import implied_nodes
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.values import parse_bool

_PART_OF_BUNDLE: Final = re.compile(r"(.+?)-(?:ip-.+|(?:docker-|podman-|rkt-)?\d+)")
_CONTAINER: Final = re.compile(r"(.+)-(?:(?:docker|podman)-\d+|ip-\d+(?:\.\d+){3})")


@by_sections("resources", "rsc_defaults")
def left_alone(cib: Cib) -> tuple[str, ...]:
    """Return the ids of the primitives and bundles that are unmanaged or in maintenance.

    A bundle's id ends with a slash, because its containers and addresses have ids of their own.
    """
    ids = []
    for element, sets in _meta_sets(cib):
        if _may_be(sets, "is-managed", truth=False) or _may_be(sets, "maintenance", truth=True):
            ids.append(f"{element.get('id')}{'/' * (element.tag == 'bundle')}")
    return tuple(sorted(ids))


def meta_values(cib: Cib, name: str) -> Iterator[tuple[etree._Element, list[str]]]:
    """Yield each primitive and bundle with the values that its meta attribute *name* may have."""
    return ((element, [*_possible_values(sets, name)]) for element, sets in _meta_sets(cib))


def _meta_sets(cib: Cib) -> Iterator[tuple[etree._Element, list[etree._Element]]]:
    """Yield each primitive and bundle with its own and inherited sets of meta attributes."""
    templates = {item.get("id"): item for item in cib.tree.iterfind("configuration//template")}
    defaults = cib.tree.findall("configuration/rsc_defaults")
    for element in cib.tree.iter("primitive", "bundle"):
        template = [templates[name]] if (name := element.get("template")) in templates else []
        owners = (element, *template, *element.iterancestors(), *defaults)
        yield element, [item for owner in owners for item in owner.iterfind("meta_attributes")]


def nodes_left_alone(cib: Cib, names: Iterable[str]) -> tuple[str, ...]:
    """Return the nodes among *names* that are in maintenance.

    That includes a remote or guest node whose connection resource is left alone.
    """
    if cluster_options(cib).maintenance_mode:
        return tuple(names)
    in_maintenance = {
        node.get("uname")
        for node in cib.tree.iterfind("configuration/nodes/node")
        if _may_be(node.iterfind("instance_attributes"), "maintenance", truth=True)
    }
    if resources := left_alone(cib):
        in_maintenance |= {
            name for name, node in implied_nodes(cib).items() if node.resource in resources
        }
    return tuple(name for name in names if name in in_maintenance)


def instances_of(ids: Collection[str], names: Iterable[str]) -> frozenset[str]:
    """Return those of *names* that are one of the resources *ids*, or an instance or part of it."""

    def belongs(name: str) -> bool:
        part = _PART_OF_BUNDLE.fullmatch(name)
        return name.partition(":")[0] in ids or (part is not None and f"{part[1]}/" in ids)

    return frozenset(filter(belongs, names))


def configured_ids(name: str) -> set[str]:
    """Return the id of the primitive of the instance *name*; for a container, its bundle's too."""
    container = _CONTAINER.fullmatch(name)
    return {name, container[1]} if container else {name.partition(":")[0]}


def _may_be(sets: Iterable[etree._Element], name: str, *, truth: bool) -> bool:
    return truth in map(parse_bool, _possible_values(sets, name))


def _possible_values(sets: Iterable[etree._Element], name: str) -> Iterator[str]:
    """Yield the values that *name* may have: those under rules, up to the first without a rule."""
    for block in sets:
        for pair in block.iterfind(f"nvpair[@name='{name}']"):
            yield pair.get("value") or ""
            if block.find("rule") is None:
                return
