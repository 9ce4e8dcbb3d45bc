"""The story joins, counts and bounds its events, and is the same after a snapshot."""

from __future__ import annotations

import json
from dataclasses import astuple, fields, replace
from itertools import count

from pcsx.common.history_model import EventJson, EventTask
from pcsx.daemon.state import ledger
from pcsx.daemon.state.event_history import (
    DOWN_MAX,
    QUOTA_BYTES,
    EventHistory,
    HistoryEvent,
    HistoryWritten,
)
from pcsx.daemon.state.history_text import event_json, remark_of, text_of
from pcsx.daemon.state.incidents import IncidentComposed, IncidentDelivered, Incidents
from pcsx.text.typed_json import decode

HOUR_S = 3600
_KEYS = count()


def event(at_s: int, task: str, node: str = "n1", resource: str = "web", **more) -> HistoryEvent:
    made = HistoryEvent(f"1.1.{next(_KEYS)}.0.12345", at_s * 1000, "decision", task, node, resource)
    return replace(made, **{"began_ms": made.at_ms, "id": at_s, **more})


def failure(at_s: int, resource: str = "web", **more) -> HistoryEvent:
    return event(at_s, "monitor", resource=resource, kind="failure", result=(7, 0, 1000), **more)


def story_of(*events: HistoryEvent, story: EventHistory | None = None) -> EventHistory:
    story = story or EventHistory()
    story.apply(HistoryWritten(events, (), False))
    return story


def lines(story: EventHistory) -> list[str]:
    return [f"{text_of(each)} {remark_of(each)}".strip() for each in story.events.values()]


def test_a_start_after_a_stop_is_a_move_only_if_it_belongs_to_it():
    assert lines(story_of(event(1, "stop"), event(3, "start", "n2"))) == [
        "move web: n1 -> n2 down for 2.0 s"
    ]
    assert lines(story_of(event(1, "stop"), event(HOUR_S, "start", "n2"))) == [
        "stop web on n1",
        "start web on n2",
    ]
    instances = event(1, "stop", is_instance=True), event(2, "start", "n2", is_instance=True)
    assert lines(story_of(*instances)) == ["stop web on n1", "start web on n2"]


def test_an_outage_counts_from_the_failure_and_ends_with_any_sign_of_life():
    restarted = story_of(failure(10), event(12, "stop"), event(15, "start"))
    assert lines(restarted) == ["web was found stopped on n1", "restart web on n1 down for 5.0 s"]
    lost = event(13, "lost", resource="", kind="node", began_ms=10_000, services=("db promoted",))
    promoted = story_of(lost, event(16, "promote", "n2", "db", is_instance=True))
    assert lines(promoted)[1] == "promote db on n2 down for 6.0 s"
    for sign in ("found", "recovered"):
        assert not story_of(failure(10), event(11, sign, kind="resource")).down


def test_a_failed_probe_is_no_outage_and_a_failed_move_is_one_from_its_stop():
    assert not story_of(replace(failure(1), result=(1, 0, 0))).down
    refused = event(3, "start", "n2", kind="failure", result=(1, 0, 0))
    story = story_of(event(1, "stop"), refused, event(4, "stop", "n2"), event(6, "start"))
    assert lines(story)[-1] == "restart web on n1 down for 5.0 s"


def test_a_late_report_of_a_stop_does_not_make_a_running_service_down():
    assert not story_of(event(20, "start", "n2"), event(10, "stop")).down


def test_downtimes_of_services_that_never_return_are_limited():
    stops = [event(number, "stop", resource=f"job{number}") for number in range(DOWN_MAX + 10)]
    assert [*story_of(*stops).down] == [stop.resource for stop in stops[10:]]


def test_an_event_that_is_committed_twice_counts_once():
    first = failure(1)
    assert lines(story_of(first, first)) == ["web was found stopped on n1"]


def test_repetitions_are_counted_with_the_last_reason():
    story = story_of(*(failure(at_s, reason=f"pid {at_s}") for at_s in range(1, 1001)))
    assert lines(story)[2:] == [
        "web was found stopped on n1: pid 1000 998 times since 1970-01-01 00:00:03 UTC"
    ]
    assert len(story_of(failure(3 * HOUR_S), story=story).events) == 4


def test_a_busy_month_fits_and_moves_never_push_out_a_failure():
    story = EventHistory()
    day_s = 24 * HOUR_S
    for day in range(30):  # each day, 100 resources move and 30 fail
        at_s = (day + 1) * day_s
        story_of(*(failure(at_s, f"service-{n}", reason="x" * 100) for n in range(30)), story=story)
        for n in range(100):
            name = f"service-{n}"
            story_of(event(at_s, "stop", "n1", name), event(at_s, "start", "n2", name), story=story)
    assert story.deleted_ms == [0, 0]
    story_of(*(event(40 * day_s, "start", resource=f"r{n}") for n in range(5000)), story=story)
    assert story.deleted_ms == [0, 40 * day_s * 1000]
    assert sum(each.kind == "failure" for each in story.events.values()) == 900
    stored = json.dumps(story.to_json(), default=astuple)
    assert len(stored) < 3 * QUOTA_BYTES


def test_a_restored_story_goes_on_like_the_original():
    story = story_of(*(failure(at_s) for at_s in range(1, 6)), event(7, "stop"))
    restored = EventHistory.from_json(json.loads(json.dumps(story.to_json(), default=astuple)))
    later = failure(8), event(9, "start", "n2")
    assert story.followed_by([*later]).events != story.events
    assert story_of(*later, story=story).to_json() == story_of(*later, story=restored).to_json()


def test_an_incident_is_composed_once_and_waits_for_each_recipient():
    incidents = Incidents()
    events = event(1, "start"), failure(2), event(3, "start"), failure(4, "db")
    incidents.add(EventHistory().apply(HistoryWritten(events, (), True)))
    assert [each.number for each in incidents.open] == [2, 3, 4]
    for message in ("first", "of a former leader"):
        incidents.apply(IncidentComposed(3, message, ("a", "b"), 0))
    incidents.apply(IncidentDelivered(3, "a"))
    incidents = Incidents(json.loads(json.dumps(incidents.to_json(), default=astuple)))
    assert incidents.outbox == {3: IncidentComposed(3, "first", ("b",), 0)}
    assert [each.resource for each in incidents.open] == ["db"]


def test_event_of_a_later_release_is_stored_and_shown_unchanged():
    written = HistoryWritten((event(1, "defrost", kind="weather"),), (), True)
    entry = ledger.encode(written)
    decoded = ledger.decode(entry)
    assert decoded == written and ledger.encode(decoded) == entry
    stored = json.dumps(story_of(*decoded.events).to_json(), default=astuple)
    restored = EventHistory.from_json(json.loads(stored))
    assert json.dumps(restored.to_json(), default=astuple) == stored
    (sent,) = json.loads(json.dumps([*map(event_json, restored.events.values())]))
    shown = decode(EventJson, sent)
    assert (shown["kind"], shown["task"]) == ("weather", "defrost")
    assert shown["text"] == "defrost web on n1" and shown["task"] not in [*EventTask]


def test_json_has_every_field_of_an_event_but_its_key():
    names = [field.name for field in fields(HistoryEvent)][1:]
    made = replace(failure(1), **{name: f"<{name}>" for name in ("reason", "who", "source")})
    made = replace(made, id=2, began_ms=3, away_ms=4, times=5, first_ms=6, number=7)
    sent = json.loads(json.dumps(event_json(made)))
    assert [sent[name] for name in names] == json.loads(json.dumps(astuple(made)[1:]))
