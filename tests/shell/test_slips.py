"""A typo gets a message that says what to type instead."""

import json

import pytest

from tests.shell.support import AGENTS, shell

__all__ = ["shell"]

ADDRESS = {"parameters": {"ip": {}, "cidr_netmask": {}}, "actions": [{"name": "monitor"}]}


@pytest.fixture
def some(shell, tmp_path):
    (tmp_path / "agents.json").write_text(json.dumps({**AGENTS, "ocf:test:IPaddr2": ADDRESS}))
    shell.must("resource create a ocf:test:IPaddr2 ip=10.0.0.1 --group g")
    return shell


@pytest.mark.parametrize(
    ("line", "status", "text"),
    [
        ("resource create v IPaddr2 ip=10.0.0.300", 1, "not a valid IP address"),
        ("resource create v IPaddr2 ip=10.0.5", 1, "not a valid IP address"),
        ("resource create v IPaddr2 ip=fd00:::1", 1, "not a valid IP address"),
        ("resource update a ip=10.0.0.5/24", 1, "ip=10.0.0.5 cidr_netmask=24"),
        ("configure primitive v ocf:test:IPaddr2 ip=10.0.0.5/24", 1, "cidr_netmask=24"),
        ("stonith create f fence_test ip=10.0.0,7", 1, "not a valid IP address"),
        ("resource create v IPaddr2 ip=10.0.0.300 --force", 0, "not a valid IP address"),
        ("resource update a cidr_netmask=244", 1, "not a valid prefix length"),
        ("resource create v IPaddr2 ip=10.0.0.2 cidr_netmask=64", 1, "not a valid prefix length"),
        ("resource create v IPaddr2 ip=127.0.0.1", 1, "cannot be used as a virtual IP"),
        ("resource update a ip=10.0.0.051", 0, "leading zero"),
        ("stonith create f fence_test ip=x pcmk_off_action=on", 1, "without fencing"),
        (
            "--force resource create f ocf:test:Filesystem directory=/var/",
            0,
            "is a system directory",
        ),
        ("resource update a op stop timeout=20ms", 1, "its node will be fenced"),
        ("resource op defaults update timeout=1ms", 1, "will cause the node to be fenced"),
        ("property set stonith-timeout=60ms", 1, "fencing will fail"),
        ("--force stonith create f fence_test ip=x method=cycle", 0, "could run twice"),
        ("stonith create f fence_test ip=x pcmk_reboot_action=monitor", 1, "without fencing"),
        ("stonith create f fence_test ip=x pcmk_host_map=n1:2;n2:2", 1, "by the same outlet"),
        ("--force stonith create f fence_ipmilan ip=x pcmk_host_list=n1,n2", 0, "by the same BMC"),
        ("node attribute n1 maintenance=ture", 1, "n1 is not in maintenance"),
        ("constraint location a rule score=-INFINITY #uname ne n11", 1, "not the name of a node"),
        ("constraint location a rule score=-INFINITY #unmae ne n1", 1, "Did you mean: #uname"),
        ("constraint order promote a then stop g", 1, "a is not promotable"),
        ("resource create n1 ocf:test:Newer", 0, "has the same name as a node"),
        ("configure primitive n2 ocf:test:Newer", 0, "has the same name as a node"),
        ("constraint colocation add g with a", 0, "a is part of g"),
        ("configure colocation c -inf: a g", 0, "a is part of g"),
        ("resource create v ocf:test:Newer op monitor 10s", 1, "op monitor interval=10s"),
        ("resource update a op stop 90", 1, "op stop timeout=90"),
        ("configure primitive v ocf:test:Newer op monitor 10s", 1, "interval=10s"),
        ("resource update a op monitr interval=5", 1, "not a valid operation name"),
        ("resource op add a strat timeout=5", 1, "not a valid operation name"),
        ("recipe run postgres", 1, "Did you mean"),
        ("status nodse", 1, "Did you mean: nodes"),
        ("version", 0, "pcsx --version"),
    ],
)
def test_the_message_names_the_slip(some, line, status, text):
    ran = some(line)
    assert (ran.status, text in ran.err) == (status, True), ran.err


@pytest.mark.parametrize("address", ["10.0.0.07", "fe80::1%eth0", "bmc-1.example", "10.0.0.7:623"])
def test_addresses_and_host_names_of_devices_pass(some, address):
    assert some(f"stonith create f fence_test ip={address}").status == 0


def test_a_short_time_without_a_unit_is_spelt_out(some):
    assert "2 seconds" in some("maintenance on --for 2 --dry-run").err
    assert "seconds" not in some("maintenance on --for 2m --dry-run").err


def test_status_takes_a_resource_or_a_node(some):
    assert "ocf:test:IPaddr2" in some("status a").out
    assert some("status n1").status == 0


def test_an_export_behind_the_virtual_ip_gets_a_warning(some):
    create = "--force resource create {} ocf:test:exportfs --group g"
    assert "stale file handles" not in some(create.format("early") + " --before a").err
    assert "late starts after the virtual IP, so clients will get stale file handles" in (
        some(create.format("late")).err
    )
