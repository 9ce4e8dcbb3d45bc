"""The invariants of remote nodes catch variants that are broken on purpose."""

import pytest

from pcsx.daemon.member.remote_reports import RemoteReports
from pcsx.daemon.remote.node_side.remote_node import RemoteNode
from tests.sim.judge import Violation
from tests.sim.remotes.bundles_support import bundled, promoted
from tests.sim.remotes.bundles_support import host_of as bundle_host
from tests.sim.remotes.remotes_support import served
from tests.sim.remotes.variants import AnyClaim, EarlyLost
from tests.sim.remotes.world import RemoteCluster

FREEZE = (("no-quorum-policy", "freeze"),)
"""With it, only fencing ends the replica on a host that is cut off."""


def returning_host(monkeypatch: pytest.MonkeyPatch, kind: type[RemoteNode]) -> RemoteCluster:
    """Have a host that another one has replaced attend again, by its old claim."""
    monkeypatch.setattr(RemoteCluster, "remote_node", kind)
    cluster = served()
    old = cluster.host_of("n4")
    cluster.switch.dead.add(old.id)
    others = tuple(id for id in (1, 2, 3) if id != old.id)
    cluster.partition((old.id,), (*others, 4))
    took_ms = cluster.until(
        lambda: any(m.id in others for m in cluster.hosts_of_remote("n4")), 6500
    )
    cluster.run(7000 - took_ms)  # it has closed its silent stream, and not given up yet
    cluster.partition((old.id,), others)
    cluster.run(8000)
    return cluster


def test_a_remote_node_that_obeys_any_claim_is_caught(monkeypatch: pytest.MonkeyPatch):
    with pytest.raises(Violation, match="M1"):
        returning_host(monkeypatch, AnyClaim)


def test_a_host_with_an_old_claim_is_refused(monkeypatch: pytest.MonkeyPatch):
    cluster = returning_host(monkeypatch, RemoteNode)
    assert cluster.active("db") == ["n4"]


def cut_off() -> RemoteCluster:
    cluster = served()
    cluster.switch.dead.add(4)
    cluster.partition((1, 2, 3), (4,))
    cluster.run(20_000)
    return cluster


def test_recovery_before_fencing_is_caught(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(RemoteReports, "gone", EarlyLost.gone)
    with pytest.raises(Violation, match="S1"):
        cut_off()


def test_a_remote_node_that_cannot_be_fenced_keeps_its_resources():
    assert cut_off().active("db") == ["n4"]


def cut_off_promoted(cluster: RemoteCluster) -> int:
    """Cut off the host of the promoted replica; return its number."""
    (inside,) = promoted(cluster)
    old = bundle_host(cluster, inside)
    cluster.partition((old,), tuple({1, 2, 3} - {old}))
    return old


def test_two_promoted_replicas_are_caught():
    cluster = bundled(properties=FREEZE)
    cluster.switch.lies.add(cut_off_promoted(cluster))
    with pytest.raises(Violation, match="one promoted"):
        cluster.run(20_000)


def test_no_other_replica_is_promoted_before_the_host_is_fenced():
    cluster = bundled(properties=FREEZE)
    cluster.switch.dead.add(cut_off_promoted(cluster))
    cluster.run(20_000)
    assert len(promoted(cluster)) == 1
