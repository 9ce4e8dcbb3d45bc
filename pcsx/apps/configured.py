"""The resources and constraints of a working copy of the configuration, indexed by id.

A file may define a thousand services, so no lookup may search the whole configuration.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from pcsx.apps.elements import META, PARAMS, REFERENCE
from pcsx.cib.editable import Element
from pcsx.cib.elements import RESOURCES
from pcsx.cib.ids import IdGenerator, ids_in


def walk_resources(elements: Iterable[Element]) -> Iterator[Element]:
    """Yield *elements*, each followed by the resources in it."""
    for element in elements:
        yield element
        yield from walk_resources(element.all(*RESOURCES))


def list_ids(elements: Iterable[Element]) -> list[str]:
    """Return the ids of the resources and constraints that *elements* define."""
    return [element.id for element in walk_resources(elements) if element.tag != REFERENCE]


def agent_of(primitive: Element) -> str:
    """Return the full name of the agent; empty for other elements."""
    return ":".join(filter(None, map(primitive.get, ("class", "provider", "type"))))


def read_pairs(resource: Element, tag: str) -> dict[str, str]:
    """Return the settings in the sets *tag* that always apply. The first value of a name counts."""
    settings: dict[str, str] = {}
    for pair in (pair for block in _list_plain_sets(resource, tag) for pair in block.children):
        settings.setdefault(pair.get("name"), pair.get("value"))
    return settings


def write_pair(resource: Element, tag: str, name: str, value: str | None) -> None:
    """Set the setting *name* in the sets *tag* of *resource*; None removes it."""
    blocks = _list_plain_sets(resource, tag)
    places = [(block, pair) for block in blocks for pair in block.children]
    places = [(block, pair) for block, pair in places if pair.get("name") == name]

    for block, pair in places:
        if value is not None:
            pair.attributes["value"] = value
        elif len(block.children) > 1:
            block.children.remove(pair)
        else:
            resource.children.remove(block)

    if value is not None and not places:
        if not blocks:
            blocks = [Element(tag)]
            position = 0 if tag == PARAMS else len(resource.all(PARAMS))
            resource.children.insert(position, blocks[0])
        blocks[0].add("nvpair", name=name, value=value)


def _list_plain_sets(resource: Element, tag: str) -> list[Element]:
    blocks = resource.all(tag)
    return [block for block in blocks if block.find("rule") is None and not block.get("id-ref")]


class ResourceIndex:
    """An index of the `configuration` element *root*, which it changes in place."""

    def __init__(self, root: Element) -> None:
        self.root = root
        self._elements: dict[str, Element] = {}
        self._parents: dict[str, Element] = {}
        self._by_type: dict[str, list[str]] = defaultdict(list)
        self._edited: list[Element] = []

        for section in root.all("resources", "constraints"):
            for element in section.children:
                self._index(element, section)

    @classmethod
    def from_elements(cls, elements: Iterable[Element]) -> ResourceIndex:
        """Return the index of a configuration that has only *elements*."""
        configured = cls(Element("configuration"))
        for element in elements:
            configured.add(element)
        return configured

    def _index(self, element: Element, parent: Element) -> None:
        if element.id not in self._elements:
            self._by_type[element.get("type")].append(element.id)
        self._elements[element.id] = element
        self._parents[element.id] = parent

        for member in element.all(*RESOURCES):
            self._index(member, element)

    def find(self, id: str) -> Element | None:
        return self._elements.get(id)

    def has(self, id: str) -> bool:
        return id in self._elements

    def agent(self, id: str) -> str:
        return agent_of(self._elements[id]) if self.has(id) else ""

    def params(self, id: str) -> dict[str, str]:
        return read_pairs(self._elements[id], PARAMS) if self.has(id) else {}

    def meta(self, id: str) -> dict[str, str]:
        return read_pairs(self._elements[id], META) if self.has(id) else {}

    def members(self, id: str) -> list[str]:
        members = self._elements[id].all(*RESOURCES) if self.has(id) else []
        return [member.id for member in members]

    def container(self, id: str) -> str:
        """Return the group, clone or bundle that directly contains *id*, or ""."""
        parent = self._parents.get(id)
        return parent.id if parent is not None and parent.tag in RESOURCES else ""

    def with_type(self, type_: str) -> list[str]:
        """Return the primitives whose agent has this type, in their order."""
        return list(self._by_type.get(type_, ()))

    def list_resources(self) -> list[Element]:
        return [element for element in self._elements.values() if element.tag in RESOURCES]

    def add(self, element: Element, container: Element | None = None, position: int = -1) -> None:
        """Add or move *element* to *container*, or else to its section. By default, it is last."""
        if self.has(element.id):
            self._parents[element.id].children.remove(element)

        tag = "resources" if element.tag in RESOURCES else "constraints"
        parent = container or self.root.find(tag) or self.root.add(tag)
        parent.children.insert(position if position >= 0 else len(parent.children), element)
        self._index(element, parent)
        self.mark_edited(element)

    def set_meta(self, id: str, name: str, value: str) -> None:
        write_pair(self._elements[id], META, name, value)
        self.mark_edited(self._elements[id])

    def remove_meta(self, id: str, name: str) -> None:
        write_pair(self._elements[id], META, name, None)

    def set_property(self, set_id: str, name: str, value: str | None) -> None:
        """Set the cluster property *name* in the set *set_id*; None removes it."""
        section = self.root.find("crm_config") or self.root.add("crm_config")
        block = next((child for child in section.children if child.id == set_id), None)
        block = block or section.add("cluster_property_set", id=set_id)

        pair = next((child for child in block.children if child.get("name") == name), None)
        if value is None:
            block.children = [child for child in block.children if child is not pair]
        elif pair is None:
            block.add("nvpair", name=name, value=value)
        else:
            pair.attributes["value"] = value

        if not block.children:
            section.children.remove(block)
        self.mark_edited(block)

    def mark_edited(self, element: Element) -> None:
        """Note that *element* may have new parts, which have no id yet."""
        self._edited.append(element)

    def generate_ids(self) -> bool:
        """Give the new parts their ids. Return whether anything was edited since the last call."""
        if not self._edited:
            return False

        generator = IdGenerator(set(ids_in(self.root)))
        for element in self._edited:
            generator.fill(element)
        self._edited = []
        return True
