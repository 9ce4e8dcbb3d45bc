"""The forecast names the services that stay down without a node, and no others."""

import pytest

from pcsx.readiness.forecast import forecast
from tests.pe.small import (
    NOON,
    clone,
    cluster,
    group,
    history,
    operation,
    primitive,
    started,
    with_setup_defaults,
)

SHOP = group("shop", primitive("vip"), primitive("web"))
ON_A = {"a": started("vip") + started("web")}
DATABASE = clone("db-clone", primitive("db"), "promotable=true")
PRIMARY = history("db", operation("db", "promote", 3))


def ban(resource: str, nodes: str) -> str:
    return "".join(
        f'<rsc_location id="no-{node}" rsc="{resource}" node="{node}" score="-INFINITY"/>'
        for node in nodes.split()
    )


def down(resources: str, unfit: str = "", **more) -> dict[str, list[dict[str, str]]]:
    cib = cluster(resources, **{"nodes": "a b c", "histories": ON_A, **more})
    found = forecast(cib, NOON, [tuple(word.split("@")) for word in unfit.split()])["down"]
    return {node: services for node, services in found.items() if services}


@pytest.mark.parametrize("fencing", [True, False])
def test_a_service_that_can_move_is_not_named(fencing: bool):
    assert down(SHOP, constraints=ban("web", "b"), fencing=fencing) == {}


def test_a_service_that_is_banned_from_all_other_nodes_stays_down():
    ((node, (found,)),) = down(SHOP, constraints=ban("shop", "b c")).items()
    assert (node, found["service"]) == ("a", "shop")
    assert "no-b" in found["why"] and "no-c" in found["why"] and "a:" not in found["why"]


def test_standby_and_full_nodes_take_nothing_over():
    assert down(SHOP, attributes={"b": "standby=on", "c": "standby=on"}).keys() == {"a"}
    apart = '<rsc_colocation id="apart" rsc="web" with-rsc="vip" score="-INFINITY"/>'
    histories = {"a": started("vip"), "b": started("web")}
    two = primitive("vip") + primitive("web")
    assert down(two, nodes="a b", constraints=apart, histories=histories).keys() == {"a", "b"}


def test_a_service_that_waits_for_one_that_stays_down_is_named_too():
    order = '<rsc_order id="o" first="vip" then="web"/>'
    found = down(primitive("vip") + primitive("web"), constraints=order + ban("vip", "b c"))
    assert [each["service"] for each in found["a"]] == ["vip", "web"]


def test_starts_that_would_fail_count_only_if_no_node_is_left():
    assert down(SHOP, "web@b") == {}
    assert down(SHOP, "web@a web@b") == {}
    assert [(e["resource"], e["why"]) for e in down(SHOP, "web@b web@c")["a"]] == [("web", "")]
    assert down(SHOP, "vip@b web@c").keys() == {"a"}


def test_an_unmanaged_service_stays_down():
    found = down(primitive("web", meta="is-managed=false"), histories={"a": started("web")})
    assert found["a"][0]["why"] == "web is not managed"


@pytest.mark.parametrize("meta", ["pcsx-reserve=false", "target-role=Stopped"])
def test_a_service_that_need_not_run_again_is_not_named(meta: str):
    pinned = {"histories": {"a": started("web")}, "constraints": ban("web", "b c")}
    assert down(primitive("web", meta=meta), **pinned) == {}


def test_one_instance_of_a_clone_is_enough():
    copies = clone("all", primitive("web"))
    assert down(copies, histories=dict.fromkeys("abc", started("web"))) == {}
    assert down(copies, "web@b web@c", histories={"a": started("web")}).keys() == {"a"}


def test_a_promoted_instance_needs_another_that_may_be_promoted():
    histories = {"a": PRIMARY, "b": started("db"), "c": started("db")}
    scores = {"a": "master-db=10"}
    found = down(DATABASE, histories=histories, attributes=scores)
    assert found["a"][0]["why"] == "no other instance of db can be promoted"
    assert down(DATABASE, histories=histories, attributes=scores | {"b": "master-db=5"}) == {}


def test_an_instance_that_has_not_started_yet_is_expected_to_get_a_promotion_score():
    single = clone("db-clone", primitive("db"), "promotable=true clone-max=1")
    assert down(single, histories={"a": PRIMARY}, attributes={"a": "master-db=10"}) == {}


def test_a_service_that_is_down_already_has_its_reason():
    found = forecast(cluster(primitive("web"), constraints=ban("web", "a b")), NOON)
    assert "no-a" in found["idle"]["web"] and not any(found["down"].values())


def test_group_is_blamed_on_the_member_that_has_failed():
    failed = history("web", operation("web", "start", 1, rc=1))
    attributes = dict.fromkeys("bc", "fail-count-web#start_0=INFINITY")
    histories = ON_A | dict.fromkeys("bc", failed)
    (entry,) = down(SHOP, histories=histories, attributes=attributes)["a"]
    assert (entry["why"], entry["next"]) == (
        "web has failed on b and c",
        "pcsx resource cleanup web",
    )


def test_dependent_is_blamed_on_the_resource_that_it_needs():
    beside = '<rsc_colocation id="c" rsc="web" with-rsc="vip" score="INFINITY"/>'
    entries = down(primitive("web") + primitive("vip"), constraints=beside + ban("vip", "b c"))["a"]
    assert {entry["next"] for entry in entries} == {"pcsx why vip"}


def test_clone_that_runs_the_health_checks_is_not_a_service():
    checker = clone("pcsx-checks", primitive("pcsx-checker"))
    histories = {"a": started("web") + started("pcsx-checker")}
    outages = down(primitive("web") + checker, nodes="a", histories=histories)
    assert [entry["service"] for entry in outages["a"]] == ["web"]


@pytest.mark.parametrize(("meta", "is_retried"), [("", True), ("migration-threshold=1", False)])
def test_early_retry_counts_as_a_recovery(meta: str, is_retried: bool):
    shop = group("shop", primitive("vip"), primitive("web", meta=meta))
    failed = history("web", operation("web", "start", 1, rc=1), operation("web", "stop", 2))
    cib = cluster(
        shop,
        nodes="a b c",
        histories=ON_A | dict.fromkeys("bc", failed),
        attributes=dict.fromkeys("bc", "fail-count-web#start_0=INFINITY #start-failures:web=1"),
    )

    def record_failures(tree) -> None:
        for pair in tree.iterfind(".//nvpair[@name='#start-failures:web']"):
            pair.set("value", f"1 {int(NOON.timestamp())}")

    result = forecast(with_setup_defaults(cib).edited(record_failures), NOON)

    assert [bar.node for bar in result["barred"]] == ["b", "c"]
    assert result["retried"] == (result["barred"] if is_retried else [])
    assert bool(result["down"]["a"]) != is_retried
