"""A lab whose network is like a hosting provider's: a router instead of a switch.

The machines share no layer 2, so ARP moves no address and multicast goes nowhere. The router
delivers an address only to the machine that it is assigned to, and drops packets with any other
source address.

    with RoutedLab(2) as lab:
        cluster = Cluster(lab)
        cluster.form("vm")
        cluster.fencing()
        lab.assign(SERVICE, lab["n1"])              # as after a click in the provider's console
        lab.connect(SERVICE, 8080)                  # a connection from the outside client
        lab.start(lab.server, "named -g -c ...")    # a server that the machines reach at SERVER

`routed_shell.py` runs such a lab for use by hand.
"""

import contextlib
import enum
import socket
import subprocess
import sys
from collections.abc import Iterator
from types import TracebackType
from typing import Final

from tests.live.lab import CHECKOUT, NET, Lab, Machine, Ran, sh
from tests.live.systemd import SystemdMachine
from tests.machines.rig import inside_of

ROUTER: Final = "10.99.0.254"
"""The router's own address, for a BGP session."""
CLIENT: Final = "10.99.0.1"
SERVER: Final = "10.99.0.2"
PUBLIC_NET: Final = "203.0.113"

_ROUTER_SETTINGS: Final = (
    "net.ipv4.ip_forward=1",
    "net.ipv4.conf.all.rp_filter=1",
    "net.ipv4.conf.all.send_redirects=0",
    "net.ipv4.conf.default.send_redirects=0",
)
_PCSX_WRAPPER: Final = f"""#!/bin/sh
PYTHONPATH={CHECKOUT} exec {sys.executable} -m pcsx "$@"
"""
_POSTGRESQL_DIRECTORIES: Final = """
install -d -o postgres -g postgres /run/postgresql /rig/postgresql
mount --bind /rig/postgresql /var/lib/postgresql
"""


class Layout(enum.StrEnum):
    """How the provider numbers the machines. The examples are for n1."""

    HOST_ROUTES = "host-routes"
    """10.79.0.1/32 and a gateway, as in a private network at Hetzner or Google."""
    SUBNET = "subnet"
    """10.79.0.1/24, but the router answers all ARP requests, as at AWS or Azure."""
    ZONES = "zones"
    """10.79.1.5/24, a subnet for each machine."""
    NAT = "nat"
    """10.79.1.5/24, which the others know only as 203.0.113.1."""


def _ip(space: str, *commands: str) -> None:
    sh(["ip", "-n", space, "-b", "-"], input="\n".join(commands) + "\n")


def _add_cable(router: str, port: str, space: str, card: str) -> None:
    sh(f"ip link add {port} netns {router} type veth peer name {card} netns {space}".split())
    _ip(router, f"link set {port} up")
    _ip(space, "link set lo up", f"link set {card} up")


class RoutedMachine(SystemdMachine):
    """A machine with systemd and `pcsx` on its path. Its PostgreSQL data outlives its power."""

    lab: RoutedLab

    def __init__(self, lab: RoutedLab, number: int) -> None:
        super().__init__(lab, number)
        has_own_subnet = lab.layout in (Layout.ZONES, Layout.NAT)
        self.private_address = f"10.79.{number}.5" if has_own_subnet else f"{NET}.{number}"
        self.public_address = f"{PUBLIC_NET}.{number}"
        self.address = self.public_address if lab.layout is Layout.NAT else self.private_address
        self.gateway = self.private_address.rpartition(".")[0] + ".254"
        self.is_plugged_in = False

    def plug_in(self) -> None:
        """Connect it to the router."""
        self.place.mkdir(exist_ok=True)
        sh(["ip", "netns", "add", self.space])
        router = self.lab.router
        port = f"p{self.number}"

        _add_cable(router, port, self.space, "eth0")
        _ip(router, f"addr add {self.gateway}/32 dev {port}")
        proxy_arp = f"net.ipv4.conf.{port}.proxy_arp=1 net.ipv4.neigh.{port}.proxy_delay=0"
        self.lab.run(router, f"sysctl -qw {proxy_arp}")

        prefix = 32 if self.lab.layout is Layout.HOST_ROUTES else 24
        destination = "10.0.0.0/8" if self.lab.has_public_cards else "default"
        _ip(
            self.space,
            f"addr add {self.private_address}/{prefix} dev eth0",
            f"route add {self.gateway} dev eth0",
            f"route add {destination} via {self.gateway}",
        )

        if self.lab.has_public_cards:
            self._add_public_card()
        self.is_plugged_in = True
        self._add_routes()

    def _add_public_card(self) -> None:
        port = f"q{self.number}"
        gateway = f"{PUBLIC_NET}.254"
        _add_cable(self.lab.router, port, self.space, "pub0")
        _ip(
            self.lab.router,
            f"addr add {gateway}/32 dev {port}",
            f"route add {self.public_address} dev {port}",
        )
        _ip(
            self.space,
            f"addr add {self.public_address}/32 dev pub0",
            f"route add {gateway} dev pub0",
            f"route add default via {gateway}",
        )

    def _add_routes(self) -> None:
        _ip(self.lab.router, f"route replace {self.private_address} dev p{self.number}")
        for address, machine in list(self.lab.assigned.items()):
            if machine is self:
                self.lab.assign(address, self)

    def _boot(self) -> None:
        hosts = "".join(f"{other.address} {other.name}\n" for other in self.lab.machines)
        self.put("/etc/hosts", f"127.0.0.1 localhost\n{hosts}".encode())
        self.put("/etc/resolv.conf", f"nameserver {SERVER}\noptions timeout:1\n".encode())
        self.put("/usr/local/bin/pcsx", _PCSX_WRAPPER.encode(), 0o755)
        for agent in self.lab.agents.iterdir():
            self.put(f"/usr/sbin/{agent.name}", agent.read_bytes(), 0o755)

        super()._boot()

        # The machine has a /tmp of its own, so the lab's power socket needs a way in.
        socket_path = self.lab.place / "power"
        shared = self.place / "share" / "power"
        if not shared.exists():
            shared.hardlink_to(socket_path)
        self.run(f"mkdir -p {self.lab.place} && ln -sf /rig/power {socket_path}")
        self.run(f"if id postgres; then {_POSTGRESQL_DIRECTORIES} fi")

    def power_off(self) -> float:
        """Cut its power; return when. Its addresses stay assigned to it."""
        with self.lab.lock:
            self.is_plugged_in = False
            sh(["ip", "-n", self.lab.router, "link", "del", f"q{self.number}"], check=False)
            return super().power_off()

    def cut_link(self) -> float:
        """Take its private cable out; return when."""
        self.is_plugged_in = False
        return super().cut_link()

    def reconnect_link(self) -> float:
        """Put its private cable back in; return when."""
        moment = super().reconnect_link()
        self.is_plugged_in = True
        self._add_routes()  # the kernel has deleted them with the link
        return moment


class RoutedLab(Lab):
    """Machines n1, n2, … behind a router, with a client and a server that are none of them.

    With *has_public_cards*, each machine also has `pub0`, with 203.0.113.N/32 and the default
    route. `router`, `server` and `client` are the names of network namespaces.
    """

    def __init__(
        self, count: int, layout: Layout = Layout.HOST_ROUTES, *, has_public_cards: bool = False
    ) -> None:
        self.layout = layout
        self.has_public_cards = has_public_cards
        super().__init__(count, RoutedMachine)
        self.router = self.switch
        self.client = self.outside
        self.server = f"{self.name}-srv"
        self.assigned: dict[str, RoutedMachine] = {}
        self._processes: list[subprocess.Popen[bytes]] = []

    def __enter__(self) -> RoutedLab:
        super().__enter__()
        sh(["ip", "netns", "add", self.server])
        _ip(self.router, "link del pout", "link del br0")
        _ip(self.router, "link set lo up", f"addr add {ROUTER}/32 dev lo")
        self.run(self.router, f"sysctl -qw {' '.join(_ROUTER_SETTINGS)}")

        for space, port, address in ((self.client, "pout", CLIENT), (self.server, "psrv", SERVER)):
            _add_cable(self.router, port, space, "eth0")
            _ip(self.router, f"route add {address} dev {port}")
            _ip(
                space,
                f"addr add {address}/32 dev eth0",
                f"route add {ROUTER} dev eth0",
                f"route add default via {ROUTER}",
            )

        if self.layout is Layout.NAT:
            self._translate_addresses()
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        where: TracebackType | None,
    ) -> None:
        super().__exit__(kind, error, where)  # kills everything in the namespaces
        for process in self._processes:
            process.wait()

    def _translate_addresses(self) -> None:
        """Translate without state, so that ports stay as they are, whoever sends first."""
        incoming = ["ip daddr 10.79.0.0/16 drop"]
        outgoing = []
        for machine in self.machines:
            private = machine.private_address
            public = machine.public_address
            incoming.append(f"ip daddr {public} ip daddr set {private}")
            outgoing.append(f"ip saddr {private} ip saddr set {public}")

        self._replace_table("incoming", "prerouting", incoming)
        self._replace_table("outgoing", "postrouting", outgoing)

    # --- the provider -----------------------------------------------------------------------------

    def assign(self, address: str, machine: Machine | None) -> None:
        """Deliver *address* to *machine*, or to none. It must add the address to a card itself."""
        with self.lock:
            self.assigned.pop(address, None)
            sh(["ip", "-n", self.router, "route", "del", address], check=False)
            if machine is None:
                return

            assert isinstance(machine, RoutedMachine)
            self.assigned[address] = machine
            if not machine.is_plugged_in:
                return
            if self.has_public_cards and address.startswith(f"{PUBLIC_NET}."):
                next_hop = f"{machine.public_address} dev q{machine.number}"
            else:
                next_hop = f"{machine.private_address} dev p{machine.number}"
            _ip(self.router, f"route add {address} via {next_hop} onlink")

    def set_firewall(self, *rules: str) -> None:
        """Replace the router's nftables rules, such as `iifname p1 tcp dport 8080 drop`."""
        self._replace_table("firewall", "forward", list(rules))

    def _rules(self, table: str, rules: list[str]) -> None:
        self._replace_table(table, "forward", rules)

    def _replace_table(self, table: str, hook: str, rules: list[str]) -> None:
        lines = [f"table ip {table}", f"delete table ip {table}", f"table ip {table} {{"]
        lines += ["chain c {", f"type filter hook {hook} priority -300;", *rules, "}", "}"]
        sh(["ip", "netns", "exec", self.router, "nft", "-f", "-"], input="\n".join(lines) + "\n")

    # --- the router, the server and the client ----------------------------------------------------

    def run(self, space: str, command: str, *, check: bool = True, timeout_s: float = 60) -> Ran:
        """Run a shell command in the network namespace *space*, with the host's files."""
        done = subprocess.run(
            ["ip", "netns", "exec", space, "bash", "-c", command],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=timeout_s,
            env=self.environment,
            check=False,
        )
        assert not check or done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
        return Ran(done.returncode, done.stdout, done.stderr)

    def start(self, space: str, command: str) -> subprocess.Popen[bytes]:
        """Start a program in *space*. It ends with the lab, and its output is in `SPACE.log`."""
        with (self.place / f"{space}.log").open("ab") as log:
            process = subprocess.Popen(
                ["ip", "netns", "exec", space, "bash", "-c", f"exec {command}"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env=self.environment,
            )
        self._processes.append(process)
        return process

    @contextlib.contextmanager
    def inside(self, space: str) -> Iterator[None]:
        """Have this thread create its sockets in *space*, for a server of the test's own."""
        with inside_of(space):
            yield

    def connect(self, address: str, port: int, timeout_s: float = 2) -> socket.socket:
        """Return a TCP connection from the client."""
        with self.inside(self.client):
            return socket.create_connection((address, port), timeout_s)

    def is_reachable(self, address: str, port: int, timeout_s: float = 0.5) -> bool:
        """Return whether the client can connect."""
        try:
            self.connect(address, port, timeout_s).close()
        except OSError:
            return False
        return True
