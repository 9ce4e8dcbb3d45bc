"""The daemon of a remote node ends when it is asked to, and stops nothing that is left alone."""

import pytest

from tests.sim.remotes.guests_support import hosted
from tests.sim.remotes.hands_off_support import ended, maintain, terminate
from tests.sim.remotes.remotes_support import UNFENCED, served

SCOPES = ["cluster", "node", "connection", "resource"]


@pytest.mark.parametrize("scope", SCOPES)
def test_a_restart_of_the_daemon_leaves_its_services_running(scope):
    cluster = ended(scope, properties=UNFENCED if scope == "cluster" else ())
    since = len(cluster.trace)
    cluster.boot(4)
    cluster.run(500)
    if not cluster.online("n4"):  # a second restart finds no cluster node, and stops nothing either
        terminate(cluster)
        cluster.boot(4)
    cluster.run(10_000)
    maintain(cluster, scope, on=False)
    cluster.run(5000)
    assert cluster.online("n4") and cluster.active("db") == ["n4"] and not cluster.judge.fencings
    assert not cluster.machines[1].node.member.ledger.tickets
    assert not [line for line in cluster.trace[since:] if "db st" in line]


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("scope", ["node", "resource"])
def test_a_restart_of_a_guests_daemon_leaves_services_and_machine_running(scope, properties):
    cluster = hosted(properties=properties)
    since = len(cluster.trace)
    maintain(cluster, scope, on=True)
    terminate(cluster)
    cluster.run(3000)
    cluster.boot(4)
    cluster.run(8000)
    maintain(cluster, scope, on=False)
    cluster.run(8000)
    assert cluster.online("n4") and cluster.active("db") == ["n4"] and not cluster.judge.fencings
    assert not [line for line in cluster.trace[since:] if "db st" in line or "vm st" in line]


@pytest.mark.slow
@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("scope", ["node", "resource"])
def test_services_of_a_guests_ended_daemon_end_with_its_machine(scope, properties):
    cluster = hosted(properties=properties)
    since = len(cluster.trace)
    maintain(cluster, scope, on=True)
    terminate(cluster)
    cluster.run(3000)
    maintain(cluster, scope, on=False)
    if properties and scope == "node":  # they wait for their node, as those of a remote node do
        cluster.run(90_000)
        assert cluster.active("db") == ["n4"]
        return
    cluster.until(lambda: any("db start" in line for line in cluster.trace[since:]), 200_000, 1000)
    assert any("vm stop" in line for line in cluster.trace[since:])


@pytest.mark.parametrize("scope", SCOPES)
def test_services_of_an_ended_daemon_start_elsewhere_only_after_fencing(scope):
    cluster = ended(scope)
    maintain(cluster, scope, on=False)
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 60_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {"n4"}


@pytest.mark.parametrize("scope", ["cluster", "resource"])
def test_without_fencing_they_wait_for_their_node(scope):
    cluster = ended(scope, properties=UNFENCED)
    maintain(cluster, scope, on=False)
    cluster.run(30_000)
    assert cluster.active("db") == ["n4"]
    cluster.boot(4)
    cluster.until(lambda: cluster.online("n4"), 20_000)
    cluster.run(10_000)
    assert len(cluster.active("db")) == 1


@pytest.mark.parametrize("scope", ["cluster", "resource"])
def test_a_daemon_that_ends_without_its_cluster_stops_only_what_is_managed(scope):
    cluster = served()
    maintain(cluster, scope, on=True)
    cluster.run(2000)
    for id in (1, 2, 3):
        cluster.kill(id)
    cluster.run(1000)
    terminate(cluster)
    assert cluster.active("db") == ["n4"]
    assert ("n4" in cluster.active("sentry")) is (scope == "cluster")
