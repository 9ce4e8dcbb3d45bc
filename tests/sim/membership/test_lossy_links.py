"""Status reports a link that loses packets, and no link of a cluster that is merely slow."""

from pcsx.daemon.events import Load
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.outages import problems_on, started


def sample_links(cluster: Cluster, times: int, pause_ms: int = 0) -> None:
    for _ in range(times):
        for machine in cluster.members():
            cluster.deliver(machine, Load(0, 1))
        cluster.run(1000)
        if pause_ms:
            cluster.pause(2, pause_ms)
        cluster.run(4000)


def test_only_link_that_loses_packets_is_reported_until_it_recovers():
    cluster = started(2)
    cluster.faults = Faults(loss=0.3)
    sample_links(cluster, 6)
    (problem,) = problems_on(cluster, 2, "Link")
    assert problem["text"].startswith("Link 0 from n1 to n2 is losing packets")
    cluster.faults = Faults()
    sample_links(cluster, 6)
    assert not problems_on(cluster, 2, "Link")


def test_stalls_and_reordering_are_not_reported_as_loss():
    cluster = started(2)
    cluster.faults = Faults(delay_ms=(1, 400))
    sample_links(cluster, 6, pause_ms=800)
    assert not problems_on(cluster, 1, "Link")
