"""Nodes leave and come back by commands typed on any node, and no single command ends a cluster."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.loopback.conftest import Daemons

pytestmark = pytest.mark.gate


def done(daemons: Daemons, at: str, *words: str) -> str:
    """Run `pcsx WORDS` at *at*, which must succeed; return what it printed."""
    ran = daemons.run(at, *words)
    assert ran.returncode == 0, f"{words}: {ran.stdout}{ran.stderr}{daemons.logs()}"
    return ran.stdout + ran.stderr


def test_a_node_is_stopped_and_started_from_another_one_twice(cluster: Daemons):
    for _ in range(2):
        done(cluster, "n1", "cluster", "stop", "n2")
        assert "cluster: web" in done(cluster, "n2", "cluster", "info"), "its daemon stays"
    cluster.until_online("n1", 2)
    for _ in range(2):
        done(cluster, "n3", "cluster", "start", "n2", "--wait=30")
    cluster.until_online("n1", 3)


@pytest.mark.slow
def test_all_nodes_are_stopped_and_started_from_one(cluster: Daemons):
    for _ in range(2):
        done(cluster, "n2", "cluster", "stop", "--all")
    for name in ("n1", "n2", "n3"):
        assert cluster.run(name, "status").returncode == 5
    for _ in range(2):
        done(cluster, "n3", "cluster", "start", "--all", "--wait=30")
    cluster.until_online("n1", 3)


@pytest.mark.slow
def test_a_node_whose_daemon_does_not_run_is_reported_as_such(cluster: Daemons):
    cluster.nodes.strike(cluster["n3"])
    cluster.until_online("n1", 2)
    ran = cluster.run("n1", "cluster", "start", "n3")
    assert ran.returncode == 1
    assert "n3 cannot be reached" in ran.stderr
    assert "systemctl start pcsx" in ran.stderr


@pytest.mark.slow
def test_a_node_that_does_not_exist_is_refused(cluster: Daemons):
    for word in ("stop", "start"):
        ran = cluster.run("n1", "cluster", word, "n9")
        assert (ran.returncode, "node 'n9' does not exist" in ran.stderr) == (1, True)


def test_stopping_a_node_that_takes_quorum_needs_force_and_names_what_would_stop(cluster: Daemons):
    done(cluster, "n1", "property", "set", "stonith-enabled=false")
    done(cluster, "n1", "resource", "create", "web", "ocf:pcsx:dummy", "--wait=30")
    done(cluster, "n1", "constraint", "location", "web", "prefers", "n1=100", "--wait=30")
    done(cluster, "n3", "cluster", "stop")
    for at, words in (("n2", ("stop",)), ("n1", ("stop", "n2")), ("n2", ("destroy", "web"))):
        ran = cluster.run(at, "cluster", *words)
        assert ran.returncode == 1, ran.stdout
        assert "n1 would stop web" in ran.stderr
        assert f"pcsx cluster {' '.join(words)} --force" in ran.stderr
    cluster.until_online("n1", 2)
    assert "Stopped" in done(cluster, "n1", "cluster", "stop", "n2", "--force")


def test_second_of_two_simultaneous_stops_is_refused(cluster: Daemons):
    with ThreadPoolExecutor() as threads:
        stops = threads.map(lambda name: cluster.run(name, "cluster", "stop"), ("n2", "n3"))
    first, second = sorted(stops, key=lambda ran: ran.returncode)
    assert (first.returncode, second.returncode) == (0, 1), second.stderr
    assert "would lose quorum" in second.stderr
    cluster.until_online("n1", 2)


@pytest.mark.slow
def test_another_node_is_restarted_from_here(cluster: Daemons):
    done(cluster, "n1", "cluster", "restart", "n2", "--wait=30")
    assert "daemon run ID 2" in cluster["n2"].log.read_text()


@pytest.mark.parametrize("taken", ["n2", "n3"])
@pytest.mark.sample(2)
def test_a_node_is_taken_out_while_services_run_on(cluster: Daemons, taken: str):
    done(cluster, "n1", "property", "set", "stonith-enabled=false")
    done(cluster, "n1", "resource", "create", "web", "ocf:pcsx:dummy", "--wait=30")
    done(cluster, "n1", "cluster", "node", "remove", taken)
    cluster.until_online("n1", 2)
    assert [node["name"] for node in cluster.json("n1", "status")["nodes"]] == [
        name for name in ("n1", "n2", "n3") if name != taken
    ]
    assert "Started" in done(cluster, "n1", "status", "resources")
    token = cluster.json("n1", "cluster", "token")["token"]
    done(cluster, taken, "cluster", "join", token)
    cluster.until_online("n1", 3)


def test_a_removal_that_would_take_quorum_changes_nothing_and_says_what_to_do_first(
    cluster: Daemons,
):
    done(cluster, "n1", "property", "set", "stonith-enabled=false")
    done(cluster, "n3", "cluster", "stop")
    cluster.until_online("n1", 2)
    ran = cluster.run("n1", "cluster", "node", "remove", "n2", "--force")
    assert ran.returncode == 1
    assert "pcsx cluster node remove n3" in ran.stderr
    cluster.until_online("n1", 2)
    done(cluster, "n1", "cluster", "node", "remove", "n3")
    done(cluster, "n1", "cluster", "node", "remove", "n2")
    cluster.until_online("n1", 1)


@pytest.mark.slow
def test_setup_takes_the_words_of_its_usage_line_and_is_quiet_the_second_time(daemons: Daemons):
    daemons.start()
    words = (
        "cluster",
        "setup",
        "web",
        *daemons.words(),
        "transport",
        "knet",
        "totem",
        "token=5000",
        "join=60",
        "quorum",
        "wait_for_all=1",
    )
    assert "totem join has no effect" in done(daemons, "n1", *words)
    options = daemons.json("n1", "quorum", "status")["options"]
    assert options == {"failure_timeout": "5650ms", "wait_for_all": "1", "watchdog_timeout": "auto"}
    again = daemons.run("n1", *words, "--idempotent", "--json")
    assert (again.returncode, json.loads(again.stdout)["changed"]) == (0, False)
    assert daemons.run("n1", *words).returncode == 1


@pytest.mark.slow
def test_join_and_removal_are_quiet_the_second_time(cluster: Daemons):
    token = cluster.json("n1", "cluster", "token")["token"]
    for words in (("cluster", "join", token), ("cluster", "node", "remove", "n9")):
        assert cluster.run("n2", *words).returncode == 1
        again = cluster.run("n2", *words, "--idempotent", "--json")
        assert (again.returncode, json.loads(again.stdout)["changed"]) == (0, False), again.stdout


def test_destroying_all_returns_when_every_node_has_forgotten_the_cluster(cluster: Daemons):
    done(cluster, "n2", "cluster", "destroy", "web", "--all")
    for node in cluster.nodes.nodes:
        assert not list(node.place.glob("**/member.json")), node.name


@pytest.mark.slow
def test_replacement_machine_gets_instructions_to_take_the_old_ones_place(cluster: Daemons):
    done(cluster, "n1", "property", "set", "stonith-enabled=false")
    cluster.nodes.strike(cluster["n3"])
    cluster.until_online("n1", 2)
    for kept in list(cluster["n3"].place.glob("**/identity.key")):
        shutil.rmtree(kept.parent)
    cluster.start("n3")
    token = cluster.json("n1", "cluster", "token")["token"]
    refused = cluster.run("n3", "cluster", "join", token)
    assert refused.returncode == 1
    assert re.search("on n[12]: pcsx cluster node remove n3", refused.stderr)
    done(cluster, "n1", "cluster", "node", "remove", "n3", "--force")
    leaked = cluster.json("n1", "cluster", "token")
    assert leaked["id"] in done(cluster, "n1", "cluster", "token", "list")
    done(cluster, "n1", "cluster", "token", "revoke", leaked["id"])
    assert "revoked" in cluster.run("n3", "cluster", "join", leaked["token"]).stderr
    done(cluster, "n3", "cluster", "join", token)
    cluster.until_online("n1", 3)


@pytest.mark.slow
def test_a_document_without_nodes_leaves_the_members_in_the_cluster(
    cluster: Daemons, tmp_path: Path
):
    document = tmp_path / "now.xml"
    done(cluster, "n1", "cluster", "cib", str(document))
    text = re.sub("<nodes>.*?</nodes>", "<nodes/>", document.read_text(), flags=re.DOTALL)
    document.write_text(text)
    done(cluster, "n1", "cluster", "cib-push", "--config", str(document))
    assert len(cluster.json("n1", "status")["nodes"]) == 3


@pytest.mark.slow
def test_dry_runs_of_drain_and_of_saving_the_document_do_nothing(cluster: Daemons, tmp_path: Path):
    done(cluster, "n1", "--dry-run", "node", "drain", "n2")
    assert not any(node["standby"] for node in cluster.json("n1", "status")["nodes"])
    done(cluster, "n1", "--dry-run", "cluster", "cib", str(tmp_path / "kept.xml"))
    assert not list(tmp_path.iterdir())


@pytest.mark.slow
def test_five_nodes_join_at_the_same_moment():
    daemons = Daemons(8)
    try:
        daemons.start()
        done(daemons, "n1", "cluster", "setup", "web", *daemons.words("n1", "n2", "n3"))
        new = [f"n{number}" for number in range(4, 9)]
        tokens = [daemons.json(at, "cluster", "token")["token"] for at in ("n1", "n2", "n3") * 2]
        with ThreadPoolExecutor(len(new)) as people:
            ran = list(people.map(lambda at, t: daemons.run(at, "cluster", "join", t), new, tokens))
        assert [each.returncode for each in ran] == [0] * 5, [each.stderr for each in ran]
        daemons.until_online("n1", 8)
    finally:
        daemons.nodes.clear()
