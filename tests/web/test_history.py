"""What is remembered: moments, failures, changes."""

import json
from pathlib import Path

from pcsx.cib.document import Version
from pcsx.cib.replica import Change
from pcsx.web.journal import PART_MAX, SeenStates
from pcsx.web.overview import overview_of
from pcsx.web.recall import PastMoment, recalled
from pcsx.web.timeline import decision_at, timeline_of
from pcsx.web.tracker import IncidentTracker
from tests.web.states import FAILOVER, node, service, state

SEEN = [(at_ms, overview_of(seen)) for at_ms, seen in FAILOVER]


def told_of(seen):
    incidents = IncidentTracker()
    for at_ms, overview in seen:
        incidents.add(at_ms, overview)
    return incidents.to_json()


def test_each_moment_can_be_seen_again():
    journal = SeenStates()
    for turn in range(2 * PART_MAX):
        journal.add(turn * 10, overview_of(state([node(f"n{turn}")], [service("web", f"n{turn}")])))
    for turn in range(2 * PART_MAX):
        assert journal.at(turn * 10 + 9)["nodes"][0]["name"] == f"n{turn}"
    assert journal.at(-1) is None


def test_same_state_again_is_no_moment():
    journal = SeenStates()
    assert journal.add(1, SEEN[0][1])
    assert not journal.add(2, SEEN[0][1])


def test_failure_of_a_node_is_told_from_silence_to_return():
    (story,) = told_of(SEEN)
    assert story["title"] == "n3 failed"
    assert story["text"] == "service ran again on n2 after 3.1 s."
    assert [text for _, text in story["steps"]] == [
        "n3 falls silent",
        "n3 is declared lost",
        "n3 is being fenced",
        "n3 is fenced",
        "service starts on n2",
        "service runs again on n2",
        "n3 is back",
    ]
    assert story["recovered"]
    assert story["ended"]
    lane = next(lane for lane in story["lanes"] if lane["node"] == "n3")
    phases = [phase for _, phase in lane["phases"]]
    assert phases == ["online", "silent", "lost", "fencing", "off", "online"]


def test_failure_is_open_while_its_service_is_down():
    until = next(n for n, (_, seen) in enumerate(SEEN) if seen["headline"]["level"] == "critical")
    (story,) = told_of(SEEN[: until + 1])
    assert not story["recovered"]
    assert story["text"] == "service is down."


def test_node_that_was_stopped_has_not_failed():
    away = node("n2", online=False, state="OFFLINE", why="left")
    seen = [
        (0, overview_of(state([node("n1"), node("n2")], [service("web", "n1")]))),
        (9, overview_of(state([node("n1"), away], [service("web", "n1")]))),
    ]
    assert told_of(seen) == []


def test_service_that_fails_and_runs_again_is_told():
    nodes = [node("n1"), node("n2")]
    seen = [
        (0, overview_of(state(nodes, [service("web", "n1")]))),
        (1000, overview_of(state(nodes, [service("web", "n1", failed=True)]))),
        (1400, overview_of(state(nodes, [service("web", "n1", pending="start")]))),
        (2500, overview_of(state(nodes, [service("web", "n1")]))),
    ]
    (story,) = told_of(seen)
    assert (story["title"], story["text"]) == ("web failed", "web ran again on n1 after 1.5 s.")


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
        "case": 1, "target": "n2", "origin": "the cluster", "verdict": "done", "reason": "",
        "began_s": 1000,
    }  # fmt: skip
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


def test_failure_from_before_is_recalled_from_fencing_and_decisions():
    kept = json.loads(Path(__file__).with_name("decisions.json").read_text())

    def read(number):
        return PastMoment.of(kept["decisions"][str(number or 20)])

    (story,) = recalled(kept["fencings"], kept["rows"], read)
    assert story["title"] == "n3 failed"
    assert story["text"] == "service ran again on n2 after about 2 s."
    assert [text for _, text in story["steps"]] == [
        "n3 is declared lost",
        "n3 is fenced",
        "service runs again on n2",
        "n3 is back",
    ]
    assert story["ended"]


def test_fencing_that_somebody_asked_for_is_no_failure():
    case = {"target": "n1", "origin": "root@n2", "began_s": 0}
    row = {"wall": "1970-01-01T00:00:00+00:00", "number": 1, "fenced": ["n1"]}
    assert recalled([case], [row], lambda number: None) == []
