"""The commands of the ring's services on real daemons: normal use, JSON output, and misuse."""

import json
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from pcsx.cli import run
from pcsx.client import Client
from pcsx.protocol import HEADER
from tests.loopback.conftest import Daemons

EXIT_TIMED_OUT = 6

# Columns: a command, text in its output (can be empty), and text in its JSON data ("-" for none).
VALID_COMMANDS = """
ring status | Log: | role
ring status | Feature level: 9 (this version of pcsx supports 8 to 9) | feature
ring status | link 0: sent | received_bytes
ring links | both ways | -
ring stats | received: | drop
store set view.shared.release u32 12 | | -
store get view.shared.release | 12 | value
store list view.shared. | (u32) = 12 | -
store delete view.shared.release | | -
lock list | | -
lock run backup -- true | | -
group list | | -
group send builders hello | Sent to builders | -
quorum status | Needed: 2 | flags
quorum explain | has quorum | -
quorum simulate n2 n2 | Without n2: n1 n3 would continue | sentence
quorum simulate n1 n2 n3 | no node would be left in this partition | sentence
quorum expected-votes 3 | Expected votes: 3 | expected
quorum unblock --force | is not waiting | -
quorum update wait_for_all=1 | Changed: wait_for_all | updated
quorum update wait_for_all= | Changed: wait_for_all | updated
cluster link status | n2 link 0 | -
cluster authkey status | | -
cluster token 10min | | token
"""

# Columns: a command that is rejected with exit status 1, and text in its error message.
INVALID_COMMANDS = """
ring status extra | unexpected argument 'extra'
store get view.shared.nosuch | key 'view.shared.nosuch' does not exist
store get | missing argument
store set view.shared.x u32 -1 | is not a valid u32
store set view.shared.x nokind 1 | unknown type 'nokind'
store set view.node.n2.x 1 | cannot be written on this node
store set stats.x 1 | cannot be written on this node
store set view.shared. 1 | is only a prefix
lock acquire | missing argument
lock release nosuch | no process holds the lock nosuch
lock run backup -- /no/such/program | cannot run /no/such/program
group send builders | missing argument
quorum simulate nosuch | node 'nosuch' does not exist
quorum expected-votes 2 | excluding the absent nodes would make it 3
quorum expected-votes x | x
quorum unblock | --force is required
quorum update | missing argument
quorum update wait_for_all=maybe | expected true or false
quorum update votes.n1=256 | from 0 to 255
quorum update two_node=1 | cannot be set
quorum update votes.n1=0 votes.n2=0 votes.n3=0 | at least one node must have a vote
quorum update profile=quick | unknown profile quick
sam --recovery maybe -- true | recovery 'maybe' does not exist
cluster join nonsense | already belongs to cluster
cluster link add n1=127.0.0.9 | missing
cluster link remove 9 | link '9' does not exist
cluster link remove 0 | at least one must remain
cluster link update 0 n1=256.1.1.1 | 256.1.1.1
cluster link update 7 priority=1 | link '7' does not exist
cluster node remove nosuch | nosuch
cluster node rename nosuch x | nosuch
cluster token soon | soon
"""


def rows(table: str) -> list[list[str]]:
    return [[part.strip() for part in line.split("|")] for line in table.strip().splitlines()]


def assert_daemons_are_healthy(cluster: Daemons) -> None:
    for name in ("n1", "n2", "n3"):
        assert cluster.run(name, "quorum", "status").returncode == 0, cluster.logs()
    assert "Traceback" not in cluster.logs()


def has_ipv6() -> bool:
    """Return whether this machine's loopback has IPv6."""
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
        try:
            probe.bind(("::1", 0))
        except OSError:
            return False
    return True


type RunPcsx = Callable[..., tuple[int, str, str]]


@pytest.fixture
def pcsx(
    cluster: Daemons, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> RunPcsx:
    """Return a function that runs a command against n1, in this process.

    The function returns the exit status, stdout and stderr.
    """
    monkeypatch.setenv("PCSX_SOCKET", cluster["n1"].socket)

    def run_pcsx(*words: str) -> tuple[int, str, str]:
        capsys.readouterr()
        status = run(list(words))
        out, err = capsys.readouterr()
        return status, out, err

    return run_pcsx


def test_valid_commands_succeed_and_invalid_ones_print_one_error(
    cluster: Daemons, pcsx: RunPcsx
) -> None:
    valid_mismatches = run_valid_commands(pcsx)
    check_adding_updating_and_removing_a_link(pcsx)

    cib_before = pcsx("cluster", "cib")[1]
    invalid_mismatches = run_invalid_commands(pcsx)
    assert (valid_mismatches, invalid_mismatches) == ([], [])
    assert pcsx("cluster", "cib")[1] == cib_before

    status, _, err = pcsx("store", "set", "view.shared.x", "\udcff")
    assert status == 1 and "is not valid UTF-8" in err

    check_malformed_requests_fail(cluster)
    assert_daemons_are_healthy(cluster)


def run_valid_commands(pcsx: RunPcsx) -> list[tuple[str, str, str]]:
    """Run each command with and without `--json`, and return those whose plain run is wrong."""
    mismatches = []
    for command, expected, key in rows(VALID_COMMANDS):
        words = command.split()
        status, out, err = pcsx(*words)
        if status != 0 or expected not in out:
            mismatches.append((command, out, err))

        status, out, err = pcsx("--json", *words)
        reply = json.loads(out)
        assert status == 0 and reply["ok"] and reply["exit"] == 0, (command, reply)
        if key != "-":
            assert key in json.dumps(reply["data"]), (command, reply)
    return mismatches


def check_adding_updating_and_removing_a_link(pcsx: RunPcsx) -> None:
    # Add link 1. The status then has four working connections: two links to each of two peers.
    host = "[::1]" if has_ipv6() else "127.0.0.1"
    new_link = (f"n1={host}:6461", f"n2={host}:6462", f"n3={host}:6463", "priority=7")
    assert pcsx("cluster", "link", "add", *new_link)[0] == 0
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        _, out, _ = pcsx("cluster", "link", "status")
        if out.count("both ways") == 4:
            break
    assert f"n2 link 1 ({host}:6462): last heartbeat" in out and out.count("both ways") == 4

    # Change the port of n3, and try to remove all links.
    assert pcsx("cluster", "link", "update", "1", f"n3={host}:6473")[0] == 0
    status, _, err = pcsx("cluster", "link", "remove", "0", "1", "1")
    assert status == 1 and "at least one must remain" in err

    # Link 1 still leads to both peers, and n3 answers on its new port.
    while f"{host}:6473): last heartbeat" not in out and time.monotonic() < deadline:
        _, out, _ = pcsx("cluster", "link", "status")
    assert out.count("link 1") == 2 and f"{host}:6473): last heartbeat" in out

    # Naming a link twice is harmless. Only link 0 remains, to each of the two peers.
    assert pcsx("cluster", "link", "remove", "1", "1")[0] == 0
    assert pcsx("cluster", "link", "status")[1].count("link") == 2


def run_invalid_commands(pcsx: RunPcsx) -> list[tuple[str, int, str]]:
    """Run each command with and without `--json`, and return those whose plain run is wrong."""
    mismatches = []
    for command, expected in rows(INVALID_COMMANDS):
        words = command.split()
        status, out, err = pcsx(*words)
        if status != 1 or expected not in err:
            mismatches.append((command, status, err))
            continue
        assert err.count("Error:") == 1 and not out, (command, err)

        status, out, err = pcsx("--json", *words)
        reply = json.loads(out)
        assert status == reply["exit"] == 1, (command, reply)
        assert expected in json.dumps(reply["error"]), (command, reply)
    return mismatches


def check_malformed_requests_fail(cluster: Daemons) -> None:
    """Write requests that the shell would never send directly to the daemon's socket."""
    with Client(cluster["n1"].socket) as client:
        for request in (
            {"id": 1, "do": "store-set", "key": 5, "value": "x", "type": "str"},
            {"id": 2, "do": "store-get", "prefix": "\ud800"},
            {"id": 3, "do": "witness-set", "addresses": ["a b"], "key": "zz"},
        ):
            payload = json.dumps(request).encode()
            client._socket.sendall(HEADER.pack(len(payload)) + payload)
            assert client._receive("nonsense")["error"]["code"] == "failed", request


def json_line_reader(process: subprocess.Popen[str]) -> Callable[[], Any]:
    """Return a function that waits for the next line of *process* and decodes it."""
    assert process.stdout is not None
    out = process.stdout
    return lambda: json.loads(out.readline())


def start_pcsx(cluster: Daemons, node: str, *words: str) -> subprocess.Popen[str]:
    """Start a command against *node* in the background."""
    return subprocess.Popen(
        [sys.executable, "-m", "pcsx", *words],
        env={**os.environ, "PCSX_SOCKET": cluster[node].socket},
        stdout=subprocess.PIPE,
        text=True,
    )


def test_watchers_receive_each_event_and_no_command_outlives_its_lock(
    cluster: Daemons, tmp_path: Path
) -> None:
    check_group_and_store_watchers(cluster)
    for signum in (signal.SIGTERM, signal.SIGKILL):
        check_command_exits_with_the_lock_holder(cluster, signum, tmp_path / signum.name)


def check_group_and_store_watchers(cluster: Daemons) -> None:
    group_watcher = start_pcsx(cluster, "n1", "group", "watch", "builders", "--json")
    store_watcher = start_pcsx(cluster, "n2", "store", "watch", "view.shared.", "--json")
    try:
        next_group_event = json_line_reader(group_watcher)
        next_store_event = json_line_reader(store_watcher)

        # Each watcher begins with the current state: its own join, and an empty store.
        assert next_group_event()["reason"] == "join"
        snapshot = next_store_event()
        assert snapshot["entries"] == [] and snapshot["resync"] is False

        # The sender joins the group, sends its message, and exits.
        cluster.run("n3", "group", "send", "builders", "--safe", "grüße")
        assert next_group_event()["reason"] == "join"
        assert "message" in next_group_event()
        assert next_group_event()["reason"] == "procdown"

        cluster.run("n1", "store", "set", "view.shared.a", "1")
        change_of_a = next_store_event()
        assert (change_of_a["key"], change_of_a["value"]) == ("view.shared.a", "1")
        cluster.run("n1", "store", "set", "view.shared.b", "2")
        next_store_event()  # wait until n2 has the change of b

        # A watcher that resumes from the change of a receives the change of b first.
        resume = ("--revision", change_of_a["revision"])
        resumed = start_pcsx(cluster, "n2", "store", "watch", "view.shared.", *resume, "--json")
        try:
            assert json_line_reader(resumed)()["key"] == "view.shared.b"
        finally:
            resumed.kill()
            resumed.communicate()
    finally:
        for watcher in (group_watcher, store_watcher):
            watcher.kill()
            watcher.communicate()


def check_command_exits_with_the_lock_holder(
    cluster: Daemons, signum: signal.Signals, pid_file: Path
) -> None:
    # On n1, `lock run` holds the lock for a command that writes its pid and then sleeps.
    script = f"echo $$ >{pid_file}.new; mv {pid_file}.new {pid_file}; exec sleep 60"
    holder = start_pcsx(cluster, "n1", "lock", "run", "backup", "--", "sh", "-c", script)
    deadline = time.monotonic() + 30
    while not pid_file.exists() and time.monotonic() < deadline:
        time.sleep(0.02)

    attempt = cluster.run("n2", "lock", "acquire", "backup", "--wait=1")
    assert attempt.returncode == EXIT_TIMED_OUT and "the lock backup" in attempt.stderr
    assert f"n1:{holder.pid}" in cluster.run("n2", "lock", "list").stdout

    # Killing the holder terminates its command and releases the lock.
    holder.send_signal(signum)
    holder.wait(30)
    child = int(pid_file.read_text())
    while time.monotonic() < deadline and os.path.exists(f"/proc/{child}"):
        time.sleep(0.02)
    assert not os.path.exists(f"/proc/{child}"), "the command is still running without the lock"
    assert cluster.run("n2", "lock", "run", "backup", "--", "true").returncode == 0
