"""`cluster setup` between real daemons reports each reason to refuse, and then changes nothing."""

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.loopback.conftest import Daemons

pytestmark = pytest.mark.gate


def refused(daemons: Daemons, *words: str, status: int = 1) -> str:
    """Run `cluster setup web WORDS` at n1, which must fail; return what it said last."""
    ran = daemons.run("n1", "cluster", "setup", "web", *words)
    assert ran.returncode == status, ran.stdout + ran.stderr
    assert "Traceback" not in ran.stderr
    return ran.stderr[ran.stderr.index("Error:") :]


def sound(daemons: Daemons) -> None:
    """See that every node is still waiting to join, by founding a cluster of them."""
    ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words())
    assert ran.returncode == 0, ran.stderr + daemons.logs()


def test_the_same_command_on_all_nodes_at_once_succeeds_everywhere(daemons: Daemons):
    daemons.start()
    words = ("cluster", "setup", "web", *daemons.words(), "quorum", "wait_for_all=1")
    with ThreadPoolExecutor() as threads:
        runs = list(threads.map(lambda at: daemons.run(at, *words), ("n1", "n2", "n3")))
    assert [ran.returncode for ran in runs] == [0, 0, 0], [ran.stderr for ran in runs]
    assert all("The cluster web is ready: n1 n2 n3" in ran.stdout for ran in runs)
    config = daemons.json("n2", "cluster", "config")
    assert [f"{n['name']}={n['addrs'][0]['addr']}" for n in config["nodes"]] == daemons.words()


@pytest.mark.slow
def test_ctrl_c_undoes_a_cluster_that_waits_for_its_last_node(daemons: Daemons):
    daemons.start()
    with socket.socket(type=socket.SOCK_DGRAM) as taken:
        taken.bind((daemons["n3"].address, 5450))
        setup = subprocess.Popen(
            [sys.executable, "-m", "pcsx", "cluster", "setup", "web", *daemons.words()],
            env={**os.environ, "PCSX_SOCKET": daemons["n2"].socket},
            stderr=subprocess.PIPE,
            text=True,
            preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
        )
        assert any("is UDP port 5450 open" in line for line in setup.stderr)
        setup.send_signal(signal.SIGINT)
        assert "no cluster was created" in setup.communicate(timeout=60)[1]
        assert setup.returncode == 130
    sound(daemons)  # from another node, so the first founder must accept setups again


@pytest.mark.slow
def test_a_node_that_is_not_there_is_reported_and_the_others_stay_free(daemons: Daemons):
    daemons.start("n1", "n2")
    message = refused(daemons, *daemons.words())
    address = daemons["n3"].address
    assert f"Error: n3: nothing is listening at {address} port 5450" in message
    hint = "Check that the pcsx daemon is running on n3, and that port 5450 is open for TCP and UDP"
    assert hint in message
    daemons.start("n3")
    sound(daemons)


def test_a_wrong_key_is_reported_and_the_others_stay_free(daemons: Daemons):
    daemons.start("n1", "n2")
    daemons.start_with_another_key("n3")
    message = refused(daemons, *daemons.words())
    assert "n3 could not be authenticated: the two nodes have different bootstrap keys" in message
    ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words("n1", "n2"))
    assert ran.returncode == 0, ran.stderr


@pytest.mark.slow
def test_a_node_in_a_cluster_is_reported(cluster: Daemons):
    message = refused(cluster, *cluster.words())
    assert "n1 already belongs to cluster" in message


def test_faults_of_the_request_are_reported_at_once(daemons: Daemons):
    daemons.start("n1")
    message = refused(daemons, "n1=127.0.0.1", "n1=127.0.0.1", "n2=127.0.0.2:x")
    assert "node n1 is listed twice" in message
    assert "127.0.0.1 is the address of both n1 and n1" in message
    assert "'127.0.0.2:x' is not a valid address for n2" in message


def test_loopback_for_some_only_is_reported(daemons: Daemons):
    daemons.start("n1")
    message = refused(daemons, *daemons.words("n1"), "n2=192.0.2.2")
    assert "a loopback address that other nodes cannot reach" in message


def test_without_a_daemon_setup_says_how_to_start_one(daemons: Daemons):
    message = refused(daemons, *daemons.words(), status=5)
    assert "pcsx daemon" in message
