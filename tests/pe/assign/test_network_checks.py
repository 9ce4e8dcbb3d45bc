"""A check of the network moves a resource to a node where it holds, and never stops it."""

import pytest

from pcsx.cib.edit import checks
from pcsx.cib.resources.health_checks import parse
from pcsx.status.build import status_object
from tests.pe.assign.network_checks_support import ON_A, SERVICE, checked
from tests.pe.small import (
    NOON,
    Decision,
    clone,
    cluster,
    decided,
    group,
    history,
    operation,
    primitive,
    started,
)


def actions(*words, **given) -> list[str]:
    return [each for each in decided(checked(*words, **given)) if "pcsx-checker" not in each]


def location(rsc: str, node: str, score: str) -> str:
    return f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="{score}"/>'


TO_C = ["start vip c", "start web c", "stop vip a", "stop web a"]


@pytest.mark.parametrize("id", ["vip", "web", "service"])
@pytest.mark.parametrize("middle", ["fails", "unsure"])
def test_a_group_moves_to_where_the_check_holds(id: str, middle: str):
    assert actions(f"fails {middle} holds", id=id) == TO_C


def test_no_preference_keeps_it_on_a_node_without_network():
    sticky = group(
        "service", primitive("vip", meta="resource-stickiness=INFINITY"), primitive("web")
    )
    prefers = location("service", "a", "INFINITY")
    assert actions("fails fails holds", sticky, constraints=prefers) == TO_C


@pytest.mark.parametrize(
    "results", ["fails fails fails", "fails unsure unsure", "unsure holds holds", "fails - -"]
)
def test_it_stays_unless_another_node_is_known_to_be_better(results: str):
    assert actions(results) == []


def test_it_does_not_return_to_its_preferred_node_while_the_check_holds_nowhere():
    assert actions("fails fails fails", constraints=location("service", "b", "100")) == []


@pytest.mark.parametrize("banned", ["vip", "web", "service"])
def test_it_stays_if_it_cannot_run_where_the_check_holds(banned: str):
    assert actions("fails fails holds", constraints=location(banned, "c", "-INFINITY")) == []


def test_it_stays_if_the_better_node_is_lost():
    assert actions("fails fails holds", lost="c") == []


def test_it_starts_although_the_check_holds_nowhere():
    assert len(actions("fails fails fails", histories={})) == 2


@pytest.mark.parametrize(("meta", "moved"), [("", TO_C), ("is-managed=false", [])])
def test_it_takes_along_what_it_must_run_with(meta: str, moved: list[str]):
    both = primitive("vip") + primitive("web", meta=meta)
    together = '<rsc_colocation id="with" rsc="vip" with-rsc="web" score="INFINITY"/>'
    assert actions("fails fails holds", both, constraints=together) == moved


def test_a_clone_stops_only_where_others_are_better():
    web = clone("all", primitive("web"))
    everywhere = dict.fromkeys("abc", started("web"))
    (stop,) = actions("fails holds unsure", web, id="all", histories=everywhere)
    assert stop.startswith("stop web") and stop.endswith(" a")
    assert actions("fails fails fails", web, id="all", histories=everywhere) == []


def test_promotion_moves_only_to_an_instance_that_may_be_promoted():
    db = clone("all", primitive("db"), "promotable=true")
    histories = dict.fromkeys("bc", started("db"))
    histories["a"] = history("db", operation("db", "promote", 3))
    given = {"id": "all", "histories": histories, "more": "master-db=10"}
    moved = actions("fails fails holds", db, **given)
    assert [(each.split()[0], each[-1]) for each in moved] == [("demote", "a"), ("promote", "c")]
    never = location("all", "c", "-INFINITY").replace("/>", ' role="Promoted"/>')
    assert actions("fails fails holds", db, constraints=never, **given) == []


def test_status_names_the_check_and_not_its_clone():
    value, _ = status_object(checked("fails fails fails"), None, NOON)
    assert [one["id"] for one in value["resources"]] == ["service"]
    assert value["counts"]["instances"] == 2
    problems = {each["text"]: each["severity"] for each in value["problems"]}
    assert (
        problems[
            "The health check link:eth1 is failing on a, b, c, so clients might not reach vip."
        ]
        == "critical"
    )
    assert any(text.startswith("Health checks are not running on a.") for text in problems)


def test_preferred_node_without_a_result_does_not_get_the_service():
    prefers = location("service", "c", "INFINITY")
    assert actions("holds holds -", constraints=prefers) == []
    assert actions("holds holds holds", constraints=prefers) == TO_C


def test_first_start_is_ordered_after_the_checkers():
    decision = Decision(checked("- - -", histories={}))
    (start,) = [name for name in decision.real if name.startswith("start vip")]
    assert sum("start pcsx-checker" in name for name in decision.before(start)) == 3


def test_check_that_only_warns_moves_nothing():
    check = parse("link:eth1 on-fail=warn")
    results = {"a": f"{check.attribute}=fails", "b": f"{check.attribute}=holds"}
    cib = checks.add(cluster(SERVICE, histories=ON_A, attributes=results), "vip", check)
    assert [name for name in decided(cib) if "pcsx-checker" not in name] == []
    problems = status_object(cib, None, NOON)[0]["problems"]
    assert [p["severity"] for p in problems if "link:eth1" in p["text"]] == ["warning"]
