"""A virtual IP that cannot be reached on its new node moves on, if a better node is left."""

import pytest

from tests.pe.small import clone, cluster, decided, group, history, operation, primitive, started

SITE = group("site", primitive("web"), primitive("vip", meta="resource-stickiness=INFINITY"))
BLOCKED = "#unreachable=vip"


def plan(other: str = "", constraints: str = "") -> list[str]:
    histories = {"a": started("web") + started("vip")}
    attributes = {"a": BLOCKED, "b": other}
    return decided(
        cluster(SITE, histories=histories, attributes=attributes, constraints=constraints)
    )


def test_group_moves_despite_its_stickiness():
    assert plan() == ["start vip b", "start web b", "stop vip a", "stop web a"]


@pytest.mark.parametrize("other", [BLOCKED, "#will-fail=vip", "#will-fail=web", "standby=on"])
def test_group_stays_if_no_node_is_better(other):
    assert plan(other) == []


def test_group_stays_on_the_node_that_was_asked_for():
    move = '<rsc_location id="cli-prefer-site" rsc="site" node="a" score="INFINITY"/>'
    assert plan(constraints=move) == []


def test_primary_moves_with_its_address():
    cib = cluster(
        clone("dbs", primitive("db"), "promotable=true") + primitive("vip"),
        constraints='<rsc_colocation id="c" rsc="vip" with-rsc="dbs" with-rsc-role="Promoted" '
        'score="INFINITY"/>',
        histories={
            "a": history("db", operation("db", "promote", 3)) + started("vip"),
            "b": started("db"),
        },
        attributes={"a": f"{BLOCKED} master-db=1000", "b": "master-db=100"},
    )
    assert "start vip b" in decided(cib)
