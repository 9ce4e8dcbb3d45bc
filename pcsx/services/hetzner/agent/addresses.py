"""The two kinds of address that Hetzner Cloud can move: floating IPs, and private alias IPs."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Final

from pcsx.services.hetzner.agent.api import NOT_FOUND, ApiBusy, HetznerError
from pcsx.services.hetzner.agent.cache import AnswerCache
from pcsx.services.hetzner.agent.identity import get_own_server, is_in_range
from pcsx.services.hetzner.agent.project import (
    CloudNetwork,
    CloudServer,
    FloatingIp,
    HetznerProject,
    PrivateCard,
)
from pcsx.services.hetzner.config import ALIASES_MAX
from pcsx.services.virtual_ip.agent.route.mover import AddressLocation

CACHE_S: Final = 3500
"""How long an answer about the project is used, if it shows that the address can be moved."""
_RECHECK_S: Final = 5
"""The same if it does not. The administrator may just have fixed that."""
_ACTION_LIMIT_S: Final = 120
_PRIVATE_RANGES: Final = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16")
"""The only ranges that a network can have."""


def is_alias(address: str) -> bool:
    """Return whether *address* can only be an alias IP. Otherwise it can only be a floating IP."""
    return any(is_in_range(address, ip_range) for ip_range in _PRIVATE_RANGES)


class CloudAddress(ABC):
    """An *address* as the node with the server *own_id* sees it. Methods raise `HetznerError`."""

    def __init__(
        self,
        address: str,
        project: HetznerProject,
        cache: AnswerCache,
        own_id: int,
        server_ids: Mapping[str, int],
    ) -> None:
        self._address = address
        self._project = project
        self._cache = cache
        self._own_id = own_id
        self._nodes = {server_id: node for node, server_id in server_ids.items()}

    @abstractmethod
    def locate(self) -> AddressLocation:
        """Return where the address points, with one request."""

    @abstractmethod
    def move(self) -> None:
        """Make one attempt to move the address here, from the state that it has now."""

    def check(self, own: CloudServer) -> None:
        """Check that the address exists for the server *own*."""
        with suppress(_Unusable):
            return self._check(own, CACHE_S)
        return self._check(own, _RECHECK_S)

    @abstractmethod
    def _check(self, own: CloudServer, max_age_s: float) -> None:
        """Raise `_Unusable` unless answers of at most that age show that it can be moved."""


class _Unusable(HetznerError):
    """The project has no such address for this node."""


class FloatingAddress(CloudAddress):
    """A floating IPv4 address, or an address in a floating IPv6 network."""

    def locate(self) -> AddressLocation:
        holder = self._read()["server"]
        if holder is None:
            return AddressLocation(is_here=False, holder="no server")
        return AddressLocation(holder == self._own_id, self._nodes.get(holder, f"server {holder}"))

    def move(self) -> None:
        own = get_own_server(self._project, self._own_id)
        floating = self._read()
        if floating["server"] == self._own_id:
            return
        self._require_assignable(floating, own)  # before the address is taken from its holder

        path = f"/floating_ips/{floating['id']}/actions"
        try:
            action = self._project.start_action(f"{path}/assign", {"server": self._own_id})
        except HetznerError as error:
            # The specification does not say whether this code means "to any server".
            if error.code != "floating_ip_assigned":
                raise
            if self._read()["server"] == self._own_id:
                return
            self._project.await_action(
                self._project.start_action(f"{path}/unassign"), _ACTION_LIMIT_S
            )
            action = self._project.start_action(f"{path}/assign", {"server": self._own_id})
        self._project.await_action(action, _ACTION_LIMIT_S)

    def _check(self, own: CloudServer, max_age_s: float) -> None:
        floating = self._find(max_age_s)
        self._refuse_blocked(floating)
        self._require_assignable(floating, own)

    def _require_assignable(self, floating: FloatingIp, own: CloudServer) -> None:
        is_ipv6 = ":" in self._address
        if own["public_net"]["ipv6" if is_ipv6 else "ipv4"] is None:
            kind = "IPv6" if is_ipv6 else "IPv4"
            raise _Unusable(f"the server {own['name']} needs a primary {kind} address to take it")

        if "location" in own and "home_location" in floating:
            zone = floating["home_location"]["network_zone"]
            if own["location"]["network_zone"] != zone:
                raise _Unusable(f"the server {own['name']} is not in its network zone, {zone}")

    def _read(self) -> FloatingIp:
        """Return the floating IP as it is now. It may have been deleted and created again."""
        try:
            floating = self._project.get_floating_ip(self._find(CACHE_S)["id"])
        except HetznerError as error:
            if error.code != NOT_FOUND:
                raise
            floating = self._find(max_age_s=0)
        self._refuse_blocked(floating)
        return floating

    def _find(self, max_age_s: float) -> FloatingIp:
        fetch = self._project.list_floating_ips
        for floating in self._cache.get("floating-ips", list[FloatingIp], fetch, max_age_s):
            if is_in_range(self._address, floating["ip"]):
                return floating
        raise _Unusable(
            "the project has no such floating IP; create one in the Hetzner Console", NOT_FOUND
        )

    def _refuse_blocked(self, floating: FloatingIp) -> None:
        if floating["blocked"]:
            raise _Unusable("Hetzner has blocked this floating IP")


class AliasAddress(CloudAddress):
    """An additional address of a server in a private network."""

    def locate(self) -> AddressLocation:
        own = get_own_server(self._project, self._own_id)
        return AddressLocation(
            any(self._address in card["alias_ips"] for card in own["private_net"])
        )

    def move(self) -> None:
        own = get_own_server(self._project, self._own_id)
        self.check(own)  # before the address is taken from its holder
        network_id = self._find_network(own, CACHE_S)

        holder = self._find_holder(self._project.list_servers(), network_id)
        if holder is not None and holder != self._own_id:
            self._set_alias(holder, network_id, is_wanted=False)
        self._set_alias(self._own_id, network_id, is_wanted=True)

    def _check(self, own: CloudServer, max_age_s: float) -> None:
        network_id = self._find_network(own, max_age_s)
        card = _find_card(own, network_id)
        if card and len({*card["alias_ips"], self._address}) > ALIASES_MAX:
            raise _Unusable(
                f"the server {own['name']} has {ALIASES_MAX} alias IPs, and cannot get another"
            )

        fetch = self._project.list_servers
        servers = self._cache.get("servers", list[CloudServer], fetch, max_age_s)
        self._find_holder(servers, network_id)

    def _find_network(self, own: CloudServer, max_age_s: float) -> int:
        """Return the ID of the network in which the server *own* can have the address."""
        for card in own["private_net"]:
            network_id = card["network"]
            fetch = partial(self._project.get_network, network_id)
            network = self._cache.get(f"network-{network_id}", CloudNetwork, fetch, max_age_s)

            for subnet in network["subnets"]:
                if subnet["gateway"] == self._address:
                    raise _Unusable("it is the gateway of the private network")
                is_for_servers = subnet["type"] != "vswitch"
                if is_for_servers and is_in_range(self._address, subnet.get("ip_range", "")):
                    return network_id
        raise _Unusable(f"it is in no subnet of the private networks of {own['name']}")

    def _find_holder(self, servers: list[CloudServer], network_id: int) -> int | None:
        """Return the ID of the node's server that has the address, if any."""
        for server in servers:
            card = _find_card(server, network_id)
            if card is None:
                continue
            if card["ip"] == self._address:
                raise _Unusable(f"it is the main address of the server {server['name']}")
            if self._address not in card["alias_ips"]:
                continue

            # A mistyped address must not break somebody else's service.
            if server["id"] not in self._nodes:
                raise _Unusable(
                    f"it is an alias IP of the server {server['name']}, which is not a node; "
                    "remove it there first"
                )
            return server["id"]
        return None

    def _set_alias(self, server_id: int, network_id: int, *, is_wanted: bool) -> None:
        """Add the address to a server's alias IPs, or remove it, and keep all others."""
        # The API replaces the whole list. One that is about to change, or was read any earlier
        # than here, would undo somebody else's change.
        actions = self._project.list_running_actions(server_id)
        if any(action["command"] == "change_alias_ips" for action in actions):
            raise ApiBusy(f"the alias IPs of server {server_id} are being changed")
        card = _find_card(self._project.get_server(server_id), network_id)
        if card is None or (self._address in card["alias_ips"]) == is_wanted:
            return

        aliases = [alias for alias in card["alias_ips"] if alias != self._address]
        if is_wanted:
            aliases.append(self._address)
        action = self._project.start_action(
            f"/servers/{server_id}/actions/change_alias_ips",
            {"network": network_id, "alias_ips": aliases},
        )
        self._project.await_action(action, _ACTION_LIMIT_S)


def _find_card(server: CloudServer, network_id: int) -> PrivateCard | None:
    return next((card for card in server["private_net"] if card["network"] == network_id), None)
