"""The address parts of recipes: how clients find a service, and its ties to a database's primary.

The resource `ID-ip` adds an address to the node. Unless ARP moves it, the resource `ID-route`
points it at that node. Nothing depends on a route, so a change of it restarts nothing, and a slow
API delays no start. Further addresses have numbered resources.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final

from pcsx.catalog.model import parse_key
from pcsx.catalog.tables import ADDRESS_MOVERS
from pcsx.cib.document import Cib
from pcsx.cib.edit.delete import delete
from pcsx.cib.edit.read import agents_everywhere, every_parameter
from pcsx.cib.edit.tree import by_id
from pcsx.errors import PcsxError
from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.shell.services.recipes.part import AddressPart, Gathered
from pcsx.shell.services.recipes.template import ANY_TEXT, Values, invalid_value, substitute
from pcsx.shell.services.virtual_ip.parts_choice import (
    AGENT,
    ARP,
    GUIDE,
    LOOPBACK,
    MONITOR,
    MOVING_AGENT,
    NONE,
    STOCK_AGENT,
    PlannedAddress,
    check_via,
    format_params,
    format_routes,
    is_in_a_subnet,
    is_moved,
    list_providers,
    numbered,
    parse_addresses,
)

ADDRESS_VALUES: Final = """prefix=: the prefix length of the network, such as 24
    nic=: the interface for the virtual IP
    via=: what moves it: arp (default), none, hetzner, /path/to/command or ocf:PROVIDER:TYPE
    via_token=: a secret that the command gets in PCSX_TOKEN"""
"""The values that follow `ip` in every recipe with an address."""

WITH_PRIMARY: Final = "colocation ${address}-with-primary inf: $address ${id}:Promoted"
AFTER_PROMOTION: Final = (
    "order ${address}-after-promote Mandatory: ${id}:promote ${address}:start symmetrical=false"
)
UNTIL_DEMOTION: Final = (
    "order ${address}-till-demote Optional: ${id}:demote ${address}:stop symmetrical=false"
)
"""Keeps the virtual IP until the demotion, or clients never learn that their connections closed."""
WITH_FIRST: Final = "colocation ${address}-with-first inf: $address $first_address"
"""Keeps the resources together if nothing else does."""

_SECRET_TEXT: Final = dict.fromkeys(("via", "via_token"), ANY_TEXT)


class VirtualAddress(AddressPart):
    """The values `ip` and `via`. It may be in a `GroupPart`, or else have `ties`.

    New virtual IPs get *agent*. *hint* accompanies its errors. With *needs_ip*, `via` cannot
    replace a required `ip`.
    """

    patterns: Mapping[str, str] = _SECRET_TEXT
    is_declarative = False
    """Whether an update removes what the user has omitted."""
    meta = ""
    """The meta attributes of each virtual IP."""
    ties: tuple[str, ...] = ()
    route_ties: tuple[str, ...] = ()
    """The constraints of each virtual IP, and of each route. `$address` is its id."""
    check_path = "runs"
    """What a load balancer asks the nodes."""

    prefix = "${id}-"
    """What the ids of its resources begin with."""
    ip_name = "ip"
    via_name = "via"
    """The names of its values."""

    def __init__(self, agent: str = AGENT, hint: str = "", *, needs_ip: bool = False) -> None:
        self._needs_ip = needs_ip
        self._agent = agent
        self._hint = hint
        self.members = (f"{self.prefix}ip",)
        primitive = (
            f"primitive {self.members[0]} {agent} params ip=$ip \\\n"
            "?prefix  cidr_netmask=$prefix \\\n"
            "?nic  nic=$nic \\\n"
            f"  {MONITOR}"
        )
        ties = (re.sub(r"\$\{?address\}?", self.members[0], tie) for tie in self.ties)
        self.text = "\n".join((primitive, *(tie for tie in ties if "first_address" not in tie)))

    def replaces(self, name: str, given: Values) -> bool:
        return name == self.ip_name and bool(given.get(self.via_name)) and not self._needs_ip

    def split_values(self, values: Values) -> Values:
        # The other parts know only one address.
        text = values.get(self.ip_name, "")
        addresses = parse_addresses(self.ip_name, text, "")
        return {self.ip_name: addresses[0].ip if addresses else "", f"{self.ip_name}_list": text}

    def gather(self, values: Values, cib: Cib | None, nodes: Sequence[MachineFacts]) -> Gathered:
        agents = {} if cib is None else dict(agents_everywhere(cib))
        via = self._choose_via(values, cib, agents)
        variables = {self.via_name: via}

        addresses = self._list_addresses(values)
        check_via({**values, **variables}, self.via_name, has_ip=bool(addresses))
        if is_moved(via):
            ips = [address.ip for address in addresses]
            routes = format_routes(self._route_id(values, 0), via, ips, values, cib)
            variables[f"{self.via_name}_text"] = "\n".join(routes)

        created = [] if cib is None else self._list_created(values, cib)
        variables[f"{self.ip_name}_created"] = " ".join(created)
        for id in self._list_route_ids({**values, **variables}):
            if id in agents and id not in created:
                text = f"the recipe needs the id {id}, but another resource has it"
                raise invalid_value("id", text, f"pcsx configure rename {id} NEW-ID")

        for index, address in enumerate(addresses):
            id = self._ip_id(values, index)
            stored = every_parameter(cib, id) if cib is not None and id in agents else {}
            # A change of the agent would restart the virtual IP, and the services that follow it.
            if agents.get(id) in (AGENT, STOCK_AGENT):
                variables[f"agent of {id}"] = agents[id]
            if is_moved(via) and _belongs_on_loopback(address.ip, stored, nodes):
                variables[f"nic of {id}"] = LOOPBACK
            if stored and "udp_port" not in stored:
                variables[f"udp_port of {id}"] = ""  # a new parameter would restart it too
        return variables, []

    def _choose_via(self, values: Values, cib: Cib | None, agents: Mapping[str, str]) -> str:
        """Return the value of `via`, or the default that suits the configuration *cib*."""
        via = values.get(self.via_name, "")
        if via or cib is None or not values.get(self.ip_name):
            return via

        providers = list_providers().values()
        route = self._route_id(values, 0)
        if agents.get(route) == MOVING_AGENT and not self.is_declarative:
            return every_parameter(cib, route).get("via", "")

        for provider in providers:
            # An address that ARP has moved so far stays as it is.
            is_new = route in agents or self._ip_id(values, 0) not in agents
            if agents.get(route) == provider.agent or (is_new and provider.is_default(cib)):
                return provider.name
        return ""

    def derive(self, values: Values) -> Values:
        if self.is_declarative and not values["ip"] and (values["prefix"] or values["nic"]):
            raise invalid_value("ip", "prefix= and nic= need ip=", self._hint)

        token = values.get("via_token", "")
        if not token.isprintable():
            raise invalid_value("via_token", "via_token has a newline or a control character")
        if token and not any(is_moved(values.get(name, "")) for name in ("via", "read_via")):
            raise invalid_value("via_token", "via_token= needs a command in via=", GUIDE)

        return {
            "address_ids": " ".join(self._list_ip_ids(values)),
            "check_host": values["host"] or "127.0.0.1",
            "client_ip": values["ip"] or "ADDRESS",
            "client_host": values["host"] or "ADDRESS",
        }

    def lines(self, values: Values) -> Iterator[str]:
        ip_ids = self._list_ip_ids(values)
        for id, address in zip(ip_ids, self._list_addresses(values), strict=True):
            agent = values.get(f"agent of {id}", self._agent)
            parameters = {"ip": address.ip, "cidr_netmask": address.prefix}
            parameters["udp_port"] = self._choose_udp_port(values, id)
            params = format_params(parameters | {"nic": self._choose_nic(values, id)})
            yield " ".join(filter(None, (f"primitive {id} {agent}", params, self.meta, MONITOR)))
        yield from values.get(f"{self.via_name}_text", "").splitlines()

        route_ids = self._list_route_ids(values)
        ids = [*ip_ids, *route_ids]
        for id in ids:
            variables = {**values, "address": id, "first_address": ids[0]}
            for tie in self.route_ties if id in route_ids else self.list_ties(values):
                if tie != WITH_FIRST or id != ids[0]:
                    yield substitute(tie, variables)

    def list_ties(self, values: Values) -> Sequence[str]:
        """Return the constraints of each virtual IP."""
        return self.ties

    def arrange(self, members: Sequence[str], values: Values) -> list[str]:
        ip_ids = self._list_ip_ids(values)
        route_ids = self._list_route_ids(values)
        own = {*ip_ids, *route_ids, *values.get(f"{self.ip_name}_created", "").split()}

        arranged: list[str] = []
        for member in members:
            if member == self._ip_id(values, 0):
                arranged += ip_ids
            elif member not in own:
                arranged.append(member)
        return arranged + route_ids

    def prune(self, values: Values, cib: Cib) -> Cib:
        if not (self.is_declarative or values[self.ip_name] or values.get(self.via_name)):
            return cib

        wanted = {*self._list_ip_ids(values), *self._list_route_ids(values)}
        for id in self._list_created(values, cib):
            if id not in wanted:
                cib = delete(cib, id).cib
        return cib

    def _list_created(self, values: Values, cib: Cib) -> list[str]:
        """Return the resources of an earlier run. An administrator's may have the same names."""
        service = by_id(cib.tree, values["id"])
        if service is None:
            return []

        prefix = re.escape(substitute(self.prefix, values))
        members = {member.get("id") for member in service}
        created = []
        for id, agent in agents_everywhere(cib):
            if service.tag == "group" and id not in members:
                continue

            is_ip = id == self._ip_id(values, 0) or re.fullmatch(rf"{prefix}ip-no\d+", id)
            is_route = re.fullmatch(rf"{prefix}route(-no\d+)?", id)
            if is_ip or (is_route and parse_key(agent) in ADDRESS_MOVERS):
                created.append(id)
        return created

    def owned_settings(self, values: Values) -> Mapping[str, Sequence[str]]:
        route_settings = [] if values.get(self.ip_name) else ["ip"]
        if values.get(self.via_name) in list_providers():
            route_settings += ["via", "token"]

        ip_settings = []
        if self.is_declarative:
            route_settings.append("token")
            ip_settings += ["cidr_netmask", "nic", "udp_port"]
        elif values.get(self.via_name) == ARP:
            ip_settings.append("nic")  # the loopback of a routed address sends no ARP

        settings = dict.fromkeys(self._list_route_ids(values), route_settings)
        return settings | dict.fromkeys(self._list_ip_ids(values), ip_settings)

    def needs(self, values: Values, node: MachineFacts) -> Iterable[Unmet]:
        for index, address in enumerate(self._list_addresses(values)):
            id = self._ip_id(values, index)
            yield from needs.address(node, address.ip, self._choose_nic(values, id))
            if self._choose_udp_port(values, id):
                yield from needs.program(node, "nft", needs.install(node, "nftables"))

    def advise(self, values: Values) -> str:
        # An application often has no clients at all.
        via = values.get("via", "")
        if values["ip"] or is_moved(via) or (self.is_declarative and via != NONE):
            return ""
        return (
            "There is no virtual IP. Clients can list the nodes, or a load balancer can poll "
            f"http://NODE:9665/{self.check_path}/{values['id']}. {GUIDE}"
        )

    def _list_addresses(self, values: Values) -> list[PlannedAddress]:
        text = values.get(f"{self.ip_name}_list") or values.get(self.ip_name, "")
        return parse_addresses(self.ip_name, text, values.get("prefix", ""))

    def _choose_nic(self, values: Values, id: str) -> str:
        return values.get("nic") or values.get(f"nic of {id}", "")

    def _choose_udp_port(self, values: Values, id: str) -> str:
        """Return the port whose replies the virtual IP *id* rewrites. An engine does so itself."""
        match = re.fullmatch("([0-9]+)/udp", values.get("port", "").lower())
        if match is None or values.get("compose") or self._agent != AGENT:
            return ""
        return values.get(f"udp_port of {id}", match[1])

    def _ip_id(self, values: Values, index: int) -> str:
        return numbered(substitute(f"{self.prefix}ip", values), index)

    def _route_id(self, values: Values, index: int) -> str:
        return numbered(substitute(f"{self.prefix}route", values), index)

    def _list_ip_ids(self, values: Values) -> list[str]:
        return [self._ip_id(values, index) for index in range(len(self._list_addresses(values)))]

    def _list_route_ids(self, values: Values) -> list[str]:
        count = len(values.get(f"{self.via_name}_text", "").splitlines())
        return [self._route_id(values, index) for index in range(count)]


def _belongs_on_loopback(ip: str, stored: Values, nodes: Sequence[MachineFacts]) -> bool:
    """Return whether a routed address has no better interface. *stored* are its parameters."""
    if stored.get("ip") == ip:  # a change would restart it
        return stored.get("nic") == LOOPBACK

    for node in nodes:
        with suppress(PcsxError):  # the survey reports a node that does not respond
            if is_in_a_subnet(ip, [node]):
                return False
    return True


class OptionalAddress(VirtualAddress):
    """An address that the user may omit, and remove again."""

    is_declarative = True

    def __init__(self, hint: str = "") -> None:
        super().__init__(hint=hint)


class PrimaryAddress(VirtualAddress):
    """The address of a database's primary."""

    ties: tuple[str, ...] = (WITH_PRIMARY, AFTER_PROMOTION, UNTIL_DEMOTION)
    route_ties = (WITH_PRIMARY, AFTER_PROMOTION)
    check_path = "promoted"
