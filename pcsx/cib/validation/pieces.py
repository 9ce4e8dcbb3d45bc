"""The form in which `configuration.py` validates a CIB: in pieces, and as an index of all of them.

A *piece* is a piece with just one of its children, such as one group or one constraint.
"""

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from lxml import etree

from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.elements import REFERENCES, RESOURCES
from pcsx.cib.properties.options import (
    CLUSTER,
)
from pcsx.cib.properties.property_sets import Setting, settings_in
from pcsx.cib.resources.resource_structure import ordered_groups, promotables
from pcsx.cib.validation.order_loops import OrderLoop, order_loops


class Piece:
    """The elements of one piece, by id and by kind."""

    def __init__(self, text: bytes) -> None:
        self.size_bytes = len(text)
        self.root = etree.Element("configuration")
        self.root.append(etree.fromstring(text))
        self.section = str(self.root[0].tag)
        self.elements = list(self.root.iter(etree.Element))[1:]

        self.by_id: dict[str, etree._Element] = {}
        self.defined_ids: list[str] = []
        """The ids that must be unique, as often as they occur."""
        for element in self.elements:
            self._note_id(element)

        self.referring = [element for element in self.elements if _has_reference(element)]
        self.resources = self._select(*RESOURCES)
        self.templates = self._select("template")
        self.tags = self._select("tag")
        self.ordered_groups = list(ordered_groups(self.root))
        self.promotable = sorted(set(promotables(self.root)))

        node_entries = self.root.findall("nodes/node")
        self.members = [(str(node.get("id")), str(node.get("uname"))) for node in node_entries]
        """The id and the name of each entry in the section `nodes`."""
        self.nodes = {node.get("uname", "") for node in node_entries}
        self.nodes.update(_remote_nodes(self.resources.values()))

    def _note_id(self, element: etree._Element) -> None:
        id = element.get("id")
        if id is None or element.tag in REFERENCES:
            return

        # Node ids come from the cluster membership.
        if element.tag != "node":
            self.defined_ids.append(id)
        # The entry of a remote node has the same id as its connection.
        is_remote_entry = element.tag == "node" and element.get("type") == "remote"
        if id and not is_remote_entry:
            self.by_id.setdefault(id, element)

    def _select(self, *tags: str) -> dict[str, etree._Element]:
        return {id: element for id, element in self.by_id.items() if element.tag in tags}


class PieceIndex:
    """The elements of all pieces, by id and by kind. The first definition of an id wins."""

    def __init__(self, pieces: Sequence[Piece]) -> None:
        self.pieces = pieces
        self.by_id: dict[str, etree._Element] = {}
        for piece in reversed(pieces):
            self.by_id.update(piece.by_id)

        self.resources = self._merge(piece.resources for piece in pieces)
        self.templates = self._merge(piece.templates for piece in pieces)
        self.tags = self._merge(piece.tags for piece in pieces)
        self.nodes = {name for piece in pieces for name in piece.nodes}
        self.promotable = {id for piece in pieces for id in piece.promotable}

    def _merge(self, tables: Iterable[dict[str, etree._Element]]) -> dict[str, etree._Element]:
        entries = (entry for table in tables if table for entry in table.items())
        return {id: element for id, element in entries if self.by_id[id] is element}

    def iterfind(self, path: str) -> Iterator[etree._Element]:
        """Yield the elements at *path*, which begins with the name of a section."""
        section = path.partition("/")[0]
        for piece in self.pieces:
            if piece.section == section:
                yield from piece.root.iterfind(path)

    @cached_property
    def settings(self) -> list[Setting]:
        """The pairs of all property sets, in order of precedence."""
        return settings_in(self.iterfind("crm_config/cluster_property_set"), self.by_id.get)

    @cached_property
    def order_loops(self) -> list[OrderLoop]:
        """The loops that order constraints form."""
        return order_loops(self.iterfind("constraints/rsc_order"), self.by_id, self.promotable)

    def is_constrainable(self, name: str) -> bool:
        """Return whether a constraint may name *name*: a resource, instance, template or tag."""
        return (
            name in self.resources
            or name in self.templates
            or name in self.tags
            or name.rpartition(":")[0] in self.resources
        )


def outline_of(piece: Piece, text: bytes) -> object:
    """Return a value that changes whenever the piece with this *text* may affect another.

    That is usually the text. Agents change properties, attributes and parameters all the time, so
    for those pieces it is only what the index takes from them.
    """
    agents = piece.resources | piece.templates
    has_checked_parameters = any(
        agent.get("class") == "stonith" or agent.get("type") in LOCK_MANAGERS
        for agent in agents.values()
    )
    is_plain = piece.section in ("crm_config", "nodes", "resources")
    if not is_plain or piece.referring or has_checked_parameters:
        return text

    cluster_options = [
        (block.get("id"), block.get("score"), block.find("rule") is None, name, value)
        for block in piece.root.iterfind("crm_config/cluster_property_set")
        for name, value in pairs_in(block)
        if name in CLUSTER and name != "last-lrm-refresh"
    ]
    return (
        piece.defined_ids,
        [(id, element.tag) for id, element in piece.by_id.items()],
        [(id, agent.get("class"), agent.get("template")) for id, agent in agents.items()],
        piece.nodes,
        piece.members,
        piece.ordered_groups,
        piece.promotable,
        cluster_options,
    )


def _has_reference(element: etree._Element) -> bool:
    """Return whether *element* refers to other elements by id."""
    return (
        element.tag in ("obj_ref", "role", "role_ref")
        or element.get("id-ref") is not None
        or (element.tag == "primitive" and bool(element.get("template")))
    )


def _remote_nodes(resources: Iterable[etree._Element]) -> Iterator[str]:
    for resource in resources:
        if resource.get("provider") == "pacemaker" and resource.get("type") == "remote":
            yield resource.get("id", "")
        for pair in resource.iterfind("meta_attributes/nvpair"):
            if pair.get("name") == "remote-node":
                yield pair.get("value", "")


def subject_of(element: etree._Element) -> str:
    """Return the id of *element* or of its nearest ancestor with an id."""
    current: etree._Element | None = element
    while current is not None:
        if current.tag not in REFERENCES and (name := current.get("id")):
            return name
        current = current.getparent()
    return str(element.tag)


def owner_of(inner: etree._Element) -> str:
    parent = inner.getparent()
    if parent is None or parent.tag in ("crm_config", "rsc_defaults", "op_defaults"):
        return subject_of(inner)
    return subject_of(parent)


def pairs_in(attributes: etree._Element) -> list[tuple[str, str]]:
    return [
        (pair.get("name", ""), pair.get("value", ""))
        for pair in attributes.iterfind("nvpair")
        if pair.get("name") and pair.get("value") not in (None, "#default")
    ]
