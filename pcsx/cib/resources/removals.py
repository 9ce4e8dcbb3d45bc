"""What must outlive a change that removes resources, until these have stopped.

A removed resource is still running, but its timeouts, its group and its constraints are gone. A
`Removal` keeps them. The ledger stores one for each such change, whichever command made it. They
appear in the status section, where the scheduler reads them (`pe/actions/removals.py`). They
contain no parameters, which could be secret: a node stops a resource with those that it was started
with.
"""

from collections.abc import Iterable, Iterator
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib, parse_element
from pcsx.cib.resources.stop_order import StopOrder, reachable, stop_orders
from pcsx.cib.state.history_names import bundle_replica_ids
from pcsx.cib.state.status import REMOVALS
from pcsx.common.lean import dataclass

_STOPPING_TASKS: Final = ("stop", "demote", "notify")
_REFERABLE: Final = ("template", "operations", "meta_attributes", "nvpair", "rule")
_CLONE_OPTIONS: Final = frozenset("""
    clone-max clone-node-max globally-unique notify ordered promotable promoted-max
    promoted-node-max master-max master-node-max
""".split())  # fmt: skip  # noqa: SIM905
"""The meta attributes that decide how a clone stops, and that its agent receives."""


@dataclass(frozen=True, slots=True)
class Removal:
    """The resources and stop orders that one change has removed. Fence devices are left out."""

    removed: tuple[str, ...]
    """The primitives, and the containers, connections and addresses of bundles."""
    added: tuple[str, ...]
    """The primitives and bundles that the same change has added."""
    orders: tuple[StopOrder, ...]
    """The earlier stop orders that lead to or from a removed resource, or that were dropped."""
    definitions: tuple[bytes, ...]
    """Each removed primitive as self-contained XML, inside a clone if it was cloned."""

    @property
    def needs(self) -> list[tuple[str, str]]:
        """Return (dependent, dependency) for each mandatory order."""
        return [(order.dependent, order.dependency) for order in self.orders if order.is_mandatory]

    @property
    def orders_remaining_resources(self) -> bool:
        """Return whether one of the orders is between two resources that were not removed."""
        removed = set(self.removed)
        return any(removed.isdisjoint((order.dependent, order.dependency)) for order in self.orders)

    def to_xml(self) -> etree._Element:
        """Return the removal as a new element."""
        element = etree.Element(
            "removal", removed=" ".join(self.removed), added=" ".join(self.added)
        )
        for order in self.orders:
            etree.SubElement(
                element,
                "stop_order",
                dependent=order.dependent,
                dependency=order.dependency,
                mandatory=str(order.is_mandatory).lower(),
                task=order.task,
            )
        element.extend([etree.fromstring(text) for text in self.definitions])
        return element

    def to_text(self) -> str:
        """Return the removal as XML text."""
        return etree.tostring(self.to_xml(), encoding="unicode")

    @classmethod
    def from_text(cls, text: str) -> Removal:
        """Read the output of `to_text`."""
        return cls.from_xml(etree.fromstring(text))

    @classmethod
    def from_xml(cls, element: etree._Element) -> Removal:
        """Read the output of `to_xml`."""
        orders = tuple(
            StopOrder(
                order.get("dependent", ""),
                order.get("dependency", ""),
                order.get("mandatory") == "true",
                order.get("task", "stop"),
            )
            for order in element.iterchildren("stop_order")
        )
        definitions = element.iterchildren("primitive", "clone")
        return cls(
            tuple(element.get("removed", "").split()),
            tuple(element.get("added", "").split()),
            orders,
            tuple(etree.tostring(definition, with_tail=False) for definition in definitions),
        )


def removal_of(before: Cib, after: Cib) -> Removal:
    """Return what the change from *before* to *after* removes and adds."""
    old = _services(before)
    new = _services(after)
    gone = {id: element for id, element in old.items() if id not in new}
    parts = {id: _history_names(element) for id, element in gone.items()}
    orders = {
        StopOrder(dependent, dependency, order.is_mandatory, order.task)
        for order in _orders_to_keep(before, after, gone.keys())
        for dependent in parts.get(order.dependent, (order.dependent,))
        for dependency in parts.get(order.dependency, (order.dependency,))
    }
    primitives = [element for element in gone.values() if element.tag == "primitive"]
    writer = _DefinitionWriter(before) if primitives else None
    return Removal(
        tuple(sorted({part for ids in parts.values() for part in ids} - new.keys())),
        tuple(sorted(new.keys() - old.keys())),
        tuple(sorted(orders)),
        tuple(map(writer.definition_of, primitives)) if writer else (),
    )


def removals_in(cib: Cib) -> tuple[Removal, ...]:
    """Return the removals in the status section of *cib*, oldest first."""
    element = cib.tree.find(f"status/{REMOVALS}")
    if element is None:
        return ()
    return tuple(
        map(Removal.from_xml, parse_element(f"<all>{element.get('value')}</all>".encode()))
    )


def _services(cib: Cib) -> dict[str, etree._Element]:
    """Return the primitives and bundles by id. Fencing never waits, so its devices are left out."""
    section = cib.section("resources")
    if section is None:
        return {}
    devices = {template.get("id") for template in section.iterfind("template[@class='stonith']")}
    return {
        element.get("id", ""): element
        for element in section.iter("primitive", "bundle")
        if element.get("class") != "stonith" and element.get("template", "") not in devices
    }


def _history_names(element: etree._Element) -> list[str]:
    """Return the names under which the removed *element* appears in operation histories."""
    primitives = (primitive.get("id", "") for primitive in element.iter("primitive"))
    replicas = bundle_replica_ids(element) if element.tag == "bundle" else []
    return [*primitives, *replicas]


def _orders_to_keep(before: Cib, after: Cib, gone: Iterable[str]) -> Iterator[StopOrder]:
    """Yield the orders of *before* that *after* has dropped, and the chains of those *gone*."""
    orders = set(stop_orders(before, group_ends_only=True))
    links = {(order.dependent, order.dependency) for order in orders}
    remaining = stop_orders(after, group_ends_only=True)
    dropped = links - {(order.dependent, order.dependency) for order in remaining}

    # An order reaches the members of a group through its chain, so that is kept whole.
    members = _fellow_members(before, {id for link in dropped for id in link})
    ids = set(gone)
    needed = ids | members | reachable(ids, links)
    needing = ids | members | reachable(ids, (link[::-1] for link in links))

    for order in orders:
        is_dropped = (order.dependent, order.dependency) in dropped
        if order.dependent in needed or order.dependency in needing or is_dropped:
            yield order


def _fellow_members(cib: Cib, ids: set[str]) -> set[str]:
    """Return all members of the groups that contain one of *ids*."""
    groups = (
        {member.get("id", "") for member in group.iter("primitive")}
        for group in cib.tree.iterfind("configuration/resources//group")
    )
    return {id for members in groups if not members.isdisjoint(ids) for id in members}


class _DefinitionWriter:
    """Writes the part of a primitive's definition that stopping it needs."""

    def __init__(self, before: Cib) -> None:
        self._by_id = {element.get("id"): element for element in before.tree.iter(*_REFERABLE)}
        self._op_defaults = before.tree.findall("configuration/op_defaults/meta_attributes")

    def definition_of(self, original: etree._Element) -> bytes:
        """Return *original* with what it inherits from its template, parents and defaults."""
        id = original.get("id", "")
        template = self._by_id.get(original.get("template", ""))
        sources = [original] if template is None else [original, template]
        parents = list(original.iterancestors("group", "clone", "master"))
        primitive = etree.Element("primitive", id=id)
        for name in ("class", "provider", "type"):
            if value := sources[-1].get(name):
                primitive.set(name, value)
        primitive.append(self._operations(sources))
        if not parents or parents[-1].tag == "group":
            return etree.tostring(primitive)
        clone = etree.Element("clone", id=f"{id}-removed-clone")
        clone.extend([self._clone_options(parents[-1]), primitive])
        return etree.tostring(clone)

    def _operations(self, sources: list[etree._Element]) -> etree._Element:
        """Return the operations that a stop runs. With a default timeout, it may fence the node."""
        blocks = [
            self._copy(block) for source in sources for block in source.iterfind("operations")
        ]
        operations = etree.Element("operations")
        for task in _STOPPING_TASKS:
            configured = (op for block in blocks for op in block if op.get("name") == task)
            op = next(configured, etree.Element("op", id=task, name=task, interval="0"))
            # The same change may have removed the defaults.
            op.extend([self._copy(block) for block in self._op_defaults])
            operations.append(op)
        return operations

    def _clone_options(self, clone: etree._Element) -> etree._Element:
        options = etree.Element("meta_attributes", id="options")
        if clone.tag == "master":
            etree.SubElement(options, "nvpair", id="promotable", name="promotable", value="true")
        for block in map(self._copy, clone.iterfind("meta_attributes")):
            options.extend([pair for pair in block if pair.get("name") in _CLONE_OPTIONS])
        return options

    def _copy(self, element: etree._Element, depth: int = 0) -> etree._Element:
        """Return a copy of *element* without parameters, with each `id-ref` resolved."""
        target = self._by_id.get(element.get("id-ref", ""), element)
        if depth > 20:  # references can form a loop
            return etree.Element(str(element.tag), id="loop")
        copy = etree.Element(str(element.tag), {str(k): str(v) for k, v in target.items()})
        if name := element.get("name"):  # a reference can give a value another name
            copy.set("name", name)
        children = (child for child in target if child.tag != "instance_attributes")
        copy.extend([self._copy(child, depth + 1) for child in children])
        return copy
