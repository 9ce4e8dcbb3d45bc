"""The agent `virtual-ip`, between a node and a client in network namespaces."""

import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from pcsx.agents.invoke import Host
from pcsx.agents.programs import OCF_AGENTS
from tests.services.virtual_ip.agent.cluster_support import FakeCluster
from tests.waiting import until

MAC = "02:00:00:00:00:01"
OTHER_MAC = "02:00:00:00:00:99"
V4 = "192.0.2.9"
V6 = "2001:db8::9"
UNSHARE = ["unshare", "--net", "--map-root-user"]
SERVER = """import socket, sys
family = socket.AF_INET6 if sys.argv[1] else socket.AF_INET
server = socket.create_server((sys.argv[1], 80), family=family, dualstack_ipv6=bool(sys.argv[1]))
print(flush=True)
sys.stdin.read()
"""
CLIENT = """import socket, sys
connections = [socket.create_connection((host, 80)) for host in sys.argv[1:]]
print(flush=True)
sys.stdin.read()
"""
UDP_SERVER = """import os, socket, sys, threading
threading.Thread(target=lambda: (sys.stdin.read(), os._exit(0))).start()
server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
server.bind(("::", 53))
print(flush=True)
while True:
    server.sendto(*server.recvfrom(100))
"""
UDP_CLIENT = """import socket, sys
client = socket.socket(socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET, socket.SOCK_DGRAM)
client.settimeout(30)
client.sendto(b"?", (sys.argv[1], 53))
print(client.recvfrom(100)[1][0])
"""


@contextmanager
def background(*words: str) -> Iterator[int]:
    """Run a program that prints a line when it is ready, and exits when its input is closed."""
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout.readline()
        yield process.pid


class Machine:
    def __init__(self, pid: int, *, is_root: bool = False) -> None:
        self.enter = ["nsenter", f"--target={pid}", "--net"]
        if not is_root:
            self.enter += ["--user", "--preserve-credentials"]

    def sh(self, script: str) -> str:
        return subprocess.check_output([*self.enter, "sh", "-ec", script], text=True)

    def agent(self, action: str, *environment: str, **params: str) -> int:
        variables = [*environment, *(f"OCF_RESKEY_{name}={v}" for name, v in params.items())]
        command = shlex.join(["env", *variables, *Host().bundled(OCF_AGENTS["virtual-ip"]), action])
        *lines, status = self.sh(f"set +e; {command} 2>&1; echo $?").splitlines()
        assert all(line.startswith("ocf-exit-reason:") or "restored" in line for line in lines), (
            lines
        )
        return int(status)

    def mislead(self, ip: str) -> None:
        self.sh(f"ip neighbour replace {ip} lladdr {OTHER_MAC} nud stale dev eth0")

    def has_learned(self, ip: str) -> bool:
        return MAC in self.sh(f"ip neighbour show {ip}")


@pytest.fixture
def machines(request: pytest.FixtureRequest) -> Iterator[tuple[Machine, Machine]]:
    if not shutil.which("ip") or subprocess.run([*UNSHARE, "true"], check=False).returncode:
        pytest.skip("needs iproute2 and user namespaces")
    idle = ("sh", "-c", "echo; exec cat")
    is_root = request.node.get_closest_marker("live") is not None
    with background(*(["unshare", "--net"] if is_root else UNSHARE), *idle) as node_pid:
        node = Machine(node_pid, is_root=is_root)
        with background(*node.enter, "unshare", "--net", *idle) as pid:
            client = Machine(pid, is_root=is_root)
            node.sh(f"ip link add eth0 address {MAC} type veth peer name eth0 netns {pid}")
            for number, machine in enumerate((node, client), 1):
                machine.sh(
                    f"ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up;"
                    f"ip address add 2001:db8::{number}/64 dev eth0 nodad; ip link set lo up"
                )
            for machine in (node, client):
                until(lambda m=machine: "fe80" in m.sh("ip address"), 10, "the link is up")
            yield node, client


@pytest.mark.parametrize(("ip", "prefix", "peer"), [(V4, 24, "192.0.2.2"), (V6, 64, "2001:db8::8")])
def test_address_is_added_announced_and_removed(machines, ip, prefix, peer):
    node, client = machines
    client.mislead(ip)
    actions = ("monitor", "stop", "start", "start", "monitor")
    assert [node.agent(action, ip=ip) for action in actions] == [7, 0, 0, 0, 0]
    assert f" {ip}/{prefix} " in node.sh("ip address show eth0 -tentative")
    assert node.sh(f"ip route get {peer}").partition(" src ")[2].split()[0] != ip
    until(lambda: client.has_learned(ip), 10, "the client has the new MAC address")
    assert [node.agent(action, ip=ip) for action in ("stop", "monitor")] == [0, 7]
    assert f" {ip}/" not in node.sh("ip address")


@pytest.mark.live  # in a user namespace, nftables may not rewrite packets
@pytest.mark.parametrize(("ip", "own"), [(V4, "192.0.2.1"), (V6, "2001:db8::1")])
def test_udp_server_replies_from_the_address_that_the_client_has_used(machines, ip, own):
    node, client = machines

    def find_source(target: str) -> str:
        return client.sh(shlex.join([sys.executable, "-c", UDP_CLIENT, target])).strip()

    with background(*node.enter, sys.executable, "-c", UDP_SERVER):
        assert node.agent("start", ip=ip, udp_port="53") == 0
        assert (find_source(ip), find_source(own)) == (ip, own)

        node.sh("nft flush ruleset")
        assert find_source(ip) == own
        assert node.agent("monitor", ip=ip, udp_port="53", CRM_meta_interval="10000") == 0
        assert find_source(ip) == ip

    assert node.agent("stop", ip=ip, udp_port="53") == 0
    assert not node.sh("nft list tables")


@pytest.mark.parametrize(("ip", "options"), [(V4, ""), (V6, "nodad")])
def test_only_a_recurring_monitor_announces_again(machines, ip, options):
    node, client = machines
    node.sh(f"ip address add {ip} dev eth0 {options}")
    client.mislead(ip)
    assert node.agent("monitor", ip=ip, CRM_meta_interval="0") == 0
    assert node.agent("monitor", ip=ip, CRM_meta_interval="9000", CRM_meta_role="Stopped") == 0
    assert not client.has_learned(ip)
    assert node.agent("monitor", ip=ip, CRM_meta_interval="10000") == 0
    until(lambda: client.has_learned(ip), 10, "the client has the right MAC address")


@pytest.mark.parametrize(("ip", "listener"), [(V4, ""), (V4, "::"), (V6, "::")])
def test_stop_resets_only_the_connections_to_the_address(machines, ip, listener):
    node, client = machines
    node.agent("start", ip=ip)
    with (
        background(*node.enter, sys.executable, "-Sc", SERVER, listener),
        background(*client.enter, sys.executable, "-Sc", CLIENT, ip, "192.0.2.1"),
    ):
        assert ip in client.sh("ss -tn")
        assert node.agent("stop", ip=ip) == 0
        assert "192.0.2.1:80" in client.sh("ss -tn")
        if "192.0.2.1" not in client.sh("ss -tn --kill dst 192.0.2.1 || true"):
            pytest.skip("this kernel cannot reset connections")
        until(lambda: ip not in client.sh("ss -tn"), 10, "the connection is reset")


def test_stop_keeps_the_other_addresses_of_its_subnet(machines):
    node, _ = machines
    node.sh("for file in /proc/sys/net/ipv4/conf/*/promote_secondaries; do echo 0 >$file; done")
    for ip in ("198.51.100.1", "198.51.100.2"):
        assert node.agent("start", ip=ip, nic="eth0", cidr_netmask="255.255.255.0") == 0
    assert node.agent("stop", ip="198.51.100.1") == 0
    assert " 198.51.100.2/24 " in node.sh("ip address")


@pytest.mark.parametrize("place", ["eth0 valid_lft 600 preferred_lft 600", "lo"])
def test_leased_or_loopback_address_is_not_the_resource(machines, place):
    node, _ = machines
    node.sh(f"ip address add {V4} dev {place}")
    assert [node.agent(action, ip=V4) for action in ("monitor", "stop")] == [7, 0]
    assert f" {V4}/32 " in node.sh("ip address")
    assert node.agent("start", ip=V4) == (0 if place == "lo" else 1)


def test_bad_parameters_fail_the_start_but_never_the_stop(machines):
    node, _ = machines
    for code, params in (
        (6, {"ip": "$(shop)"}),
        (6, {"ip": "fe80::9"}),
        (6, {"ip": V4, "cidr_netmask": "33"}),
        (1, {"ip": V4, "nic": "eth7"}),
        (1, {"ip": "198.51.100.1"}),
    ):
        actions = ("validate-all", "start", "monitor", "stop")
        assert [node.agent(action, **params) for action in actions] == [code, code, 7, 0]


@pytest.mark.parametrize(
    ("state", "interval", "status"),
    [({}, "10000", 0), ({}, "0", 7), ({"quorate": False}, "10000", 7)],
)
def test_removed_address_is_restored_only_where_it_belongs(
    machines, tmp_path, state, interval, status
):
    node, _ = machines
    FakeCluster(tmp_path).set_state(**state)
    environment = (f"HA_SBIN_DIR={tmp_path}", "OCF_RESOURCE_INSTANCE=vip")
    meta = {"CRM_meta_interval": interval, "CRM_meta_on_node": "n1"}
    assert node.agent("monitor", *environment, ip=V4, **meta) == status
    assert (V4 in node.sh("ip address")) == (status == 0)
