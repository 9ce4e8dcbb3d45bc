"""Create the scheduler's nodes from the CIB, with their attributes and utilization."""

import re
from bisect import insort
from typing import Any

from pcsx.cib.evaluate import RuleContext, fill, integer_of
from pcsx.cib.objects.document import Document
from pcsx.pe.model import Node, WorkingSet
from pcsx.values import score_of

_NAME_TOKEN = re.compile(r"\d+|\D")


def natural_key(name: str) -> tuple[Any, ...]:
    """Return a sort key for names: `node9` comes before `node10`, and case does not matter.

    Digits are compared as numbers; of equal numbers, the shorter text comes first. A name comes
    before longer names that begin with it.
    """
    return tuple(
        (ord("0"), int(token), len(token))
        if token[0].isdigit() and token.isascii()
        else (ord(token), 0, 0)
        for token in _NAME_TOKEN.findall(name.lower())
    )


def add_node(work: WorkingSet, node: Node) -> Node:
    """Insert *node* into the sorted nodes of *work*."""
    node.sort_key = natural_key(node.name)
    insort(work.nodes, node, key=lambda item: item.sort_key)
    for index, item in enumerate(work.nodes):
        item.index = index
    work.nodes_by_id.setdefault(node.id.lower(), node)
    work.nodes_by_name.setdefault(node.name.lower(), node)
    return node


def new_node(work: WorkingSet, node_id: str, name: str, kind: str) -> Node:
    """Return a new node of *kind* (cluster, remote or container) with its built-in attributes."""
    node = Node(node_id, name, is_pcmk_remote=kind != "cluster")
    node.attrs = {
        "#uname": name,
        "#id": node_id,
        "#kind": kind,
        "#is_dc": "true" if node_id and node_id == work.dc_id else "false",
    }
    node.is_dc = node.attrs["#is_dc"] == "true"
    if work.options.cluster_name is not None:
        node.attrs["#cluster-name"] = work.options.cluster_name
        node.attrs["#site-name"] = work.options.cluster_name
    return add_node(work, node)


def remote_node(work: WorkingSet, name: str) -> Node:
    """Return the remote node *name*. Create it if it does not exist."""
    return work.nodes_by_name.get(name.lower()) or new_node(work, name, name, "remote")


def read_nodes(work: WorkingSet, context: RuleContext) -> None:
    """Create the configured nodes. With `startup-fencing`, each one starts out unclean."""
    document: Document = work.cib
    for configured in document.nodes:
        kind = {None: "cluster", "member": "cluster", "remote": "remote"}.get(configured.type)
        if kind is None:
            work.notices.append(f"Node {configured.uname} has an unknown type ({configured.type})")
            break

        name = configured.uname or configured.id
        if not name:
            continue

        node = new_node(work, configured.id or name, name, kind)
        node.base_score = score_of(configured.score)
        if kind == "cluster":
            mark_unseen(work, node)

        for name, value in fill({}, configured.attributes, context, document).items():
            node.attrs[name] = value
            node.permanent[name] = value
        if site := node.permanent.get("site-name"):
            node.attrs["#site-name"] = site

        for name, value in fill({}, configured.utilization, context, document).items():
            node.utilization[name] = integer_of(value) or 0


def mark_unseen(work: WorkingSet, node: Node) -> None:
    """Mark a node without known state as unclean if `startup-fencing` requires it."""
    node.seen = False
    node.unclean = work.options.fencing_enabled and work.options.startup_fencing
