"""Galera's adapter reports the server's state, and lets one of two go on only when that is safe."""

import re
import subprocess

import pytest

from pcsx.services.galera import adapter as galera
from pcsx.services.galera.adapter_client import GaleraClient, ServerDown
from pcsx.services.ocf.instance import ObservedInstance, OtherPrimaries

DEFAULTS = {"evs.suspect_timeout": "PT5S", "evs.inactive_timeout": "PT15S", "pc.ignore_sb": "false"}
PAIR = {"wsrep_cluster_size": "2", "wsrep_cluster_weight": "2"}


class Server:
    """Answers as a synced member of three does. `tests/storm/galera.py` runs the real one."""

    def __init__(self) -> None:
        self.status = {
            "wsrep_cluster_status": "Primary",
            "wsrep_cluster_size": "3",
            "wsrep_cluster_weight": "3",
            "wsrep_local_state": "4",
            "wsrep_gcomm_uuid": "a",
            "wsrep_local_state_comment": "Synced",
            "read_only": "OFF",
            "wsrep_reject_queries": "NONE",
            "wsrep_on": "ON",
            "max_connections": "151",
            "Threads_connected": "151",
            "wsrep_local_recv_queue": "0",
            "wsrep_last_committed": "7",
        }
        self.options = DEFAULTS | {"pc.weight": "1"}
        self.is_peer_silent = self.has_ignored_split = False

    def query(self, sql: str, timeout_s: float = 0) -> str:
        if "SELECT 1" in sql and self.is_peer_silent:
            raise TimeoutError()
        for name, value in re.findall(r"options = '(\S+)=(\w+)'", sql):
            self.options[name] = value
            self.has_ignored_split |= self.options["pc.ignore_sb"] == "true"
            if self.is_peer_silent and self.options["evs.suspect_timeout"] == "PT5S":
                stays = self.options["pc.ignore_sb"] == "true"
                self.status["wsrep_cluster_status"] = "Primary" if stays else "non-Primary"
                self.status |= {"wsrep_cluster_size": "1", "wsrep_cluster_weight": "1"}
                self.is_peer_silent = False
        options = "; ".join(f"{name} = {value}" for name, value in self.options.items())
        rows = self.status | {"wsrep_provider_options": options}
        return "".join(f"{name}\t{value}\n" for name, value in rows.items())


@pytest.fixture
def server(monkeypatch, tmp_path) -> Server:
    stub = Server()
    monkeypatch.setenv("PCSX_RUN_DIR", str(tmp_path))
    monkeypatch.setenv("OCF_RESOURCE_INSTANCE", "db")
    monkeypatch.setattr(GaleraClient, "query", stub.query)
    return stub


def observe(peers: OtherPrimaries = OtherPrimaries.WATCHED):
    return galera.observe(ObservedInstance({}, True, 0, peers)).replica


def test_server_that_does_not_respond_does_not_serve(server: Server, monkeypatch):
    def hang(_client, sql: str) -> str:
        raise TimeoutError()

    monkeypatch.setattr(GaleraClient, "query", hang)
    assert observe() == {"serves": False}


def test_server_that_applies_none_of_its_queued_commits_does_not_serve(server: Server):
    server.status["wsrep_local_recv_queue"] = "2"
    assert observe()["serves"]
    server.is_peer_silent = True
    assert not observe()["serves"]
    server.status["wsrep_local_recv_queue"] = "0"  # it only waits for a server that has failed
    assert observe()["serves"]
    assert galera.observe(ObservedInstance({}, True, 0)).severity == "critical"


def test_server_that_refuses_new_clients_is_critical_but_keeps_the_old_ones(server: Server):
    assert not galera.observe(ObservedInstance({}, True, 0)).severity
    server.status["Threads_connected"] = "152"
    health = galera.observe(ObservedInstance({}, True, 0))
    assert (health.severity, health.replica["serves"]) == ("critical", True)


@pytest.mark.parametrize(
    ("status", "serves", "is_current"),
    [
        ({}, True, True),
        ({"wsrep_local_state": "2"}, False, True),
        ({"wsrep_local_state": "3"}, False, False),
        ({"read_only": "ON"}, False, True),
        ({"wsrep_on": "OFF"}, False, False),
        ({"wsrep_reject_queries": "ALL"}, False, True),
        ({"wsrep_cluster_status": "non-Primary"}, False, False),
    ],
)
def test_only_a_synced_and_writable_server_serves(server: Server, status, serves, is_current):
    server.status |= status
    replica = observe()
    assert (replica["serves"], replica["is_current"]) == (serves, is_current)
    assert DEFAULTS.items() <= server.options.items()


def test_survivor_waits_until_the_other_is_gone_and_then_restores_its_options(server: Server):
    server.status |= PAIR
    assert observe() == {"serves": True, "is_current": True, "is_vital": False, "members": 2}
    server.is_peer_silent = True
    assert observe() == {} and not server.has_ignored_split
    assert observe(OtherPrimaries.GONE)["serves"]
    assert DEFAULTS.items() <= server.options.items()


@pytest.mark.parametrize("status", [{"wsrep_cluster_size": "3"}, PAIR])
def test_timeouts_are_restored_for_a_third_server_or_without_fencing(server: Server, status):
    server.status |= PAIR
    observe()
    assert server.options["evs.suspect_timeout"] == "PT2M"
    server.status |= status
    assert observe(OtherPrimaries.UNMANAGED if status is PAIR else OtherPrimaries.WATCHED)["serves"]
    assert DEFAULTS.items() <= server.options.items()


def test_without_fencing_each_of_two_is_vital(server: Server):
    server.status |= PAIR
    assert observe(OtherPrimaries.UNMANAGED)["is_vital"]


def test_lighter_server_never_goes_on_alone(server: Server):
    server.status |= PAIR | {"wsrep_cluster_weight": "3"}
    observe()
    observe(OtherPrimaries.GONE)
    assert not server.has_ignored_split


@pytest.mark.parametrize(
    ("error", "raised", "logins"), [("1045", OSError, 3), ("2002", ServerDown, 1)]
)
def test_other_logins_are_tried_and_no_error_quotes_a_password(monkeypatch, error, raised, logins):
    commands = []

    def run(command, **_options):
        commands.append(command)
        return subprocess.CompletedProcess(command, 1, "", f"ERROR {error} near 's3cret'")

    monkeypatch.setattr(subprocess, "run", run)
    with pytest.raises(raised) as caught:
        GaleraClient({"user": "root", "socket": "/s", "check_passwd": "s3cret"}, 1).read_state()
    assert len(commands) == logins and "s3cret" not in f"{caught.value} {commands}"


def test_default_socket_is_the_one_in_the_agents_metadata(monkeypatch, tmp_path):
    (tmp_path / "resource.d/heartbeat").mkdir(parents=True)
    (agent := tmp_path / "resource.d/heartbeat/galera").write_text(
        """#!/bin/sh
        echo '<parameter name="pid"><content default="/pid"/></parameter>
        <parameter name="socket" unique="0">
        <content type="string" default="/var/lib/mysql/mysql.sock"/></parameter>'"""
    )
    agent.chmod(0o755)
    for name in ("OCF_ROOT", "PCSX_RUN_DIR"):
        monkeypatch.setenv(name, str(tmp_path))
    real_run = subprocess.run

    def run(command, **options):
        if "meta-data" in command:
            return real_run(command, **options)
        return subprocess.CompletedProcess(command, 0, " ".join(command))

    monkeypatch.setattr(subprocess, "run", run)
    assert "--socket=/var/lib/mysql/mysql.sock " in GaleraClient({}, 60).query("SELECT 1")
