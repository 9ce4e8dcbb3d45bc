"""A virtual IP never has the address of a node, a fence device or the witness."""

import pytest

from pcsx.cib.resources.virtual_ips import require_no_virtual_ip
from pcsx.errors import Failed, NotAuthorised, Refused
from pcsx.readiness.machine.facts import MachineFacts
from tests.change.every_way_in_support import IP, store
from tests.change.support import LiveShell, live
from tests.patching import patch_with_importers

__all__ = ["live"]

OTHERS = """
primitive bmc stonith:fence_test params ip=192.0.2.101
primitive redfish stonith:fence_test params ip="https://[2001:db8::b]:8443/redfish"
primitive r1 ocf:pacemaker:remote params server=192.0.2.50
primitive vm ocf:test:Newer meta remote-node=g1 remote-addr=192.0.2.60
"""


@pytest.mark.parametrize(
    ("address", "owner"),
    [
        ("192.0.2.2", "node n2"),
        ("192.0.2.2/24", "node n2"),
        ("192.000.002.002", "node n2"),
        ("2001:DB8:0:0::0001", "node n1"),
        ("2001:db8::2%eth0", "node n2"),
        ("N2", "node n2"),
        ("::ffff:192.0.2.1", "node n1"),
        ("192.0.2.011", "the witness"),
        ("192.0.2.101", "the fence device bmc"),
        ("2001:db8::b", "the fence device redfish"),
        ("192.0.2.50", "the remote node r1"),
        ("192.0.2.60", "the guest node g1"),
        ("203.0.113.2", "node n2 (eth1)"),
        ("203.0.113.1", "a gateway of n2"),
        ("203.0.113.255", "broadcasts in 203.0.113.0/24"),
    ],
)
def test_address_in_use_is_refused(live: LiveShell, address: str, owner: str):
    store(live, OTHERS)
    definition = f'primitive vip {IP} params ip="{address}"'
    ran = live(f"apply {live.file(definition)} --force --json")
    assert any(finding["message"].endswith(owner) for finding in ran.json["findings"])


@pytest.mark.parametrize(
    "line",
    [
        "resource update vip ip=192.0.2.2",
        "configure set vip.ip 192.0.2.2",
        "resource create six ocf:heartbeat:IPv6addr ipv6addr=2001:db8::1",
        "resource bundle create box container podman image=a replicas=2 network "
        "ip-range-start=192.0.2.8",
        "stonith create bmc fence_test ip=192.0.2.20",
    ],
)
def test_conflict_is_refused_from_either_side(live: LiveShell, line: str):
    live.must(f"resource create vip {IP} ip=192.0.2.20")
    ran = live(line)
    assert ran.status == 1 and "cannot be both the virtual IP" in ran.err


def test_address_from_a_template_is_refused(live: LiveShell):
    text = f"rsc_template t {IP} params ip=192.0.2.1\nprimitive vip @t"
    assert "address of node n1" in live(f"apply {live.file(text)}").err
    assert not live.ids("primitive")


@pytest.mark.parametrize(("group", "status"), [("", 1), ("group both one two", 0)])
def test_swap_of_addresses_is_refused_unless_it_is_ordered(live: LiveShell, group, status):
    text = f"primitive one {IP} params ip=192.0.2.%d\nprimitive two {IP} params ip=192.0.2.%d\n"
    live.must(f"apply {live.file(text % (21, 22) + group)}")
    ran = live(f"apply {live.file(text % (22, 21) + group)}")
    assert ran.status == status
    assert ("two could start before one releases 192.0.2.21" in ran.err) == bool(status)


def test_floating_address_is_adopted(live: LiveShell):
    ran = live(f"resource create vip {IP} ip=203.0.113.20")
    assert ran.status == 0 and "n2 already has 203.0.113.20 on eth1" in ran.err
    assert live(f"resource create direct {IP} ip=192.0.2.30").err == ""


@pytest.mark.parametrize(("error", "status"), [(Failed("late"), 1), (NotAuthorised("a", "b"), 0)])
def test_node_without_an_answer_refuses(live: LiveShell, monkeypatch, error, status: int):
    def fail(*_: str):
        raise error

    patch_with_importers(
        monkeypatch, "pcsx.shell.agents.machine_facts.facts_of", lambda n: MachineFacts(n, fail)
    )
    ran = live(f"resource create vip {IP} ip=192.0.2.20")
    assert ran.status == status and "cannot check whether n1" in ran.err


@pytest.mark.parametrize(
    "line",
    [
        "resource delete vip",
        "resource disable site",
        "resource update vip ip=192.0.2.20",
        "resource update vip nic=eth1",
        "configure rename vip other",
        "configure erase",
    ],
)
def test_stop_of_a_nodes_address_needs_force(live: LiveShell, line: str):
    store(live, f"primitive vip {IP} params ip=192.0.2.2\ngroup site vip")
    live.must("resource create other-service ocf:test:Newer", "resource meta vip priority=1")
    ran = live(line)
    assert ran.status == 1 and "will remove 192.0.2.2 from node n2" in ran.err
    assert "will remove 192.0.2.2" in live(f"{line} --force").err


@pytest.mark.parametrize(
    ("parameters", "status"),
    [("ip=203.0.113.2", 1), ("ip=203.0.113.20", 0), ("ip=203.0.113.2 nic=eth1", 0)],
)
def test_deletion_of_a_nodes_only_address_in_a_network_needs_force(live, parameters, status):
    store(live, f"primitive vip {IP} params {parameters}")
    assert live("resource delete vip").status == status


def test_new_node_or_witness_cannot_have_a_virtual_ip(live: LiveShell):
    store(live, f"primitive vip {IP} params ip=192.0.2.020")
    require_no_virtual_ip(live.cib, "the witness", ["192.0.2.21"])
    with pytest.raises(Refused, match="address of the witness"):
        require_no_virtual_ip(live.cib, "the witness", ["192.0.2.20"])


def test_unknown_gateways_refuse(live: LiveShell, monkeypatch):
    def fail(_: MachineFacts):
        raise Failed("timed out")

    monkeypatch.setattr(MachineFacts, "gateways", fail)
    ran = live(f"resource create vip {IP} ip=192.0.2.20")
    assert ran.status == 1 and "cannot check the gateways of n2" in ran.err


@pytest.mark.parametrize(
    ("address", "is_keepaliveds"),
    [("198.51.100.77", True), ("2001:db8:0::77", True), ("198.51.100.7", False)],
)
def test_address_of_a_running_keepalived_is_warned_of(
    live: LiveShell, address: str, is_keepaliveds: bool
):
    ran = live(f"resource create vip {IP} ip={address}")
    assert ran.status == 0 and ("keepalived is running" in ran.err) == is_keepaliveds
