"""The base of all recipes with an address, and the recipe `virtual-ip`."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_address, ip_network
from typing import Final

from pcsx.errors import PcsxError
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.virtual_ip.build import GUIDE, AddressSpec, VirtualIpSpec, is_moved
from pcsx.services.virtual_ip.via import list_providers
from pcsx.shell.services.recipes.recipe import Recipe, Site


class AddressRecipe[AddressSpecT: AddressSpec](Recipe[AddressSpecT]):
    """A subclass calls `needs` last, because its own errors matter more."""

    check_path = "runs"
    """What a load balancer asks the nodes."""

    def resolve(self, spec: AddressSpecT, site: Site) -> AddressSpecT:
        return resolve_addresses(spec, site)

    def needs(self, spec: AddressSpecT, node: MachineFacts, site: Site) -> Iterator[Unmet]:
        return check_addresses_on(node, spec)

    def advise(self, spec: AddressSpecT) -> Iterator[str]:
        if not (spec.ip or is_moved(spec.via)):
            yield (
                "There is no virtual IP. Clients can list the nodes, or a load balancer can poll "
                f"http://NODE:9665/{self.check_path}/{spec.id}. {GUIDE}"
            )


def resolve_addresses[AddressSpecT: AddressSpec](
    spec: AddressSpecT, site: Site, apart: Sequence[str] = ()
) -> AddressSpecT:
    """Choose `via` and the interfaces. *apart* are the service's addresses on other nodes."""
    configured = site.configured
    if spec.ip and not spec.via:
        spec = replace(spec, via=_choose_via(spec, site))
    if not is_moved(spec.via):
        return spec

    ips = [address.ip for address in spec.addresses]
    if site.read_cib and (provider := list_providers().get(spec.via)):
        own = tuple(f"{spec.id.removesuffix('-read')}{name}" for name in ("-route", "-read-route"))
        routes = configured.with_type(provider.agent.rpartition(":")[2])
        others = [configured.params(id).get("ip", "") for id in routes if not id.startswith(own)]
        provider.check(ips, [*apart, *others], configured)

    # An existing address keeps its interface, because a change would restart it.
    new = [
        address.ip
        for address in spec.addresses
        if configured.params(address.id).get("ip") != address.ip
    ]
    routed = {ip for ip in new if not _is_in_a_subnet(ip, site.nodes)}
    return replace(spec, on_loopback=spec.on_loopback | routed)


def _choose_via(spec: AddressSpec, site: Site) -> str:
    """Return the provider that moves the addresses by default, if any."""
    route_agent = site.configured.agent(spec.route_id(0))

    # An address that ARP has moved so far stays as it is.
    is_new = bool(route_agent) or not site.configured.has(spec.ip_id(0))
    for provider in list_providers().values():
        if route_agent == provider.agent or (is_new and provider.is_default(site.configured)):
            return provider.name
    return ""


def _is_in_a_subnet(ip: str, nodes: Sequence[MachineFacts]) -> bool:
    """Return whether one of the *nodes* has another address in the same subnet as *ip*."""
    try:
        address = ip_address(ip)
    except ValueError:
        return True  # the nodes' checks report it

    for node in nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            for own in (own for addresses in node.interfaces().values() for own in addresses):
                if own.ip != address and address in ip_network((own.ip, own.prefix), strict=False):
                    return True
    return False


def check_addresses_on(node: MachineFacts, spec: AddressSpec) -> Iterator[Unmet]:
    for address in spec.addresses:
        yield from needs.address(node, address.ip, spec.nic_of(address))
        if spec.udp_port_of(address):
            yield from needs.program(node, "nft", needs.install(node, "nftables"))


class _VirtualIpRecipe(AddressRecipe[VirtualIpSpec]):
    def advise(self, spec: VirtualIpSpec) -> Iterator[str]:
        yield f"To see which node currently holds {spec.first_ip}, run pcsx status."


RECIPE: Final = _VirtualIpRecipe(VirtualIpSpec, "A floating virtual IP")
