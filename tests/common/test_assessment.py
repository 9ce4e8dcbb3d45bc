"""Each rule that rates a standby, the loss of a node and the cluster, on facts written by hand."""

import json
from itertools import product

import pytest

from pcsx.common.assessment import CHECKED, Assessment, Grade, strongest, weakest
from pcsx.common.readiness_model import Readiness, ReadinessFacts
from pcsx.readiness.decoding import NO_FAULTS, NO_FORECAST, decode_facts
from pcsx.readiness.reports import collect_remarks, empty_report
from pcsx.readiness.takeovers import TakeoverTable
from pcsx.readiness.verdict import assess_readiness
from tests.readiness.verdict_support import EMPTY_FACTS, NODE

TESTED_S = 1_700_000_000
TESTED = {"tested": {"web": TESTED_S}}
FAULT = {"faults": {"web": "typo"}}
LATE = {"unchecked": {"web": "hangs"}, "severities": {"web": "late"}}
EXCUSED = {"unchecked": {"web": "no disk"}, "severities": {"web": "excused"}}
UNCHECKED = {"unchecked": {"web": "its files move"}}
NODES = ("n1", "n2", "n3")


def takeover(service: str = "web", on: str = "n1", standbys: str = "n2 n3") -> dict:
    return {"on": on.split(), "standbys": standbys.split(), "services": service.split()}


def facts_of(reports=None, *, forecast=None, losses=None, **more) -> ReadinessFacts:
    """Return the facts of three sound nodes with `web` on n1, as a client decodes them.

    *reports* and *losses* have the differences by node.
    """
    report = empty_report() | {"validated": ["web", "db", "ip"]}
    simulation = NO_FORECAST | {"basis": "", "fault": "", "takeovers": [takeover()]}
    facts = EMPTY_FACTS | {
        "nodes": [NODE | {"name": name} | (losses or {}).get(name, {}) for name in NODES],
        "readiness": {name: report | (reports or {}).get(name, {}) for name in NODES},
        "checked": NODES,
        "forecast": simulation | (forecast or {}),
    }
    decoded = decode_facts(json.loads(json.dumps(facts | more)))
    assert decoded is not None
    return decoded


def table_of(facts: ReadinessFacts) -> TakeoverTable:
    return TakeoverTable(facts, collect_remarks(facts["readiness"]))


def standby(report=None, **more) -> Assessment:
    """Return the assessment of a failover to n2, which has this *report*."""
    return table_of(facts_of({"n2": report or {}}, **more)).rows[0].standbys["n2"]


def recovery(reports=None, **more) -> Grade:
    table = table_of(facts_of(reports, **more))
    return table.assess_recovery(table.rows[0], "n1").grade


def readiness(reports=None, **more) -> Readiness:
    return assess_readiness(facts_of(reports, **more))


def summarize(result: Readiness) -> tuple[str, str, list[bool | None]]:
    return result["answer"], result["state"], [node["survives"] for node in result["nodes"]]


def warnings_of(result: Readiness) -> list[tuple[str, str]]:
    return [(problem["text"], problem["next"]) for problem in result["problems"]]


# --- grades


def test_grades_keep_the_numbers_and_answers_that_released_versions_know():
    answers = ["tested", "checked", "unverified", "unverified", "unverified", "will-fail"]
    assert [(grade, Assessment(grade).answer) for grade in Grade] == [*enumerate(answers)]


def test_only_a_test_has_a_time():
    assert CHECKED.rating == {"answer": "checked", "why": "", "tested_at": ""}
    assert Assessment(Grade.TESTED, tested_s=TESTED_S).tested_at == "2023-11-14T22:13:20+00:00"


def test_older_test_is_weaker_than_a_newer_one_and_stronger_than_a_check():
    old, new = (Assessment(Grade.TESTED, tested_s=at_s) for at_s in (100, 200))
    for pair in ((old, new), (new, old)):
        assert (weakest(pair), strongest(pair)) == (old, new)
    assert weakest((old, CHECKED)) == weakest(()) == CHECKED


# --- one standby


@pytest.mark.parametrize(
    ("report", "grade", "grade_if_tested", "reason"),
    [
        ({}, Grade.CHECKED, Grade.TESTED, ""),
        ({"validated": []}, Grade.UNCHECKABLE, Grade.TESTED, "not been checked"),
        (UNCHECKED, Grade.UNCHECKABLE, Grade.TESTED, "its files move"),
        ({"severities": {"web": "unchecked"}}, Grade.UNCHECKABLE, Grade.UNCHECKABLE, "too many"),
        ({"risks": {"web": "at boot"}}, Grade.UNCHECKABLE, Grade.UNCHECKABLE, "at boot"),
        (UNCHECKED | {"risks": {"web": "at boot"}}, Grade.UNCHECKABLE, Grade.UNCHECKABLE, "move"),
        (EXCUSED, Grade.EXCUSED, Grade.EXCUSED, "no disk"),
        (LATE, Grade.SUSPECT, Grade.SUSPECT, "hangs"),
        ({"fault": "crashed"}, Grade.SUSPECT, Grade.SUSPECT, "crashed"),
        (FAULT, Grade.FAILS, Grade.FAILS, "typo"),
        ({"invalid": {"web": "rejected"}}, Grade.FAILS, Grade.FAILS, "rejected"),
        ({"severities": {"web": "failed"}}, Grade.FAILS, Grade.FAILS, "too many"),
        ({"severities": {"web": "fatal"}}, Grade.FAILS, Grade.FAILS, "too many"),
    ],
)
def test_earlier_run_makes_up_for_a_missing_check_but_never_for_a_failed_one(
    report, grade, grade_if_tested, reason
):
    assert standby(report).grade is grade and reason in standby(report).why
    assert standby(report | TESTED).grade is grade_if_tested


def test_validation_that_fails_on_every_node_is_excused_and_only_that_is_forgiven_by_a_run():
    invalid = {"validated": [], "invalid": {"web": "rejected"}, "severities": {"web": "failed"}}
    for more, grade in (
        ({}, Grade.EXCUSED),
        (TESTED, Grade.TESTED),
        (TESTED | UNCHECKED, Grade.EXCUSED),
    ):
        table = table_of(facts_of(dict.fromkeys(NODES, invalid | more)))
        assert table.rows[0].standbys["n2"].grade is grade


def test_standby_without_a_current_report_is_unverified():
    member = standby(TESTED, checked=["n1", "n3"])
    remote = standby(readiness={}, losses={"n2": {"remote": True}})
    assert member.grade is remote.grade is standby(readiness={}).grade is Grade.UNCHECKABLE
    assert "has not reported" in member.why and "remote nodes" in remote.why


@pytest.mark.parametrize("members", [["ip"], ["ip", "web"], ["web", "ip"], ["ip", "db", "web"]])
def test_group_is_as_weak_as_its_weakest_member(members: list[str]):
    forecast = {"takeovers": [takeover("site")], "members": {"site": members}}
    grade = Grade.FAILS if "web" in members else Grade.CHECKED
    assert standby(FAULT, forecast=forecast).grade is grade


def test_bundle_is_not_checked_but_a_dead_link_rules_out_any_service():
    bundle = {"members": {"web": []}}
    assert standby(forecast=bundle).grade is Grade.UNCHECKABLE
    for node, grade in (("n2", Grade.FAILS), ("n3", Grade.TESTED)):
        assert standby(TESTED, forecast={"dead_links": [["web", node, "ping"]]}).grade is grade


@pytest.mark.parametrize(("digest", "grade"), [("a", Grade.TESTED), ("b", Grade.UNCHECKABLE)])
def test_standby_whose_configuration_differs_is_unverified_although_tested(digest, grade):
    def report(value: str, *, is_running: bool) -> dict:
        sources = {"/etc/web": [value, None]}
        config = {"is_running": is_running, "basis": "", "ignored": [], "sources": sources}
        return {"configs": {"web": config}, "tested": {"web": 100}}

    reports = {"n1": report("a", is_running=True), "n2": report(digest, is_running=False)}
    assert table_of(facts_of(reports)).rows[0].standbys["n2"].grade is grade


def test_failed_drill_or_uncontrolled_copy_counts_only_for_its_service_and_node():
    for service, node in product(("web", "db"), NODES):
        grade = Grade.EXCUSED if (service, node) == ("web", "n2") else Grade.TESTED
        assert standby(TESTED, failed_moves={node: [service]}).grade is grade
        assert standby(TESTED, extra_copies=[[service, node]]).grade is grade


# --- the recovery of one service

PROMOTABLE = {"successors": {"web": {"n1": "n2"}}}


def test_best_standby_decides_the_recovery_of_a_service_on_one_node():
    assert recovery({"n2": FAULT, "n3": TESTED}) is Grade.TESTED
    assert recovery({"n2": FAULT, "n3": FAULT}) is Grade.FAILS


@pytest.mark.parametrize("group", [takeover(on="n1 n3", standbys="n2"), takeover(standbys="")])
def test_clone_or_service_without_standbys_is_left_to_the_forecast(group: dict):
    assert recovery({"n2": FAULT}, forecast={"takeovers": [group]}) is Grade.CHECKED


def test_standby_whose_start_would_ban_the_service_everywhere_casts_doubt_on_the_recovery():
    for severity in ("unchecked", "excused", "late", "failed", "fatal"):
        grade = Grade.EXCUSED if severity == "fatal" else Grade.CHECKED
        assert recovery({"n3": FAULT | {"severities": {"web": severity}}}) is grade


def test_successor_decides_the_recovery_of_a_promotable_service():
    assert recovery({"n2": FAULT}, forecast=PROMOTABLE) is Grade.FAILS
    assert recovery({"n3": FAULT}, forecast=PROMOTABLE) is Grade.CHECKED


@pytest.mark.parametrize(
    ("node", "line", "grade"),
    [
        ("n1", "warning: slow", Grade.SUSPECT),
        ("n1", "critical: full", Grade.SUSPECT),
        ("n2", "lagging", Grade.SUSPECT),
        ("n2", "warning: slow", Grade.SUSPECT),
        ("n2", "critical: full", Grade.FAILS),
        ("n3", "critical: full", Grade.CHECKED),
    ],
)
def test_only_a_critical_successor_is_certain_to_fail(node: str, line: str, grade: Grade):
    health = {node: {"web": line}}
    assert recovery(forecast=PROMOTABLE, health=health) is grade
    assert standby(health=health).grade is Grade.CHECKED


# --- the loss of a node, and the cluster


@pytest.mark.parametrize(
    ("report", "answer", "state", "survives", "headline"),
    [
        (TESTED, "checked", "whole", True, "tolerates 1 node failure (checked)"),
        (UNCHECKED, "unverified", "whole", True, "failover unverified"),
        (EXCUSED, "unverified", "whole", None, "failover unverified"),
        (LATE, "unverified", "lost", None, "failover unverified"),
        (FAULT, "will-fail", "lost", False, "n1 must not fail"),
    ],
)
def test_grade_of_the_recovery_decides_the_verdict(report, answer, state, survives, headline):
    result = readiness({"n2": report, "n3": report})
    assert summarize(result) == (answer, state, [survives, True, True])
    assert result["text"] == headline
    assert result["nodes"][0]["down"] == (["web"] if survives is False else [])


@pytest.mark.parametrize(
    ("grade", "state", "survives"),
    [
        (Grade.CHECKED, "whole", True),
        (Grade.UNCHECKABLE, "whole", True),
        (Grade.EXCUSED, "whole", None),
        (Grade.SUSPECT, "lost", None),
    ],
)
def test_doubtful_fencing_puts_the_loss_of_its_node_in_doubt(grade, state, survives):
    fencing = Assessment(grade, "no answer", "pcsx stonith test")
    result = readiness(losses={"n2": {"fencing": fencing}})
    assert summarize(result) == (fencing.answer, state, [True, survives, True])
    assert result["fencing"] == [{"node": "n2", **fencing.rating}]
    assert [node["answer"] for node in result["nodes"]] == ["checked", fencing.answer, "checked"]
    warning = "If n2 fails, the failover might not succeed: no answer."
    assert warnings_of(result) == [(warning, fencing.next)] * (grade is Grade.SUSPECT)


def test_cluster_is_tested_as_of_the_oldest_test_of_all_fencing_and_standbys():
    fencing = {"fencing": Assessment(Grade.TESTED, tested_s=TESTED_S + 86_400)}
    result = readiness({"n2": TESTED, "n3": TESTED}, losses=dict.fromkeys(NODES, fencing))
    assert result["text"] == "tolerates 1 node failure (tested 2023-11-14)"


def test_one_broken_standby_is_shown_although_another_would_take_over():
    result = readiness({"n2": LATE | {"validated": []}, "n3": FAULT})
    assert result["text"] == "failover to n3 will fail"
    assert summarize(readiness({"n3": FAULT})) == ("will-fail", "whole", [True] * 3)


@pytest.mark.parametrize("count", [1, 2, 3])
def test_obstacle_takes_all_services_down_and_warns_only_if_it_has_a_command(count: int):
    for command in ("", "pcsx quorum status"):
        losses = {name: {"obstacle": ["too few votes", command]} for name in NODES[:count]}
        result = readiness({"n2": FAULT, "n3": FAULT} if command else None, losses=losses)
        assert summarize(result) == ("will-fail", "lost", [False] * count + [True] * (3 - count))
        assert (result["text"] == "no redundancy left") == (count == 3)
        first = result["nodes"][0]
        assert (first["why"], first["next"], first["down"]) == ("too few votes", command, [])
        commands = [next for text, next in warnings_of(result) if text.startswith("If ")]
        assert commands == [command] * bool(command)


def test_node_shows_each_doubt_once_and_the_first_command():
    doubts = [Assessment(Grade.SUSPECT, *doubt) for doubt in (("a", ""), ("b", "fix"), ("a", "x"))]
    node = readiness(losses={"n1": {"doubts": doubts}})["nodes"][0]
    assert (node["why"], node["next"]) == ("a; b", "fix")


@pytest.mark.parametrize("gap", ["no forecast", "failed forecast", "no report"])
def test_missing_input_makes_every_loss_unknown(gap: str):
    facts = facts_of(forecast={"fault": "crashed" * (gap == "failed forecast")})
    if gap == "no forecast":
        facts["forecast"] = None
    if gap == "no report":
        facts["checked"].remove("n1")
    result = assess_readiness(facts)
    assert summarize(result) == ("unverified", "unknown", [None] * 3)
    assert result["text"] == "failover readiness unknown" and len(result["unknown"]) == 1
    assert {node["answer"] for node in result["nodes"]} == {"unverified"}


def test_known_outage_outweighs_missing_inputs():
    result = readiness(checked=[], losses={"n1": {"obstacle": ["too few votes", ""]}})
    assert summarize(result) == ("will-fail", "lost", [False, None, None])


def test_without_facts_or_nodes_nothing_is_known():
    assert summarize(assess_readiness(None)) == ("unverified", "unknown", [])
    assert readiness(nodes=[])["state"] == "unknown"


@pytest.mark.parametrize("forecast", [{"unknown_memory": ["n2"]}])
def test_incomplete_forecast_leaves_the_failover_unverified(forecast: dict):
    assert summarize(readiness(forecast=forecast)) == ("unverified", "whole", [True] * 3)


def test_remote_node_needs_no_report_and_is_listed_with_what_was_not_checked():
    result = readiness(
        {"n2": UNCHECKED | {"risks": {"db": "at boot"}}},
        checked=["n1", "n2"],
        losses={"n3": {"remote": True}},
    )
    assert result["state"] == "whole"
    assert result["unknown"] == [
        "web is unverified on n2: its files move",
        "services are not checked on remote nodes: n3",
    ]
    assert warnings_of(result) == [("db on n2: at boot.", "pcsx cluster check")]


def down(service: str, why: str, **more: str) -> dict:
    return {"service": service, "resource": service, "why": why, **more}


def test_services_that_the_forecast_leaves_down_are_grouped_by_their_first_reason():
    outages = [down(id, "no room", next="add") for id in ("web", "db")]
    outages += [down("ip", "banned"), down("web", "banned")]
    result = readiness(forecast={"down": {"n1": outages}})
    assert summarize(result) == ("will-fail", "lost", [False, True, True])
    assert sorted(warnings_of(result)) == [
        ("If n1 fails, db and web stay down: no room.", "add"),
        ("If n1 fails, ip stays down: banned.", "pcsx why ip"),
    ]


def test_outage_without_a_reason_names_the_other_nodes_on_which_the_start_fails():
    reports = {"n1": FAULT, "n2": FAULT, "n3": {"faults": {"db": "typo"}, "risks": {"web": "x"}}}
    node = readiness(reports, forecast={"down": {"n1": [down("web", "")]}})["nodes"][0]
    assert node["why"] == "web stays down: web cannot start on n2"
    assert node["next"] == "pcsx cluster check"


def test_failing_start_is_an_outage_only_if_no_other_node_would_be_tried():
    severities = ("excused", "failed", "fatal", "late")
    for node, severity, stays_there in product(("n2", "remote"), severities, (False, True)):
        forecast = {"failing_starts": {"n1": [["web", "web", node, stays_there]]}}
        result = readiness({"n2": {"severities": {"web": severity}}}, forecast=forecast)
        is_down = stays_there or (node, severity) == ("n2", "fatal")
        assert result["nodes"][0]["down"] == ["web"] * is_down


def test_services_are_listed_by_name_with_their_standbys():
    services = readiness(forecast={"takeovers": [takeover("web db", standbys="n3")]})["services"]
    standbys = [{"node": "n3", **CHECKED.rating}]
    assert services == [{"service": id, "on": ["n1"], "standbys": standbys} for id in ("db", "web")]


def test_only_a_cluster_without_services_is_advised_to_create_a_device_and_then_a_service():
    for has_services, lacks_device in product((False, True), repeat=2):
        result = readiness(has_services=has_services, lacks_fence_device=lacks_device)
        nouns = [step["next"].split()[1] for step in result["advice"]]
        assert nouns == ([] if has_services else ["stonith" if lacks_device else "recipe"])
        assert (result["text"] == "no fence device yet") == (nouns == ["stonith"])


@pytest.mark.parametrize(
    ("reports", "more", "command"),
    [
        ({}, {"needs_witness": True}, "pcsx quorum status"),
        ({}, {"needs_witness": True, "is_single_node": True}, "pcsx quorum witness remove"),
        ({"n1": {"fault": "crashed"}}, {}, "pcsx cluster check"),
        ({}, {"forecast": {"fault": "crashed"}}, "pcsx cluster check"),
        (
            {node: {"alerts": {"mail": "no relay"}} for node in ("n2", "n3")},
            {},
            "pcsx alert test mail node=n2\npcsx cluster check",
        ),
    ],
)
def test_latent_fault_is_one_warning_with_its_command(reports, more, command):
    assert [next for _, next in warnings_of(readiness(reports, **more))] == [command]


def test_fault_of_a_member_is_a_warning():
    assert (
        len(readiness(faults={"n1": NO_FAULTS | {"disk": "full", "slow": False}})["problems"]) == 1
    )
