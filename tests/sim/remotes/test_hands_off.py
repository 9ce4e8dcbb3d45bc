"""The daemon of a remote node ends when it is asked to, and stops nothing that is left alone."""

from __future__ import annotations

import pytest

from tests.sim.remotes.guests_support import hosted
from tests.sim.remotes.hands_off_support import ended, maintain, terminate
from tests.sim.remotes.remotes_support import UNFENCED, served

SCOPES = ["cluster", "node", "connection", "resource"]


@pytest.mark.parametrize("scope", SCOPES)
def test_a_restart_of_the_daemon_leaves_its_services_running(scope):
    made = ended(scope, properties=UNFENCED if scope == "cluster" else ())
    since = len(made.story)
    made.boot(4)
    made.run(500)
    if not made.online("n4"):  # a second restart finds no cluster node, and stops nothing either
        terminate(made)
        made.boot(4)
    made.run(10_000)
    maintain(made, scope, on=False)
    made.run(5000)
    assert made.online("n4") and made.active("db") == ["n4"] and not made.judge.fencings
    assert not made.machines[1].node.member.ledger.tickets
    assert not [line for line in made.story[since:] if "db st" in line]


@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("scope", ["node", "resource"])
def test_a_restart_of_a_guests_daemon_leaves_services_and_machine_running(scope, properties):
    made = hosted(properties=properties)
    since = len(made.story)
    maintain(made, scope, on=True)
    terminate(made)
    made.run(3000)
    made.boot(4)
    made.run(8000)
    maintain(made, scope, on=False)
    made.run(8000)
    assert made.online("n4") and made.active("db") == ["n4"] and not made.judge.fencings
    assert not [line for line in made.story[since:] if "db st" in line or "vm st" in line]


@pytest.mark.slow
@pytest.mark.parametrize("properties", [(), UNFENCED], ids=["fencing", "no fencing"])
@pytest.mark.parametrize("scope", ["node", "resource"])
def test_services_of_a_guests_ended_daemon_end_with_its_machine(scope, properties):
    made = hosted(properties=properties)
    since = len(made.story)
    maintain(made, scope, on=True)
    terminate(made)
    made.run(3000)
    maintain(made, scope, on=False)
    if properties and scope == "node":  # they wait for their node, as those of a remote node do
        made.run(90_000)
        assert made.active("db") == ["n4"]
        return
    made.until(lambda: any("db start" in line for line in made.story[since:]), 200_000, 1000)
    assert any("vm stop" in line for line in made.story[since:])


@pytest.mark.parametrize("scope", SCOPES)
def test_services_of_an_ended_daemon_start_elsewhere_only_after_fencing(scope):
    made = ended(scope)
    maintain(made, scope, on=False)
    made.until(lambda: made.active("db") not in ([], ["n4"]), 60_000)
    assert {name for _, name, _ in made.judge.fencings} == {"n4"}


@pytest.mark.parametrize("scope", ["cluster", "resource"])
def test_without_fencing_they_wait_for_their_node(scope):
    made = ended(scope, properties=UNFENCED)
    maintain(made, scope, on=False)
    made.run(30_000)
    assert made.active("db") == ["n4"]
    made.boot(4)
    made.until(lambda: made.online("n4"), 20_000)
    made.run(10_000)
    assert len(made.active("db")) == 1


@pytest.mark.parametrize("scope", ["cluster", "resource"])
def test_a_daemon_that_ends_without_its_cluster_stops_only_what_is_managed(scope):
    made = served()
    maintain(made, scope, on=True)
    made.run(2000)
    for id in (1, 2, 3):
        made.kill(id)
    made.run(1000)
    terminate(made)
    assert made.active("db") == ["n4"]
    assert ("n4" in made.active("sentry")) is (scope == "cluster")
