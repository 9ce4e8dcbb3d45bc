"""The web UI's timeline of states, failures and changes."""

import pytest

from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Version
from pcsx.errors import NotAuthorised
from pcsx.protocol import Changes, FenceHistory
from pcsx.shell.web.incidents import incidents_in, incidents_json
from pcsx.shell.web.journal import SEGMENT_DELTAS_MAX, StateJournal
from pcsx.shell.web.live import LiveCluster, SentState
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.records import ClusterRecords, read_records
from pcsx.shell.web.timeline import decision_at, timeline_of
from tests.shell.web.states import FAILOVER, node, service, state
from tests.shell.web.stories import BEGAN, LOSS, event, loss, records_of

SEEN = [(at_ms, overview_of(seen)) for at_ms, seen in FAILOVER]
DIED = {"result": (7, 0, 10_000)}
DAY_MS = 86_400_000


def failures_of(events, overview=SEEN[-1][1]):
    return incidents_json(incidents_in(records_of(events).events), overview)


def news_of(records, seen=SEEN):
    cluster = LiveCluster("/nowhere")
    for at_ms, overview in seen:
        cluster.record_state(at_ms, overview)
    cluster.apply_records(records)
    return cluster._unsent_changes(SentState())


def test_each_moment_can_be_seen_again():
    journal = StateJournal()
    for turn in range(2 * SEGMENT_DELTAS_MAX):
        journal.add(turn * 10, overview_of(state([node(f"n{turn}")], [service("web", f"n{turn}")])))
    for turn in range(2 * SEGMENT_DELTAS_MAX):
        assert journal.at(turn * 10 + 9)["nodes"][0]["name"] == f"n{turn}"
    assert journal.at(-1) is None


def test_same_state_again_is_no_moment():
    journal = StateJournal()
    assert journal.add(1, SEEN[0][1])
    assert not journal.add(2, SEEN[0][1])


def test_failure_of_a_node_is_told_from_silence_to_return():
    (incident,) = failures_of(LOSS)
    assert incident["title"] == "n3 failed"
    assert incident["text"] == "service was running again on n2 after 3.1 s."
    assert [text for _, text in incident["steps"]] == [
        "n3 stops sending heartbeats",
        "n3 is declared lost",
        "n3 is being fenced",
        "n3 is fenced",
        "service is running again on n2",
        "n3 is back online",
    ]
    assert incident["recovered"]
    assert incident["ended"]
    lane = next(lane for lane in incident["lanes"] if lane["node"] == "n3")
    phases = [phase for _, phase in lane["phases"]]
    assert phases == ["online", "silent", "lost", "fencing", "off", "online"]


def test_failure_is_open_while_its_service_is_down():
    down = next(seen for _, seen in SEEN if seen["headline"]["level"] == "critical")
    (incident,) = failures_of(LOSS[:4], down)
    assert not incident["recovered"]
    assert incident["text"] == "service is down."


def test_node_that_release_0_3_found_offline_is_lost_and_has_not_failed():
    (incident,) = failures_of(loss(reason="it was away when this leader started"))
    assert incident["title"] == "n3 was lost"


def test_node_that_was_stopped_has_not_failed():
    news = news_of(records_of([event(0, "node", "left", "n2")]))
    assert news["incidents"] == []
    assert [item["text"] for item in news["timeline"]] == ["n2 has left the cluster"]


def test_lone_view_of_a_starting_daemon_is_not_a_failure():
    unseen = [node(name, online=False, unclean=True, reach="down") for name in ("n2", "n3")]
    whole = overview_of(state([node("n1"), node("n2"), node("n3")], [service("web", "n2")]))
    alone = overview_of(state([node("n1"), *unseen], [service("web")], quorate=False))
    assert news_of(records_of([]), [(0, whole), (1, alone), (2, whole)])["incidents"] == []
    assert [each["text"] for each in alone["nodes"]] == ["online", "unreachable", "unreachable"]
    assert alone["rows"]["web"]["note"] == "not running on any reachable node"


def test_service_that_fails_and_runs_again_is_reported():
    (incident,) = failures_of(
        [
            event(50, "failure", "monitor", "n1", "mail", **DIED),
            event(300, "decision", "stop", "n1", "mail"),
            event(600, "failure", "start", "n1", "mail", result=(1, 0, 0), reason="no disk"),
            event(1500, "decision", "start", "n2", "mail"),
        ]
    )
    assert (incident["title"], incident["text"]) == (
        "mail failed",
        "mail was running again on n2 after 1.5 s.",
    )
    assert incident["steps"][1] == [600, "start of mail failed on n1: no disk"]


def test_downtime_of_a_failed_move_includes_the_planned_stop():
    (incident,) = failures_of(
        [
            event(100, "decision", "stop", "n1", "mail"),
            event(1200, "failure", "start", "n2", "mail", result=(1, 0, 0), began_ms=BEGAN + 1100),
            event(1600, "decision", "start", "n3", "mail"),
        ]
    )
    assert incident["text"] == "mail was running again on n3 after 1.6 s."


def test_fence_device_of_a_lost_node_is_not_counted_as_a_service():
    rows = [service("web", "n2"), service("power", "n2", agent="stonith:fence_test")]
    starts = [event(3100, "decision", "start", "n2", id, id=6) for id in ("web", "power")]
    (incident,) = failures_of(
        [*loss("web", "power"), *starts], overview_of(state([node("n2")], rows))
    )
    assert incident["text"] == "web was running again on n2 after 3.1 s."


def test_failed_probe_is_listed_but_interrupts_nothing():
    news = news_of(records_of([event(0, "failure", "monitor", "n1", "web", result=(5, 0, 0))]))
    assert (news["incidents"], [item["kind"] for item in news["timeline"]]) == ([], ["failure"])


@pytest.mark.parametrize(
    ("reason", "title"),
    [("it was fenced", "n3 was fenced"), ("it is running, but is excluded", "n3 was excluded")],
)
def test_node_that_was_put_out_has_not_failed(reason, title):
    assert failures_of(loss(reason=reason))[0]["title"] == title


def test_service_that_ran_all_the_time_gets_no_outage_from_a_later_failure():
    newer, older = failures_of(
        [
            loss("web")[0],
            event(5000, "node", "online", "n3", services=("web",)),
            event(DAY_MS + 50, "failure", "monitor", "n3", "web", **DIED),
            event(DAY_MS + 2000, "decision", "start", "n3", "web"),
        ]
    )
    assert newer["text"] == "service was running again on n3 after 2.0 s."
    assert (older["text"], older["recovered"]) == ("No restart of service was recorded.", True)


def test_promotion_ends_the_outage_of_a_database():
    promoted = event(4000, "decision", "promote", "n1", "db", is_instance=True)
    (incident,) = failures_of([*loss("db promoted"), promoted])
    assert incident["text"] == "db was promoted on n1 after 4.0 s."


def test_failover_of_hundreds_of_services_has_a_step_for_each_node():
    names = [f"s{number}" for number in range(326)]
    starts = [event(4000 + n, "decision", "start", f"n{n % 2}", id) for n, id in enumerate(names)]
    news = news_of(records_of([*loss(*names), *starts]))
    (incident,) = news["incidents"]
    assert [text for _, text in incident["steps"][4:]] == [
        "163 services are running again on n0",
        "163 services are running again on n1",
    ]
    assert news["timeline"] == []


def test_timeline_has_commands_gaps_and_one_item_for_a_transition():
    starts = [event(n, "decision", "start", "n1", f"s{n}", id=3) for n in range(5)]
    command = event(9, "cluster", "command", "", reason="quorum update x=1", who="root@n1")
    items = news_of(records_of([*starts, command, event(20, "gap", "stopped", "")]))["timeline"]
    assert [item["kind"] for item in items] == ["gap", "cluster", "action"]
    assert (items[1]["text"], items[1]["who"]) == ("quorum update x=1", "root@n1")
    assert items[2]["text"].endswith("start s2 on n1; and 2 more")


def test_records_that_are_missing_are_named_and_fencing_is_still_listed():
    fencing = {
        "case": 1,
        "target": "n2",
        "origin": "the cluster",
        "verdict": "done",
        "reason": "",
        "began_s": BEGAN // 1000,
    }

    class Daemon:
        def call(self, request):
            if isinstance(request, Changes):
                raise NotAuthorised("nobody", "read them")
            if isinstance(request, FenceHistory):
                return {"history": [fencing]}
            return ClusterRecords().facts

    news = news_of(read_records(Daemon(), ClusterRecords(), has_changed=True))
    assert [item["text"] for item in news["timeline"]] == ["n2 was fenced"]
    assert "not allowed to read configuration changes" in news["lacks"][-1]


def change_of(epoch, command, wall, client="client"):
    return Change(b"[]", "", Version(0, epoch, 0), "", "root", command, wall, client, 1, "n1")


def test_two_changes_of_one_command_are_one_item_that_cannot_be_undone():
    changes = [
        change_of(epoch, command, f"2023-11-14T22:13:{epoch:02}+00:00")
        for epoch, command in enumerate(["pcsx a", "pcsx resource move web n1"] + ["pcsx b"] * 2)
    ]
    items = timeline_of(changes, {}, [], 0)
    assert [(item["id"], item["text"], item["can_undo"]) for item in items] == [
        ("0.2", "pcsx b", False),
        ("0.1", "pcsx resource move web n1", True),
        ("0.0", "pcsx a", True),
    ]


@pytest.mark.parametrize(
    ("words", "moved"),
    [
        ("move-with-constraint web n2 lifetime=PT10M", "web"),
        ("move-with-constraint --promoted db n2 lifetime=PT10M", "db"),
        ("move-with-constraint web n2", ""),
        ("move-with-constraint web lifetime=PT10M", ""),
        ("move-with-constraint web n2 lifetime=PT8H", ""),
        ("move web n2  # from n1", ""),
    ],
)
def test_change_names_the_resource_whose_constraint_is_cleared_when_it_is_kept(words, moved):
    change = change_of(1, f"pcsx --confirmed 5m resource {words}", "")
    assert [item["moved"] for item in timeline_of([change], {}, [], 0)] == [moved]


def test_two_runs_of_the_same_command_are_two_items():
    changes = [
        change_of(epoch, "pcsx config load site.crm", f"2023-11-14T22:13:0{epoch}+00:00", client)
        for epoch, client in enumerate(["first", "second"])
    ]
    items = timeline_of(changes, {}, [], 0)
    assert [(item["id"], item["can_undo"]) for item in items] == [("0.1", True), ("0.0", True)]


def test_timeline_has_changes_and_older_fencing_without_passwords():
    command = "pcsx stonith create power fence_ipmilan ip=192.0.2.1 password=hunter2"
    wall = "2023-11-14T22:13:20+00:00"
    change = change_of(7, command, wall)
    fencing = {
        "case": 1,
        "target": "n2",
        "origin": "the cluster",
        "verdict": "done",
        "reason": "",
        "began_s": 1000,
    }
    items = timeline_of([change], {"0.7": 1700000500}, [fencing, fencing | {"began_s": 3000}], 2e6)
    assert [item["kind"] for item in items] == ["change", "fencing"]
    assert (items[0]["id"], items[0]["who"]) == ("0.7", "root@n1")
    assert items[0]["trial_until"] == 1700000500_000
    assert "hunter2" not in items[0]["text"]
    assert items[1]["text"] == "n2 was fenced"


def test_decision_of_a_moment_is_the_one_about_it_or_the_newest_before():
    rows = [{"wall": f"1970-01-01T00:00:{s:02}+00:00", "number": s} for s in (30, 20, 10)]
    assert decision_at(rows, 25_000) == 20
    assert decision_at(rows, 28_000) == 30
    assert decision_at(rows, 2_000) == 0


def test_failure_from_before_the_page_was_opened_has_its_silence():
    (incident,) = news_of(records_of(LOSS), SEEN[-1:])["incidents"]
    assert incident["text"] == "service was running again on n2 after 3.1 s."
    assert incident["ended"]


def test_fencing_that_somebody_asked_for_is_no_failure():
    asked = {"id": 4, "reason": "root@n2 asked for it", "source": "power"}
    news = news_of(records_of([event(0, "fencing", "done", "n1", **asked)]))
    assert news["incidents"] == []
    assert news["timeline"][0]["text"] == "n1 was fenced with power: root@n2 asked for it"
