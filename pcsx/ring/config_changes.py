"""Edits to the ring's configuration: add, remove and rename nodes, and change links.

Each function returns the new configuration, or raises `Failed` with the reason. The caller commits
it to the Raft log (`log/reconfiguration.py`).
"""

import re
from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from pcsx.errors import Failed, unknown
from pcsx.ring.config import MAX_LINKS, MAX_NODES, Address, RingConfig, RingNode
from pcsx.ring.log.reconfiguration import (
    LEFT,
    MUST_REJOIN,
    RESTORE,
    read_node_numbers,
    with_node_numbers,
)
from pcsx.values import NodeName

LINK: Final = re.compile(r"link([0-7])_([a-z]+)")
_NAME: Final = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,62})")


def with_newcomer(
    config: RingConfig,
    *,
    name: str,
    addresses: tuple[Address, ...],
    key: bytes,
    used: Collection[int] = (),
) -> RingConfig:
    """Return *config* with a new node, as a learner that gets its vote once it has caught up.

    The ids in *used* belonged to former nodes. They are not reused, because the log still has
    records about those nodes.
    """
    # The newcomer would lack a key in one of the suites, and be cut off by the next stage.
    require_settled_suite(config, "add a node")
    _require_valid_name(config, name)

    key_owner = config.node_with_key(key)
    if key_owner is not None:
        raise Failed(
            f"{name} has the same identity key as {key_owner.name}; one is a clone of the other",
            f"Remove identity.key from the state directory on {name}, and restart pcsx there.",
        )

    link_count = len(config.nodes[0].addresses)
    if len(addresses) != link_count:
        raise Failed(
            f"{name} has {len(addresses)} addresses, but this cluster has {link_count} links",
            "Specify one address per link: pcsx cluster join TOKEN ADDRESS...",
        )
    _require_unused_addresses(config, addresses)

    taken = {node.id for node in config.nodes} | set(used)
    id = next((id for id in range(1, MAX_NODES + 1) if id not in taken), 0)
    if not id or len(config.nodes) >= MAX_NODES:
        raise Failed(f"all {MAX_NODES} node IDs in this cluster have been used")

    nodes = (*config.nodes, RingNode(id, NodeName(name), addresses, key, votes=0))
    nodes = tuple(sorted(nodes, key=lambda node: node.id))
    owed = read_node_numbers(config, RESTORE) | {id: 1}
    return with_node_numbers(replace(config, nodes=nodes), RESTORE, owed)


def require_settled_suite(config: RingConfig, action: str) -> None:
    """Raise `Failed` if the cluster is changing its cipher suite, which prevents *action*."""
    if config.is_changing_suite:
        raise Failed(
            f"cannot {action} while the cluster is changing its cipher suite",
            "To see what the change is waiting for, run: pcsx cluster cipher status",
        )


def without_node(config: RingConfig, name: str) -> RingConfig:
    """Return *config* without the node *name*; the last node cannot be removed."""
    node = _require_node(config, name)
    if len(config.nodes) == 1:
        raise Failed(f"{name} is the last node", "To delete the cluster, run: pcsx cluster destroy")
    nodes = tuple(other for other in config.nodes if other.id != node.id)
    if not any(other.votes for other in nodes):
        raise Failed(
            f"{name} is the only voter; the other nodes are still catching up with the replicated "
            "log"
        )
    config = replace(config, nodes=nodes)
    for option in (RESTORE, LEFT, MUST_REJOIN):
        remaining = {
            id: value for id, value in read_node_numbers(config, option).items() if id != node.id
        }
        config = with_node_numbers(config, option, remaining)
    return config


def renamed(config: RingConfig, old: str, new: str) -> RingConfig:
    """Return *config* with the name *new* for the node *old*."""
    node = _require_node(config, old)
    _require_valid_name(config, new)
    return _with_node(config, replace(node, name=NodeName(new)))


def with_name(config: RingConfig, name: str) -> RingConfig:
    """Return *config* with the name *name* for the cluster."""
    if not _NAME.fullmatch(name):
        raise Failed(
            f"{name!r} is not a valid cluster name",
            "Use letters, digits, dots, dashes and underscores.",
        )
    return replace(config, name=name)


def with_link(config: RingConfig, addresses: dict[str, Address]) -> RingConfig:
    """Return *config* with one more link: *addresses* has one for every node."""
    _require_address_of_all(config, addresses)
    if len(config.nodes[0].addresses) >= MAX_LINKS:
        raise Failed(f"a cluster can have at most {MAX_LINKS} links")
    _require_unused_addresses(config, tuple(addresses.values()))
    nodes = tuple(
        replace(node, addresses=(*node.addresses, addresses[node.name])) for node in config.nodes
    )
    return replace(config, nodes=nodes)


def with_link_moved(config: RingConfig, link: int, addresses: dict[str, Address]) -> RingConfig:
    """Return *config* with new *addresses* of some nodes for *link*."""
    _require_link(config, link)
    for name in addresses:
        _require_node(config, name)
    # The nodes that move give up their addresses on this link, so they may swap them.
    kept = {
        node.id: (*node.addresses[:link], *node.addresses[link + 1 :])
        for node in config.nodes
        if node.name in addresses
    }
    _require_unused_addresses(with_addresses(config, kept), tuple(addresses.values()))
    for name, address in addresses.items():
        node = _require_node(config, name)
        parts = (*node.addresses[:link], address, *node.addresses[link + 1 :])
        config = _with_node(config, replace(node, addresses=parts))
    return config


def with_addresses(config: RingConfig, addresses: Mapping[int, tuple[Address, ...]]) -> RingConfig:
    """Return *config* with all *addresses* of some nodes replaced, by id. Nothing is checked."""
    if not addresses:
        return config
    nodes = (replace(n, addresses=addresses.get(n.id, n.addresses)) for n in config.nodes)
    return replace(config, nodes=tuple(nodes))


def without_link(config: RingConfig, link: int) -> RingConfig:
    """Return *config* without *link*. The links after it are renumbered."""
    _require_link(config, link)
    if len(config.nodes[0].addresses) == 1:
        raise Failed("this is the last link", "Add another link first with pcsx cluster link add.")
    nodes = tuple(
        replace(node, addresses=(*node.addresses[:link], *node.addresses[link + 1 :]))
        for node in config.nodes
    )
    options = []
    for name, value in config.options:
        match = LINK.fullmatch(name)
        if match is None:
            options.append((name, value))
        elif int(match[1]) != link:
            number = int(match[1])
            if number > link:
                number -= 1
            options.append((f"link{number}_{match[2]}", value))
    return replace(config, nodes=nodes, options=tuple(sorted(options)))


def with_priority(config: RingConfig, link: int, priority: int) -> RingConfig:
    """Return *config* with *priority* for *link*. Data uses the highest-priority working link."""
    _require_link(config, link)
    if not 0 <= priority <= 255:
        raise Failed(f"the link priority must be between 0 and 255, not {priority}")
    options = dict(config.options)
    options[f"link{link}_priority"] = str(priority)
    return replace(config, options=tuple(sorted(options.items())))


def _require_node(config: RingConfig, name: str) -> RingNode:
    node = config.named(name)
    if node is None:
        known = [str(other.name) for other in config.nodes]
        raise Failed(*unknown("node", name, known, f"Nodes: {', '.join(known)}."))
    return node


def _with_node(config: RingConfig, node: RingNode) -> RingConfig:
    nodes = tuple(node if other.id == node.id else other for other in config.nodes)
    return replace(config, nodes=nodes)


def _require_valid_name(config: RingConfig, name: str) -> None:
    if not _NAME.fullmatch(name):
        text = "Use up to 63 letters, digits, dots, dashes and underscores."
        raise Failed(f"{name!r} is not a valid node name", text)
    if config.named(name) is not None:
        raise Failed(f"node {name} already exists")


def _require_link(config: RingConfig, link: int) -> None:
    count = len(config.nodes[0].addresses)
    if not 0 <= link < count:
        raise Failed(*unknown("link", str(link), hint=f"Valid link numbers are 0 to {count - 1}."))


def _require_address_of_all(config: RingConfig, addresses: dict[str, Address]) -> None:
    for name in addresses:
        _require_node(config, name)
    missing = [str(node.name) for node in config.nodes if node.name not in addresses]
    if missing:
        raise Failed(f"a link needs an address for every node; missing: {', '.join(missing)}")


def _require_unused_addresses(config: RingConfig, addresses: tuple[Address, ...]) -> None:
    taken = {address: node.name for node in config.nodes for address in node.addresses}
    seen: set[Address] = set()
    for address in addresses:
        if address in taken:
            raise Failed(f"{address.host} port {address.port} is already used by {taken[address]}")
        if address in seen:
            raise Failed(f"{address.host} port {address.port} is listed twice")
        seen.add(address)
