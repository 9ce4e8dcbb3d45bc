"""Status explains why a resource is not running, unless it is meant to be stopped."""

import pytest

from pcsx.cib.document import Cib
from pcsx.common.status_model import leaves
from pcsx.pe.explain.hints import StopReason, first_reason
from pcsx.pe.explain.why import Explainer
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide
from pcsx.readiness.decoding import NO_FORECAST
from pcsx.status.build import status_object
from tests.pe.small import NOON, clone, cluster, order, primitive, started, stopped
from tests.readiness.verdict_support import EMPTY_FACTS


def hints_in(cib: Cib) -> tuple[dict[str, str], list[str]]:
    """Return the hints by resource, and the lines of the screen about them."""
    value, _ = status_object(cib, None, NOON)
    hints = {leaf["id"]: leaf["why"] for leaf in leaves(value["resources"]) if "why" in leaf}
    return hints, [each["text"] for each in value["problems"] if "not running" in each["text"]]


def test_the_status_tells_node_by_node_why_a_resource_has_no_place() -> None:
    cib = cluster(
        primitive("web"),
        lost="b",
        attributes={"a": "standby=on"},
        histories=dict.fromkeys("ab", stopped("web")),
    )
    hints, lines = hints_in(cib)
    assert hints == {"web": "a: it is in standby; b: it is offline"}
    assert lines == ["web is not running: a: it is in standby; b: it is offline."]


def test_the_brief_reason_groups_the_nodes_and_the_code_tells_a_failure() -> None:
    def reason_in(cib: Cib) -> StopReason:
        work = working_set(cib, NOON)
        decide(work)
        return first_reason(Explainer(work), work.by_id["web"])

    idle = cluster(primitive("web"), attributes=dict.fromkeys("ab", "standby=on"))
    assert reason_in(idle)[1:] == ("other", "a, b: it is in standby")
    failed = cluster(
        primitive("web"),
        attributes=dict.fromkeys("ab", "fail-count-web#start_0=INFINITY"),
        histories=dict.fromkeys("ab", stopped("web")),
    )
    assert reason_in(failed)[1:] == ("failed", "a, b: failed fatally")


def test_the_status_names_the_order_that_a_resource_waits_for() -> None:
    cib = cluster(
        primitive("db", meta="target-role=Stopped") + primitive("web"),
        constraints=order("db", "web"),
        histories=dict.fromkeys("ab", stopped("db") + stopped("web")),
    )
    assert list(hints_in(cib)[0]) == ["web"]
    assert "order db-web" in hints_in(cib)[1][0]


@pytest.mark.parametrize(
    ("constraint", "severity"),
    [
        ('<rsc_colocation id="c" rsc="vip" with-rsc="db" score="INFINITY"/>', "warning"),
        (order("db", "vip"), "critical"),
    ],
)
def test_partner_of_a_disabled_resource_is_not_critical(constraint: str, severity: str) -> None:
    cib = cluster(
        primitive("db", meta="target-role=Stopped") + primitive("vip"),
        constraints=constraint,
        histories=dict.fromkeys("ab", stopped("db") + stopped("vip")),
    )
    problems = status_object(cib, None, NOON)[0]["problems"]
    assert [each["severity"] for each in problems if each["code"] == "not-running"] == [severity]


def test_one_cause_of_many_is_one_line() -> None:
    names = [f"r{n}" for n in range(5)]
    cib = cluster(
        "".join(map(primitive, names)),
        attributes=dict.fromkeys("ab", "standby=on"),
        histories=dict.fromkeys("ab", "".join(map(stopped, names))),
    )
    hints, lines = hints_in(cib)
    assert list(hints) == names
    assert len(lines) == 1
    assert lines[0].startswith("r0, r1, r2 and 2 more are not running: ")


def test_without_quorum_each_resource_has_the_cause_and_the_screen_is_not_filled_with_it() -> None:
    cib = cluster(primitive("web"), quorum=False, histories=dict.fromkeys("ab", stopped("web")))
    hints, lines = hints_in(cib)
    assert "no-quorum-policy is stop" in hints["web"]
    assert lines == []


def test_resource_meant_to_be_stopped_or_about_to_start_needs_no_hint() -> None:
    for meta in ("target-role=Stopped", "is-managed=false", ""):
        cib = cluster(primitive("web", meta=meta), histories=dict.fromkeys("ab", stopped("web")))
        assert hints_in(cib) == ({}, [])
    spare = cluster(
        clone("c", primitive("web")),
        attributes={"a": "standby=on"},
        histories={"a": stopped("web"), "b": started("web")},
    )
    assert hints_in(spare) == ({}, [])


TICKET = '<rsc_ticket id="t" rsc="db" ticket="site"/>'


def severities(cib: Cib, words: str) -> set[str]:
    problems = status_object(cib, None, NOON)[0]["problems"]
    return {each["severity"] for each in problems if words in each["text"]}


@pytest.mark.parametrize(
    ("more", "severity"),
    [
        ({"options": "symmetric-cluster=false"}, "critical"),
        ({"options": "stop-all-resources=true"}, "warning"),
        ({"constraints": TICKET + order("db", "web")}, "warning"),
    ],
)
def test_a_service_that_does_not_run_is_critical_unless_that_is_meant(more, severity) -> None:
    assert severities(cluster(primitive("db") + primitive("web"), **more), "not running") == {
        severity
    }


@pytest.mark.parametrize(
    ("meta", "found"),
    [("", {"critical"}), ("target-role=Unpromoted", set()), ("promoted-max=0", set())],
)
def test_a_database_without_a_primary_is_critical(meta: str, found: set[str]) -> None:
    database = clone("all", primitive("db"), f"promotable=true {meta}")
    cib = cluster(database, histories=dict.fromkeys("ab", started("db")))
    assert severities(cib, "no instance is promoted") == found


def test_a_large_cluster_gets_its_reasons_from_the_forecast(monkeypatch) -> None:
    monkeypatch.setattr("pcsx.pe.explain.hints._SIZE_MAX", 0)
    forecast = {"basis": "", "fault": "", "idle": {"db": "no node", "web": "no node"}}
    facts = EMPTY_FACTS | {"forecast": NO_FORECAST | forecast}
    live = {"cluster": {"quorate": True}, "nodes": [], "reserve_facts": facts}
    cib = cluster(primitive("db") + primitive("web"), histories={"a": started("db")})
    worst = [
        p for p in status_object(cib, live, NOON)[0]["problems"] if p["severity"] == "critical"
    ]
    assert [each["text"] for each in worst] == ["web is not running: no node."]


@pytest.mark.parametrize(
    ("text", "details", "expected"),
    [
        ("reworded", {"web": ["failed", "short"]}, ("failed", "short")),
        ("a: it is offline", {}, ("other", None)),
    ],
)
def test_reason_in_a_forecast_has_a_code(text, details, expected, monkeypatch) -> None:
    monkeypatch.setattr("pcsx.pe.explain.hints._SIZE_MAX", 0)
    forecast = {"basis": "", "fault": "", "idle": {"web": text}, "idle_details": details}
    facts = EMPTY_FACTS | {"forecast": NO_FORECAST | forecast}
    live = {"cluster": {}, "nodes": [], "reserve_facts": facts}
    (web,) = status_object(cluster(primitive("web")), live, NOON)[0]["resources"]
    assert (web["why_code"], web.get("why_brief")) == expected
