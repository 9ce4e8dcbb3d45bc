"""The event history merges, counts and bounds its events, and survives a snapshot."""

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
    history_event = HistoryEvent(
        f"1.1.{next(_KEYS)}.0.12345", at_s * 1000, "decision", task, node, resource
    )
    return replace(history_event, **{"began_ms": history_event.at_ms, "id": at_s, **more})


def failure(at_s: int, resource: str = "web", **more) -> HistoryEvent:
    return event(at_s, "monitor", resource=resource, kind="failure", result=(7, 0, 1000), **more)


def history_of(*events: HistoryEvent, history: EventHistory | None = None) -> EventHistory:
    history = history or EventHistory()
    history.apply(HistoryWritten(events, (), False))
    return history


def lines(history: EventHistory) -> list[str]:
    return [f"{text_of(each)} {remark_of(each)}".strip() for each in history.events.values()]


def test_a_start_after_a_stop_is_a_move_only_if_it_belongs_to_it():
    assert lines(history_of(event(1, "stop"), event(3, "start", "n2"))) == [
        "move web: n1 -> n2 down for 2.0 s"
    ]
    assert lines(history_of(event(1, "stop"), event(HOUR_S, "start", "n2"))) == [
        "stop web on n1",
        "start web on n2",
    ]
    instances = event(1, "stop", is_instance=True), event(2, "start", "n2", is_instance=True)
    assert lines(history_of(*instances)) == ["stop web on n1", "start web on n2"]


def test_an_outage_counts_from_the_failure_and_ends_with_any_sign_of_life():
    restarted = history_of(failure(10), event(12, "stop"), event(15, "start"))
    assert lines(restarted) == ["web was found stopped on n1", "restart web on n1 down for 5.0 s"]
    lost = event(13, "lost", resource="", kind="node", began_ms=10_000, services=("db promoted",))
    promoted = history_of(lost, event(16, "promote", "n2", "db", is_instance=True))
    assert lines(promoted)[1] == "promote db on n2 down for 6.0 s"
    for sign in ("found", "recovered"):
        assert not history_of(failure(10), event(11, sign, kind="resource")).down


def test_a_failed_probe_is_no_outage_and_a_failed_move_is_one_from_its_stop():
    assert not history_of(replace(failure(1), result=(1, 0, 0))).down
    refused = event(3, "start", "n2", kind="failure", result=(1, 0, 0))
    history = history_of(event(1, "stop"), refused, event(4, "stop", "n2"), event(6, "start"))
    assert lines(history)[-1] == "restart web on n1 down for 5.0 s"


def test_a_late_report_of_a_stop_does_not_make_a_running_service_down():
    assert not history_of(event(20, "start", "n2"), event(10, "stop")).down


def test_downtimes_of_services_that_never_return_are_limited():
    stops = [event(number, "stop", resource=f"job{number}") for number in range(DOWN_MAX + 10)]
    assert [*history_of(*stops).down] == [stop.resource for stop in stops[10:]]


def test_an_event_that_is_committed_twice_counts_once():
    first = failure(1)
    assert lines(history_of(first, first)) == ["web was found stopped on n1"]


def test_repetitions_are_counted_with_the_last_reason():
    history = history_of(*(failure(at_s, reason=f"pid {at_s}") for at_s in range(1, 1001)))
    assert lines(history)[2:] == [
        "web was found stopped on n1: pid 1000 998 times since 1970-01-01 00:00:03 UTC"
    ]
    assert len(history_of(failure(3 * HOUR_S), history=history).events) == 4


def test_a_busy_month_fits_and_moves_never_push_out_a_failure():
    history = EventHistory()
    day_s = 24 * HOUR_S
    for day in range(30):  # each day, 100 resources move and 30 fail
        at_s = (day + 1) * day_s
        history_of(
            *(failure(at_s, f"service-{n}", reason="x" * 100) for n in range(30)), history=history
        )
        for n in range(100):
            name = f"service-{n}"
            history_of(
                event(at_s, "stop", "n1", name), event(at_s, "start", "n2", name), history=history
            )
    assert history.deleted_ms == [0, 0]
    history_of(
        *(event(40 * day_s, "start", resource=f"r{n}") for n in range(5000)), history=history
    )
    assert history.deleted_ms == [0, 40 * day_s * 1000]
    assert sum(each.kind == "failure" for each in history.events.values()) == 900
    stored = json.dumps(history.to_json(), default=astuple)
    assert len(stored) < 3 * QUOTA_BYTES


def test_restored_history_continues_like_the_original():
    history = history_of(*(failure(at_s) for at_s in range(1, 6)), event(7, "stop"))
    restored = EventHistory.from_json(json.loads(json.dumps(history.to_json(), default=astuple)))
    later = failure(8), event(9, "start", "n2")
    assert history.followed_by([*later]).events != history.events
    assert (
        history_of(*later, history=history).to_json()
        == history_of(*later, history=restored).to_json()
    )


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
    stored = json.dumps(history_of(*decoded.events).to_json(), default=astuple)
    restored = EventHistory.from_json(json.loads(stored))
    assert json.dumps(restored.to_json(), default=astuple) == stored
    (sent,) = json.loads(json.dumps([*map(event_json, restored.events.values())]))
    shown = decode(EventJson, sent)
    assert (shown["kind"], shown["task"]) == ("weather", "defrost")
    assert shown["text"] == "defrost web on n1" and shown["task"] not in [*EventTask]


def test_json_has_every_field_of_an_event_but_its_key():
    names = [field.name for field in fields(HistoryEvent)][1:]
    history_event = replace(
        failure(1), **{name: f"<{name}>" for name in ("reason", "who", "source")}
    )
    history_event = replace(
        history_event, id=2, began_ms=3, away_ms=4, times=5, first_ms=6, number=7
    )
    sent = json.loads(json.dumps(event_json(history_event)))
    assert [sent[name] for name in names] == json.loads(json.dumps(astuple(history_event)[1:]))
