"""Without fencing, services outlive any number of restarts of their daemon."""

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.outages import is_complete, started


def test_restarted_daemon_is_not_held_out_until_it_stops_its_services():
    cluster = started(3, resources=RESOURCES)
    cluster.judge.exclusive = set(EXCLUSIVE)
    (host,) = cluster.active("db")
    for _ in range(5):
        cluster.kill(int(host[1:]))
        cluster.run(3500)
        cluster.boot(int(host[1:]))
        cluster.run(300)
        cluster.until(lambda: is_complete(cluster), 20_000)
    assert cluster.active("db") == [host]
    assert not [line for line in cluster.trace if "db stop" in line]
