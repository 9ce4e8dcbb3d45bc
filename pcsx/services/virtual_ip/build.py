"""The keys `ip` and `via` of every service with an address, and the recipe `virtual-ip`.

The resource `ID-ip` adds an address to the node. Unless ARP moves it, the resource `ID-route`
points it at that node. Nothing depends on a route, so a change of it restarts nothing, and a slow
API delays no start. Further addresses have numbered resources.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from ipaddress import ip_address
from itertools import count, takewhile
from typing import ClassVar, Final, NamedTuple, Self

from pcsx.apps import elements
from pcsx.apps.configured import ResourceIndex
from pcsx.apps.keys import ANY_TEXT, Values, invalid_value, key
from pcsx.apps.spec import ServiceSpec
from pcsx.cib.editable import Element
from pcsx.services.virtual_ip.config import parse_via
from pcsx.services.virtual_ip.via import list_providers

AGENT: Final = "ocf:pcsx:virtual-ip"
STOCK_AGENT: Final = "ocf:heartbeat:IPaddr2"
MOVING_AGENT: Final = "ocf:pcsx:move-address"
ARP: Final = "arp"
NONE: Final = "none"
LOOPBACK: Final = "lo"
GUIDE: Final = "See 'Rented machines' in the manual."


class PlannedAddress(NamedTuple):
    """The virtual IP of the resource *id*. *prefix* is empty for the agent's default."""

    id: str
    ip: str
    prefix: str


def is_moved(via: object) -> bool:
    """Return whether *via* needs a resource that moves the address."""
    return via not in ("", ARP, NONE)


def is_command(via: object) -> bool:
    """Return whether *via* is the user's own command or agent."""
    return is_moved(via) and via not in list_providers()


def check_via(name: str, via: str, *, has_ip: bool) -> None:
    """Refuse the value *via* of the key *name* unless it is a way to move an address."""
    if via == NONE and has_ip:
        raise invalid_value(name, f"{name}=none is for a service without a virtual IP", GUIDE)
    if via in (ARP, *list_providers()) and not has_ip:
        raise invalid_value(name, f"{name}={via} needs an IP address to move", GUIDE)

    if is_command(via):
        try:
            parse_via(via)
        except ValueError as error:
            choices = (ARP, NONE, *list_providers(), "/path/to/command", "ocf:PROVIDER:TYPE")
            hint = f"The choices are {', '.join(choices)}. {GUIDE}"
            raise invalid_value(name, str(error), hint) from None


def check_addresses(name: str, entries: Sequence[str]) -> None:
    """Refuse the key *name* unless its *entries* are different, and each `IP` or `IP/PREFIX`."""
    seen = set()
    for entry in entries:
        ip, slash, prefix = entry.partition("/")
        if not ip or (slash and not prefix):
            raise invalid_value(name, f"{entry} is not an IP address")
        if _normalize(ip) in seen:
            raise invalid_value(name, f"{name} lists {ip} more than once")
        seen.add(_normalize(ip))


def _normalize(ip: str) -> str:
    try:
        return str(ip_address(ip))
    except ValueError:
        return ip  # the nodes' checks report it


def _number(id: str, index: int) -> str:
    """Return the id for the address with this *index*: `web-ip`, `web-ip-no2` and so on."""
    return f"{id}-no{index + 1}" if index else id


@dataclass(frozen=True, kw_only=True)
class AddressSpec(ServiceSpec):
    """A service that clients find by its virtual IPs, or as `via` says."""

    ip_agent: ClassVar[str] = AGENT
    """The agent of new virtual IPs."""
    needs_ip: ClassVar[bool] = False
    """Whether `via` cannot replace a required `ip`."""

    ip: tuple[str, ...] = key("the virtual IPs, separated by commas")
    prefix: int | str = key("the prefix length of the network, such as 24", "")
    nic: str = key("the interface for the virtual IP", "")
    via: str = key(
        "what moves it: arp (default), none, hetzner, /path/to/command or ocf:PROVIDER:TYPE",
        "",
        pattern=ANY_TEXT,
    )
    via_token: str = key("a secret that the command gets in PCSX_TOKEN", "", pattern=ANY_TEXT)

    ip_agents: Mapping[str, str] = field(default_factory=dict)
    """The agents of the virtual IPs that exist, by id."""
    on_loopback: frozenset[str] = frozenset()
    """The routed addresses that have no better interface."""

    @classmethod
    def can_omit(cls, name: str, values: Values) -> bool:
        return name == "ip" and bool(values.get("via")) and not cls.needs_ip

    @property
    def addresses(self) -> list[PlannedAddress]:
        """The virtual IPs. The key `prefix` applies to those of the first one's family."""
        addresses = []
        for index, entry in enumerate(self.ip):
            ip, _, prefix = entry.partition("/")
            if not prefix and (":" in ip) == (":" in self.ip[0]):
                prefix = str(self.prefix)
            addresses.append(PlannedAddress(self.ip_id(index), ip, prefix))
        return addresses

    @property
    def first_ip(self) -> str:
        """The address that health checks and servers use; empty if there is none."""
        return self.addresses[0].ip if self.ip else ""

    @property
    def host(self) -> str:
        """That address as it is written in a URL."""
        return f"[{self.first_ip}]" if ":" in self.first_ip else self.first_ip

    @property
    def check_host(self) -> str:
        return self.host or "127.0.0.1"

    @property
    def uses_token(self) -> bool:
        return is_command(self.via)

    def ip_id(self, index: int) -> str:
        return _number(f"{self.id}-ip", index)

    def route_id(self, index: int) -> str:
        return _number(f"{self.id}-route", index)

    def nic_of(self, address: PlannedAddress) -> str:
        return self.nic or (LOOPBACK if address.ip in self.on_loopback else "")

    def udp_port_of(self, address: PlannedAddress) -> str:
        """Return the port whose replies the virtual IP rewrites, if any."""
        return ""

    def check(self) -> None:
        super().check()
        check_addresses("ip", self.ip)
        check_via("via", self.via, has_ip=bool(self.ip))

        if not self.via_token.isprintable():
            raise invalid_value("via_token", "via_token has a newline or a control character")
        if self.via_token and not self.uses_token:
            raise invalid_value("via_token", "via_token= needs a command in via=", GUIDE)

    def recall(self, configured: ResourceIndex) -> Self:
        # Another agent or interface would restart the virtual IP, and the services that follow it.
        agents = {
            address.id: configured.agent(address.id)
            for address in self.addresses
            if configured.agent(address.id) in (AGENT, STOCK_AGENT)
        }

        on_loopback = set()
        for address in self.addresses:
            params = configured.params(address.id)
            if is_moved(self.via) and (params.get("ip"), params.get("nic")) == (
                address.ip,
                LOOPBACK,
            ):
                on_loopback.add(address.ip)
        return replace(self, ip_agents=agents, on_loopback=frozenset(on_loopback))

    def build_ips(self, meta: elements.Settings | None = None) -> Iterator[Element]:
        for address in self.addresses:
            agent = self.ip_agents.get(address.id, self.ip_agent)
            params = {
                "ip": address.ip,
                "cidr_netmask": address.prefix,
                "udp_port": self.udp_port_of(address),
                "nic": self.nic_of(address),
            }
            operations = [elements.monitor(10, timeout=20)]
            yield elements.primitive(address.id, agent, params, meta=meta, operations=operations)

    def build_routes(self) -> Iterator[Element]:
        """Yield the resources that move the virtual IPs, or without any, a name."""
        if not is_moved(self.via):
            return

        provider = list_providers().get(self.via)
        for index, ip in enumerate([address.ip for address in self.addresses] or [""]):
            agent = provider.agent if provider else MOVING_AGENT
            params = (
                {"ip": ip} if provider else {"via": self.via, "ip": ip, "token": self.via_token}
            )
            operations = [elements.monitor(10, timeout=20)]
            yield elements.primitive(self.route_id(index), agent, params, operations=operations)

    def read_values(self, configured: ResourceIndex) -> dict[str, str]:
        return super().read_values(configured) | self.read_addresses(configured)

    def read_addresses(self, configured: ResourceIndex) -> dict[str, str]:
        """Return the address keys that the resources in *configured* have."""
        service = configured.find(self.id)

        # Outside of the service's group, a resource with one of its ids is an administrator's.
        def is_own(id: str) -> bool:
            is_group = service is not None and service.tag == "group"
            return configured.container(id) == self.id if is_group else configured.has(id)

        ips = [configured.params(id) for id in takewhile(is_own, map(self.ip_id, count()))]
        texts = {"ip": ",".join(params.get("ip", "") for params in ips), "via": ""}

        prefixes = {params.get("cidr_netmask", "") for params in ips}
        families = {":" in params.get("ip", "") for params in ips}
        if len(prefixes) == len(families) == 1:
            texts["prefix"] = prefixes.pop()
        else:
            entries = (f"{params.get('ip')}/{params.get('cidr_netmask', '')}" for params in ips)
            texts["ip"] = ",".join(entry.removesuffix("/") for entry in entries)

        route = self.route_id(0)
        agent = configured.agent(route) if is_own(route) else ""
        if agent == MOVING_AGENT:
            texts["via"] = configured.params(route).get("via", "")
            texts["via_token"] = configured.params(route).get("token", "")
        for provider in list_providers().values():
            if agent == provider.agent:
                texts["via"] = provider.name

        nic = ips[0].get("nic", "") if ips else ""
        texts["nic"] = "" if texts["via"] and nic == LOOPBACK else nic
        return texts

    @classmethod
    def update_values(cls, present: Values, given: Values) -> Values:
        outdated = list_outdated("ip", "via", present, given)
        kept = {name: value for name, value in present.items() if name not in outdated}
        values = dict(super().update_values(kept, given))

        if "via_token" not in given and not cls.from_stored(values).uses_token:
            values.pop("via_token", None)
        return values


def list_outdated(ip: str, via: str, present: Values, given: Values) -> list[str]:
    """Return those of the keys *ip* and *via* whose *present* value the *given* ones replace."""
    if given.get(via):
        return [ip, via]
    return [via] if given.get(ip) and present.get(via) == NONE else []


@dataclass(frozen=True, kw_only=True)
class VirtualIpSpec(AddressSpec):
    """Addresses that one node holds at a time. The first has the service's own id."""

    recipe = "virtual-ip"
    needs_ip = True

    @property
    def server_id(self) -> str:
        return self.id

    def ip_id(self, index: int) -> str:
        return super().ip_id(index) if index else self.id

    def build(self) -> Iterator[Element]:
        resources = [*self.build_ips(), *self.build_routes()]
        yield from resources
        for resource in resources[1:]:
            yield elements.colocation(f"{resource.id}-with-first", resource.id, self.id)
