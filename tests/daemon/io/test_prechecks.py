"""A precheck finds the faults of a new definition, and none that the change itself resolves.

A precheck runs on each node before a change is committed. It gets the resources' old and new
definitions, and asks their agents whether the new ones could start.
"""

import socket
from dataclasses import replace
from pathlib import Path

import pytest

from pcsx.daemon.io.start_checks import check_all
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.prechecks import find_start_faults, run_precheck
from pcsx.readiness.round_model import Activity, CheckCache, ServiceRun
from pcsx.readiness.start_checks import StartCheck
from tests.daemon.io.start_checks_support import AGENT, VALIDATES, Machine

NEEDS_FILE = 'test -e "$OCF_RESKEY_x" || { echo "$OCF_RESKEY_x is missing" >&2; exit %d; }'
"""An agent that exits with the given status unless its parameter `x` names an existing file."""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def web(value: object, **more) -> StartCheck:
    """Return the definition of the resource `web`, whose only parameter `x` has *value*."""
    return StartCheck("web", ("ocf", "test", "a"), (("x", str(value)),), **more)


def precheck(machine: Machine, old: list[StartCheck], new: list[StartCheck], active: str = ""):
    """Return the report of a node on which the resources named in *active* are running."""
    activity = Activity(frozenset(active.split()))

    def run(checks):
        return check_all(
            checks,
            machine.host,
            "/nonexistent",
            CheckCache(),
            activity,
            config_key=machine.config_key,
        )

    return run_precheck(new, old, activity, ["web"], run)


def failing_nodes(machine: Machine, old, new, active: str = "web") -> list[str]:
    """Return the nodes on which the new `web` would fail, with *active* on n1 and n2 idle."""
    reports = {"n1": precheck(machine, old, new, active), "n2": precheck(machine, old, new)}
    return sorted(node for _, node in find_start_faults(reports))


def test_only_the_selected_resources_are_checked(machine: Machine):
    machine.agent(f'echo "$OCF_RESOURCE_INSTANCE" >>{machine.place}/calls')
    checks = [web("old"), replace(web("old"), resource="other")]
    assert precheck(machine, checks, checks)["validated"] == ["web"]
    assert (machine.place / "calls").read_text() == "web\n"


def test_a_rejection_counts_if_the_agent_accepts_the_old_parameters(machine: Machine):
    machine.agent('test "$OCF_RESKEY_x" = good')
    assert failing_nodes(machine, [web("good")], [web("typo")]) == ["n1", "n2"]
    assert failing_nodes(machine, [web("odd")], [web("typo")]) == []
    assert failing_nodes(machine, [], [web("typo")], active="") == []


def test_an_agent_that_objects_to_the_running_instance_is_no_fault(machine: Machine):
    machine.agent("exit 0")
    standby = precheck(machine, [web("old")], [web("new")])
    machine.agent("echo 'it is already mounted' >&2; exit 1")
    assert not find_start_faults(
        {"n1": precheck(machine, [web("old")], [web("new")], "web"), "n2": standby}
    )
    assert find_start_faults({"n1": precheck(machine, [web("old")], [web("new")]), "n2": standby})


@pytest.mark.parametrize("status", [5, 6], ids=["not installed", "not configured"])
def test_a_wrong_path_on_shared_storage_fails_on_every_node(machine: Machine, status):
    machine.agent(NEEDS_FILE % status)
    mounts = (str(machine.place),)
    old = web(machine.place / "units", mounts=mounts)
    new = web(machine.place / "x", mounts=mounts)
    assert failing_nodes(machine, [old], [new]) == ["n1", "n2"]

    # A missing path proves nothing while its file system may be unmounted: if the service is
    # stopped, if the mount is new, or if the resource that mounts it changes too.
    assert failing_nodes(machine, [old], [new], active="") == []
    assert failing_nodes(machine, [replace(old, mounts=())], [new]) == []
    disk, other_disk = (replace(web(name), resource="disk") for name in "ab")
    assert failing_nodes(machine, [disk, old], [other_disk, new], active="disk web") == []


def test_a_port_is_free_if_the_change_stops_a_resource_on_that_node(machine: Machine):
    machine.agent("exit 0")
    with socket.create_server(("127.0.0.1", 0)) as server:
        new = web("old", probable_ports=(server.getsockname()[1],))
        old = replace(new, resource="site")
        assert "in use" in precheck(machine, [old], [old, new], "site")["unchecked"]["web"]
        assert precheck(machine, [old], [new], "site")["unchecked"] == {}


def test_a_new_virtual_ip_that_its_agent_rejects_is_a_fault(machine: Machine):
    machine.program("resource.d/test/IPaddr2", AGENT % (VALIDATES, "exit 1"))
    new = replace(web("old"), agent=("ocf", "test", "IPaddr2"))
    assert failing_nodes(machine, [], [new], active="") == ["n1", "n2"]


OLD_IP = "127.0.0.100"
"""The virtual IP before the change, on which nginx listens."""
NEW_IP = "127.0.0.110"


def vip(address: str, **more) -> StartCheck:
    return StartCheck("vip", ("ocf", "heartbeat", "IPaddr2"), (("ip", address),), **more)


@pytest.mark.parametrize(
    ("new_vip", "provided", "starting", "variant", "fails"),
    [
        (vip(NEW_IP), NEW_IP, "vip web", "renumbered", True),
        (vip(OLD_IP), "", "vip web", "not started before the server", True),
        (None, "", "web", "deleted", True),
        (vip(NEW_IP), NEW_IP, "vip web", "changed in maintenance", True),
        (vip(OLD_IP), OLD_IP, "vip web", "started before the server", False),
        (vip(OLD_IP), "", "web", "keeps running", False),
        (vip(OLD_IP, is_clone=True), "", "vip web", "clone", False),
        (vip(NEW_IP), NEW_IP, "vip web", "wildcard", False),
        (vip(NEW_IP), NEW_IP, "vip web", "nonlocal bind", False),
    ],
)
def test_server_fails_if_its_listen_address_is_missing_when_it_starts(
    machine: Machine, monkeypatch, new_vip, provided, starting, variant, fails
):
    """The change replaces the virtual IP with *new_vip*, and starts the resources *starting*.

    *provided* is the address that is assigned before the server starts.
    """
    config = machine.place / "nginx.conf"
    lines = MachineFacts.lines
    config.write_text(f"listen {'*' if variant == 'wildcard' else OLD_IP}:8080;")
    machine.program("nginx", "#!/bin/sh\n")
    machine.program("resource.d/heartbeat/nginx", AGENT % (VALIDATES, "exit 0"))

    setting = ["1" if variant == "nonlocal bind" else "0"]
    monkeypatch.setattr(
        MachineFacts,
        "lines",
        lambda node, path: setting if path.endswith("ip_nonlocal_bind") else lines(node, path),
    )

    params = (("configfile", str(config)), ("httpd", str(machine.place / "nginx")))
    server = StartCheck("web", ("ocf", "heartbeat", "nginx"), params, addresses=(OLD_IP,))
    old = [vip(OLD_IP, is_clone=variant == "clone"), server]
    new = [*filter(None, [new_vip]), replace(server, addresses=tuple(provided.split()))]
    activity = Activity(frozenset({"vip", "web"}))
    if variant == "changed in maintenance":
        old = []
        activity = replace(activity, runs={"vip": ServiceRun(1, (("ip", OLD_IP),), 0)})

    def run(checks):
        servers = [check for check in checks if check.resource == "web"]
        return check_all(
            servers,
            machine.host,
            "/nonexistent",
            CheckCache(),
            activity,
            config_key=machine.config_key,
        )

    result = run_precheck(new, old, activity, starting.split(), run)
    why = f"it listens on {OLD_IP}, which would not be assigned when it starts"
    assert result["faults"] == ({"web": why} if fails else {})
    assert result["everywhere"] == (["web"] if fails else [])
