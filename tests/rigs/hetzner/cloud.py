"""A project of the stand-in: its servers, addresses and actions, and its faults."""

import itertools
import re
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network

TOKEN = "rw0Kq7" + "t" * 58
SECOND_TOKEN = "rw1Zx4" + "u" * 58
READ_ONLY_TOKEN = "ro2Lm9" + "v" * 58
NETWORK_ID = 70
HOURLY_LIMIT = 3600

_DATE = "2026-01-01T00:00:00+00:00"
_LOCATION = {"id": 1, "name": "fsn1", "network_zone": "eu-central"}


class Rejection(Exception):
    """An error response."""

    def __init__(self, status: int, code: str, message: str = "") -> None:
        super().__init__(message or code.replace("_", " "))
        self.status = status
        self.code = code


@dataclass
class Server:
    id: int
    name: str
    public_ip: str | None = None
    private_ip: str | None = None
    mac: str = "86:00:00:00:00:00"
    public_ipv6: str | None = None
    network: int = NETWORK_ID
    aliases: list[str] = field(default_factory=list)
    labels: dict[str, str] = field(default_factory=dict)
    status: str = "running"
    zone: str = "eu-central"


@dataclass
class FloatingIp:
    id: int
    ip: str
    server: int | None = None
    is_blocked: bool = False


@dataclass
class Action:
    id: int
    command: str
    resource: tuple[str, int]
    status: str = "running"


@dataclass
class Faults:
    """How the API misbehaves. A test may change this at any time."""

    delay_s: float = 0
    """How long each request takes to arrive."""
    action_s: float = 0
    """How long each action takes."""
    away: str = ""
    """`reset` drops connections, `hang` never answers, and `gateway` sends a proxy's error page."""
    is_locked: bool = False
    is_throttled: bool = False
    page_size: int = 50
    failing: str = ""
    """A pattern for the commands whose actions are accepted, and then fail."""
    ineffective: str = ""
    """The same for those that report success, but change nothing."""
    needs_unassign: bool = False
    lost_responses: int = 0
    """How many of the next changes are carried out without a response."""


class Cloud:
    """One project. A subclass connects it to machines by overriding the first three methods."""

    def __init__(self, subnet: str = "10.79.0.0/24") -> None:
        self.subnet = subnet
        self.servers: dict[int, Server] = {}
        self.floating_ips: dict[int, FloatingIp] = {}
        self.actions: dict[int, Action] = {}
        self.tokens = {TOKEN: True, SECOND_TOKEN: True, READ_ONLY_TOKEN: False}
        """Whether each valid token may write."""
        self.faults = Faults()
        self.requests: list[tuple[float, str, str]] = []
        self.lock = threading.RLock()
        self._ids = itertools.count(1000)
        self._allowance = float(HOURLY_LIMIT)
        self._refilled = time.monotonic()

    def status_of(self, server: Server) -> str:
        return server.status

    def switch_power(self, server: Server, *, is_on: bool) -> None:
        server.status = "running" if is_on else "off"

    def route(self, address: str, server: Server | None) -> None:
        """Deliver *address*, or an IPv6 network, to *server*."""

    # --- what tests call ---

    def add_server(self, name: str, **fields) -> Server:
        server = Server(next(self._ids), name, **fields)
        self.servers[server.id] = server
        return server

    def add_floating_ip(self, ip: str, server: Server | None = None) -> FloatingIp:
        floating = FloatingIp(next(self._ids), ip, server.id if server else None)
        self.floating_ips[floating.id] = floating
        return floating

    def __getitem__(self, name: str) -> Server:
        return next(server for server in self.servers.values() if server.name == name)

    def count_actions(self) -> Counter[str]:
        return Counter(action.command for action in self.actions.values())

    # --- requests ---

    def admit(self, method: str, path: str, token: str) -> int:
        """Count a request and check its token; return how many more are allowed now."""
        now = time.monotonic()
        self.requests.append((now, method, path))
        self._allowance = min(HOURLY_LIMIT, self._allowance + now - self._refilled)
        self._refilled = now
        if self.faults.is_throttled or self._allowance < 1:
            raise Rejection(429, "rate_limit_exceeded")
        self._allowance -= 1

        if token not in self.tokens:
            raise Rejection(401, "unauthorized")
        if method != "GET" and not self.tokens[token]:
            raise Rejection(401, "token_readonly")
        return int(self._allowance)

    def answer(self, method: str, path: str, query: dict[str, str], body: dict) -> dict:
        match method, path.strip("/").split("/"):
            case "GET", ["servers"]:
                servers = [s for s in self.servers.values() if query.get("name", s.name) == s.name]
                return self._page("servers", [*map(self._show_server, servers)], query)
            case "GET", ["servers", id]:
                return {"server": self._show_server(_look_up(self.servers, id))}
            case "PUT", ["servers", id]:
                server = _look_up(self.servers, id)
                server.name = body.get("name", server.name)
                server.labels = body.get("labels", server.labels)
                return {"server": self._show_server(server)}
            case "GET", ["servers", id, "actions"]:
                return self._list_actions(_look_up(self.servers, id), query)
            case "POST", ["servers", id, "actions", "poweroff" | "poweron" as verb]:
                return self._power(_look_up(self.servers, id), is_on=verb == "poweron")
            case "POST", ["servers", id, "actions", "change_alias_ips"]:
                return self._change_aliases(_look_up(self.servers, id), body)

            case "GET", ["floating_ips"]:
                shown = [*map(_show_floating_ip, self.floating_ips.values())]
                return self._page("floating_ips", shown, query)
            case "GET", ["floating_ips", id]:
                return {"floating_ip": _show_floating_ip(_look_up(self.floating_ips, id))}
            case "POST", ["floating_ips", id, "actions", "assign"]:
                server = _look_up(self.servers, str(body.get("server")))
                return self._assign(_look_up(self.floating_ips, id), server)
            case "POST", ["floating_ips", id, "actions", "unassign"]:
                return self._assign(_look_up(self.floating_ips, id), None)

            case "GET", ["networks", id]:
                return {"network": self._show_network(int(id))}
            case "GET", ["actions", id]:
                return {"action": _show_action(_look_up(self.actions, id))}
            case "GET", ["server_types"]:
                return self._page("server_types", [], query)
        raise Rejection(404, "not_found")

    def _page(self, name: str, entries: list[dict], query: dict[str, str]) -> dict:
        size = min(int(query.get("per_page", 25)), self.faults.page_size)
        number = int(query.get("page", 1))
        last = max(1, -(-len(entries) // size))
        pagination = {
            "page": number,
            "per_page": size,
            "previous_page": number - 1 or None,
            "next_page": number + 1 if number < last else None,
            "last_page": last,
            "total_entries": len(entries),
        }
        return {name: entries[(number - 1) * size :][:size], "meta": {"pagination": pagination}}

    # --- actions ---

    def _list_actions(self, server: Server, query: dict[str, str]) -> dict:
        shown = [
            _show_action(action)
            for action in self.actions.values()
            if action.resource == ("server", server.id)
            and query.get("status", action.status) == action.status
        ]
        return self._page("actions", shown, query)

    def _power(self, server: Server, *, is_on: bool) -> dict:
        command = "start_server" if is_on else "stop_server"
        return self._start(
            command, ("server", server.id), lambda: self.switch_power(server, is_on=is_on)
        )

    def _assign(self, floating: FloatingIp, server: Server | None) -> dict:
        if (
            server
            and floating.server
            and (floating.server == server.id or self.faults.needs_unassign)
        ):
            raise Rejection(422, "floating_ip_assigned")

        def apply() -> None:
            self.route(floating.ip, server)
            floating.server = server.id if server else None

        command = "assign_floating_ip" if server else "unassign_floating_ip"
        return self._start(command, ("floating_ip", floating.id), apply)

    def _change_aliases(self, server: Server, body: dict) -> dict:
        aliases = body.get("alias_ips")
        if body.get("network") != server.network or not isinstance(aliases, list):
            raise Rejection(422, "invalid_input")
        if len(aliases) > 5:
            raise Rejection(422, "invalid_input")

        neighbours = [other for other in self.servers.values() if other.network == server.network]
        taken = {other.private_ip for other in neighbours}
        taken.update(ip for other in neighbours if other is not server for ip in other.aliases)
        for alias in aliases:
            if alias in taken or ip_address(alias) not in ip_network(self.subnet):
                raise Rejection(422, "ip_not_available")

        def apply() -> None:
            for alias in {*server.aliases} ^ {*aliases}:
                self.route(alias, server if alias in aliases else None)
            server.aliases = aliases

        return self._start("change_alias_ips", ("server", server.id), apply)

    def _is_busy(self, resource: tuple[str, int]) -> bool:
        running = (action for action in self.actions.values() if action.status == "running")
        return self.faults.is_locked or any(action.resource == resource for action in running)

    def _start(self, command: str, resource: tuple[str, int], apply: Callable[[], None]) -> dict:
        if self._is_busy(resource):
            raise Rejection(423, "locked")
        action = Action(next(self._ids), command, resource)
        self.actions[action.id] = action

        def finish() -> None:
            if re.fullmatch(self.faults.failing, command):
                action.status = "error"
                return
            if not re.fullmatch(self.faults.ineffective, command):
                apply()
            action.status = "success"

        shown = _show_action(action)
        timer = threading.Timer(self.faults.action_s, finish)
        timer.daemon = True
        timer.start()
        return {"action": shown}

    # --- JSON ---

    def _show_server(self, server: Server) -> dict:
        def show_address(ip: str | None, pointer: object) -> dict | None:
            return {"id": server.id, "ip": ip, "blocked": False, "dns_ptr": pointer} if ip else None

        card = {
            "network": server.network,
            "ip": server.private_ip,
            "alias_ips": server.aliases,
            "mac_address": server.mac,
        }
        floating_ips = [ip.id for ip in self.floating_ips.values() if ip.server == server.id]
        return {
            "id": server.id,
            "name": server.name,
            "status": self.status_of(server),
            "created": _DATE,
            "public_net": {
                "ipv4": show_address(server.public_ip, f"{server.name}.example"),
                "ipv6": show_address(server.public_ipv6, []),
                "floating_ips": floating_ips,
                "firewalls": [],
            },
            "private_net": [card] if server.private_ip else [],
            "location": _LOCATION | {"network_zone": server.zone},
            "labels": server.labels,
            "locked": self._is_busy(("server", server.id)),
            "protection": {"delete": False, "rebuild": False},
            "rescue_enabled": False,
            "image": None,
            "iso": None,
            "volumes": [],
        }

    def _show_network(self, id: int) -> dict:
        subnet = {
            "type": "cloud",
            "ip_range": self.subnet,
            "network_zone": _LOCATION["network_zone"],
            "gateway": str(ip_network(self.subnet)[-2]),
        }
        return {
            "id": id,
            "name": f"network-{id}",
            "created": _DATE,
            "ip_range": self.subnet,
            "subnets": [subnet],
            "routes": [],
            "servers": [server.id for server in self.servers.values() if server.network == id],
            "protection": {"delete": False},
            "labels": {},
        }


def _look_up(table: dict, id: str):
    if not id.isdecimal() or int(id) not in table:
        raise Rejection(404, "not_found")
    return table[int(id)]


def _show_floating_ip(floating: FloatingIp) -> dict:
    return {
        "id": floating.id,
        "name": f"floating-{floating.id}",
        "description": None,
        "created": _DATE,
        "ip": floating.ip,
        "type": "ipv6" if ":" in floating.ip else "ipv4",
        "server": floating.server,
        "blocked": floating.is_blocked,
        "dns_ptr": [],
        "home_location": _LOCATION,
        "protection": {"delete": False},
        "labels": {},
    }


def _show_action(action: Action) -> dict:
    status = action.status
    return {
        "id": action.id,
        "command": action.command,
        "status": status,
        "progress": 0 if status == "running" else 100,
        "started": _DATE,
        "finished": None if status == "running" else _DATE,
        "resources": [{"type": action.resource[0], "id": action.resource[1]}],
        "error": {"code": "action_failed", "message": "it failed"} if status == "error" else None,
    }
