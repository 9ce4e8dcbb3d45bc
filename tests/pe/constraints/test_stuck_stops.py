"""A resource whose stop has failed keeps the resources and roles that it needs."""

import pytest

from tests.pe import small
from tests.pe.small import Decision, history, operation, primitive, started

STUCK = history("app", operation("app", "stop", 3, rc=1))
PROMOTED = history("d", operation("d", "promote", 3))


def decided(first: str, banned: str, *, app: str = primitive("app"), meta: str = "") -> list[str]:
    """Return the actions if `app` is stuck on a, where `d` is promoted, and `d` leaves a node."""
    ban = f'<rsc_location id="ban" rsc="db" node="{banned}" score="-INFINITY"/>'
    cib = small.cluster(
        small.clone("db", primitive("d"), f"promotable=true {meta}") + app,
        nodes="a b c",
        constraints=small.order(first, "g:start" if "group" in app else "app:start") + ban,
        histories={"a": PROMOTED + STUCK, "b": started("d"), "c": started("d")},
        attributes={"a": "master-d=10", "b": "master-d=5"},
    )
    return Decision(cib).real


@pytest.mark.parametrize("app", [primitive("app"), small.group("g", primitive("app"))])
@pytest.mark.parametrize("first", ["db:promote", "db:start"])
def test_the_instance_under_a_stuck_resource_is_not_stopped(first: str, app: str):
    actions = decided(first, "a", app=app)
    assert not any(each.startswith("stop") for each in actions), actions
    if first == "db:promote":
        assert actions == []


def test_an_instance_with_notifications_is_neither_demoted_nor_replaced_nor_announced():
    assert decided("db:promote", "a", meta="notify=true") == []


@pytest.mark.parametrize("kind", ["Mandatory", "Optional"])
def test_a_chain_of_resources_stays_under_a_group_with_a_stuck_member(kind: str):
    ban = '<rsc_location id="ban" rsc-pattern="^(disk|base)$" node="a" score="-INFINITY"/>'
    base = small.group("base", primitive("fs"), primitive("ip"))
    cib = small.cluster(
        primitive("disk") + base + small.group("g", primitive("app")),
        constraints=small.order("disk", "base") + small.order("base", "g", kind=kind) + ban,
        histories={"a": started("disk") + started("fs") + started("ip") + STUCK},
    )
    decision = Decision(cib)
    assert len(decision.real) == (0 if kind == "Mandatory" else 6)
    assert not decision.transition.blocked


@pytest.mark.parametrize("first", ["db:promote", "db:start"])
def test_an_instance_on_another_node_still_stops(first: str):
    (action,) = decided(first, "c")
    assert action.startswith("stop d") and action.endswith(" c")
