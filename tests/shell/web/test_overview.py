import json

import pytest

from pcsx.shell.web.overview import apply_delta, difference, overview_of
from pcsx.status.build import status_object
from tests.pe import small
from tests.shell.web.states import FAILOVER, node, service, state

THREE = [node("n1"), node("n2"), node("n3")]
AWAY = node("n3", online=False, state="OFFLINE", why="silence")
LOST = node("n3", online=False, unclean=True, state="UNCLEAN (offline)", why="silence")


def headline(*args, **facts):
    shown = overview_of(state(*args, **facts))["headline"]
    return shown["level"], shown["text"]


@pytest.mark.parametrize(
    ("nodes", "services", "cluster", "expected"),
    [
        (THREE, [service("web", "n1")], {}, ("good", "All services running")),
        (THREE, [], {}, ("good", "No services yet")),
        (THREE, [service("web")], {}, ("critical", "web is down")),
        (THREE, [service("a"), service("b")], {}, ("critical", "a and b are down")),
        (THREE, [service("web", "n1", pending="start")], {}, ("warning", "web is starting")),
        (THREE, [service(str(n)) for n in range(5)], {}, ("critical", "5 services are down")),
        (THREE, [service("web", disabled=True)], {}, ("warning", "All services are stopped")),
        (
            THREE,
            [service("web", disabled=True), service("db", "n1")],
            {},
            ("good", "All enabled services running"),
        ),
        (
            THREE,
            [
                service(
                    "web", kind="group", parts=(service("ip", "n1", pending="start"), service("db"))
                )
            ],
            {},
            ("warning", "web is starting"),
        ),
        (
            [*THREE[:2], AWAY],
            [
                service(
                    "web", kind="group", parts=(service("ip", "n1", pending="start"), service("db"))
                )
            ],
            {},
            ("critical", "web is down"),
        ),
        (
            [*THREE[:2], AWAY],
            [service("web", "n1")],
            {},
            ("warning", "All services running (unavailable: n3)"),
        ),
        ([*THREE[:2], LOST], [service("web", "n3")], {}, ("critical", "web is down")),
        (THREE, [service("web", "n1", failed=True)], {}, ("critical", "web is down")),
        (
            [THREE[0], *(node(n, online=False) for n in "abcd")],
            [service("web", "n1")],
            {},
            ("warning", "All services running (unavailable: 4 nodes)"),
        ),
        (THREE, [service("web", "n1")], {"quorate": False}, ("critical", "No quorum")),
        (
            THREE,
            [service("web", "n1")],
            {"maintenance": True},
            ("warning", "Maintenance mode is on, so resources are not monitored"),
        ),
    ],
)
def test_headline_is_true_from_across_the_room(nodes, services, cluster, expected):
    assert headline(nodes, services, **cluster) == expected


def test_service_on_a_lost_node_counts_as_down_and_says_what_it_waits_for():
    shown = overview_of(
        state(
            [*THREE[:2], LOST],
            [service("web", "n3")],
            fencing={"required": True, "devices": 1, "open": [{"target": "n3"}]},
        )
    )
    assert shown["rows"]["web"]["on"] == {"n3": [["web", "unknown"]]}
    assert shown["headline"]["facts"][0] == "waiting until n3 is fenced"


def test_group_is_down_while_one_of_its_parts_is():
    group = service("shop", kind="group", parts=(service("ip", "n1"), service("db")))
    row = overview_of(state(THREE, [group]))["rows"]["shop"]
    assert (row["level"], row["note"]) == ("critical", "db is not running")


def test_copies_may_be_fewer_than_nodes():
    copies = service("dlm-clone", kind="clone", parts=(service("dlm:0", "n1"), service("dlm:1")))
    assert overview_of(state(THREE, [copies]))["rows"]["dlm-clone"]["level"] == "good"


def test_members_that_just_agree_on_a_view_are_not_called_lost():
    heard = node("n2", online=False, unclean=True, why="heard")
    problem = {"severity": "critical", "text": "Node n2 is UNCLEAN", "next": ""}
    shown = overview_of(state([node("n1"), heard], [service("web", "n2")], (problem,)))
    assert shown["headline"]["level"] == "good"
    assert shown["problems"] == []


def test_stopped_services_come_first_and_name_each_reason_once():
    once = 'n1, n2: failed to start: "no disk"; n3: it is in standby'
    down = service("z", why="the long form", why_brief=once)
    services = [service("a", "n1"), service("b", "n1", pending="start"), down]
    problems = (
        {"severity": "warning", "text": "Node n3 is in standby.", "next": ""},
        {"severity": "critical", "text": "The long form.", "brief": f"z is not running: {once}."},
    )
    overview = overview_of(state(THREE, services, problems))
    assert overview["order"] == ["z", "a", "b"]
    assert overview["rows"]["z"]["note"] == f"not running: {once}"
    texts = [problem["text"] for problem in overview["problems"]]  # the cause stays first
    assert texts == ["Node n3 is in standby.", f"z is not running: {once}."]


def test_service_that_the_whole_cluster_keeps_stopped_is_not_green():
    cib = small.cluster(small.primitive("web"), options="stop-all-resources=true")
    shown = overview_of(status_object(cib, None, small.NOON)[0])["headline"]
    assert shown["level"] != "good" and shown["text"] == "All services are stopped"


def test_database_without_a_promoted_instance_is_down():
    copies = service("db-clone", kind="promotable", parts=(service("db:0", "n1"),))
    overview = overview_of(state(THREE, [copies]) | {"unpromoted": ["db"]})
    assert overview["headline"]["text"] == "db-clone is down"
    assert overview["rows"]["db-clone"]["note"] == "no instance is promoted"


def test_service_of_another_site_is_not_down():
    ticket = '<rsc_ticket id="t" rsc="web" ticket="site"/>'
    cib = small.cluster(small.primitive("web"), constraints=ticket)
    overview = overview_of(status_object(cib, None, small.NOON)[0])
    assert "web stopped on purpose" in overview["headline"]["facts"]


def test_critical_problem_is_never_under_a_calm_headline():
    problem = {"severity": "critical", "text": "web is active on n1, n2.", "next": ""}
    assert headline(THREE, [service("web", "n1", "n2")], (problem,))[0] == "critical"


def test_row_has_the_health_that_its_agent_reports():
    behind = service("db", "n1", health="9 MB behind", health_severity="warning")
    row = overview_of(state(THREE, [behind]))["rows"]["db"]
    assert (row["level"], row["health"]) == ("warning", [["db", "n1", "9 MB behind", "warning"]])


def test_differences_lead_from_each_state_to_the_next():
    shown = None
    for _, seen in FAILOVER:
        overview = overview_of(seen)
        delta = json.loads(json.dumps(difference(shown, overview)))
        shown = apply_delta(shown, delta) if shown else delta
        assert shown == overview
    assert difference(shown, overview) == {}


def test_difference_names_rows_that_are_gone():
    old = overview_of(state(THREE, [service("a", "n1"), service("b", "n1")]))
    new = overview_of(state(THREE, [service("a", "n1")]))
    assert difference(old, new)["rows"] == {"b": None}


def test_amber_headline_says_that_there_are_warnings():
    problem = {"severity": "warning", "text": "n2 must not fail.", "next": "", "code": "readiness"}
    headline = overview_of(state(THREE, [service("web", "n1")], (problem,)))["headline"]
    assert (headline["level"], headline["text"]) == (
        "warning",
        "All services running, with warnings",
    )


def group_with_disabled(member: str) -> dict:
    """Return the row of a real group whose *member* is disabled."""
    members = (
        small.primitive(id, meta="target-role=Stopped" * (id == member)) for id in ("ip", "db")
    )
    histories = {"a": small.started("ip")} if member == "db" else {}
    cib = small.cluster(small.group("shop", *members), histories=histories)
    return overview_of(status_object(cib, None, small.NOON)[0])["rows"]["shop"]


@pytest.mark.parametrize("member", ["ip", "db"])
def test_group_with_a_disabled_member_is_neither_green_nor_down_and_can_be_started(member):
    row = group_with_disabled(member)
    assert (row["level"], row["note"]) == ("idle", f"{member} is disabled")
    assert "start" in row["actions"] and row["disabled_parts"] == [member]


@pytest.mark.parametrize(
    ("resource", "actions"),
    [
        (service("web", "n1"), ["move", "stop", "restart"]),
        (service("web", "n1", failed=True), ["move", "stop", "restart", "cleanup"]),
        (service("web", disabled=True), ["start"]),
        (service("web", "n1", managed=False), []),
    ],
)
def test_service_offers_only_what_would_change_anything(resource, actions):
    assert overview_of(state(THREE, [resource]))["rows"]["web"]["actions"] == actions


@pytest.mark.parametrize(
    ("third", "actions"),
    [
        (node("n3"), ["standby"]),
        (node("n3", standby=True), ["unstandby"]),
        (LOST, ["confirm-off"]),
        (AWAY, []),
    ],
)
def test_node_offers_only_what_would_change_anything(third, actions):
    assert overview_of(state([*THREE[:2], third], []))["nodes"][2]["actions"] == actions
