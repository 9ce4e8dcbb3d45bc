"""A precheck finds the faults of a new definition, and none that the change itself resolves."""

from __future__ import annotations

import socket
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.daemon.io.start_checks import check_all
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.prechecks import find_start_faults, run_precheck
from pcsx.readiness.start_checks import Activity, CheckCache, ServiceRun, StartCheck
from tests.daemon.io.start_checks_support import AGENT, VALIDATES, Machine

NEEDS_FILE = 'test -e "$OCF_RESKEY_x" || { echo "$OCF_RESKEY_x is missing" >&2; exit %d; }'


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def web(x: object, **more) -> StartCheck:
    return StartCheck("web", ("ocf", "test", "a"), (("x", str(x)),), **more)


def report(machine: Machine, old: list[StartCheck], new: list[StartCheck], active: str = ""):
    activity = Activity(frozenset(active.split()))

    def run(checks):
        return check_all(checks, machine.host, "/nonexistent", CheckCache(), activity)

    return run_precheck(new, old, activity, ["web"], run)


def failing_nodes(machine: Machine, old, new, active: str = "web") -> list[str]:
    """Return where the new web fails, if *active* is running on n1 and n2 is a standby."""
    reports = {"n1": report(machine, old, new, active), "n2": report(machine, old, new)}
    return sorted(node for _, node in find_start_faults(reports))


def test_only_the_selected_resources_are_checked(machine: Machine):
    machine.agent(f'echo "$OCF_RESOURCE_INSTANCE" >>{machine.place}/calls')
    checks = [web(1), replace(web(1), resource="other")]
    assert report(machine, checks, checks)["validated"] == ["web"]
    assert (machine.place / "calls").read_text() == "web\n"


def test_a_rejection_counts_if_the_agent_accepts_the_old_parameters(machine: Machine):
    machine.agent('test "$OCF_RESKEY_x" = good')
    assert failing_nodes(machine, [web("good")], [web("typo")]) == ["n1", "n2"]
    assert failing_nodes(machine, [web("odd")], [web("typo")]) == []
    assert failing_nodes(machine, [], [web("typo")], active="") == []


def test_an_agent_that_objects_to_the_running_instance_is_no_fault(machine: Machine):
    machine.agent("exit 0")
    standby = report(machine, [web(1)], [web(2)])
    machine.agent("echo 'it is already mounted' >&2; exit 1")
    assert not find_start_faults({"n1": report(machine, [web(1)], [web(2)], "web"), "n2": standby})
    assert find_start_faults({"n1": report(machine, [web(1)], [web(2)]), "n2": standby})


@pytest.mark.parametrize("status", [5, 6])
def test_a_wrong_path_on_shared_storage_fails_on_every_node(machine: Machine, status):
    machine.agent(NEEDS_FILE % status)
    mounts = (str(machine.place),)
    old = web(machine.place / "units", mounts=mounts)
    new = web(machine.place / "x", mounts=mounts)
    assert failing_nodes(machine, [old], [new]) == ["n1", "n2"]
    # The file system is not here: the service is stopped, it gets a new one, or that changes.
    assert failing_nodes(machine, [old], [new], active="") == []
    assert failing_nodes(machine, [replace(old, mounts=())], [new]) == []
    disk, other_disk = (replace(web(name), resource="disk") for name in "ab")
    assert failing_nodes(machine, [disk, old], [other_disk, new], active="disk web") == []


def test_a_port_is_free_if_the_change_stops_a_resource_on_that_node(machine: Machine):
    machine.agent("exit 0")
    with socket.create_server(("127.0.0.1", 0)) as server:
        new = web(1, probable_ports=(server.getsockname()[1],))
        old = replace(new, resource="site")
        assert "in use" in report(machine, [old], [old, new], "site")["unchecked"]["web"]
        assert report(machine, [old], [new], "site")["unchecked"] == {}


def test_a_new_virtual_ip_that_its_agent_rejects_is_a_fault(machine: Machine):
    machine.program("resource.d/test/IPaddr2", AGENT % (VALIDATES, "exit 1"))
    new = replace(web(1), agent=("ocf", "test", "IPaddr2"))
    assert failing_nodes(machine, [], [new], active="") == ["n1", "n2"]


HELD = "127.0.0.100"
OTHER = "127.0.0.110"


def vip(address: str, **more) -> StartCheck:
    return StartCheck("vip", ("ocf", "heartbeat", "IPaddr2"), (("ip", address),), **more)


@pytest.mark.parametrize(
    ("new_vip", "provided", "starting", "quirk", "fails"),
    [
        (vip(OTHER), OTHER, "vip web", "", True),  # renumbered
        (vip(HELD), "", "vip web", "", True),  # it restarts, but not before the server
        (None, "", "web", "", True),  # deleted
        (vip(OTHER), OTHER, "vip web", "changed in maintenance", True),
        (vip(HELD), HELD, "vip web", "", False),
        (vip(HELD), "", "web", "", False),  # it keeps running
        (vip(HELD, is_clone=True), "", "vip web", "clone", False),
        (vip(OTHER), OTHER, "vip web", "wildcard", False),
        (vip(OTHER), OTHER, "vip web", "nonlocal bind", False),
    ],
)
def test_an_address_counts_only_if_it_is_there_at_the_start(
    machine: Machine, monkeypatch, new_vip, provided, starting, quirk, fails
):
    config = machine.place / "nginx.conf"
    lines = MachineFacts.lines
    config.write_text(f"listen {'*' if quirk == 'wildcard' else HELD}:8080;")
    machine.program("nginx", "#!/bin/sh\n")
    machine.program("resource.d/heartbeat/nginx", AGENT % (VALIDATES, "exit 0"))
    setting = ["1" if quirk == "nonlocal bind" else "0"]
    monkeypatch.setattr(
        MachineFacts,
        "lines",
        lambda node, path: setting if path.endswith("ip_nonlocal_bind") else lines(node, path),
    )
    params = (("configfile", str(config)), ("httpd", str(machine.place / "nginx")))
    server = StartCheck("web", ("ocf", "heartbeat", "nginx"), params, addresses=(HELD,))
    old = [vip(HELD, is_clone=quirk == "clone"), server]
    new = [*filter(None, [new_vip]), replace(server, addresses=tuple(provided.split()))]
    activity = Activity(frozenset({"vip", "web"}))
    if quirk == "changed in maintenance":
        old = []
        activity = replace(activity, runs={"vip": ServiceRun(1, (("ip", HELD),), 0)})

    def run(checks):
        servers = [check for check in checks if check.resource == "web"]
        return check_all(servers, machine.host, "/nonexistent", CheckCache(), activity)

    result = run_precheck(new, old, activity, starting.split(), run)
    why = f"it listens on {HELD}, which would not be assigned when it starts"
    assert result["faults"] == ({"web": why} if fails else {})
    assert result["everywhere"] == (["web"] if fails else [])
