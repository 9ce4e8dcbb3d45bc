"""The checks on cloned machines and bad disks catch a daemon that is broken on purpose."""

from random import Random

import pytest

from pcsx.daemon.contacts import contacts
from pcsx.daemon.joining.original import OriginalSearch
from pcsx.ring.log.disk_faults import DiskFaults
from tests.sim import gray_failures
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.cluster_faults import Scene
from tests.sim.judge import Violation


def inject_fault(name: str) -> None:
    cluster = Cluster(1, 2, resources=RESOURCES)
    cluster.boot()
    cluster.until(cluster.at_rest, 15_000)
    getattr(gray_failures, name)(Scene(cluster, Random(6)))
    cluster.run(12_000)


@pytest.mark.parametrize("name", ["fail_disk", "hang_disk"])
def test_a_pair_that_ignores_a_bad_disk_is_caught(name: str, monkeypatch: pytest.MonkeyPatch):
    inject_fault(name)
    monkeypatch.setattr(DiskFaults, "receive", lambda *_: None)
    with pytest.raises(Violation, match="L10"):
        inject_fault(name)


def test_a_cluster_that_follows_a_copy_is_caught(monkeypatch: pytest.MonkeyPatch):
    inject_fault("copy")
    begin = OriginalSearch.begin
    monkeypatch.setattr(OriginalSearch, "begin", lambda self, _, *more: begin(self, (), *more))
    monkeypatch.setattr(contacts, "explain_move_refusal", lambda *_, **__: "")
    with pytest.raises(Violation, match="S15"):
        inject_fault("copy")
