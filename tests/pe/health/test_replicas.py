"""The scheduler promotes, and places a virtual IP, by what the instances report."""

import json
from xml.sax.saxutils import escape

import pytest

from pcsx.common.health import ReplicaState
from tests.pe.small import clone, cluster, decided, history, operation, primitive, started

CURRENT = ReplicaState(is_current=True)
STALE = ReplicaState(is_current=False)
WITH_PRIMARY = (
    '<rsc_colocation id="c" rsc="vip" with-rsc="dbs" with-rsc-role="Promoted" score="INFINITY"/>'
)


def actions(states: dict[str, ReplicaState | None], promoted: str = "", count: int = 1, **more):
    """Return the actions if the nodes *promoted* have a primary, and all have the same score."""
    histories = {}
    attributes = {}
    for node, state in states.items():
        last = operation("db", "promote" if node in promoted else "start", 2)
        histories[node] = history("db", last) + (started("vip") if node == "a" else "")
        value = escape(json.dumps(state, separators=(",", ":")), {'"': "&quot;"})
        attributes[node] = "master-db=1" + ("" if state is None else f" #replica:db={value}")
    resources = clone("dbs", primitive("db"), f"promotable=true promoted-max={count}")
    resources += primitive("vip", meta="resource-stickiness=1000")
    return decided(
        cluster(resources, nodes="a b c", histories=histories, attributes=attributes, **more)
    )


@pytest.mark.parametrize(
    ("a", "b", "chosen"),
    [
        (STALE | {"position": [9]}, CURRENT, "b"),
        ({}, CURRENT, "b"),
        (STALE | {"position": [1, 9]}, STALE | {"position": [2, 1]}, "b"),
        (STALE | {"position": [9], "is_excluded": True}, STALE | {"position": [1]}, "b"),
        (STALE, STALE, "a"),
    ],
)
def test_best_copy_is_promoted(a: ReplicaState, b: ReplicaState, chosen: str):
    (promotion,) = (word for word in actions({"a": a, "b": b, "c": STALE}) if "promote" in word)
    assert promotion.endswith(chosen)


def test_primary_is_not_replaced_because_its_own_state_is_unknown():
    assert actions({"a": {}, "b": CURRENT | {"position": [1]}, "c": CURRENT}, "a") == []


@pytest.mark.parametrize(
    ("primary", "target", "moves"),
    [
        (None, STALE, False),
        (None, CURRENT, True),
        ({}, STALE, False),
        ({}, {}, False),
        ({}, CURRENT, True),
        (STALE, STALE, True),
    ],
)
def test_primary_in_an_unknown_state_yields_only_to_a_current_copy(primary, target, moves):
    move = '<rsc_location id="move" rsc="dbs" role="Promoted" node="b" score="INFINITY"/>'
    planned = actions({"a": primary, "b": target, "c": STALE}, "a", constraints=move)
    assert any(word.startswith("promote") for word in planned) == moves


@pytest.mark.parametrize(("promoted", "moves"), [("abc", True), ("ab", False)])
def test_virtual_ip_is_not_moved_while_its_start_would_wait_for_a_joiner(promoted, moves):
    states = {"a": ReplicaState(serves=False), "b": ReplicaState(serves=True), "c": {}}
    planned = actions(states, promoted, 3, constraints=WITH_PRIMARY)
    assert any("vip" in word for word in planned) == moves
