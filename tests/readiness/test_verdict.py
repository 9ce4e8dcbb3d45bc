"""The four answers for each service on each standby, and the headline that the weakest gives."""

import pytest
from lxml import etree

from pcsx.cib.edit.procedures import failed_moves, with_move_results
from pcsx.cib.resources.health_checks import parse
from pcsx.shell.monitor.metrics import _readiness_metrics
from pcsx.shell.output.readiness import table_lines
from tests.pe.small import clone, cluster, history, operation, pairs, primitive, started
from tests.readiness.verdict_support import STICKY, TESTED, TESTED_S, verdict

FAULT = {"faults": {"web": "typo"}, "validated": []}
MOVES = {"unchecked": {"web": "its files move"}, "validated": []}


def summary(reserve: dict) -> tuple:
    return reserve["answer"], reserve["state"], reserve["nodes"][0]["survives"]


@pytest.mark.parametrize(
    ("report", "expected", "warns"),
    [
        ({}, ("checked", "whole", True), False),
        (TESTED, ("tested", "whole", True), False),
        (MOVES, ("unverified", "whole", True), False),
        (MOVES | TESTED, ("tested", "whole", True), False),
        ({"validated": []}, ("unverified", "whole", True), False),
        (MOVES | TESTED | {"severities": {"web": "excused"}}, ("unverified", "whole", None), False),
        (MOVES | TESTED | {"severities": {"web": "late"}}, ("unverified", "lost", None), True),
        (TESTED | {"fault": "it took too long"}, ("unverified", "lost", None), True),
        (TESTED | {"risks": {"web": "enabled at boot"}}, ("unverified", "whole", True), True),
        (FAULT | TESTED, ("will-fail", "lost", False), True),
        ({"severities": {"web": "failed"}}, ("will-fail", "lost", False), True),
    ],
)
def test_result_on_all_standbys_gives_the_answer(report, expected, warns):
    reserve = verdict(report, report)
    assert summary(reserve) == expected and bool(reserve["problems"]) == warns


def test_headline_and_table_show_the_weakest_standby():
    assert verdict(TESTED, TESTED)["text"] == "tolerates 1 node failure (tested 2023-11-14)"
    assert verdict(TESTED, {})["text"] == "tolerates 1 node failure (checked)"
    assert verdict(TESTED, MOVES)["text"] == "failover unverified"
    reserve = verdict(TESTED, FAULT)
    assert reserve["text"] == "failover to c will fail"
    assert table_lines(reserve)[:2] == [
        "  web      on b  tested 2023-11-14 22:13 UTC",
        "  web      on c  will fail: web cannot start on c (typo)",
    ]


def test_broken_first_choice_counts_if_no_other_node_is_tried():
    fatal = FAULT | {"severities": {"web": "fatal"}}
    assert summary(verdict(FAULT, {})) == ("will-fail", "whole", True)
    # The second choice becomes the first if the failover takes another course than planned.
    assert summary(verdict({}, fatal)) == ("will-fail", "whole", None)
    assert summary(verdict(fatal, {})) == ("will-fail", "lost", False)
    assert verdict(FAULT, {}, options="start-failure-is-fatal=false")["state"] == "lost"


@pytest.mark.parametrize(("dead", "survives"), [("b", True), ("bc", False)])
def test_standby_behind_a_dead_link_takes_nothing_over(dead, survives):
    attribute = parse("link:eth1").attribute
    location = (
        '<rsc_location id="pcsx-check-web" rsc="web"><rule id="r" score="-INFINITY">'
        f'<expression id="e" attribute="{attribute}" operation="eq" value="fails"/></rule>'
        "</rsc_location>"
    )
    results = {node: f"{attribute}={'fails' if node in dead else 'holds'}" for node in "abc"}
    web = primitive("web", meta="pcsx-check-1=link:eth1")
    reserve = verdict(resources=web, constraints=location, attributes=results)
    assert reserve["answer"] == "will-fail" and reserve["nodes"][0]["survives"] is survives
    assert (
        reserve["services"][0]["standbys"][0]["why"] == "the health check link:eth1 is failing on b"
    )
    assert survives or reserve["nodes"][0]["why"].endswith("is failing on b and c")


@pytest.mark.parametrize(
    ("node", "line", "expected"),
    [
        ("a", "warning: no replica has all commits", ("unverified", "lost", None)),
        ("b", "warning: replay is paused", ("unverified", "lost", None)),
        ("b", "critical: is damaged", ("will-fail", "lost", False)),
        ("c", "warning: replay is paused", ("unverified", "whole", True)),
    ],
)
def test_health_of_the_primary_and_its_successor_counts(node, line, expected):
    primary = history("web", operation("web", "promote", 3))
    reserve = verdict(
        resources=clone("db", primitive("web"), "promotable=true"),
        health={node: {"web": line}},
        constraints="",
        histories={"a": primary, "b": started("web"), "c": started("web")},
        attributes={"a": "master-web=10", "b": "master-web=5", "c": "master-web=1"},
    )
    assert summary(reserve) == expected


def test_standby_that_failed_a_drill_is_unverified_until_a_drill_passes_there():
    cib = with_move_results(cluster(STICKY, nodes="a b c"), {("web", "b"): False})
    cib = with_move_results(cib, {("web", "c"): False, ("db", "b"): True, ("web", "gone"): False})
    reserve = verdict(TESTED, TESTED, facts={"failed_moves": failed_moves(cib)})
    # The state stays whole, or the drill could not be repeated.
    assert summary(reserve) == ("unverified", "whole", None)
    assert "web failed on b during a drill" in reserve["why"]
    assert failed_moves(with_move_results(cib, {("web", "b"): True})) == {"c": ["web"]}


def test_standby_with_an_extra_copy_is_unverified():
    reserve = verdict(TESTED, TESTED, facts={"extra_copies": [["web", "b"], ["db", "c"]]})
    (service,) = reserve["services"]
    assert [standby["answer"] for standby in service["standbys"]] == ["unverified", "tested"]
    assert "web is already active on b" in reserve["why"]


def test_alert_that_some_nodes_cannot_send_is_a_warning():
    report = {"alerts": {"pager": "its program is missing"}}
    reserve = verdict(report, report)
    (problem,) = reserve["problems"]
    assert problem["text"] == "Alert pager cannot be sent from b and c: its program is missing."
    assert reserve["state"] == "whole"


def test_metrics_have_the_table():
    lines = [*_readiness_metrics(verdict(TESTED, FAULT))]
    assert 'pcsx_failover_readiness{answer="will-fail"} 1' in lines
    assert 'pcsx_takeover_readiness{service="web",node="c",answer="will-fail"} 1' in lines
    assert f'pcsx_takeover_tested_timestamp_seconds{{service="web",node="b"}} {TESTED_S}' in lines


def rows(reserve: dict) -> dict[str, str]:
    return {row["node"]: row["answer"] for row in reserve["services"][0]["standbys"]}


def test_standby_with_red_health_will_fail():
    options = "node-health-strategy=migrate-on-red"
    reserve = verdict(options=options, attributes={"b": "#health-disk=red"})
    assert rows(reserve) == {"b": "will-fail", "c": "checked"}
    assert reserve["text"] == "failover to b will fail"
    calm = verdict(options=options, attributes={"b": "#health-disk=yellow"})
    assert rows(calm) == {"b": "checked", "c": "checked"}


@pytest.mark.parametrize(
    ("roomy", "expected"),
    [("ac", {"c": "checked"}), ("a", {"b": "will-fail", "c": "will-fail"})],
)
def test_standby_without_capacity_is_never_checked(monkeypatch, roomy, expected):
    def with_capacity(tree):
        for owner in tree.iter("node", "primitive"):
            if (id := owner.get("id")) in (*roomy, "web"):
                owner.append(etree.fromstring(pairs("utilization", f"{id}-u", "cpu=2")))

    def cluster_with_capacity(*arguments, **options):
        return cluster(*arguments, **options).edited(with_capacity)

    monkeypatch.setattr("tests.readiness.verdict_support.cluster", cluster_with_capacity)
    assert rows(verdict(options="placement-strategy=utilization")) == expected


TICKET = '<rsc_ticket id="t" rsc="web" ticket="site"/>'
BANNED = '<rsc_location id="x" rsc="web"><rule id="r" score="-INFINITY"><expression id="e" \
attribute="#uname" operation="defined"/></rule></rsc_location>'
BLOCKING = STICKY.replace(
    "<operations>", '<operations><op id="m" name="monitor" interval="10s" on-fail="block"/>'
)
CRASHED = history(
    "web", operation("web", "start", 1), operation("web", "monitor", 2, rc=1, interval=10_000)
)


def replicas(meta: str = "") -> dict:
    resources = clone("db", primitive("web"), f"promotable=true {meta}")
    histories = dict.fromkeys("abc", started("web"))
    return {"resources": resources, "constraints": "", "histories": histories}


@pytest.mark.parametrize(
    ("situation", "why"),
    [
        ({"constraints": BANNED}, "web is already down"),
        ({"resources": BLOCKING, "histories": {"a": CRASHED}}, "web is already down"),
        (replicas(), "db has no primary"),
        (replicas() | {"attributes": {"a": "master-web=5"}}, ""),
        (replicas("target-role=Unpromoted"), ""),
        (replicas("promoted-max=0"), ""),
        ({}, ""),
        ({"constraints": TICKET}, ""),
        ({"options": "stop-all-resources=true"}, ""),
        ({"resources": primitive("web", meta="target-role=Stopped")}, ""),
        ({"resources": primitive("web", meta="is-managed=false")}, ""),
        ({"resources": primitive("web", meta="pcsx-reserve=false"), "constraints": BANNED}, ""),
    ],
)
def test_only_a_service_that_should_run_and_cannot_loses_readiness(situation, why):
    reserve = verdict(**{"histories": {}} | situation)
    assert (reserve["text"] == "not ready for failover") == bool(why)
    assert reserve["nodes"][1]["why"] == why and (reserve["state"] == "lost" or not why)
