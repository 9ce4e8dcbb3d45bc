"""Virtual IPs under the lease, with their real agents, as a client on the network sees them."""

from collections.abc import Iterator

import pytest

from tests.live.lab import NET, Lab, sh, until
from tests.live.lease_support import HOUR_MS, LeasedMachine, Observer, open_outside
from tests.live.systemd import SystemdMachine

pytestmark = pytest.mark.live

VIP = f"{NET}.200"
OWN_AGENT = "ocf:pcsx:virtual-ip"
IPADDR2 = "ocf:heartbeat:IPaddr2"


@pytest.fixture(scope="module")
def machine() -> Iterator[LeasedMachine]:
    with Lab(1, SystemdMachine) as lab:
        lab.power_on()
        observer = Observer(lab)
        yield LeasedMachine(lab["n1"], observer)
        observer.close()


@pytest.fixture
def node(machine: LeasedMachine) -> Iterator[LeasedMachine]:
    machine.reset()
    yield machine
    assert "Traceback" not in machine.machine.path("/rig/daemon.log").read_text()


def run_outside(node: LeasedMachine, command: str) -> str:
    return sh(["ip", "-n", node.machine.lab.outside, *command.split()])


def is_answering(node: LeasedMachine, ip: str = VIP) -> bool:
    """Return whether *ip* refuses a connection, which takes an ARP reply and a reset."""
    run_outside(node, f"neighbour flush to {ip}")
    with open_outside(node.machine.lab) as client:
        client.settimeout(1.5)
        try:
            client.connect((ip, 9))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
    return True


@pytest.mark.parametrize("agent", [OWN_AGENT, IPADDR2])
def test_address_is_silent_during_a_pause_and_is_announced_after_it(node, agent):
    assert node.cover("vip", agent, ip=VIP) is None
    node.operate("vip", "start")
    assert is_answering(node)

    node.call("lease", 0)
    node.call("freeze")
    assert not is_answering(node)
    assert not is_answering(node)  # the announcements of the start are over now
    assert is_answering(node, node.machine.address)

    run_outside(node, f"neighbour replace {VIP} lladdr 02:00:00:00:00:99 nud stale dev eth0")
    node.call("lease", HOUR_MS)
    node.call("thaw")
    until(lambda: ":99" not in run_outside(node, f"neighbour show {VIP}"), 30, "an announcement")
    node.operate("vip", "monitor")


def test_address_that_is_up_already_gets_the_filter_and_loses_it(node):
    node.run(f"ip address add {VIP}/24 dev eth0")
    node.call("lease", 0)
    assert is_answering(node)

    assert node.cover("vip", OWN_AGENT, ip=VIP) is None
    assert not is_answering(node)

    node.call("cover", {})
    assert is_answering(node)
    assert "addresses" not in node.run("ls /sys/fs/bpf/pcsx")


def test_discarded_address_answers_only_after_its_next_start(node):
    node.cover("vip", OWN_AGENT, ip=VIP)
    node.operate("vip", "start")

    node.call("lease", 0)
    node.call("discard")
    assert VIP not in node.run("ip address")

    # As a monitor would restore it
    node.call("lease", HOUR_MS)
    node.run(f"ip address add {VIP}/24 dev eth0")
    assert not is_answering(node)
    until(lambda: VIP not in node.run("ip address"), 30, "the address is removed again")

    node.operate("vip", "start")
    assert is_answering(node)


def test_stopped_address_can_be_added_by_hand_after_a_discard(node):
    node.cover("vip", OWN_AGENT, ip=VIP)
    node.call("discard")

    node.run(f"ip address add {VIP}/24 dev eth0 2>/dev/null || :")
    assert is_answering(node)


def test_address_that_a_rule_has_chosen_for_this_node_is_covered(node):
    node.cover("vip", OWN_AGENT, ip=f"{NET}.201")
    node.resources["vip"] = (OWN_AGENT, {"ip": VIP})
    node.operate("vip", "start")
    assert is_answering(node)

    node.call("lease", 0)
    assert not is_answering(node)


def test_new_interface_gets_the_filter(node):
    node.cover("vip", OWN_AGENT, ip=VIP)
    node.operate("vip", "start")

    lab = node.machine.lab
    node.run("ip link add eth1 type veth peer name peer1")
    sh(["ip", "-n", node.machine.space, "link", "set", "peer1", "netns", lab.switch])
    sh(["ip", "-n", lab.switch, "link", "set", "peer1", "master", "br0", "up"])
    node.run(f"ip link set eth1 up; ip route add {NET}.250 dev eth1")

    try:
        until(lambda: is_answering(node), 30, "the new interface works")
        node.call("lease", 0)
        until(lambda: not is_answering(node), 30, "the new interface has the filter")
    finally:
        node.run("ip link delete eth1")


def test_address_with_its_own_mac_address_is_a_gap(node):
    assert node.cover("vip", IPADDR2, ip=VIP, mac="01:00:5e:00:00:01") == "agent"
