"""The moves of a drill, and the turns of nodes in a rolling update."""

from types import SimpleNamespace

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes, procedures
from pcsx.cib.edit.procedures import Turn
from pcsx.common.status_model import DcWait
from pcsx.errors import Failed
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events
from pcsx.shell.nodes.checks import CheckResult
from pcsx.shell.preview.placement import settled
from pcsx.shell.procedures import blockers, health, rolling_plan
from pcsx.shell.procedures.drill_plan import next_return, places_of, plan_drill, scores_for
from pcsx.shell.procedures.outages import downtime_checks
from pcsx.shell.procedures.recovery_plan import next_repair
from pcsx.status.build import status_object
from pcsx.status.dc_waits import fencing_wait, plain_wait
from tests.shell.procedures.plans_support import NOON, location, pairs, primitive, running


def steps(cib: Cib, *named: str) -> list[str]:
    return [step.text for step in plan_drill(cib, NOON, named=named, fenced=()).steps]


def test_colocated_services_move_once_and_a_member_stands_for_its_group():
    cib = running(
        f'<group id="g">{primitive("a")}{primitive("b")}</group>{primitive("c")}'
        f'<clone id="all">{primitive("d")}</clone>',
        '<rsc_colocation id="with" rsc="c" with-rsc="g" score="INFINITY"/>',
    )
    assert steps(cib) == steps(cib, "b") == ["move g with c to n2", "move g with c to n3"]
    with pytest.raises(Failed, match="all cannot be moved"):
        steps(cib, "all")
    with pytest.raises(Failed, match="does not exist"):
        steps(cib, "x")


def test_a_preference_is_overcome_and_a_ban_is_not():
    cib = running(
        primitive("a"), location("a", "n1", "INFINITY") + location("a", "n3", "-INFINITY")
    )
    plan = plan_drill(cib, NOON, named=(), fenced=["n1"])
    assert [step.text for step in plan.steps] == ["move a to n2", "fence n1"]
    assert plan.left_out == ["a cannot run on n3"] and plan.steps[1].services == ("a",)


def test_a_move_that_would_stop_another_service_is_left_out():
    cib = running(
        primitive("a") + primitive("b"),
        location("a", "n1", "5")
        + location("b", "n3", "-INFINITY")
        + location("b", "n1", "-INFINITY")
        + '<rsc_colocation id="apart" rsc="b" with-rsc="a" score="-INFINITY"/>',
    )
    plan = plan_drill(cib, NOON, named=["a"], fenced=())
    assert [step.text for step in plan.steps] == ["move a to n3"]
    assert plan.left_out == ["moving a to n2 would stop b"]


def test_only_a_replica_that_its_agent_offers_is_promoted():
    promotable = pairs("m", "meta_attributes", "promotable", "true")
    cib = running(f'<clone id="dbs">{primitive("db")}{promotable}</clone>', scores=("10", "5", ""))
    assert steps(cib) == ["move dbs to n2"]


def test_services_return_once_each():
    cib = running(primitive("a"))
    plan = plan_drill(cib, NOON, named=(), fenced=())
    moved = settled(procedures.with_drill_scores(cib, "a", *scores_for(cib, NOON, "a", "n2")), NOON)
    step = plan.steps[0]
    away = places_of(moved, NOON)
    assert next_return(plan, step, away, ()).text == "return a to n1"
    assert next_return(plan, step, away, ["a"]) is None
    assert next_return(plan, step, places_of(cib, NOON), ()) is None


def test_a_local_check_follows_the_address_of_its_service():
    vip = primitive("vip", pairs("i", "instance_attributes", "ip", "192.0.2.9"), "IPaddr2")
    web = primitive("web", pairs("m", "meta_attributes", "pcsx-check-1", "http://127.0.0.1:81/a"))
    found = downtime_checks(running(f'<group id="g">{vip}{web}</group>'), "g")
    assert [each.target for each in found] == ["http://192.0.2.9:81/a", "ping:192.0.2.9"]


def status(cib: Cib, state: str = "whole") -> dict:
    value = status_object(cib, None, NOON)[0]
    spare = [{"name": "n1", "survives": True}]
    value["expendable"] = []
    return value | {"reserve": {"state": state, "nodes": spare, "unknown": ["not planned"]}}


def test_a_node_waits_for_the_turn_and_the_reserve_and_gives_up_after_a_failure():
    cib = running(primitive("a"))
    turn = Turn("n2", procedures.RUNNING, "noon")
    assert rolling_plan.wait_reason(status(cib), "n1") is None
    assert "not planned" in rolling_plan.wait_reason(status(cib, "unknown"), "n1").why
    standby = nodes.set_attributes(cib, "n1", {"standby": "on"})
    assert rolling_plan.wait_reason(status(standby, "lost"), "n1") is None
    busy = procedures.with_turn(cib, turn)
    assert rolling_plan.wait_reason(status(busy), "n1").next == "pcsx node rolling-release n2"
    assert rolling_plan.refusal_reason(status(busy), "n1") is None
    failed = procedures.with_turn(cib, turn._replace(phase=procedures.FAILED, reason="no\nspace"))
    assert "failed on n2 at noon: no space" in rolling_plan.refusal_reason(status(failed), "n1").why
    assert rolling_plan.refusal_reason(status(failed), "n2") is None
    assert not procedures.turns(nodes.without_core_node(failed, "n2"))


def test_the_wait_for_a_move_of_a_drill_is_not_a_warning():
    def warns(cib: Cib, wait: DcWait) -> bool:
        live = {"cluster": {"waits": [wait]}, "nodes": []}
        return "Waiting" in str(status_object(cib, live, NOON)[0]["problems"])

    cib = running(primitive("a"))
    drilled = procedures.with_drill_scores(cib, "a", "Started", {"n2": "INFINITY"})
    assert warns(cib, plain_wait("waiting for the stop of a")) and warns(
        drilled, fencing_wait("waiting for the fencing")
    )
    assert not warns(drilled, plain_wait("waiting for the stop of a"))


def test_connection_of_a_remote_node_is_not_drilled():
    connection = '<primitive id="n4" class="ocf" provider="pacemaker" type="remote"/>'
    assert list(places_of(running(primitive("a") + connection), NOON)) == ["a"]


def failed_start(cib: Cib, node: str, exit_code: int) -> tuple[Cib, list]:
    """Return *cib* after a move of `a` to *node* has failed at the start, and the failures."""
    moved = settled(procedures.with_drill_scores(cib, "a", "Started", {node: "INFINITY"}), NOON)
    injected = InjectedEvents(operations=(f"a_start_0@{node}={exit_code}",))
    failed = settled(inject_events(moved, injected, NOON, start_is_fatal=True).cib, NOON)
    return failed, status(failed)["failures"]


def test_only_a_failure_that_strands_the_service_is_cleared():
    cib = running(primitive("a"))
    homes = {"a": "n1"}
    ordinary, failures = failed_start(cib, "n2", 1)
    assert failures and next_repair(ordinary, NOON, failures, homes, ()) is None
    fatal, failures = failed_start(cib, "n2", 6)
    repair = next_repair(fatal, NOON, failures, homes, ())
    assert repair.failed_on == repair.banned == ("n2",)
    assert repair.scores.by_node == {"n2": "-INFINITY", "n1": "INFINITY"}
    stop = [failure | {"task": "stop"} for failure in failures]
    assert next_repair(fatal, NOON, stop, homes, ()) is None


def test_home_of_a_stranded_service_gets_one_more_try():
    fatal, failures = failed_start(running(primitive("a")), "n1", 6)
    assert next_repair(fatal, NOON, failures, {"a": "n1"}, ()).banned == ()
    assert next_repair(fatal, NOON, failures, {"a": "n1"}, ["a"]).banned == ("n1",)


@pytest.mark.parametrize(("reserve", "is_expected"), [("false", True), ("true", False)])
def test_pinned_service_may_be_down_while_its_node_is_drained(reserve, is_expected):
    pinned = primitive("a", pairs("m", "meta_attributes", "pcsx-reserve", reserve))
    cib = running(pinned, location("a", "n1", "-INFINITY") + location("a", "n2", "-INFINITY"))
    drained = settled(nodes.set_attributes(cib, "n3", {"standby": "on"}), NOON)
    value, work = status_object(drained, None, NOON)
    value["expendable"] = blockers.expendable_resources(work)
    assert (blockers.find_critical_problem(value) is None) == is_expected


@pytest.mark.parametrize(
    ("published", "attempt", "is_healthy"),
    [("holds", None, True), ("", True, True), ("", None, False), ("fails", False, False)],
)
def test_service_is_healthy_only_by_evidence(monkeypatch, published, attempt, is_healthy):
    cib = running(primitive("a", pairs("m", "meta_attributes", "pcsx-check-1", "tcp://a:1")))
    if published:
        injected = InjectedEvents(attributes=(f"#check-of-a.1={published}@n1",))
        cib = inject_events(cib, injected, NOON, start_is_fatal=True).cib
    monkeypatch.setattr(health, "try_on_node", lambda *_: CheckResult("a", "", "n1", attempt, ""))
    session = SimpleNamespace(cib=lambda: cib, run=None)
    assert (health.find_failing_check(session) is None) == is_healthy
    assert health.find_failing_check(session, but="n1") is None


def test_failed_drill_is_recorded_until_one_passes():
    cib = procedures.with_failed_drill(running(primitive("a")), "2030-01-01", "no\nway")
    assert procedures.failed_drill(cib) == {"at": "2030-01-01", "reason": "no way"}
    assert (
        procedures.failed_drill(procedures.with_last_drill(cib, "2030-01-01", "moves of a")) is None
    )
