"""Advice around `force-new` warns of a split brain, and sends the other nodes to `rejoin`."""

from pathlib import Path

import pcsx
from pcsx.protocol import ClusterForceNew, ClusterRejoin, QuorumInfo
from pcsx.text.split_brain import SPLIT_BRAIN_WARNING
from tests.sim.cluster import Cluster
from tests.sim.outages import answer_to, problems_on, restart_all, started


def lone_node_of_two() -> Cluster:
    cluster = started(2)
    restart_all(cluster, boot=(1,))
    cluster.run(1500)
    return cluster


def test_every_suggestion_of_force_new_warns_of_another_quorum():
    cluster = lone_node_of_two()
    info = answer_to(cluster, 1, QuorumInfo())["ok"]
    refusal = str(answer_to(cluster, 1, ClusterForceNew(()))["error"])
    texts = [info["solo"], info["newer_elsewhere"], *info["sentences"], refusal]
    suggestions = [text for text in texts if "force-new" in text]
    assert len(suggestions) >= 3
    assert all(SPLIT_BRAIN_WARNING in text for text in suggestions)


def test_only_one_module_spells_out_the_command():
    root = Path(pcsx.__file__).parent
    # `pcsx volume promote` has an option of the same name.
    sources = (file for file in root.rglob("*.py") if "volume" not in file.relative_to(root).parts)
    files = {file.name for file in sources if b"--accept-loss" in file.read_bytes()}
    assert files == {"split_brain.py", "force_new.py"}  # the latter in the command's help


def test_status_advises_rejoin_until_the_node_has_rejoined():
    cluster = lone_node_of_two()
    assert "ok" in answer_to(cluster, 1, ClusterForceNew(("n2",)))
    cluster.run(1000)
    assert problems_on(cluster, 1, "Node n2")[0]["next"] == "pcsx cluster rejoin"
    cluster.boot(2)
    cluster.until(lambda: cluster.machines[2].node.life_cycle.superseded_reason, 20_000)
    assert "ok" in answer_to(cluster, 2, ClusterRejoin())
    cluster.until(cluster.at_rest, 20_000)
    cluster.power_off(2)
    cluster.run(2000)
    assert not problems_on(cluster, 1, "force-new")


def test_force_new_is_refused_while_a_node_with_quorum_keeps_calling(monkeypatch):
    cluster = started(3)
    cluster.run(500)
    carry = cluster.network.carry
    monkeypatch.setattr(  # a firewall drops UDP to and from n3
        cluster.network, "carry", lambda path, *rest: () if 3 in path else carry(path, *rest)
    )
    cluster.run(18_000)
    force_new = ClusterForceNew(("n1", "n2"))
    assert "is running at 10.0.0." in str(answer_to(cluster, 3, force_new)["error"])
    for id in (1, 2):
        cluster.power_off(id)
    cluster.run(10_500)
    assert "is running" not in str(answer_to(cluster, 3, ClusterForceNew(()))["error"])
