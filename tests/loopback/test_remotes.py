"""A waiting machine becomes a remote node at once, and waits to join again once it is removed."""

import json

import pytest

from tests.loopback.conftest import Daemons

pytestmark = pytest.mark.gate


def test_a_machine_serves_as_a_remote_node_without_new_processes(daemons: Daemons):
    daemons.start("n1", "n2")
    ran = daemons.run("n1", "cluster", "setup", "web", *daemons.words("n1"))
    assert ran.returncode == 0, ran.stderr
    daemons.until_online("n1", 1)
    assert daemons.run("n1", "property", "set", "stonith-enabled=false", "--force").returncode == 0
    trace = daemons["n2"].log
    for boot in (1, 2):
        ran = daemons.run(
            "n1", "cluster", "node", "add-remote", "n2", daemons["n2"].address, "--wait=30"
        )
        assert ran.returncode == 0, ran.stderr + daemons.logs()
        daemons.until_online("n1", 2)
        assert trace.read_text().count("remote node n2 of cluster web (daemon run ID 1)") == boot
        assert trace.read_text().count("restarting the heart and brain") == boot - 1
        ran = daemons.run("n1", "cluster", "node", "delete-remote", "n2")
        assert ran.returncode == 0, ran.stderr + daemons.logs()
        daemons.until("n2", "cluster", "info")


@pytest.mark.slow
def test_a_refused_connection_leaves_the_machine_waiting_to_join(daemons: Daemons):
    daemons.start("n1", "n2")
    assert daemons.run("n1", "cluster", "setup", "web", *daemons.words("n1")).returncode == 0
    daemons.until_online("n1", 1)
    assert daemons.run("n1", "property", "set", "stonith-enabled=false", "--force").returncode == 0
    words = ("cluster", "node", "add-remote", "n2", daemons["n2"].address)
    ran = daemons.run("n1", *words, "meta", "target-role=nonsense")
    assert ran.returncode == 1
    assert "target-role=nonsense" in ran.stderr and "has not been added" not in ran.stderr
    daemons.until("n2", "cluster", "info")
    for _ in range(2):  # the second time, the machine is a remote node without a connection
        ran = daemons.run("n1", *words, "--wait=30")
        assert ran.returncode == 0, ran.stderr + daemons.logs()
        assert daemons.run("n1", "resource", "delete", "n2", "--wait=30").returncode == 0
    ran = daemons.run("n1", "cluster", "node", "delete-remote", "n2")
    assert ran.returncode == 0 and "pcsx cluster destroy" in ran.stderr
    assert daemons.run("n1", "cluster", "node", "delete-remote", "n2").returncode == 1


@pytest.mark.slow
def test_a_machine_that_was_off_when_it_was_removed_waits_to_join_again(daemons: Daemons):
    daemons.start("n1", "n2")
    assert daemons.run("n1", "cluster", "setup", "web", *daemons.words("n1")).returncode == 0
    daemons.until_online("n1", 1)
    assert daemons.run("n1", "property", "set", "stonith-enabled=false", "--force").returncode == 0
    words = ("cluster", "node", "add-remote", "n2", daemons["n2"].address, "--wait=30")
    assert daemons.run("n1", *words).returncode == 0
    daemons["n2"].kill()
    ran = daemons.run("n1", "cluster", "node", "delete-remote", "n2")
    assert ran.returncode == 0, ran.stderr + daemons.logs()
    daemons.start("n2")  # which waits until it is ready to join a cluster


def must(daemons: Daemons, line: str) -> None:
    ran = daemons.run("n1", *line.split())
    assert ran.returncode == 0, ran.stderr + daemons.logs()


@pytest.fixture
def unfenceable(daemons: Daemons) -> Daemons:
    """Return a cluster whose service `db` runs on the remote node n2, which cannot be fenced."""
    daemons.start("n1", "n2")
    must(daemons, f"cluster setup web {daemons.words('n1')[0]}")
    daemons.until_online("n1", 1)
    device = f"state_dir={daemons.nodes.switches} pcmk_host_map=n1:n1;n2:unplugged"
    must(daemons, f"stonith create power fence_pcsx_demo {device} --force")
    must(daemons, f"cluster node add-remote n2 {daemons['n2'].address} --wait=30")
    must(daemons, "resource create db ocf:pcsx:dummy --wait=30")
    must(daemons, "constraint location db prefers n2=100 --wait=30")
    return daemons


@pytest.mark.slow
@pytest.mark.parametrize("cluster_restarts", [False, True])
def test_a_service_waits_until_a_missing_remote_node_is_confirmed(
    unfenceable: Daemons, cluster_restarts: bool
):
    daemons = unfenceable
    if cluster_restarts:
        daemons["n1"].kill()
    daemons["n2"].kill()
    known = len(daemons["n1"].log.read_text())
    if cluster_restarts:
        daemons.start("n1")

    def has_started(_output: str = "") -> bool:
        return "executor db start" in daemons["n1"].log.read_text()[known:]

    def has_failed_twice(output: str) -> bool:
        return sum(case["verdict"] == "failed" for case in json.loads(output)["data"]) > 1

    daemons.until("n1", "stonith", "history", "n2", "--json", holds=has_failed_twice)
    assert "pcsx stonith confirm n2" in daemons.run("n1", "status").stdout
    refused = daemons.run("n1", "cluster", "node", "delete-remote", "n2")
    assert refused.returncode == 1 and "might still be running services" in refused.stderr
    assert not has_started()
    must(daemons, "stonith confirm n2 --force")
    daemons.until("n1", "status", holds=has_started)
    must(daemons, "cluster node delete-remote n2")


@pytest.mark.slow
def test_a_remote_node_serves_again_after_the_cluster_was_stopped(unfenceable: Daemons):
    daemons = unfenceable
    must(daemons, "cluster stop --all")
    known = len(daemons["n2"].log.read_text())
    must(daemons, "cluster start --all")
    daemons.until(
        "n1", "status", holds=lambda _: "db start ok" in daemons["n2"].log.read_text()[known:]
    )
    assert daemons.json("n1", "stonith", "history") == []


def test_a_node_is_not_removed_while_its_service_cannot_move(unfenceable: Daemons):
    daemons = unfenceable
    for begin, removal, end in (
        ("resource unmanage db", "resource delete n2", "resource manage db"),
        ("node maintenance n2", "cluster node delete-remote n2", "node unmaintenance n2"),
    ):
        must(daemons, begin)
        refused = daemons.run("n1", *removal.split(), "--json")
        assert refused.returncode == 1 and "node-not-empty" in refused.stdout
        must(daemons, end)
    assert "db stop" not in daemons["n2"].log.read_text()
    must(daemons, "cluster node delete-remote n2")
