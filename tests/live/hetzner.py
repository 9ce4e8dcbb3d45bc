"""A routed lab whose power and addresses the stand-in for Hetzner Cloud controls.

Each machine has a private and a public card, trusts the stand-in's certificate, and has its URL in
HCLOUD_ENDPOINT. The lab has no route to the internet.
"""

import re
import threading
from contextlib import suppress
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Final

from tests.live import shop
from tests.live.cluster import PCSX, Cluster
from tests.live.lab import Ran, until
from tests.live.routed import PUBLIC_NET, SERVER, RoutedLab, RoutedMachine
from tests.rigs.hetzner.cloud import TOKEN, Cloud, Server
from tests.rigs.hetzner.server import StandIn, create_certificate

FLOATING_IPS: Final = (f"{PUBLIC_NET}.100", f"{PUBLIC_NET}.101")
FLOATING_NETWORK: Final = "2001:db8:f::/64"
TOKEN_FILE: Final = "/root/token"
_PAGE: Final = Path(__file__).parents[2] / "docs/start/rented-machines.md"
_DUAL_STACK_SHOP: Final = shop.SOURCE.replace(
    "8080))))", "8080))), family=socket.AF_INET6, dualstack_ipv6=True)"
)


class HetznerMachine(RoutedMachine):
    """A machine whose public card also has an IPv6 network."""

    @property
    def ipv6_network(self) -> str:
        return f"2001:db8:{self.number}::"

    def _add_public_card(self) -> None:
        super()._add_public_card()
        self.lab.add_ipv6(self.space, "pub0", f"q{self.number}", self.ipv6_network)

        # The client has a private address here, but is answered as if it were on the internet.
        self.lab.run(
            self.space,
            f"ip rule add from {PUBLIC_NET}.0/24 table 100"
            f" && ip route add default via {PUBLIC_NET}.254 table 100",
        )


class LabCloud(Cloud):
    """A project with the lab's machines, and somebody else's server."""

    def __init__(self, lab: HetznerLab) -> None:
        super().__init__()
        self._lab = lab
        self._machines = {}

        self.add_server("mail", public_ip=f"{PUBLIC_NET}.50", private_ip="10.79.0.50")
        for machine in lab.machines:
            server = self.add_server(
                f"server-{machine.number}",
                public_ip=machine.public_address,
                public_ipv6=f"{machine.ipv6_network}/64",
                private_ip=machine.private_address,
                mac=f"86:00:00:00:00:{machine.number:02x}",
            )
            self._machines[server.id] = machine
        for ip in (*FLOATING_IPS, FLOATING_NETWORK):
            self.add_floating_ip(ip)

    def server_of(self, machine) -> Server:
        return next(self.servers[id] for id, own in self._machines.items() if own is machine)

    def status_of(self, server: Server) -> str:
        # A test may set another status, such as that of a server on a failed host.
        if server.status != "running" or server.id not in self._machines:
            return server.status
        return "running" if self._machines[server.id].is_on else "off"

    def switch_power(self, server: Server, *, is_on: bool) -> None:
        machine = self._machines[server.id]
        with self._lab.lock:
            if not is_on:
                machine.power_off()
            elif self._lab.comes_back and not machine.is_on:
                machine.power_on()
                threading.Thread(target=self._start_daemon, args=(machine,), daemon=True).start()

    def _start_daemon(self, machine) -> None:
        with suppress(AssertionError):  # it may lose its power again meanwhile
            self._lab.on_boot(machine)

    def route(self, address: str, server: Server | None) -> None:
        self._lab.assign(address, self._machines.get(server.id) if server else None)


class HetznerLab(RoutedLab):
    """See the module's docstring. `cloud.faults` makes the API misbehave."""

    def __init__(self, count: int, *, is_standalone: bool = False) -> None:
        super().__init__(count, has_public_cards=True)
        self._is_standalone = is_standalone
        self.machines = [HetznerMachine(self, number) for number in range(1, count + 1)]
        self.cloud = LabCloud(self)
        self.comes_back = True

    def __enter__(self) -> HetznerLab:
        super().__enter__()
        certificate = create_certificate(self.place, SERVER)
        with self.inside(self.server):
            self._stand_in = StandIn(self.cloud, SERVER, certificate).__enter__()

        self.environment.pop("HCLOUD_TOKEN", None)
        self.environment |= {"HCLOUD_ENDPOINT": self._stand_in.url, "no_proxy": SERVER}
        self.environment.pop("SSL_CERT_FILE", None)
        self.environment.pop("SSL_CERT_DIR", None)
        if not self._is_standalone:  # a Python that is not the system's has its own directory
            self.environment["SSL_CERT_DIR"] = "/etc/ssl/certs"

        # This is where update-ca-certificates would link it.
        name = self.run(self.server, f"openssl x509 -hash -noout -in {certificate}").out.strip()
        for machine in self.machines:
            machine.put(f"/etc/ssl/certs/{name}.0", certificate.read_bytes())
            if not self._is_standalone:
                machine.put("/etc/default/pcsx", b"SSL_CERT_DIR=/etc/ssl/certs\n")
            machine.put(TOKEN_FILE, f"{TOKEN}\n".encode(), 0o600)
            machine.put(shop.PROGRAM, _DUAL_STACK_SHOP.encode(), 0o755)

        self.run(self.router, "sysctl -qw net.ipv6.conf.all.forwarding=1")
        self.add_ipv6(self.client, "eth0", "pout", "2001:db8:c::")
        return self

    def __exit__(self, *error) -> None:
        self.comes_back = False
        self._stand_in.__exit__()
        super().__exit__(*error)

    def assign(self, address: str, machine) -> None:
        """Deliver *address*, which may also be an IPv6 network, to *machine* or to none."""
        if ":" not in address:
            return super().assign(address, machine)

        with self.lock:
            self.assigned.pop(address, None)
            self.run(self.router, f"ip route del {address}", check=False)
            if machine is not None:
                self.assigned[address] = machine
            if machine is not None and machine.is_plugged_in:
                self.run(self.router, f"ip route add {address} via fe80::2 dev q{machine.number}")
        return None

    def add_ipv6(self, space: str, card: str, port: str, network: str) -> None:
        """Route the /64 *network* from the router's *port* to the *card* of *space*."""
        self.run(
            self.router,
            f"ip addr add fe80::1/64 dev {port} nodad"
            f" && ip route add {network}/64 via fe80::2 dev {port}",
        )
        self.run(
            space,
            f"ip addr add fe80::2/64 dev {card} nodad"
            f" && ip addr add {network}1/64 dev {card} nodad"
            f" && ip -6 route add default via fe80::1 dev {card}",
        )

    def holder_of(self, address: str):
        """Return the machine to which the provider delivers *address*."""
        for ip_range, machine in list(self.assigned.items()):
            if ip_address(address) in ip_network(ip_range):
                return machine
        return None


def start_daemons(lab: HetznerLab) -> Cluster:
    """Boot the machines, whose daemons then wait to join a cluster."""
    cluster = Cluster(lab)
    for machine in lab.machines:
        machine.power_on()
        cluster.start(machine)
    for machine in lab.machines:
        until(machine.path("/run/pcsx/pcsx.sock").exists, 60, "the daemon listens")
    return cluster


def set_up(cluster: Cluster, machines) -> Ran:
    """Create a cluster of *machines* as the manual says."""
    nodes = " ".join(f"{machine.name}={machine.private_address}" for machine in machines)
    (command,) = re.findall(r"(?m)^pcsx (cluster setup .*hetzner)$", _PAGE.read_text())
    command = re.sub(r"n1=\S+ n2=\S+", nodes, command)

    ran = machines[0].run(f"{PCSX} {command} --profile vm <{TOKEN_FILE}")
    cluster.pcsx("property set load-threshold=100000%")  # the host's load is not a node's
    return ran
