"""The check finds the orders with which actions would wait for each other, and no others."""

import random

import pytest

from pcsx.cib.document import Cib
from pcsx.cib.validation.configuration import check, new_findings
from pcsx.cib.validation.loops import cyclic_components, shortest_loop
from pcsx.errors import Severity
from pcsx.pe.schedule import schedule
from pcsx.pe.simulation.simulate import carry_out
from pcsx.pe.transition import IN_A_LOOP
from tests.pe import small
from tests.pe.small import NOON, primitive

RESOURCES = (
    primitive("x")
    + primitive("y")
    + small.group("g", primitive("g1"), primitive("g2"))
    + small.clone("db", primitive("d"), "promotable=true clone-max=1")
    + small.clone("c", primitive("c1"), "clone-max=1")
)
CODES = ("order-loop", "against-group")
TAG = '<tags><tag id="both"><obj_ref id="x"/><obj_ref id="y"/></tag></tags>'


def order(text, number=0):
    """Return XML for `first[:action] then[:action] name=value...`."""
    first, then, *more = text.split()
    constraint = small.order(first, then, **dict(word.split("=") for word in more))
    return constraint.replace('id="', f'id="o{number}-', 1)


def sets(*listed, number=0):
    """Return an order of sets, each given as `resource... name=value...`."""
    inside = ""
    for n, text in enumerate(listed):
        given = (word.split("=") for word in text.split() if "=" in word)
        options = "".join(f' {name}="{value}"' for name, value in given)
        refs = "".join(f'<resource_ref id="{id}"/>' for id in text.split() if "=" not in id)
        inside += f'<resource_set id="s{number}-{n}"{options}>{refs}</resource_set>'
    return f'<rsc_order id="s{number}">{inside}</rsc_order>'


def cluster(*orders, resources=RESOURCES):
    given = "".join(text if "<" in text else order(text, n) for n, text in enumerate(orders))
    scores = dict.fromkeys("ab", "master-d=10")
    text = small.cluster(resources, constraints=given, attributes=scores).packed()
    return Cib.from_bytes(text.replace(b"</constraints>", b"</constraints>" + TAG.encode()))


def loops(cib):
    return [finding for finding in check(cib) if finding.code == "order-loop"]


@pytest.mark.parametrize(
    "orders",
    [
        ("db:promote x:start", "db:demote x:stop symmetrical=false"),
        ("x:stop y:stop symmetrical=false", "x y"),
        ("db:promote x:start", "x db"),
        ("x g1", "g2 x"),
        ("g x", "x g2"),
        ("x:start y:stop",),
        ("both g", "g2 y"),
        (sets("x y g"), "g x"),
        (sets("x y sequential=false", "g action=start"), "g1 x"),
    ],
)
def test_a_loop_is_one_error_that_can_be_forced(orders):
    (finding,) = loops(cluster(*orders))
    assert finding.force == "order-loop"
    assert gets_stuck(cluster(*orders))


@pytest.mark.parametrize(
    "orders",
    [
        ("db:promote x:start symmetrical=false", "db:demote x:stop symmetrical=false"),
        ("db:start x:start", "x:start db:promote"),
        ("g1 x", "x g2"),
        ("x:stop y:start",),
        ("g g2 symmetrical=false",),
        ("x:promote y:start", "y x"),
        (sets("x y sequential=false", "g"), "y x"),
    ],
)
def test_orders_that_can_be_kept_are_accepted(orders):
    assert loops(cluster(*orders)) == []


@pytest.mark.parametrize(
    "orders",
    [
        ("db:promote x:start", "db:demote x:stop kind=Optional symmetrical=false"),
        ("x y kind=Optional", "y x"),
        ("x g score=0", "g c", "c x"),
        (sets("x y kind=Serialize"), "y x"),
    ],
)
def test_an_optional_order_on_a_loop_gives_way_with_a_warning(orders):
    (finding,) = loops(cluster(*orders))
    assert finding.severity is Severity.WARNING
    assert not gets_stuck(cluster(*orders))


def test_an_order_against_a_group_is_refused_only_if_it_gets_stuck():
    def found(order):
        return [(f.code, f.force) for f in check(cluster(order)) if f.code in CODES]

    assert found("g2 g1") == [("against-group", "order-loop")] and gets_stuck(cluster("g2 g1"))
    assert found("g2:stop g1:stop") == []


def test_only_the_optional_order_gives_way():
    actions = schedule(cluster("x y kind=Optional", "y x"), NOON).actions
    x, y = (next(each for each in actions if each.key == f"{id}_start_0") for id in "xy")
    assert (x.inputs, y.inputs) == ((y.id,), ())


def test_a_serializing_order_does_not_wait_for_an_action_that_is_not_scheduled():
    assert not gets_stuck(cluster("x:start y:stop kind=Serialize"))


def test_the_usual_orders_of_sap_are_accepted():
    assert loops(cluster("c x", "c y", "x:start y:stop kind=Optional symmetrical=false")) == []
    (finding,) = loops(cluster("c x", "c y", "x:start y:stop symmetrical=false"))
    assert finding.severity is Severity.WARNING


def test_the_error_names_the_actions_and_the_orders():
    (finding,) = loops(cluster("db:promote x:start", "db:demote x:stop symmetrical=false"))
    assert finding.text.endswith("stop x then demote db then stop x")
    assert "o0-db-x, o1-db-x" in finding.hint


def test_a_stored_loop_stops_no_other_change():
    stored = cluster("x y", "y x", "y g", "g x")
    longer = RESOURCES.replace("</group>", f"{primitive('g3')}</group>")
    for changed in (
        cluster("x y", "y x", "y g", "g x", resources=longer),
        cluster("x y", "c db", "y g", "g x"),
    ):
        assert new_findings(stored, changed) == []
    assert new_findings(stored, cluster("x y", "y x", "y g", "g x", "c db", "db c"))


def gets_stuck(cib):
    """Return whether a transition is stuck while all resources start, restart, or stop."""
    running = cluster()
    for _ in range(2):
        running = carry_out(running, schedule(running, NOON), wall=NOON).cib
    status = running.packed().partition(b"<status>")[2]
    text = cib.packed().partition(b"<status>")[0] + b"<status>" + status
    changed = status.replace(b'op-digest="', b'op-digest="0')
    off = b'<nvpair id="off" name="stop-all-resources" value="true"/></cluster_property_set>'
    for each in (
        cib.packed(),
        text.replace(status, changed),
        text.replace(b"</cluster_property_set>", off),
    ):
        plan = schedule(Cib.from_bytes(each), NOON)
        has_loop = bool(cyclic_components({action.id: action.inputs for action in plan.actions}))
        assert has_loop == any(why == IN_A_LOOP for _, why in plan.blocked)
        if plan.blocked:
            return True
    return False


def is_reported_as_stuck(cib):
    found = [each for each in check(cib) if each.code in CODES]
    return any("the optional constraints" not in each.text for each in found)


def drawn_order(chance):
    steps = []
    for name in chance.sample(["x", "y", "g", "g1", "g2", "db", "c"], 2):
        more = ["promote", "promote", "demote"] if name == "db" else []
        steps.append(f"{name}:{chance.choice(['start', 'start', 'start', 'stop', *more])}")
    kind = chance.choice(["Mandatory", "Optional", "Serialize"])
    return f"{' '.join(steps)} kind={kind} symmetrical={chance.choice(['true', 'false'])}"


@pytest.mark.parametrize("seed", range(30))
def test_orders_get_stuck_only_if_the_check_says_so(seed):
    chance = random.Random(seed)
    while is_reported_as_stuck(cib := cluster(*(drawn_order(chance) for _ in range(4)))):
        pass
    assert not gets_stuck(cib)


def test_a_rule_that_contains_itself_is_refused():
    inner = '<rule id="q"><rule id-ref="r"/></rule>'
    location = f'<rsc_location id="l" rsc="x"><rule id="r" score="1">{inner}</rule></rsc_location>'
    cib = cluster(location)
    assert [finding.code for finding in check(cib)] == ["rule-loop"]
    assert schedule(cib, NOON).actions


def test_tangles_are_the_nodes_that_reach_each_other():
    after = {1: [2], 2: [3, 1], 3: [4], 4: [5, 3], 5: [6], 6: [6], 7: [1]}
    assert sorted(map(sorted, cyclic_components(after))) == [[1, 2], [3, 4], [6]]
    assert shortest_loop({1: [2], 2: [3, 1], 3: [1]}, [1, 2, 3]) == [1, 2]
    assert len(cyclic_components({n: [(n + 1) % 5000] for n in range(5000)})[0]) == 5000
