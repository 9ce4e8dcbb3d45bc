"""Every outage raises an alert, which any node delivers and no rejection holds up."""

import pytest
from lxml import etree

from pcsx.agents.types import Exit
from pcsx.daemon.alerts import problem_events
from pcsx.daemon.executor.alerts import DEFERRED, REFUSED, REJECTED
from pcsx.status.alarms import alarms_of
from tests.sim.outages import problems_on
from tests.sim.reporting.event_history_support import Outside, lines, started, state, texts


@pytest.fixture
def outside(monkeypatch: pytest.MonkeyPatch) -> Outside:
    return Outside(monkeypatch)


def fail_web(cluster, home: int) -> None:
    outbox = state(cluster, home).ledger.incidents
    count = state(cluster, home).ledger.event_history.count
    del cluster.machines[home].services["web"]
    cluster.until(lambda: state(cluster, home).ledger.event_history.count > count, 10_000)
    cluster.until(lambda: not outbox.open, 20_000)


def test_critical_status_is_reported_once_and_again_with_its_downtime(outside: Outside):
    cluster, home = started()
    bans = [f'<rsc_location id="b{n}" rsc="web" node="n{n}" score="-INFINITY"/>' for n in (1, 2, 3)]
    path = "configuration/constraints"
    cluster.commit(home, lambda root: root.find(path).extend(map(etree.fromstring, bans)))
    cluster.until(lambda: bool(outside.messages), 30_000)
    cluster.run(12_000)
    (message,) = outside.messages
    assert (message["severity"], message["title"]) == ("critical", "sim: web is not running")
    assert [(away["resource"], away["runs"]) for away in message["away"]] == [("web", False)]
    cluster.commit(home, lambda root: root.find(path).clear())
    cluster.until(lambda: len(outside.messages) == 2, 30_000)
    assert outside.messages[1]["title"].startswith("sim: resolved after")
    (away,) = outside.messages[1]["away"]
    assert away["resource"] == "web" and away["runs"] and away["away_ms"] > 15_000
    assert sum("web is not running" in text for text in texts(cluster, home)) == 2


def alarms_with_former_subjects(status):
    return [alarm._replace(subject=alarm.released_subject) for alarm in alarms_of(status)]


def test_problem_that_is_open_during_an_upgrade_is_not_resolved(outside: Outside, monkeypatch):
    cluster, home = started()
    bans = [f'<rsc_location id="b{n}" rsc="web" node="n{n}" score="-INFINITY"/>' for n in (1, 2, 3)]
    path = "configuration/constraints"
    with monkeypatch.context() as before_upgrade:
        before_upgrade.setattr(problem_events, "alarms_of", alarms_with_former_subjects)
        cluster.commit(home, lambda root: root.find(path).extend(map(etree.fromstring, bans)))
        cluster.until(lambda: bool(outside.messages), 30_000)
    cluster.commit(home, lambda root: root.find(path)[0].set("id", "renamed"), seq=2)
    cluster.run(15_000)
    assert len(outside.messages) == 1


@pytest.mark.slow
def test_message_after_a_loss_of_quorum_has_the_downtime(outside: Outside):
    cluster, home = started()
    others = sorted({1, 2, 3} - {home})
    for id in others:
        cluster.power_off(id)
    cluster.run(12_000)
    for id in others:
        cluster.power_on(id)
    cluster.until(lambda: bool(outside.messages), 60_000)
    (message,) = outside.messages
    assert message["title"].startswith("sim: quorum was lost and has been restored; ")
    assert "web was down for" in lines(message, "Downtime")


@pytest.mark.parametrize("status", [1, pytest.param(REFUSED, marks=pytest.mark.slow)])
def test_another_node_delivers_if_the_leader_cannot(outside: Outside, status: int):
    cluster, leader = started()
    outside.refuse = lambda node, _: Exit(code=status) if node == f"n{leader}" else None
    fail_web(cluster, leader)
    cluster.run(4000)
    assert len(outside.senders) == 1 and outside.senders != [f"n{leader}"]
    assert not state(cluster, leader).ledger.incidents.outbox


def test_rejected_message_is_dropped_and_shown_in_the_status(outside: Outside):
    cluster, home = started()
    attempts = []
    outside.refuse = lambda node, _: attempts.append(node) or Exit(code=REJECTED, stderr=b"400")
    fail_web(cluster, home)
    cluster.run(3000)
    assert len(attempts) == 1 and not state(cluster, home).ledger.incidents.outbox
    assert any("Alert ops is failing" in problem["text"] for problem in problems_on(cluster, home))


@pytest.mark.slow
def test_deferred_message_is_retried_and_holds_up_no_other(outside: Outside):
    cluster, home = started()
    orders = []

    def defer_first(_node, order):
        orders.append(order)
        is_first = order["message"]["id"] == orders[0]["message"]["id"]
        return Exit(code=DEFERRED, stdout=b"a@b\n") if is_first and not outside.messages else None

    outside.refuse = defer_first
    fail_web(cluster, home)
    fail_web(cluster, home)
    cluster.until(lambda: len(outside.messages) == 2, 70_000)
    assert outside.messages[1]["id"] == orders[0]["message"]["id"]
    assert (orders[0]["done"], orders[-1]["done"]) == ([], ["a@b"])
