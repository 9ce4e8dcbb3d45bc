"""The filter of virtual IPs on the real kernel, seen from another machine."""

import os
import socket
import struct
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from pcsx.catalog.model import parse_key
from pcsx.common.lease_model import LeaseGap, StoredDeadline
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.lease.address_table import CoveredAddress
from pcsx.daemon.io.lease.addresses import AddressFilter, parse_address
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.system import bpf
from pcsx.system.address_announcements import announce
from pcsx.system.egress_hooks import ClsactHook, EgressHook, TcxHook, choose_egress_hook
from pcsx.system.interfaces import (
    Interface,
    add_address,
    drop_unresolved_packets,
    parse_ip,
    reset_connections,
)
from tests.daemon.io.lease.network_support import (
    IPV4,
    IPV6,
    Family,
    Observer,
    node_with_observer,
    sh,
)
from tests.waiting import until

live = pytest.mark.live
both_families = pytest.mark.parametrize("family", [IPV4, IPV6], ids=["ipv4", "ipv6"])
only_clsact = pytest.mark.parametrize("hook", [ClsactHook], indirect=True)

ENDED = StoredDeadline(until_ms=0)
RENEWED = StoredDeadline(until_ms=1 << 42)


def resource(agent: str = "ocf:heartbeat:IPaddr2", id: str = "vip", **params: str):
    return LeasedResource(id, parse_key(agent), tuple(params.items()))


class Node:
    """The machine of this thread, with a daemon's filter."""

    def __init__(self, pins: Path, hook: type[EgressHook], observer: Observer) -> None:
        self.deadline = SharedDeadline(pins)
        self.hook = hook
        self.observer = observer
        self.restart_daemon()

    def restart_daemon(self) -> None:
        self.filter = AddressFilter(self.deadline, self.hook)

    def cover(self, family: Family) -> dict[str, LeaseGap]:
        return self.filter.cover([resource(ip=family.vip)])

    def add(self, family: Family, nic: str = "eth0") -> None:
        add_address(parse_ip(family.vip), family.prefix, socket.if_nametoindex(nic))

    def is_heard(self, family: Family) -> bool:
        """Make the virtual IP send in every way, and return whether any of it has arrived."""
        self.observer.take_frames_with(family.vip)

        # An announcement, a request for a neighbour, and a datagram
        with suppress(OSError):
            announce(parse_ip(family.vip), Interface(socket.if_nametoindex("eth0")))
        sh("ip neighbour flush all")
        self.send(family, family.vip)
        self.exchange_datagrams(family)
        self.send(family, family.vip)

        # An answer to a request for a neighbour, an ICMP error, and a reset
        self.observer.sh("ip neighbour flush all")
        self.provoke(family)
        mac = Interface(socket.if_nametoindex("eth0")).mac.hex(":")
        self.observer.sh(f"ip neighbour replace {family.vip} lladdr {mac} nud stale dev eth0")
        self.provoke(family)

        self.exchange_datagrams(family)
        return bool(self.observer.take_frames_with(family.vip))

    def send(self, family: Family, source: str) -> None:
        with socket.socket(family.socket_family, socket.SOCK_DGRAM) as sender, suppress(OSError):
            sender.bind((source, 0))
            sender.sendto(b"?", (family.observer, 9))

    def provoke(self, family: Family) -> None:
        for type_ in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
            with self.observer.open_socket(family.socket_family, type_) as client:
                client.setblocking(False)
                with suppress(OSError):
                    client.connect((family.vip, 9))
                    client.send(b"?")

    def exchange_datagrams(self, family: Family) -> None:
        """Show that the node's own address works. All earlier packets have arrived afterwards."""
        server = self.observer.open_socket(family.socket_family, socket.SOCK_DGRAM)
        server.bind((family.observer, 0))
        with socket.socket(family.socket_family, socket.SOCK_DGRAM) as client:
            client.settimeout(30)
            client.bind((family.node, 0))
            client.sendto(b"?", server.getsockname())
            server.sendto(*server.recvfrom(1))
            assert client.recv(1) == b"?"


@pytest.fixture
def observer() -> Iterator[Observer]:
    with node_with_observer() as observer:
        yield observer


@pytest.fixture(params=[TcxHook, ClsactHook])
def hook(request: pytest.FixtureRequest) -> type[EgressHook]:
    if request.param is TcxHook and not isinstance(choose_egress_hook(""), TcxHook):
        pytest.skip("needs Linux 6.6")
    return request.param


@pytest.fixture
def node(pins: Path, hook: type[EgressHook], observer: Observer) -> Node:
    return Node(pins, hook, observer)


def list_filters(nic: str = "eth0") -> list[object]:
    """Return the programs on both hooks of *nic*."""
    filters: list[object] = [
        line for line in sh(f"tc filter show dev {nic} egress").splitlines() if "handle" in line
    ]
    with suppress(OSError):
        filters += bpf.list_attached(socket.if_nametoindex(nic), 47)
    return filters


def attach_foreign_filter(hook: type[EgressHook], verdict: int) -> None:
    code = [
        bpf.encode_instruction(bpf.Opcode.SET, value=verdict),
        bpf.encode_instruction(bpf.Opcode.EXIT),
    ]
    program = bpf.load_program(bpf.ProgramType.SCHED_CLS, "foreign", code)
    hook("foreign").attach(socket.if_nametoindex("eth0"), program)
    os.close(program)


def require_link_type(command: str) -> None:
    if subprocess.run(command.split(), capture_output=True, check=False).returncode:
        pytest.skip(f"the kernel cannot run: {command}")


# --- which resources are covered ---


@pytest.mark.parametrize(
    ("covered", "nic"),
    [
        (resource("ocf:pcsx:virtual-ip", ip="192.0.2.9", udp_port="53"), ""),
        (resource(ip="192.0.2.9", nic="eth0:1", cidr_netmask="24", arp_count="2", mac=""), "eth0"),
        (resource("ocf:heartbeat:IPaddr", ip="192.0.2.9", ARP_REPEAT="2"), ""),
    ],
)
def test_ordinary_resource_has_an_address(covered: LeasedResource, nic: str) -> None:
    assert parse_address(covered) == CoveredAddress(bytes([192, 0, 2, 9]), nic)


@pytest.mark.parametrize(
    "uncovered",
    [
        resource(ip="192.0.2.9", mac="01:00:5e:00:00:01"),
        resource(ip="192.0.2.9", unique_clone_address="true"),
        resource(ip="192.0.2.9", network_namespace="blue"),
        resource(ip="192.0.2.9", lvs_support="true"),
        resource(ip="192.0.2.9", from_a_later_release="1"),
        resource(ip="192.0.2.9", nic="longer-than-linux-allows"),
        resource("ocf:heartbeat:IPaddr", ip="www.example.com"),
        resource("ocf:heartbeat:IPv6addr", ip="2001:db8::9"),
        resource(ip="0.0.0.0"),
        resource(ip="::ffff:192.0.2.9"),
    ],
)
def test_resource_that_may_do_more_than_add_its_address_has_none(uncovered: LeasedResource) -> None:
    assert parse_address(uncovered) is None


@live
def test_address_from_dhcp_is_a_gap_and_is_left_alone(node: Node) -> None:
    sh(f"ip address add {IPV4.vip}/24 dev eth0 valid_lft 600 preferred_lft 600")

    assert node.cover(IPV4) == {"vip": LeaseGap.AGENT}
    node.deadline.store(ENDED)
    node.filter.discard()
    assert node.is_heard(IPV4)


@live
def test_one_address_on_two_interfaces_is_a_gap(node: Node) -> None:
    resources = [resource(id=nic, ip="fe80::9", nic=nic) for nic in ("eth0", "eth1")]

    assert node.filter.cover(resources) == {"eth0": LeaseGap.AGENT}


# --- the end of the lease ---


@live
@both_families
@pytest.mark.parametrize("is_dropped", [True, False], ids=["dropped", "control"])
def test_packet_that_waits_for_a_neighbour_is_dropped(observer, family, is_dropped) -> None:
    server = observer.open_socket(family.socket_family, socket.SOCK_DGRAM)
    server.bind(("", 9))
    server.settimeout(30)

    with socket.socket(family.socket_family, socket.SOCK_DGRAM) as client:
        client.sendto(b"stale", (family.vip, 9))
        if is_dropped:
            drop_unresolved_packets()

        observer.sh(f"ip address add {family.vip}/{family.prefix} dev eth0")
        client.sendto(b"new", (family.vip, 9))

    assert server.recv(9) == (b"new" if is_dropped else b"stale")


@live
@pytest.mark.gate
def test_virtual_ips_are_silent_only_without_a_lease(node: Node) -> None:
    resources = [resource(id="v4", ip=IPV4.vip), resource(id="v6", ip=IPV6.vip)]
    node.add(IPV4)
    node.add(IPV6)

    node.deadline.store(ENDED)
    assert node.is_heard(IPV4), "the control without the filter"
    assert node.is_heard(IPV6), "the control without the filter"

    assert node.filter.cover(resources) == {}
    assert not node.is_heard(IPV4)
    assert not node.is_heard(IPV6)

    node.deadline.store(RENEWED)
    assert node.is_heard(IPV4)
    assert node.is_heard(IPV6)


@live
@both_families
def test_no_packet_is_sent_after_the_deadline(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    node.exchange_datagrams(family)
    node.send(family, family.vip)

    until_ms = boottime_ms() + 100
    node.deadline.store(StoredDeadline(until_ms))
    late_ms = None
    while (now_ms := boottime_ms()) < until_ms + 100:
        if late_ms is None and now_ms >= until_ms:
            assert node.observer.take_frames_with(family.vip)
            late_ms = now_ms
        node.send(family, family.vip)
        time.sleep(0.0002)

    node.exchange_datagrams(family)
    assert node.observer.take_frames_with(family.vip) == []


@live
@both_families
def test_connection_survives_a_pause(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    client = node.observer.open_socket(family.socket_family, socket.SOCK_STREAM)

    with socket.create_server((family.vip, 80), family=family.socket_family) as server:
        client.connect((family.vip, 80))
        with server.accept()[0] as connection:
            node.deadline.store(ENDED)
            connection.send(b"!")
            assert not node.is_heard(family)

            node.deadline.store(RENEWED)
            assert client.recv(1) == b"!"


@live
@both_families
def test_announcement_corrects_the_neighbours(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    node.observer.sh(f"ip neighbour add {family.vip} lladdr 2:0:0:0:0:99 nud stale dev eth0")

    node.filter.announce({parse_ip(family.vip)})

    mac = Interface(socket.if_nametoindex("eth0")).mac.hex(":")
    until(
        lambda: mac in node.observer.sh(f"ip neighbour show {family.vip}"), 30, "the packet arrives"
    )


@live
def test_advertisement_from_another_address_is_dropped(node: Node) -> None:
    def is_heard() -> bool:
        with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
            packet = struct.pack("!B3xB3x", 136, 0x20) + parse_ip(IPV6.vip)
            with suppress(OSError):
                sender.sendto(packet, (IPV6.observer, 0))
        node.exchange_datagrams(IPV6)
        return bool(node.observer.take_frames_with(IPV6.vip))

    node.cover(IPV6)
    assert is_heard()

    node.deadline.store(ENDED)
    assert not is_heard()


@live
@both_families
def test_request_of_a_silent_address_still_finds_the_neighbour(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    node.deadline.store(ENDED)

    node.send(family, family.vip)

    show = f"ip neighbour show {family.observer}"
    until(lambda: "REACHABLE" in sh(show), 30, "the neighbour answers")
    assert node.observer.take_frames_with(family.vip) == []


# --- interfaces ---


@live
@both_families
@pytest.mark.parametrize("holder", ["lo", "eth1"])
def test_address_on_another_interface_is_silenced(node: Node, family: Family, holder: str) -> None:
    node.observer.plug_in("eth1")
    node.filter.cover([resource(ip=family.vip, nic=holder)])
    sh(f"ip address add {family.vip} dev {holder}")
    assert node.is_heard(family)

    node.deadline.store(ENDED)
    assert not node.is_heard(family)


@live
@both_families
@pytest.mark.parametrize(
    "type_", ["macvlan", "vlan id 7", "vlan id 7 reorder_hdr off", "bond", "bridge"]
)
def test_interface_that_the_daemon_has_not_seen_is_silenced_below(
    node: Node, family: Family, type_: str
) -> None:
    node.cover(family)

    if type_ in ("bond", "bridge"):
        require_link_type(f"ip link add upper type {type_}")
        sh("ip link set eth0 down; ip link set eth0 master upper; ip link set eth0 up")
    else:
        require_link_type(f"ip link add upper link eth0 type {type_}")
    sh("ip address flush dev eth0; ip link set upper up")
    node.add(family, "upper")

    def is_heard() -> bool:
        with suppress(OSError):
            announce(parse_ip(family.vip), Interface(socket.if_nametoindex("upper")))
        node.send(family, family.vip)
        return bool(node.observer.take_frames_with(family.vip))

    until(is_heard, 30, "the packet arrives")
    node.deadline.store(ENDED)
    node.observer.take_frames_with(family.vip)
    assert not is_heard()


@live
def test_new_interface_gets_the_filter_but_a_port_of_a_container_does_not(node: Node) -> None:
    node.cover(IPV4)
    node.observer.plug_in("eth1")

    node.cover(IPV4)
    assert len(list_filters("eth1")) == 1

    sh("ip link add br0 type bridge; ip link set eth1 master br0")
    node.cover(IPV4)
    assert (len(list_filters("br0")), list_filters("eth1")) == (1, [])
    sh("tc qdisc add dev eth1 ingress")


@live
def test_filter_goes_in_front_of_one_that_accepts_everything(node: Node) -> None:
    node.cover(IPV4)
    node.add(IPV4)
    node.deadline.store(ENDED)
    attach_foreign_filter(node.hook, verdict=0)
    assert node.is_heard(IPV4)

    assert node.cover(IPV4) == {}
    assert not node.is_heard(IPV4)
    assert len(list_filters()) == 2


@live
def test_filter_of_another_program_keeps_working_and_stays(node: Node) -> None:
    node.add(IPV4)
    node.exchange_datagrams(IPV4)
    attach_foreign_filter(node.hook, verdict=2)
    foreign = list_filters()

    node.cover(IPV4)
    node.send(IPV4, IPV4.vip)
    assert node.observer.take_frames_with(IPV4.vip) == []

    node.filter.cover([])
    assert list_filters() == foreign


@live
@only_clsact
@pytest.mark.parametrize(
    "obstacle",
    [
        "tc qdisc add dev eth0 ingress",
        "tc qdisc add dev eth0 clsact; tc filter add dev eth0 egress prio 1 u32 match u8 0 0",
    ],
)
def test_interface_without_a_place_for_the_filter_is_an_error(node: Node, obstacle: str) -> None:
    show = "tc qdisc show dev eth0; tc filter show dev eth0 ingress; tc filter show dev eth0 egress"
    sh(obstacle)
    before = sh(show)

    with pytest.raises(OSError, match="eth0: "):
        node.cover(IPV4)
    assert sh(show) == before

    sh("tc qdisc del dev eth0 parent ffff:fff1")
    assert node.cover(IPV4) == {}


# --- later daemons and later leases ---


@live
def test_next_daemon_replaces_the_filter_and_leaves_nothing_behind(node: Node, pins: Path) -> None:
    qdiscs = sh("tc qdisc show")
    node.cover(IPV4)
    node.add(IPV4)
    node.deadline.store(ENDED)

    node.restart_daemon()
    assert not node.is_heard(IPV4)
    node.cover(IPV4)
    assert not node.is_heard(IPV4)
    assert len(list_filters()) == 1

    node.restart_daemon()
    node.filter.cover([])
    assert node.is_heard(IPV4)
    assert (list_filters(), sh("tc qdisc show"), os.listdir(pins)) == ([], qdiscs, ["deadline"])


@live
@both_families
def test_discarded_address_stays_silent_under_a_later_lease(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    node.deadline.store(ENDED)

    # A process that has not been told the resources can do it.
    node.restart_daemon()
    node.filter.discard()
    assert family.vip not in sh("ip address")

    # An agent that was still running adds it again.
    node.cover(family)
    node.deadline.store(RENEWED)
    node.add(family)
    assert not node.is_heard(family)
    node.cover(family)
    assert family.vip not in sh("ip address")

    node.add(family)
    node.filter.release({parse_ip(family.vip)})
    assert family.vip not in sh("ip address")
    node.add(family)
    assert node.is_heard(family)


@live
@both_families
def test_discard_aborts_connections_with_unsent_data(node: Node, family: Family) -> None:
    node.cover(family)
    node.add(family)
    client = node.observer.open_socket(family.socket_family, socket.SOCK_STREAM)

    with socket.create_server((family.vip, 80), family=family.socket_family) as server:
        client.connect((family.vip, 80))
        with server.accept()[0] as connection:
            node.deadline.store(ENDED)
            connection.send(b"stale")

    # This fails only if the kernel cannot abort a socket.
    with socket.create_server(("127.0.0.1", 81)), socket.create_connection(("127.0.0.1", 81)):
        try:
            reset_connections(parse_ip("127.0.0.1"))
        except OSError:
            pytest.skip("needs CONFIG_INET_DIAG_DESTROY")

    assert family.vip in sh("ss -tn")
    node.filter.discard()
    assert family.vip not in sh("ss -tn")


@live
def test_discard_spares_other_addresses(node: Node) -> None:
    sh("ip address add 198.51.100.9/24 dev eth0; ip address add 198.51.100.1/24 dev eth0")
    sh("ip address add 198.51.100.9/32 dev lo")
    node.filter.cover([resource(ip="198.51.100.9")])

    node.filter.discard()

    remaining = sh("ip -oneline address show to 198.51.100.0/24").splitlines()
    assert [line.split()[3] for line in remaining] == ["198.51.100.9/32", "198.51.100.1/24"]
