"""Find a configuration's virtual IPs, and the node and device addresses they could clash with."""

import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv6Address, ip_address
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_PARAMETERS
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agents_everywhere, every_parameter, node_names
from pcsx.errors import Finding, Refused
from pcsx.values import count_of
lazy from pcsx.cib.nodes.remote import NodeKind, implied_nodes

_DEVICE_PARAMETERS: Final = ("ip", "ipaddr", "host", "hostname", "url", "address")
"""The parameters in which fence agents take the address of their device."""
_REPLICAS_MAX: Final = 200


class VirtualIp(NamedTuple):
    """A normalized *address* that *resource* adds to a node and removes again."""

    resource: str
    address: str


def require_no_virtual_ip(cib: Cib, owner: str, addresses: Iterable[str]) -> None:
    """Raise `Refused` if one of the *addresses* intended for *owner* is a virtual IP of *cib*."""
    owners = owners_by_address([(owner, addresses)])
    if conflicts := [vip for vip in virtual_ips(cib) if vip.address in owners]:
        raise Refused([replace(address_conflict(vip, owner), force="") for vip in conflicts])


def address_conflict(vip: VirtualIp, owner: str) -> Finding:
    """Return the error that *vip* has the address of *owner*."""
    text = f"{vip.address} cannot be both the virtual IP {vip.resource} and the address of {owner}"
    hint = "A virtual IP must be an address that is not used by any machine or device."
    return Finding.error("address-in-use", vip.resource, text, hint=hint, force="address-in-use")


def virtual_ips(cib: Cib) -> list[VirtualIp]:
    """Return the virtual IPs of all resources, including those that only a rule selects."""
    section = cib.tree.find("configuration/resources")
    if section is None:
        return []
    elements = {element.get("id"): element for element in section.iter("primitive")}
    vips = []
    for id, agent in agents_everywhere(cib):
        if name := ADDRESS_PARAMETERS.get(agent.rpartition(":")[2]):
            pairs = elements[id].iterfind(f"instance_attributes/nvpair[@name='{name}']")
            values = [every_parameter(cib, id).get(name, ""), *(p.get("value", "") for p in pairs)]
            vips += [VirtualIp(id, address) for text in values for address in readings_of(text)]
    for network in section.iterfind("bundle/network[@ip-range-start]"):
        bundle = next(network.iterancestors())
        replicas = next((child.get("replicas") for child in bundle if child.get("replicas")), "")
        count = min(count_of(replicas or "", 1), _REPLICAS_MAX)
        with suppress(ValueError):  # not an address, or the range overflows
            first = ip_address(next(iter(readings_of(network.get("ip-range-start", ""))), ""))
            vips += [VirtualIp(bundle.get("id", ""), str(first + n)) for n in range(count)]
    return list(dict.fromkeys(vips))


def configured_owners(cib: Cib) -> dict[str, str]:
    """Return the nodes and fence devices that *cib* names, by their addresses and names."""
    devices = (
        (f"the fence device {id}", [parameters.get(name, "") for name in _DEVICE_PARAMETERS])
        for id, agent in agents_everywhere(cib)
        if agent.startswith("stonith:") and (parameters := every_parameter(cib, id))
    )
    nodes = ((f"node {name}", [name]) for name in node_names(cib))
    return owners_by_address(devices) | owners_by_address(nodes) | remote_owners(cib)


def remote_owners(cib: Cib) -> dict[str, str]:
    """Return the remote and guest nodes of *cib*, by their addresses."""
    return owners_by_address(
        (f"the {node.kind.value} node {name}", [node.params.get("server") or name])
        for name, node in implied_nodes(cib).items()
        if node.kind is not NodeKind.BUNDLE
    )


def owners_by_address(owners: Iterable[tuple[str, Iterable[str]]]) -> dict[str, str]:
    """Map each normalized address to its owner. *owners* has (owner, addresses) pairs."""
    return {
        address: owner for owner, texts in owners for text in texts for address in readings_of(text)
    }


def readings_of(text: str) -> list[str]:
    """Return the normalized addresses or host names that *text* could mean.

    *text* may be a URL, or have a prefix length, a zone or brackets. Some programs read a number
    with a leading zero as decimal and others as octal, so both readings are returned.
    """
    host = re.sub(r"^\w+://([^/@]*@)?", "", text.strip().lower()).partition("/")[0]
    host = host.removeprefix("[").partition("]")[0].partition("%")[0]
    if host.count(":") == 1:
        host = host.partition(":")[0]
    if re.fullmatch(r"\d{1,9}(\.\d{1,9}){3}", host, re.ASCII):
        parts = host.split(".")
        octal = (int(part, 8) if re.fullmatch("0[0-7]+", part) else int(part) for part in parts)
        spellings = (".".join(str(int(part)) for part in parts), ".".join(map(str, octal)))
        return list(dict.fromkeys(spellings))
    try:
        address = IPv6Address(host)
    except ValueError:
        return [host.removesuffix(".")] if host else []
    return [str(address.ipv4_mapped or address)]
