"""Queries of the CIB for commands, with plain values as results.

These are searches by id. For whole objects, use `pcsx.cib.objects`.
"""

from functools import lru_cache

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.nodes import remote_names
from pcsx.cib.edit.tree import (
    Element,
    by_id,
    members,
    new_id_faults,
    pairs_of,
    primitives,
)
from pcsx.cib.elements import RESOURCES
from pcsx.errors import Finding

Agent = tuple[str, str, str]


def _conf(cib: Cib) -> Element:
    configuration = cib.tree.find("configuration")
    assert configuration is not None
    return configuration


@lru_cache(maxsize=2)
def _resources(cib: Cib) -> dict[str, Element]:
    """Return all resources by id. The result is cached: commands look up many resources."""
    section = _conf(cib).find("resources")
    by_resource_id: dict[str, Element] = {}
    if section is not None:
        for element in section.iter(*RESOURCES):
            by_resource_id.setdefault(str(element.get("id")), element)
    return by_resource_id


def _resource(cib: Cib, id: str) -> Element | None:
    return _resources(cib).get(id)


def resource_ids(cib: Cib) -> list[str]:
    """Return the ids of all resources."""
    return list(_resources(cib))


def kind_of(cib: Cib, id: str) -> str | None:
    """Return the tag of the resource *id*, or None if it does not exist."""
    element = _resource(cib, id)
    return None if element is None else str(element.tag)


def id_findings(cib: Cib, id: str, what: str = "id") -> list[Finding]:
    """Return the errors of *id* as the id of a new element. *what* names it in the messages."""
    return list(new_id_faults(_conf(cib), id, what))


def require_resource(cib: Cib, id: str) -> str:
    """Return the tag of the resource *id*. Raise if it does not exist."""
    kind = kind_of(cib, id)
    if kind is None:
        raise no_such(_conf(cib), "resource", id)
    return kind


def _agent(primitive: Element) -> Agent:
    return (
        primitive.get("class", ""),
        primitive.get("provider", ""),
        primitive.get("type", ""),
    )


def agent_of(cib: Cib, id: str) -> Agent | None:
    """Return class, provider and type of the primitive *id*, or None."""
    element = _resource(cib, id)
    return _agent(element) if element is not None and element.tag == "primitive" else None


def agents_in(cib: Cib, id: str) -> list[tuple[str, Agent]]:
    """Return the primitives of the resource *id* and their agents."""
    element = _resource(cib, id)
    if element is None:
        return []
    return [(str(primitive.get("id")), _agent(primitive)) for primitive in primitives(element)]


def parameters(cib: Cib, id: str) -> dict[str, str]:
    """Return the parameters of the resource *id*."""
    element = _resource(cib, id)
    return {} if element is None else pairs_of(element, "instance_attributes")


def every_parameter(cib: Cib, id: str) -> dict[str, str]:
    """Return the parameters of the primitive *id* from all its sets, shared ones and its template.

    If several sets have a parameter, the first one counts.
    """
    conf = _conf(cib)
    element = _resource(cib, id)
    if element is None:
        return {}

    name = element.get("template")
    template = conf.find(f"resources/template[@id='{name}']") if name else None

    sources = [element] if template is None else [element, template]

    values: dict[str, str] = {}
    for source in sources:
        for block in source.iterfind("instance_attributes"):
            if shared := block.get("id-ref"):
                block = next((e for e in conf.iter(block.tag) if e.get("id") == shared), block)
            for pair in block.iterfind("nvpair"):
                name = pair.get("name")
                if shared := pair.get("id-ref"):
                    referenced = next(
                        (e for e in conf.iter("nvpair") if e.get("id") == shared), pair
                    )
                    pair = referenced
                    name = name or referenced.get("name")
                values.setdefault(name or "", pair.get("value") or "")

    return values


def parameters_of_agent(cib: Cib, agent: Agent) -> list[tuple[str, dict[str, str]]]:
    """Return the resources with this *agent*, and their parameters."""
    return [
        (str(primitive.get("id")), pairs_of(primitive, "instance_attributes"))
        for primitive in cib.tree.iterfind("configuration/resources//primitive")
        if _agent(primitive) == agent
    ]


def groups(cib: Cib) -> dict[str, list[str]]:
    """Return the groups and their members."""
    return {
        str(group.get("id")): [str(member.get("id")) for member in members(group)]
        for group in _conf(cib).iterfind("resources//group")
    }


def utilization_of_resources(cib: Cib, id: str = "") -> dict[str, dict[str, str]]:
    """Return the utilization of all primitives that have one, or of *id*."""
    utilization: dict[str, dict[str, str]] = {}
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        name = str(primitive.get("id"))
        values = pairs_of(primitive, "utilization")
        if name == id or (values and not id):
            utilization[name] = values
    return utilization


def node_names(cib: Cib) -> list[str]:
    """Return the names of all nodes, including remote and guest nodes, in their order."""
    names = [str(node.get("uname")) for node in _conf(cib).iterfind("nodes/node")]
    return list(dict.fromkeys([*names, *remote_names(cib)]))


def tag_members(cib: Cib, id: str) -> list[str] | None:
    """Return the ids in the tag *id*, or None if it is not a tag."""
    tag = by_id(_conf(cib), id, ("tag",))
    return None if tag is None else [str(ref.get("id")) for ref in tag.iter("obj_ref")]


def fence_devices(cib: Cib) -> list[str]:
    """Return the ids of all fence devices."""
    return [
        str(primitive.get("id"))
        for primitive in cib.tree.iterfind("configuration/resources//primitive")
        if primitive.get("class") == "stonith"
    ]


def tags(cib: Cib) -> dict[str, list[str]]:
    """Return all tags with their ids."""
    return {
        str(tag.get("id")): [str(ref.get("id")) for ref in tag.iter("obj_ref")]
        for tag in _conf(cib).iterfind("tags/tag")
    }


def meta(cib: Cib, id: str) -> dict[str, str]:
    """Return the meta attributes of the resource *id*."""
    element = _resource(cib, id)
    return {} if element is None else pairs_of(element, "meta_attributes")


def guest_resources(cib: Cib, name: str) -> list[str]:
    """Return the resources of the guest *name*, given by node name, address or resource id."""
    ids = []
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        values = pairs_of(primitive, "meta_attributes")
        id = str(primitive.get("id"))
        if "remote-node" in values and name in (
            values["remote-node"],
            values.get("remote-addr"),
            id,
        ):
            ids.append(id)
    return ids


def agents_everywhere(cib: Cib) -> list[tuple[str, str]]:
    """Return the id of each primitive and its agent, `class[:provider]:type`, also from templates.

    A primitive whose template does not exist is left out.
    """
    agents = []
    for primitive in cib.tree.iterfind("configuration/resources//primitive"):
        source = primitive
        if template := primitive.get("template"):
            template_element = _conf(cib).find(f"resources/template[@id='{template}']")
            if template_element is None:
                continue
            source = template_element
        parts = (source.get("class"), source.get("provider"), source.get("type"))
        agents.append((str(primitive.get("id")), ":".join(part for part in parts if part)))
    return agents


def operations_of(cib: Cib, id: str) -> list[tuple[str, str]]:
    """Return name and timeout (or an empty string) of each operation of the primitive *id*."""
    element = _resource(cib, id)
    if element is None:
        return []
    return [(op.get("name", ""), op.get("timeout", "")) for op in element.iterfind("operations/op")]
