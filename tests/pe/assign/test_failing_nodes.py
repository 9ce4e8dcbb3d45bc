"""A node on which a service will fail is tried last, and that never costs a service its node."""

import pytest

from pcsx.cib.state.status import NO_WATCHDOG, STILL_ARMING, WILL_FAIL
from pcsx.pe.explain.why import Explainer
from pcsx.pe.incremental.replan import Replanner
from pcsx.pe.read.working_set import working_set
from pcsx.pe.schedule import decide, schedule
from pcsx.pe.simulation.injections import InjectedEvents
from pcsx.pe.simulation.whatif import inject_events
from tests.pe.small import (
    NOON,
    clone,
    cluster,
    decided,
    group,
    history,
    operation,
    pairs,
    primitive,
    started,
)

WEB = primitive("web")
VIP = primitive("vip")
BATCH = primitive("batch")
SITE = group("site", VIP, WEB)
DB = clone("db-clone", primitive("db"), "promotable=true")
PROMOTED = history("db", operation("db", "promote", 3))
STANDBY = "standby=on"


def location(rsc: str, node: str, score: object, more: str = "") -> str:
    return f'<rsc_location id="{rsc}-{node}" rsc="{rsc}" node="{node}" score="{score}" {more}/>'


def colocation(rsc: str, other: str, score: object = "INFINITY", more: str = "") -> str:
    ends = f'rsc="{rsc}" with-rsc="{other}"'
    return f'<rsc_colocation id="{rsc}-with-{other}" {ends} score="{score}" {more}/>'


def rated(resources: str, faults: dict[str, str], constraints: str = "", **given):
    """Return a cluster of a, b and c with these *faults* by node. By default, a is in standby."""
    given.setdefault("attributes", {"a": STANDBY})
    cib = cluster(resources, nodes="a b c", constraints=constraints, **given)
    attributes = tuple(f"{WILL_FAIL}={ids}@{node}" for node, ids in faults.items())
    return inject_events(cib, InjectedEvents(attributes=attributes), NOON, start_is_fatal=True).cib


def starts(*words, task: str = "start", **given) -> str:
    """Return the resources that are started, like `vip@b web@b`."""
    actions = (action.split() for action in decided(rated(*words, **given)))
    return " ".join(f"{id.partition(':')[0]}@{node}" for do, id, node in actions if do == task)


@pytest.mark.parametrize("score", [0, 100, 999_999])
@pytest.mark.parametrize("histories", [{}, {"a": started("web")}])
def test_a_failing_node_loses_against_any_other(score: int, histories):
    preference = location("web", "b", score)
    assert starts(WEB, {}, preference, histories=histories) == "web@b"
    assert starts(WEB, {"b": "web"}, preference, histories=histories) == "web@c"


@pytest.mark.parametrize(
    "constraint",
    [location("web", "b", "INFINITY"), location("web", "c", "-INFINITY"), location("web", "c", -1)],
)
def test_a_constraint_that_leaves_no_choice_wins(constraint: str):
    assert starts(WEB, {"b": "web"}, constraint) == "web@b"


def test_the_best_node_is_used_if_all_will_fail():
    assert starts(WEB, {"b": "web", "c": "web"}, location("web", "c", 1)) == "web@c"


@pytest.mark.parametrize("faulty", ["vip", "web"])
@pytest.mark.parametrize("histories", [{}, {"a": started("vip") + started("web")}])
@pytest.mark.parametrize(
    ("resources", "constraints"),
    [
        (SITE, ""),
        (WEB + VIP, colocation("web", "vip")),
        (group("g", VIP) + group("h", WEB), colocation("h", "g")),
        (
            WEB + VIP,
            '<rsc_colocation id="set" score="INFINITY"><resource_set id="s">'
            '<resource_ref id="vip"/><resource_ref id="web"/></resource_set></rsc_colocation>',
        ),
    ],
)
def test_resources_that_share_a_node_avoid_it_together(resources, constraints, histories, faulty):
    assert starts(resources, {"b": faulty}, constraints, histories=histories) == "vip@c web@c"


def test_a_member_that_fails_everywhere_does_not_hide_the_fault_of_another():
    assert starts(SITE, {"b": "vip web", "c": "web"}) == "vip@c web@c"
    assert starts(SITE, {"b": "web", "c": "vip"}) == "vip@b web@b"


def test_a_disabled_member_does_not_count():
    site = group("site", VIP, primitive("web", meta="target-role=Stopped"))
    assert starts(site, {"b": "web"}) == "vip@b"


def test_a_dependent_that_can_run_nowhere_does_not_count():
    bans = "".join(location("web", node, "-INFINITY") for node in "bc")
    assert starts(VIP + WEB, {"b": "vip"}, colocation("web", "vip") + bans) == "vip@c"


def test_a_dependent_without_influence_keeps_its_only_node():
    constraints = colocation("web", "vip", more='influence="false"')
    constraints += location("web", "c", "-INFINITY")
    running = {"a": started("vip") + started("web")}
    assert starts(VIP + WEB, {"b": "vip"}, constraints, histories=running) == "vip@b web@b"


def test_a_running_service_stays_on_a_failing_node():
    assert not decided(rated(WEB, {"b": "web"}, histories={"b": started("web")}))
    assert starts(SITE, {"b": "web"}, histories={"b": started("vip")}) == "web@b"
    only_last = {"b": started("web")}
    assert starts(SITE, {"b": "vip"}, histories=only_last) == "vip@b web@b"


def test_a_failed_service_is_not_restarted_on_a_failing_node():
    web = primitive("web", ops="monitor=10s")
    crash = operation("web", "monitor", 3, rc=7, interval=10_000)
    failed = {"b": history("web", operation("web", "start", 2), crash)}
    assert starts(web, {}, histories=failed) == "web@b"
    assert starts(web, {"b": "web"}, histories=failed) == "web@c"


@pytest.mark.parametrize(("stickiness", "after_repair"), [(1, "web@b"), (200, "")])
def test_failback_waits_for_the_repair_and_obeys_stickiness(stickiness: int, after_repair: str):
    web = primitive("web", meta=f"resource-stickiness={stickiness}")
    preference = ("web", "b", 100)
    given = {"histories": {"c": started("web")}, "attributes": {}}
    assert not decided(rated(web, {"b": "web"}, location(*preference), **given))
    assert starts(web, {}, location(*preference), **given) == after_repair


@pytest.mark.parametrize("score", ["-INFINITY", -50])
def test_no_running_service_is_driven_away(score):
    constraints = colocation("batch", "web", score)
    running = {"c": started("batch")}
    assert starts(WEB + BATCH, {"b": "web"}, constraints, histories=running) == "web@b"


def test_no_stopped_service_loses_its_only_node():
    constraints = colocation("batch", "web", "-INFINITY") + location("batch", "b", "-INFINITY")
    assert starts(WEB + BATCH, {"b": "web"}, constraints) == "batch@c web@b"


def test_a_running_service_does_not_move_to_a_failing_node_to_make_room():
    constraints = colocation("batch", "web", "-INFINITY") + location("batch", "b", "-INFINITY")
    constraints += location("web", "b", 100)
    assert not decided(
        rated(WEB + BATCH, {"b": "web"}, constraints, histories={"c": started("web")})
    )


@pytest.mark.parametrize(("capacity", "expected"), [(1, "web@b"), (2, "web@c")])
def test_no_running_service_loses_its_capacity(capacity: int, expected: str):
    def sized(id: str, meta: str = "") -> str:
        size = pairs("utilization", id, "cpu=1")
        return primitive(id, meta=meta).replace("<operations>", f"{size}<operations>")

    cib = rated(
        sized("web", "priority=10") + sized("batch", "resource-stickiness=1"),
        {"b": "web"},
        location("web", "b", 100),
        histories={"c": started("batch")},
        options="placement-strategy=utilization",
    )
    text = cib.to_bytes().decode()
    for node in "bc":
        size = pairs("utilization", node, f"cpu={capacity}")
        start = f'<node id="{node}" uname="{node}"'
        text = text.replace(f"{start}/>", f"{start}>{size}</node>")
    assert decided(cib.from_bytes(text.encode())) == [f"start {expected.replace('@', ' ')}"]


def test_a_clone_uses_a_failing_node_only_for_its_last_instance():
    assert starts(clone("c", WEB, "clone-max=1"), {"b": "web"}) == "web@c"
    assert sorted(starts(clone("c", WEB), {"b": "web"}).split()) == ["web@b", "web@c"]


def test_a_dependent_avoids_the_node_on_which_its_clone_will_not_start():
    resources = clone("c", WEB) + VIP
    constraint = colocation("vip", "c")
    assert "vip@c" in starts(resources, {"b": "web"}, constraint)
    running = dict.fromkeys("bc", started("web"))
    assert starts(resources, {"b": "web"}, constraint, histories=running) == "vip@b"
    assert starts(resources, {"b": "vip"}, constraint, histories=running) == "vip@c"


WITH_PRIMARY = colocation("vip", "db-clone", more='with-rsc-role="Promoted"')
WITH_VIP = colocation("db-clone", "vip", more='rsc-role="Promoted"')


def promoted(faults, constraints=WITH_PRIMARY, scores=(5, 5), on_b=started("db")) -> str:
    attributes = {"a": STANDBY, "b": f"master-db={scores[0]}", "c": f"master-db={scores[1]}"}
    histories = {"b": on_b, "c": started("db")}
    return starts(
        DB + VIP, faults, constraints, histories=histories, attributes=attributes, task="promote"
    )


@pytest.mark.parametrize("constraint", [WITH_PRIMARY, WITH_VIP])
@pytest.mark.parametrize("faulty", ["db", "vip"])
def test_an_equally_good_replica_is_promoted_instead(constraint: str, faulty: str):
    assert promoted({}, constraint) == "db@b"
    assert promoted({"b": faulty}, constraint) == "db@c"


@pytest.mark.parametrize("constraint", [WITH_PRIMARY, WITH_VIP])
@pytest.mark.parametrize("score", [4, -1])
def test_a_replica_with_older_data_is_not_promoted_instead(constraint: str, score: int):
    assert promoted({"b": "vip"}, constraint, scores=(5, score)) == "db@b"


@pytest.mark.parametrize(("score", "expected"), [(100, "db@c"), ("INFINITY", "db@b")])
def test_only_a_mandatory_location_promotes_on_a_failing_node(score, expected: str):
    preference = location("db-clone", "b", score, 'role="Promoted"')
    assert promoted({"b": "vip"}, WITH_PRIMARY + preference) == expected


def test_the_only_instance_does_not_move_to_a_node_that_cannot_promote_it():
    single = clone("db-clone", primitive("db"), "promotable=true clone-max=1")
    assert starts(single, {"b": "db"}) == "db@c"
    assert starts(single, {"b": "db"}, attributes={"a": STANDBY, "b": "master-db=5"}) == "db@b"


def test_a_primary_is_not_demoted_for_a_rating():
    assert promoted({"b": "db vip"}, on_b=PROMOTED) == ""


def test_a_dependent_of_any_instance_does_not_affect_the_promotion():
    assert promoted({"b": "vip"}, colocation("vip", "db-clone")) == "db@b"


def test_the_choice_is_explained_for_each_member():
    text = "b is tried last, because the readiness checks of web failed there."
    work = working_set(rated(SITE, {"b": "web"}), NOON)
    decide(work)
    explainer = Explainer(work)
    assert all(text in explainer.explain(rsc).texts for rsc in explainer.find_primitives("site"))


def test_incremental_scheduling_gives_the_same_transition():
    others = [f"other{number}" for number in range(4)]
    resources = WEB + "".join(map(primitive, others))
    replanner = Replanner()

    def replan(faults, web: str) -> bool:
        histories = {"b": "".join(map(started, others)), "c": web}
        cib = rated(resources, faults, location("web", "b", 100), histories=histories)
        assert replanner.plan(cib, NOON, changed=frozenset("abc")) == schedule(cib, NOON)
        return replanner.was_incremental

    replan({"b": "web"}, "")
    assert replan({"b": "web"}, started("web"))
    assert not replan({}, started("web"))


@pytest.mark.parametrize(
    ("rating", "faults", "histories", "actions"),
    [
        ("true", {}, {}, ["start web c"]),
        ("true", {"c": "web"}, {}, ["start web b"]),
        ("true", {}, {"b": started("web")}, []),
        ("true", {}, {"c": started("web")}, []),
        (STILL_ARMING, {}, {"c": started("web")}, []),
        (STILL_ARMING, {}, {}, ["start web b"]),
    ],
)
def test_preferred_node_without_a_watchdog_is_tried_next_to_last(
    rating, faults, histories, actions
):
    cib = rated(WEB, faults, location("web", "b", 100), histories=histories)
    events = InjectedEvents(attributes=(f"{NO_WATCHDOG}={rating}@b",))
    assert [*decided(inject_events(cib, events, NOON, start_is_fatal=True).cib)] == actions
