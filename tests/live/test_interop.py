"""Pacemaker's own tools accept our CIB, and see the same state in it as `pcsx status`."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.cluster import Cluster
from tests.live.lab import Lab, until

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form("fast")
        yield cluster


def ours(cluster: Cluster) -> dict[str, object]:
    """Return what `pcsx status` tells: who is online, and what runs where."""
    shown = cluster.status()
    places: dict[str, list[str]] = {}
    for one in _leaves(shown["resources"]):
        places.setdefault(one["id"].split(":")[0], []).extend(one["nodes"])
    return {
        "online": sorted(n["name"] for n in shown["nodes"] if n["online"] and not n["standby"]),
        "standby": sorted(n["name"] for n in shown["nodes"] if n["standby"]),
        "offline": sorted(n["name"] for n in shown["nodes"] if not n["online"]),
        "places": {id: sorted(nodes) for id, nodes in sorted(places.items())},
    }


def _leaves(resources: list[dict]) -> Iterator[dict]:
    for one in resources:
        if "children" in one:
            yield from _leaves(one["children"])
        else:
            yield one


def theirs(cluster: Cluster, tmp_path: Path) -> dict[str, object]:
    """Return what Debian's crm_simulate tells of `pcsx cluster cib`, once crm_verify accepts it."""
    file = tmp_path / "x.xml"
    file.write_text(cluster.pcsx("cluster cib").out)
    verified = subprocess.run(
        ["crm_verify", "-V", "-x", str(file)], capture_output=True, text=True, check=False
    )
    assert (verified.returncode, verified.stderr) == (0, "")
    text = subprocess.run(
        ["crm_simulate", "-x", str(file)], capture_output=True, text=True, check=True
    ).stdout
    state: dict[str, list[str]] = {"online": [], "standby": [], "offline": []}
    for word, names in re.findall(r"\* (Online|OFFLINE): \[ (.*) \]", text):
        state[word.lower()] = names.split()
    state["standby"] = re.findall(r"\* Node (\S+): standby", text)
    places: dict[str, list[str]] = {}
    clone = ""
    for line in text.splitlines():
        if found := re.search(r"\* Clone Set: \S+ \[(\S+)\]", line):
            clone = found[1]
            places[clone] = []
        elif found := re.search(r"\* Started: \[ (.*) \]", line):
            places[clone] = found[1].split()
        elif found := re.search(r"\* (\S+)\s+\((?:ocf|stonith):\S+\):\s+(\S+)(?: (\S+))?", line):
            nodes = [found[3]] if found[2] in ("Started", "FAILED") and found[3] else []
            places[found[1]] = nodes
    return {
        **{name: sorted(names) for name, names in state.items()},
        "places": {id: sorted(nodes) for id, nodes in sorted(places.items())},
    }


def test_a_fresh_document_with_fencing_is_accepted(cluster: Cluster, tmp_path: Path):
    cluster.fencing()
    assert theirs(cluster, tmp_path) == ours(cluster)


def test_running_resources_are_the_same_in_both_tools(cluster: Cluster, tmp_path: Path):
    cluster.web()
    cluster.pcsx("resource create d ocf:pacemaker:Dummy op monitor interval=5s clone --wait=30")
    seen = ours(cluster)
    assert theirs(cluster, tmp_path) == seen
    assert seen["places"]["d"] == ["n1", "n2", "n3"]


def test_a_node_in_standby_is_seen_alike(cluster: Cluster, tmp_path: Path):
    name = cluster.holder().name
    cluster.pcsx(f"node standby {name} --wait=60")
    seen = ours(cluster)
    assert theirs(cluster, tmp_path) == seen
    assert seen["standby"] == [name]
    cluster.pcsx(f"node unstandby {name} --wait=60")


def test_a_resource_that_failed_is_seen_alike(cluster: Cluster, tmp_path: Path):
    # Without a threshold of its own, its start would be retried between the two readings.
    cluster.pcsx(
        "resource create f ocf:heartbeat:Filesystem device=/nowhere directory=/nowhere "
        "fstype=ext4 meta migration-threshold=1 --wait=30",
        check=False,
    )
    cluster.settle()
    seen = ours(cluster)
    assert theirs(cluster, tmp_path) == seen
    assert seen["places"]["f"] == []
    cluster.pcsx("resource delete f --wait=30")


def test_a_lost_node_is_seen_alike(cluster: Cluster, tmp_path: Path):
    victim = cluster.holder()
    victim.power_off()
    until(lambda: len(cluster.online()) == 2, 30, "two online")
    cluster.settle()
    seen = ours(cluster)
    assert theirs(cluster, tmp_path) == seen
    assert seen["offline"] == [victim.name]
    victim.power_on()
    cluster.start(victim)
    cluster.wait_online(3)
