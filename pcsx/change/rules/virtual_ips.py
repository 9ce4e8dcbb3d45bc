"""Refuse virtual IPs that collide with the address of a node, a fence device or the witness.

If a virtual IP equals a node's own address, its agent reports it as running on that node. Stopping
it then removes the address, so the node is cut off and fenced. A virtual IP with the address of a
BMC or the witness would intercept their traffic.
"""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from ipaddress import ip_network
from itertools import product
from typing import Final

from pcsx.change.facts import PendingChange, ReviewFacts
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import every_parameter, groups, kind_of, resource_ids
from pcsx.cib.resources.virtual_ips import (
    VirtualIp,
    address_conflict,
    configured_owners,
    owners_by_address,
    remote_owners,
    virtual_ips,
)
from pcsx.errors import Finding, NotAuthorised, PcsxError, Severity
lazy from pcsx.common.status_model import DaemonNode
lazy from pcsx.readiness.machine.facts import InterfaceAddress

KEEPALIVED_GUIDE: Final = 'See "Migrate from keepalived" in the manual (docs/migrate/keepalived.md)'
_ROUTE_NODES_MAX: Final = 3
"""How many nodes are asked for their gateways, which they usually share."""


def check_configured_addresses(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each new conflict with a fence device or a remote node."""
    if not change.alters_resources or not (vips := virtual_ips(change.new)):
        return
    owners = configured_owners(change.new)
    if conflicts := [vip for vip in vips if vip.address in owners]:
        known = {v.address for v in virtual_ips(change.base)} & {*configured_owners(change.base)}
        yield from (
            address_conflict(v, owners[v.address]) for v in conflicts if v.address not in known
        )


def check_node_addresses(change: PendingChange) -> Iterator[Finding]:
    """Yield the new conflicts with the nodes' addresses, and the nodes that would be cut off."""
    if not change.alters_resources:
        return
    old = change.base
    new = change.new
    before = virtual_ips(old)
    after = virtual_ips(new)
    known = {vip.address for vip in before}
    kept = set(after)
    added = [vip for vip in after if vip.address not in known]
    stopped = [vip for vip in before if _is_stopped_by(vip, old, new, is_kept=vip in kept)]
    if added or stopped:
        nodes = change.facts.status()["nodes"]
        owners = configured_owners(new)
        yield from _check_stopped(change, stopped, nodes)
        yield from _check_handovers(old, new, [vip for vip in before if vip not in kept], after)
        if unclaimed := [vip for vip in added if vip.address not in owners]:
            yield from _check_added(change, unclaimed, nodes)


def _check_handovers(
    old: Cib, new: Cib, given_up: list[VirtualIp], vips: list[VirtualIp]
) -> Iterator[Finding]:
    """Yield an error for each of *vips* that takes an address from a resource that remains.

    Nothing orders the two, so the stop of the former owner could remove the address again. A group
    stops all members first, and so does a change that deletes the former owner.
    """
    together = [set(members) for members in groups(new).values()]
    for former, vip in product(given_up, vips):
        pair = {former.resource, vip.resource}
        is_ordered = not kind_of(new, former.resource) or any(pair <= ids for ids in together)
        is_idle = former.resource in _disabled(old) or vip.resource in _disabled(new)
        if former.address == vip.address and not (is_ordered or is_idle):
            text = f"{vip.resource} could start before {former.resource} releases {vip.address}"
            hint = f"First, run: pcsx resource disable {former.resource} --wait"
            yield Finding.error(
                "address-in-use", vip.resource, text, hint=hint, force="address-in-use"
            )


def _check_added(
    change: PendingChange, vips: list[VirtualIp], nodes: list[DaemonNode]
) -> Iterator[Finding]:
    """Yield a finding for each new VIP whose address already belongs to a node or the witness."""
    old = change.base
    facts = change.facts
    witness = _without_ports(facts.witness_addresses())
    owners = _link_owners(nodes) | owners_by_address([("the witness", witness)])
    yield from (address_conflict(vip, owners[vip.address]) for vip in vips if vip.address in owners)

    # A node is expected to have the address of an imported resource, or of a deleted one that is
    # still stopping.
    orphans = {element.get("id") for element in old.tree.iter("lrm_resource")}
    orphans -= set(resource_ids(old))
    vips = [vip for vip in vips if vip.address not in owners and vip.resource not in orphans]
    if not vips:
        return

    online = [node["name"] for node in nodes if node["online"]]
    if change.is_import:
        yield from _check_keepalived(facts, vips, online, ())
        return

    addresses, unanswered = _ask_interfaces(change.facts, nodes, vips[0])
    yield from _check_keepalived(facts, vips, online, addresses)
    yield from unanswered

    for vip, (node, assigned) in product(vips, addresses):
        if vip.address == str(assigned.ip) and assigned.is_floating:
            text = (
                f"{node} already has {vip.address} on {assigned.interface}; the cluster will "
                f"remove it when {vip.resource} stops"
            )
            yield Finding.warning("address-in-use", vip.resource, text)
        elif vip.address == str(assigned.ip):
            yield address_conflict(vip, f"node {node} ({assigned.interface})")

    yield from _check_network(facts, vips, addresses)


def _check_keepalived(
    facts: ReviewFacts,
    vips: list[VirtualIp],
    nodes: list[str],
    assigned: Iterable[tuple[str, InterfaceAddress]],
) -> Iterator[Finding]:
    """Yield a warning for each of *vips* that a keepalived on one of the *nodes* manages too.

    *assigned* are the addresses that the nodes have now. They reveal a virtual IP that keepalived's
    configuration does not spell out, because it uses a variable or was edited.
    """
    answers = facts.ask_nodes(nodes, lambda node: node.keepalived_addresses())
    # A node that does not respond is reported by the check of its interfaces.
    running = {node: answer for node, answer in answers.items() if isinstance(answer, set)}
    held = {(node, str(address.ip)) for node, address in assigned if address.is_floating}
    for vip in vips:
        owners = [
            node
            for node, addresses in running.items()
            if vip.address in addresses or (node, vip.address) in held
        ]
        if owners:
            text = (
                f"keepalived is running with {vip.address} on {', '.join(owners)}, so two nodes "
                f"can have that address until keepalived is stopped on all nodes. "
                f"{KEEPALIVED_GUIDE}"
            )
            yield Finding.warning("keepalived-running", vip.resource, text)


def _check_network(
    facts: ReviewFacts, vips: list[VirtualIp], addresses: list[tuple[str, InterfaceAddress]]
) -> Iterator[Finding]:
    """Yield an error for each of *vips* that is a broadcast address, or that of a gateway."""
    owners = {
        str(network.broadcast_address): f"broadcasts in {network}"
        for _, assigned in addresses
        if assigned.ip.version == 4 and assigned.prefix < 31
        for network in [ip_network((assigned.ip, assigned.prefix), strict=False)]
    }
    asked = sorted({name for name, _ in addresses})[:_ROUTE_NODES_MAX]
    answers = facts.ask_nodes(asked, lambda node: node.gateways())
    for node, answer in answers.items():
        if not isinstance(answer, PcsxError):
            owners |= dict.fromkeys(answer, f"a gateway of {node}")
            continue
        text = f"cannot check the gateways of {node} ({answer})"
        if all(isinstance(other, PcsxError) for other in answers.values()):
            yield Finding.error("not-checked", node, text, force="not-checked")
        else:
            yield Finding.warning("not-checked", node, text)
    yield from (address_conflict(vip, owners[vip.address]) for vip in vips if vip.address in owners)


def _check_stopped(
    change: PendingChange, vips: list[VirtualIp], nodes: list[DaemonNode]
) -> Iterator[Finding]:
    """Yield an error for each of *vips* whose stop would remove a node's own address."""
    old = change.base
    new = change.new
    owners = _link_owners(nodes) | remote_owners(old)
    yield from (
        _address_removed_error(vip, owners[vip.address]) for vip in vips if vip.address in owners
    )

    # Without `nic`, the agent adds an address only to an interface that is already in the same
    # network. So an address that is alone in its network must be the node's own.
    accounted_for = {*owners, *(vip.address for vip in virtual_ips(new))}
    vips = [
        vip
        for vip in vips
        if vip.address not in accounted_for
        and "nic" not in every_parameter(old, vip.resource)
        and kind_of(old, vip.resource) == "primitive"
    ]
    if not vips:
        return

    addresses, unanswered = _ask_interfaces(change.facts, nodes, vips[0])
    yield from (finding for finding in unanswered if finding.severity is Severity.ERROR)

    for vip, (node, assigned) in product(vips, addresses):
        if vip.address == str(assigned.ip) and not assigned.is_floating:
            # Secondary addresses are other virtual IPs, which may vanish with this one.
            networks = (
                ip_network((other.ip, other.prefix), strict=False)
                for name, other in addresses
                if name == node and other != assigned and not other.is_floating
            )
            if not any(assigned.ip in network for network in networks):
                yield _address_removed_error(vip, f"node {node} ({assigned.interface})")


def _link_owners(nodes: list[DaemonNode]) -> dict[str, str]:
    return owners_by_address(
        (f"node {node['name']}", _without_ports(node["addresses"])) for node in nodes
    )


def _ask_interfaces(
    facts: ReviewFacts, nodes: list[DaemonNode], vip: VirtualIp
) -> tuple[list[tuple[str, InterfaceAddress]], list[Finding]]:
    """Return the online nodes' addresses, and a finding for each node that could not be queried."""
    names = [node["name"] for node in nodes if node["online"]]
    addresses = []
    unanswered = []
    for name, interfaces in facts.ask_nodes(names, lambda node: node.interfaces()).items():
        if isinstance(interfaces, PcsxError):
            text = f"cannot check whether {name} has the address {vip.address} ({interfaces})"
            # Reading a node's interfaces needs full rights, which changing a resource does not.
            if isinstance(interfaces, NotAuthorised):
                unanswered.append(Finding.warning("not-checked", name, text))
            else:
                unanswered.append(Finding.error("not-checked", name, text, force="not-checked"))
            continue
        interfaces.pop("lo", None)  # direct routing keeps the virtual IP there on every node
        addresses += [(name, assigned) for group in interfaces.values() for assigned in group]
    return addresses, unanswered


def _address_removed_error(vip: VirtualIp, owner: str) -> Finding:
    text = (
        f"stopping {vip.resource} will remove {vip.address} from {owner}, which needs that address"
    )
    hint = (
        f"To delete {vip.resource} without stopping it:\n"
        "    pcsx property set stop-orphan-resources=false\n"
        f"    pcsx resource delete {vip.resource} --force\n"
        f"    pcsx resource refresh {vip.resource} --wait\n"
        "    pcsx property unset stop-orphan-resources"
    )
    return Finding.error("address-removed", vip.resource, text, hint=hint, force="address-removed")


def _is_stopped_by(vip: VirtualIp, old: Cib, new: Cib, *, is_kept: bool) -> bool:
    """Return whether the change deletes, renames, reconfigures or disables *vip*'s resource."""
    id = vip.resource
    if not is_kept or every_parameter(old, id) != every_parameter(new, id):
        return True
    return id in _disabled(new) and id not in _disabled(old)


@lru_cache(maxsize=2)
def _disabled(cib: Cib) -> frozenset[str]:
    """Return the resources that have `target-role=Stopped`, or are inside one that has."""
    path = "configuration/resources//meta_attributes/nvpair[@name='target-role']"
    return frozenset(
        element.get("id", "")
        for pair in cib.tree.iterfind(path)
        if pair.get("value", "").lower() == "stopped"
        for owner in list(pair.iterancestors())[1:2]
        for element in owner.iter("primitive", "bundle")
    )


def _without_ports(addresses: Iterable[str]) -> list[str]:
    """Strip the ports from the daemon's `HOST:PORT` strings, which have no IPv6 brackets."""
    return [address.rpartition(":")[0] for address in addresses]
