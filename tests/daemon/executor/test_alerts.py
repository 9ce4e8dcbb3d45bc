"""Alert delivery: which events call an agent, with which variables, and how many at once."""

from datetime import UTC, datetime
from itertools import count

from pcsx.agents.invoke import Host
from pcsx.agents.types import Exit
from pcsx.cib.alerting.alerts import AlertRecipient
from pcsx.daemon.effects import Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.alerts import (
    PARALLEL,
    WAITING_MAX,
    Alerts,
    attribute_event,
    fence_event,
    format_timestamp,
    node_event,
    operation_event,
)
from pcsx.daemon.state.records import OpRecord
from pcsx.ring.port import Note
from pcsx.values import Now

NOW = Now(0, datetime(2026, 1, 2, 3, 4, 5, 678_901, tzinfo=UTC))


def record(task: str, rc: int, *, interval_ms: int = 0, wanted: int = 0, status: int = 0):
    agent = ("ocf", "pcsx", "dummy")
    return OpRecord(
        "r",
        agent,
        f"r_{task}_{interval_ms}",
        task,
        interval_ms,
        1,
        rc,
        status,
        "broken",
        1,
        1,
        1,
        wanted,
        0,
        12,
        0,
        "",
    )


def build_alerts(*tellers: AlertRecipient) -> Alerts:
    alerts = Alerts(Host(), children=count(1))
    alerts.recipients = tellers
    return alerts


def test_an_operation_is_reported_but_a_probe_that_found_what_was_expected_is_not():
    assert operation_event("n1", record("monitor", 7, wanted=7)) is None
    assert operation_event("n1", record("start", 193, status=-1)) is None
    failed = operation_event("n1", record("monitor", 1, interval_ms=10_000))
    assert failed is not None
    assert (failed.kind, failed.desc, dict(failed.more)["rc"]) == ("resource", "broken", "1")


def test_a_program_gets_the_events_variables_by_both_names():
    alerts = build_alerts(AlertRecipient("a", "/bin/tell", "ops", (("level", "2"),), 5000, "%H:%M"))
    (spawn,) = alerts.send(node_event("n2", 2, "lost"), NOW)
    assert isinstance(spawn, Spawn)
    env = dict(spawn.invocation.env)
    assert (spawn.invocation.argv, spawn.invocation.timeout_ms) == (("/bin/tell",), 5000)
    wanted = {"kind": "node", "node": "n2", "nodeid": "2", "desc": "lost", "recipient": "ops"}
    for name, value in wanted.items():
        assert env[f"CRM_alert_{name}"] == env[f"CRM_notify_{name}"] == value
    assert (env["level"], env["CRM_alert_timestamp_epoch"]) == ("2", "1767323045")


def test_output_of_an_alert_agent_shows_no_password():
    alerts = Alerts(Host(environment=(("https_proxy", "http://me:hush@p"),)), children=count(1))
    alerts.recipients = (
        AlertRecipient("a", "/bin/tell", "ops", (("api_key", "k123"),), 5000, "%H:%M"),
    )
    (spawn,) = alerts.send(node_event("n2", 2, "lost"), NOW)
    assert isinstance(spawn, Spawn)
    assert set(spawn.invocation.hidden) == {"k123", "hush"}


def test_who_does_not_want_an_event_is_not_called():
    alerts = build_alerts(AlertRecipient("a", "/x", kinds=("fencing",)))
    assert alerts.send(attribute_event("n1", 1, "pingd", "0"), NOW) == []
    fenced = fence_event("n2", "off", by="n1", origin="x", verdict="done", reason="", case=7)
    assert len(alerts.send(fenced, NOW)) == 1
    assert fenced.desc == "Operation off of n2 by n1 for x: OK (ref=7)"


def test_programs_run_a_few_at_a_time_and_too_many_events_are_dropped_with_a_note():
    alerts = build_alerts(AlertRecipient("a", "/x"))
    effects = [e for _ in range(PARALLEL + 1) for e in alerts.send(node_event("n", 1, "lost"), NOW)]
    assert len(effects) == PARALLEL
    assert len(alerts.step(ChildExited(1, Exit(code=0)))) == 1
    effects = [e for _ in range(WAITING_MAX + 1) for e in alerts.send(node_event("n", 1, "x"), NOW)]
    assert [type(effect) for effect in effects] == [Note]


def test_a_program_that_hangs_holds_up_no_other():
    alerts = build_alerts(AlertRecipient("slow", "/slow"), AlertRecipient("quick", "/quick"))
    for _ in range(2 * PARALLEL):
        *_, spawn = alerts.send(node_event("n", 1, "lost"), NOW)
        assert isinstance(spawn, Spawn) and spawn.invocation.argv == ("/quick",)
        assert alerts.step(ChildExited(spawn.child, Exit(code=0))) == []


def test_a_missing_program_is_a_fault_until_a_call_succeeds():
    alerts = build_alerts(AlertRecipient("a", "/x"))
    for child, exit in enumerate((Exit(errno=2), Exit(code=0)), 1):
        alerts.send(node_event("n", 1, "lost"), NOW)
        alerts.step(ChildExited(child, exit))
        assert [*alerts.faults.values()] == ["cannot run /x: No such file or directory"][
            : 2 - child
        ]


def test_a_program_that_fails_is_noted():
    alerts = build_alerts(AlertRecipient("a", "/x"))
    alerts.send(node_event("n", 1, "lost"), NOW)
    effects = alerts.step(ChildExited(1, Exit(code=1, stderr=b"no route\n")))
    assert effects == [Note("alerts", "a: no route")]


def test_a_moment_is_written_as_is_wanted():
    assert format_timestamp("%H:%M:%S.%06N", NOW.wall) == "03:04:05.678901"
    assert format_timestamp("%3N", NOW.wall) == "678"
