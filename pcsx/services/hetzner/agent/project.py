"""The servers, addresses and actions of the Hetzner Cloud project that a token belongs to."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, NotRequired, TypedDict

from pcsx.services.hetzner.agent.api import (
    NOT_FOUND,
    ErrorDetails,
    HetznerApi,
    HetznerError,
    NoApiAnswer,
    TransientError,
)

_PAGE_SIZE: Final = 50
"""The largest that the API allows."""
_PAGES_MAX: Final = 200
_POLL_MIN_S: Final = 0.05
_POLL_MAX_S: Final = 3.0


class PublicAddress(TypedDict):
    ip: str
    """An IPv4 address, or an IPv6 network."""


class PublicCard(TypedDict):
    ipv4: PublicAddress | None
    ipv6: PublicAddress | None


class PrivateCard(TypedDict):
    network: int
    ip: str
    alias_ips: list[str]
    mac_address: NotRequired[str]


class CloudLocation(TypedDict):
    network_zone: str


class CloudServer(TypedDict):
    id: int
    name: str
    status: str
    public_net: PublicCard
    private_net: list[PrivateCard]
    location: NotRequired[CloudLocation]


class FloatingIp(TypedDict):
    id: int
    ip: str
    """An IPv4 address, or an IPv6 network."""
    server: int | None
    blocked: bool
    home_location: NotRequired[CloudLocation]


class CloudSubnet(TypedDict):
    type: str
    ip_range: NotRequired[str]
    gateway: str


class CloudNetwork(TypedDict):
    subnets: list[CloudSubnet]


class CloudAction(TypedDict):
    id: int
    command: str
    status: str
    error: ErrorDetails | None


class _Pagination(TypedDict):
    next_page: int | None


class _Meta(TypedDict):
    pagination: _Pagination


class _Page(TypedDict):
    meta: _Meta


class _ServerPage(_Page):
    servers: list[CloudServer]


class _FloatingIpPage(_Page):
    floating_ips: list[FloatingIp]


class _ActionPage(_Page):
    actions: list[CloudAction]


class _ServerReply(TypedDict):
    server: CloudServer


class _FloatingIpReply(TypedDict):
    floating_ip: FloatingIp


class _NetworkReply(TypedDict):
    network: CloudNetwork


class _ActionReply(TypedDict):
    action: CloudAction


class CloudActionFailed(TransientError):
    """The API accepted an action, which then ended with an error."""


def poll_interval_s(waited_s: float) -> float:
    """Return the pause before the next poll. A long wait must not use up the hourly limit."""
    return min(max(waited_s / 4, _POLL_MIN_S), _POLL_MAX_S)


@contextmanager
def _explaining_absence(server_id: int) -> Iterator[None]:
    try:
        yield
    except HetznerError as error:
        if error.code != NOT_FOUND:
            raise
        text = f"server {server_id} was deleted, or is not in the token's project"
        raise HetznerError(text, NOT_FOUND) from None


class HetznerProject:
    """The requests that pcsx makes. All of them raise `HetznerError`."""

    def __init__(self, api: HetznerApi) -> None:
        self._api = api

    def close(self) -> None:
        self._api.close()

    def check_token(self) -> None:
        """Check with one request that the API responds and knows the token."""
        self._api.get("/servers?per_page=1", _ServerPage)

    def check_write_access(self, server_id: int) -> CloudServer:
        """Return a server after an empty update, which changes nothing but needs write access."""
        with _explaining_absence(server_id):
            return self._api.send("PUT", f"/servers/{server_id}", {}, _ServerReply)["server"]

    def get_server(self, server_id: int) -> CloudServer:
        with _explaining_absence(server_id):
            return self._api.get(f"/servers/{server_id}", _ServerReply)["server"]

    def list_servers(self) -> list[CloudServer]:
        pages = self._read_pages("/servers?sort=id", _ServerPage)
        return list({server["id"]: server for page in pages for server in page["servers"]}.values())

    def get_floating_ip(self, floating_id: int) -> FloatingIp:
        return self._api.get(f"/floating_ips/{floating_id}", _FloatingIpReply)["floating_ip"]

    def list_floating_ips(self) -> list[FloatingIp]:
        pages = self._read_pages("/floating_ips?sort=id", _FloatingIpPage)
        return [floating for page in pages for floating in page["floating_ips"]]

    def get_network(self, network_id: int) -> CloudNetwork:
        return self._api.get(f"/networks/{network_id}", _NetworkReply)["network"]

    def list_running_actions(self, server_id: int) -> list[CloudAction]:
        pages = self._read_pages(f"/servers/{server_id}/actions?status=running", _ActionPage)
        return [action for page in pages for action in page["actions"]]

    def start_action(self, path: str, body: object = None) -> CloudAction:
        """Request an action. That it is accepted proves nothing."""
        return self._api.send("POST", path, body, _ActionReply)["action"]

    def await_action(self, action: CloudAction, limit_s: float) -> None:
        """Return once *action* has succeeded."""
        began = time.monotonic()
        while action["status"] == "running":
            waited_s = time.monotonic() - began
            if waited_s > limit_s:
                text = f"Hetzner Cloud has not finished {action['command']} after {limit_s:.0f} s"
                raise NoApiAnswer(text)
            time.sleep(poll_interval_s(waited_s))
            action = self._api.get(f"/actions/{action['id']}", _ActionReply)["action"]

        if action["status"] != "success":
            reason = self._api.describe(action["error"] or {"code": action["status"]})
            raise CloudActionFailed(f"{action['command']} failed at Hetzner Cloud with {reason}")

    def _read_pages[PageT: _Page](self, query: str, kind: type[PageT]) -> Iterator[PageT]:
        number = 1
        for _ in range(_PAGES_MAX):
            page = self._api.get(f"{query}&per_page={_PAGE_SIZE}&page={number}", kind)
            yield page

            next_page = page["meta"]["pagination"]["next_page"]
            if next_page is None:
                return
            number = next_page
        raise HetznerError(f"a list of Hetzner Cloud has more than {_PAGES_MAX} pages")
