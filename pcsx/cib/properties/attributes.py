"""Read and write attributes and properties the way `crm_attribute` and `crm_resource` do.

Like Pacemaker's tools, these functions change a value in the first set that has it, and create
missing sets with Pacemaker's ids. Sets with rules are left alone.

Throughout, *kind* is the tag of a set (such as `meta_attributes`), *block* is the id of one
particular set, and *of* says whether *owner* is a "node" or a "resource".
"""

from collections.abc import Iterator
from copy import deepcopy

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.nodes import RESTART_MAINTENANCE_ID
from pcsx.cib.edit.properties import set_properties
from pcsx.cib.properties.options import CLUSTER
from pcsx.cib.properties.property_sets import BOOTSTRAP, in_effect, key_of
from pcsx.values import parse_bool

_BLOCK_IDS = {
    "instance_attributes": "{}-instance_attributes",
    "utilization": "{}-utilization",
    "meta_attributes": "{}-meta_attributes",
}
_NODE_BLOCK_IDS = {"instance_attributes": "nodes-{}", "utilization": "nodes-{}-utilization"}
_META = "meta_attributes"
DEFAULTS = ("rsc_defaults", "op_defaults")
"""The sections with default values of resources and operations."""
_SETS = {"crm_config": "cluster_property_set"} | dict.fromkeys(DEFAULTS, _META)
"""The element that holds values, by section."""


def permanent_attributes(
    cib: Cib, owner: str, kind: str, *, of: str = "node", block: str = ""
) -> dict[str, str]:
    """Return the permanent attributes of a node (by name) or a resource (by id).

    *kind* is the tag of the sets to read, and *block* the id of one of them. If *block* is empty,
    all sets are read, and earlier ones override later ones.
    """
    element = _find_owner(cib.tree, owner, of)
    values: dict[str, str] = {}
    if element is not None:
        for attribute_set in element.findall(kind):
            if attribute_set.find("rule") is None and block in ("", attribute_set.get("id")):
                for pair in attribute_set.findall("nvpair"):
                    values.setdefault(pair.get("name") or "", pair.get("value") or "")
    return values


def transient_attributes(cib: Cib, node: str) -> dict[str, str]:
    """Return the transient attributes of the node called *node*: they last until it restarts."""
    values: dict[str, str] = {}
    for state in cib.tree.iterfind("status/node_state"):
        if state.get("uname") == node:
            for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
                values[pair.get("name") or ""] = pair.get("value") or ""
    return values


def with_transient_attribute(
    cib: Cib, node: str, name: str, value: str | None, *, block: str = ""
) -> Cib:
    """Return the CIB whose status section has *value* for the attribute; None removes it.

    This is for files: in a cluster, the daemons write this section.
    """

    def change(tree: etree._Element) -> None:
        member = _find_owner(tree, node, "node")
        state = next(
            (entry for entry in tree.iterfind("status/node_state") if entry.get("uname") == node),
            None,
        )
        if state is None and (member is None or value is None):
            return

        if state is None:
            assert member is not None
            status = tree.find("status")
            status = etree.SubElement(tree, "status") if status is None else status
            state = etree.SubElement(status, "node_state", id=str(member.get("id")), uname=node)

        id = str(state.get("id"))
        attributes = state.find("transient_attributes")
        if attributes is None:
            attributes = etree.SubElement(state, "transient_attributes", id=id)
        _set_pair(
            parent=attributes,
            kind="instance_attributes",
            block_id=block or f"status-{id}",
            name=name,
            value=value,
            only_block_id=block,
        )

    return cib.edited(change)


def inherited_meta_attributes(cib: Cib, id: str) -> dict[str, str]:
    """Return a resource's effective meta attributes: its own, its parents' and the defaults."""
    values: dict[str, str] = {}
    element = _find_owner(cib.tree, id, "resource")
    if element is None:
        return values
    sets = [
        attribute_set
        for resource in (element, *element.iterancestors())
        for attribute_set in resource.findall(_META)
    ]
    sets += cib.tree.findall(f"configuration/rsc_defaults/{_META}")
    for attribute_set in sets:
        if attribute_set.find("rule") is None:
            for pair in attribute_set.findall("nvpair"):
                values.setdefault(pair.get("name") or "", pair.get("value") or "")
    return values


def clone_around(cib: Cib, id: str) -> str:
    """Return the id of the clone that directly contains the resource *id*, or ""."""
    element = _find_owner(cib.tree, id, "resource")
    parent = None if element is None else element.getparent()
    return str(parent.get("id")) if parent is not None and parent.tag in ("clone", "master") else ""


def with_attribute(
    cib: Cib,
    owner: str,
    name: str,
    value: str | None,
    kind: str,
    *,
    of: str = "node",
    block: str = "",
) -> Cib:
    """Return *cib* with the attribute set to *value*, or without it if *value* is None.

    *block* is the id of the set, which is created if it does not exist.

    If the node or resource does not exist, nothing changes.
    """

    def change(tree: etree._Element) -> None:
        element = _find_owner(tree, owner, of)
        if element is None:
            return
        ids = _NODE_BLOCK_IDS if of == "node" else _BLOCK_IDS
        set_id = block or ids[kind].format(element.get("id"))
        _set_pair(
            parent=element, kind=kind, block_id=set_id, name=name, value=value, only_block_id=block
        )

    return cib.edited(change)


def with_remote_node(cib: Cib, name: str) -> Cib:
    """Return *cib* with an entry for the remote node *name*, which holds its attributes."""

    def change(tree: etree._Element) -> None:
        for nodes in tree.findall("configuration/nodes")[:1]:
            etree.SubElement(nodes, "node", id=name, uname=name, type="remote")

    return cib.edited(change) if _find_owner(cib.tree, name, "node") is None else cib


def property_of(cib: Cib, name: str, block: str = "") -> str | None:
    """Return the cluster property *name*, from the set *block* if given."""
    if block:
        return properties(cib, block).get(name)
    setting = in_effect(cib).get(key_of(name))
    return None if setting is None else setting.value


def properties(cib: Cib, block: str = "", section: str = "crm_config") -> dict[str, str]:
    """Return all cluster properties, or those of the set *block*.

    *section* can also be one of `DEFAULTS`, where earlier sets override later ones. Sets with rules
    are ignored.
    """
    values: dict[str, str] = {}
    if section == "crm_config" and not block:
        return {setting.name: setting.value for setting in in_effect(cib).values()}
    for element in cib.tree.iterfind(f"configuration/{section}/{_SETS[section]}"):
        if element.find("rule") is None and block in ("", element.get("id")):
            for pair in element.findall("nvpair"):
                values.setdefault(pair.get("name") or "", pair.get("value") or "")
    return values


def with_property(
    cib: Cib, name: str, value: str | None, block: str = "", section: str = "crm_config"
) -> Cib:
    """Return *cib* with the cluster property set to *value*, or without it if *value* is None.

    *section* can also be one of `DEFAULTS`.
    """
    if section == "crm_config" and not block and name in CLUSTER:
        return set_properties(cib, {name: value or ""})
    id = block or (BOOTSTRAP if section == "crm_config" else f"{section}-options")

    def change(tree: etree._Element) -> None:
        configuration = tree.find("configuration")
        assert configuration is not None, "a document without a configuration"
        section_element = configuration.find(section)
        if section_element is None:
            section_element = etree.Element(section)
            configuration.insert(
                0 if section == "crm_config" else len(configuration), section_element
            )
        _set_pair(
            parent=section_element,
            kind=_SETS[section],
            block_id=id,
            name=name,
            value=value,
            only_block_id=block,
        )

    return cib.edited(change)


def has_resource(cib: Cib, id: str) -> bool:
    """Return whether a resource of any kind has the id *id*."""
    return _find_owner(cib.tree, id, "resource") is not None


def primitives(cib: Cib) -> list[str]:
    """Return the ids of all primitives, in the order of the CIB."""
    return [
        str(primitive.get("id"))
        for primitive in cib.tree.iterfind("configuration/resources//primitive")
    ]


def members(cib: Cib, id: str) -> list[str]:
    """Return the ids of the primitives in the group, clone or bundle *id*; else an empty list."""
    element = _find_owner(cib.tree, id, "resource")
    descendants = element.iterdescendants("primitive") if element is not None else ()
    return [str(primitive.get("id")) for primitive in descendants]


def resource_text(cib: Cib, id: str, *, expanded: bool) -> str:
    """Return the resource *id* as XML, if *expanded* with its template; empty if it is unknown."""
    if (element := _find_owner(cib.tree, id, "resource")) is None:
        return ""
    template = _find_owner(cib.tree, element.get("template", ""), "resource") if expanded else None
    if template is not None:
        own = element
        element = etree.Element("primitive")
        element.attrib.update({**dict(template.items()), **dict(own.items())})
        del element.attrib["template"]
        element.extend(deepcopy(child) for child in (*template, *own))
    return _to_xml(element)


def has_plain_values(cib: Cib, id: str, kind: str) -> bool:
    """Return whether the resource's values of *kind* can be read without the scheduler.

    That is the case if no rule, reference, score or template is involved. Inherited meta attributes
    are supported, but inherited parameters and utilization are not.
    """
    element = _find_owner(cib.tree, id, "resource")
    if element is None:
        return True
    if element.get("template"):
        return False

    inherited = [
        attribute_set
        for ancestor in element.iterancestors()
        for attribute_set in ancestor.findall(kind)
    ]

    if kind == _META:
        inherited += cib.tree.findall(f"configuration/rsc_defaults/{_META}")
    elif inherited:
        return False

    parts = (
        part
        for attribute_set in (*element.findall(kind), *inherited)
        for part in attribute_set.iter()
    )
    return not any(part.tag == "rule" or part.get("id-ref") or part.get("score") for part in parts)


def pair_with_id(cib: Cib, id: str) -> tuple[str, str]:
    """Return the name of the name-value pair *id* and the id of its set; empty if it is unknown."""
    for pair in cib.tree.iter("nvpair"):
        if pair.get("id") == id and (block := pair.getparent()) is not None:
            return pair.get("name", ""), block.get("id", "")
    return "", ""


def with_new_pair_as(old: Cib, new: Cib, id: str) -> Cib:
    """Return *new* with the nvpair that was added since *old* renamed to *id*, if that is given.

    A suffix is appended if *id* is taken.
    """
    if not id:
        return new
    known = {pair.get("id") for pair in old.tree.iter("nvpair")}

    def change(tree: etree._Element) -> None:
        for pair in tree.iter("nvpair"):
            if pair.get("id") not in known and pair.get("id") != id:
                pair.set("id", _unique_id(tree, id))

    return new.edited(change)


def is_unique_instance(cib: Cib, id: str) -> bool:
    """Return whether *id* is in a clone with `globally-unique`."""
    clone = _clone_of(cib, id)
    return clone is not None and _is_meta_true(clone, "globally-unique")


def is_promotable(cib: Cib, id: str) -> bool:
    """Return whether *id* is in a promotable clone."""
    clone = _clone_of(cib, id)
    return clone is not None and (clone.tag == "master" or _is_meta_true(clone, "promotable"))


def outermost(cib: Cib, id: str) -> str:
    """Return the id of the clone or bundle that contains the resource *id*, else *id* itself."""
    element = _find_owner(cib.tree, id, "resource")
    if element is not None:
        for parent in element.iterancestors("clone", "master", "bundle"):
            return str(parent.get("id"))
    return id


def _clone_of(cib: Cib, id: str) -> etree._Element | None:
    for clone in cib.tree.iter("clone", "master"):
        if any(child.get("id") == id for child in clone.iter("primitive", "group")):
            return clone
    return None


def _is_meta_true(clone: etree._Element, name: str) -> bool:
    return any(
        pair.get("name") == name and parse_bool(pair.get("value") or "") is True
        for pair in clone.iterfind("meta_attributes/nvpair")
    )


def found_by(cib: Cib, xpath: str, name: str = "") -> list[str]:
    """Return the XML of each element that *xpath* selects. Raise `ValueError` if it is invalid.

    *name* is the value of the variable `$name`.
    """
    try:
        result = cib.tree.xpath(xpath, name=name)
    except etree.XPathError as error:
        raise ValueError(str(error)) from None
    return [_to_xml(element) for element in _only_elements(result)]


def _to_xml(element: etree._Element) -> str:
    return etree.tostring(element, encoding="unicode", with_tail=False, pretty_print=True).rstrip()


def _only_elements(xpath_result: object) -> Iterator[etree._Element]:
    if isinstance(xpath_result, list):
        for item in xpath_result:
            if isinstance(item, etree._Element):
                yield item


def _find_owner(tree: etree._Element, owner: str, of: str) -> etree._Element | None:
    if of == "node":
        path = "configuration/nodes/node"
        key = "uname"
    else:
        path = "configuration/resources//*"
        key = "id"
    return next((element for element in tree.iterfind(path) if element.get(key) == owner), None)


def _set_pair(
    parent: etree._Element,
    kind: str,
    block_id: str,
    name: str,
    value: str | None,
    only_block_id: str = "",
) -> None:
    blocks = [
        block
        for block in parent.findall(kind)
        if block.find("rule") is None and only_block_id in ("", block.get("id"))
    ]

    for block in blocks:
        for pair in block.findall("nvpair"):
            if pair.get("name") == name:
                if value is None:
                    block.remove(pair)
                else:
                    pair.set("value", value)
                    # With that id, the requested maintenance would end with the restart.
                    if pair.get("id", "").startswith(RESTART_MAINTENANCE_ID):
                        pair.set("id", _unique_id(parent, f"{block.get('id')}-{name}"))
                return

    if value is None:
        return
    if not blocks:
        blocks = [etree.Element(kind, id=_unique_id(parent, block_id))]
        _insert_set(parent, blocks[0])
    pair_id = _unique_id(parent, f"{blocks[0].get('id')}-{name}")
    etree.SubElement(blocks[0], "nvpair", id=pair_id, name=name, value=value)


def _insert_set(parent: etree._Element, block: etree._Element) -> None:
    """Insert a new set where the schema requires it: before operations and members."""
    for index, child in enumerate(parent):
        if child.tag in ("operations", "primitive", "group", "clone", "master", "docker", "podman"):
            parent.insert(index, block)
            return
    parent.append(block)


def _unique_id(parent: etree._Element, wanted: str) -> str:
    """Return an id like *wanted* that is valid and not in use."""
    safe = "".join(char if char.isalnum() or char in "-_." else "." for char in wanted)
    safe = safe if safe[:1].isalpha() or safe[:1] == "_" else f"_{safe}"
    taken = {str(element.get("id")) for element in parent.getroottree().getroot().iter()}
    number = 0
    candidate = safe
    while candidate in taken:
        number += 1
        candidate = f"{safe}-{number}"
    return candidate
