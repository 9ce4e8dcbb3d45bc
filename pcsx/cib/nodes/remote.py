"""Remote nodes, guest nodes and bundles, and the part of a CIB that the cluster acts on.

Some resources imply a node: the connection to a remote node, the virtual machine of a guest node,
and a bundle, each replica of which is a node. The cluster uses such a resource only once its node
has been recorded in the replicated log. Until then, the scheduler gets a CIB without it, because it
would otherwise place resources on a node that does not exist.
"""

import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import field, replace
from enum import Enum
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.state.status import NodeStateRecord
from pcsx.cib.validation.touched import ChangedElement
from pcsx.common.lean import dataclass
from pcsx.errors import Finding
from pcsx.values import count_of
lazy from pcsx.cib.changes.replica import Proposal

REMOTE: Final = "remote-nodes"
"""The code of the error. Forcing this code allows such a resource."""
CONNECTION: Final = ("ocf", "pacemaker", "remote")
"""The agent of connections to remote nodes."""

UNREACHABLE_META: Final = "pcsx-unreachable"
"""Marks a connection that `with_stopped` has stopped, and no administrator has disabled."""

REPLICAS_MAX: Final = 200
"""Maximum number of replicas of a bundle."""

_GUEST: Final = "remote-node"
_NETWORK: Final = ("ip-range-start", "control-port")


class NodeKind(Enum):
    """The kinds of nodes that resources imply."""

    REMOTE = "remote"
    GUEST = "guest"
    BUNDLE = "bundle"


@dataclass(frozen=True, slots=True)
class ImpliedNode:
    """The node *name*, and the *resource* that implies it: its connection, machine or bundle."""

    name: str
    kind: NodeKind
    resource: str
    params: dict[str, str] = field(default_factory=dict)
    """Parameters of its connection: `server`, `port`, `reconnect_interval`."""


def implied_nodes(cib: Cib) -> dict[str, ImpliedNode]:
    """Return the nodes that resources of *cib* imply, by name."""
    if not _may_imply_nodes(cib):
        return {}
    return {
        node.name: node
        for resource in _node_implying_resources(cib.tree)
        for node in _nodes_of(resource)
    }


def _nodes_of(resource: etree._Element) -> list[ImpliedNode]:
    id = resource.get("id") or ""
    if resource.tag == "bundle":
        return [ImpliedNode(name, NodeKind.BUNDLE, id) for name in _replicas_of(resource)]
    if _guest_node_pairs(resource):
        meta = _pairs_of(resource, "meta_attributes")
        connection = {"server": meta.get("remote-addr", ""), "port": meta.get("remote-port", "")}
        return [ImpliedNode(meta[_GUEST], NodeKind.GUEST, id, connection)]
    template = resource.getroottree().find(
        f"configuration/resources/template[@id='{resource.get('template')}']"
    )
    params = _pairs_of(template, "instance_attributes") if template is not None else {}
    return [
        ImpliedNode(id, NodeKind.REMOTE, id, params | _pairs_of(resource, "instance_attributes"))
    ]


def _pairs_of(element: etree._Element, block: str) -> dict[str, str]:
    return {
        pair.get("name") or "": pair.get("value") or ""
        for pair in element.iterfind(f"{block}/nvpair")
    }


def _replicas_of(bundle: etree._Element) -> list[str]:
    """Return the names of the nodes in the replicas of *bundle*."""
    engine = _engine_of(bundle)
    if engine is None:
        return []
    counts = (engine.get(name) for name in ("replicas", "promoted-max", "masters"))
    text = next((text for text in counts if text is not None), "1")
    count = count_of(text, 1)
    id = re.sub(r"[^A-Za-z0-9_.\-]", ".", bundle.get("id") or "")
    return [f"{id}-{number}" for number in range(min(max(1, count), REPLICAS_MAX))]


def containers_of(node: str) -> tuple[str, str]:
    """Return the ids that the container of a bundle's *node* has with docker and with podman."""
    bundle, _, number = node.rpartition("-")
    return f"{bundle}-docker-{number}", f"{bundle}-podman-{number}"


def _engine_of(bundle: etree._Element) -> etree._Element | None:
    engine = bundle.find("docker")
    return engine if engine is not None else bundle.find("podman")


def check_remote(
    old: Cib,
    new: Cib,
    proposal: Proposal | None = None,
    touched: Sequence[ChangedElement] | None = None,
) -> list[Finding]:
    """Return an error for each new remote or guest node: the cluster must add its machine first.

    `cluster node add-remote` and `add-guest` add the machine, and then force the change. Cloning a
    node's resource is an error too, because the scheduler would lose sight of the node.
    """
    if touched is not None and all(child.section != "resources" for child in touched):
        return []
    known = implied_nodes(old)
    added = (node for name, node in sorted(implied_nodes(new).items()) if name not in known)
    findings = [_machine_missing(node) for node in added if node.kind is not NodeKind.BUNDLE]
    cloned = _cloned_resources(new) - _cloned_resources(old)
    for id in sorted(cloned & {node.resource for node in known.values()}):
        text = f"{id} cannot be cloned, because it defines a remote or guest node"
        findings.append(Finding.error("remote-clone", id, text, force="remote-clone"))
    return findings


def _cloned_resources(cib: Cib) -> set[str]:
    """Return the ids of the resources that imply nodes and are inside a clone or bundle."""
    resources = _node_implying_resources(cib.tree) if _may_imply_nodes(cib) else ()
    return {
        resource.get("id") or ""
        for resource in resources
        if next(resource.iterancestors("clone", "master", "bundle"), None) is not None
    }


def _machine_missing(node: ImpliedNode) -> Finding:
    if node.kind is NodeKind.GUEST:
        text = (
            f"{node.resource} runs the guest node {node.name}, which has not been added to the "
            "cluster"
        )
        command = f"pcsx cluster node add-guest {node.name} {node.resource} remote-addr=ADDRESS"
    else:
        text = f"{node.name} connects to a machine that has not been added to the cluster"
        command = f"pcsx cluster node add-remote {node.name} ADDRESS"
    return Finding.error(
        REMOTE,
        node.resource,
        text,
        hint=(
            f"Use {command} to add the machine and its connection resource. With --force, the "
            "resource is saved, but the cluster ignores it."
        ),
        force=REMOTE,
    )


def inactive_bundles(cib: Cib, remotes: Collection[str]) -> list[str]:
    """Return the ids of bundles without a node in *remotes*."""
    active = {node.resource for name, node in implied_nodes(cib).items() if name in remotes}
    return [id for bundle in _bundles(cib) if (id := bundle.get("id") or "") not in active]


def _bundles(cib: Cib) -> list[etree._Element]:
    return (
        [resource for resource in _node_implying_resources(cib.tree) if resource.tag == "bundle"]
        if _may_imply_nodes(cib)
        else []
    )


def _may_imply_nodes(cib: Cib) -> bool:
    """Return whether resources of *cib* may imply nodes. This is a fast search in its text."""
    text = cib.sections.get("resources")
    words = (b'"remote"', b'"remote-node"', b"<bundle")
    return text is None or any(word in text for word in words)


def _node_implying_resources(tree: etree._Element) -> Iterator[etree._Element]:
    """Return the resources that imply nodes."""
    templates = {
        template.get("id"): template
        for template in tree.iterfind("configuration/resources/template")
    }
    for element in tree.iterfind("configuration/resources//*"):
        if element.tag == "primitive":
            source = templates.get(element.get("template"), element)
            if _agent(source) == CONNECTION or _guest_node_pairs(element):
                yield element
        elif element.tag == "bundle" and element.find("primitive") is not None:
            network = element.find("network")
            if network is not None and any(network.get(name) for name in _NETWORK):
                yield element


def _agent(element: etree._Element) -> tuple[str, str, str]:
    return element.get("class") or "", element.get("provider") or "", element.get("type") or ""


def _guest_node_pairs(element: etree._Element) -> list[etree._Element]:
    return element.findall(f"meta_attributes/nvpair[@name='{_GUEST}']")


def local_part(cib: Cib, members: Collection[str], remotes: Collection[str] = ()) -> Cib:
    """Return *cib* without nodes that are not in *members* (ids) or *remotes* (names).

    Resources that imply unknown nodes are removed or reduced: a bundle keeps the replicas whose
    nodes are known, and the machine of an unknown guest node remains as a plain resource. If
    nothing changes, return *cib* itself.
    """

    def is_local(node: etree._Element) -> bool:
        if node.get("type") == "remote":
            return (node.get("uname") or node.get("id")) in remotes
        return node.get("id") in members

    def has_known_nodes(resource_element: etree._Element) -> bool:
        return all(node.name in remotes for node in _nodes_of(resource_element))

    nodes = cib.tree.findall("configuration/nodes/node")
    implying = _node_implying_resources(cib.tree) if _may_imply_nodes(cib) else ()
    are_implied_known = all(has_known_nodes(resource) for resource in implying)
    if are_implied_known and all(is_local(node) for node in nodes):
        return cib

    def change(tree: etree._Element) -> None:
        for node in tree.findall("configuration/nodes/node"):
            if not is_local(node):
                _remove(node)
        for resource_element in [
            resource for resource in _node_implying_resources(tree) if not has_known_nodes(resource)
        ]:
            if resource_element.tag == "bundle":
                _limit_replicas(resource_element, remotes)
            else:
                _remove_implied_node(resource_element)

    return cib.edited(change)


def _remove_implied_node(resource: etree._Element) -> None:
    """Remove a connection. For a guest node, keep the resource that runs its machine."""
    guests = _guest_node_pairs(resource)
    for pair in guests:
        _remove(pair)
    if not guests:
        _remove(resource)


def _limit_replicas(bundle: etree._Element, remotes: Collection[str]) -> None:
    """Reduce *bundle* to the first replicas whose nodes are known, or remove it."""
    names = _replicas_of(bundle)
    engine = _engine_of(bundle)
    known = next((n for n, name in enumerate(names) if name not in remotes), len(names))
    if engine is None or not known:
        _remove(bundle)
    else:
        engine.set("replicas", str(known))


def with_stopped(cib: Cib, absent: Collection[str]) -> Cib:
    """Return *cib* without the remote and guest nodes *absent*.

    The connection to a remote node gets `target-role=Stopped`. The machine of a guest node
    continues as a plain resource.
    """

    def change(tree: etree._Element) -> None:
        for resource in list(_node_implying_resources(tree)):
            if resource.tag == "bundle" or _nodes_of(resource)[0].name not in absent:
                continue
            if _guest_node_pairs(resource):
                _remove_implied_node(resource)
                continue
            role = _pairs_of(resource, "meta_attributes").get("target-role", "")
            for old in resource.findall("meta_attributes/nvpair[@name='target-role']"):
                _remove(old)
            id = f"{resource.get('id')}-absent"
            meta = etree.Element("meta_attributes", id=id)
            etree.SubElement(meta, "nvpair", id=f"{id}-role", name="target-role", value="Stopped")
            if role.lower() != "stopped":
                etree.SubElement(meta, "nvpair", id=f"{id}-why", name=UNREACHABLE_META, value="1")
            resource.insert(0, meta)

    return cib.edited(change)


def _remove(element: etree._Element) -> None:
    """Remove *element*, and then a group or clone that has become empty."""
    parent = element.getparent()
    assert parent is not None
    parent.remove(element)
    if parent.tag in ("group", "clone", "master") and not any(
        child.tag in ("primitive", "group") for child in parent
    ):
        _remove(parent)


def without_connections(
    state: NodeStateRecord, parts: Sequence[str], remotes: Collection[str] = ()
) -> NodeStateRecord:
    """Return *state* without the histories of remote connections and of the bundles *parts*.

    The connections to *remotes* are kept.
    """
    kept = [
        history
        for history in state.resources
        if history.agent != CONNECTION or history.id in remotes
    ]
    if prefixes := tuple(f"{part}-" for part in parts):
        kept = [history for history in kept if not history.id.startswith(prefixes)]
    return state if len(kept) == len(state.resources) else replace(state, resources=tuple(kept))
