"""The executor runs one operation at a time for each resource, and repeats monitors."""

import errno
from collections.abc import Iterable
from dataclasses import replace
from itertools import count

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.agents.metadata import parse_metadata
from pcsx.agents.types import OperationStatus, StartRecord
from pcsx.daemon.effects import ForgetStart, Kill, Spawn
from pcsx.daemon.executor.executor import Executor
from pcsx.daemon.executor.port import (
    AllStopped,
    Cancelled,
    DropPendingOrders,
    ExecuteOrder,
    ExecutorEffect,
    Notified,
    OperationReport,
    OrderRefused,
    ResourceForgotten,
    Resume,
    StopAll,
)
from pcsx.pe.digests import digest_of
from pcsx.ring.port import Note
from tests.daemon.executor.executor_support import AGENT, HOST, Rig

FENCE = ("stonith", "", "fence_ipmilan")

METADATA = parse_metadata(
    b"""<resource-agent name="Dummy"><parameters>
    <parameter name="state"><content type="string"/></parameter>
    <parameter name="fake" reloadable="1"><content type="string"/></parameter>
    <parameter name="passwd"><content type="string"/></parameter>
    </parameters><actions><action name="start"/><action name="reload-agent"/></actions>
    </resource-agent>"""
)


def words(effects: Iterable[ExecutorEffect]) -> list[str]:
    return [type(effect).__name__ for effect in effects]


def test_start_is_reported_as_pending_and_then_with_its_result():
    rig = Rig()
    order = rig.obey("start", params=(("state", "x"),), target_rc=0)
    [pending] = rig.records()
    assert (pending.rc, pending.status, pending.key) == (193, OperationStatus.PENDING, "r_start_0")
    rig.ms += 250
    rig.end(1, 0, took_ms=240)
    [record] = rig.records()
    assert (record.rc, record.status, record.exec_ms) == (0, OperationStatus.DONE, 240)
    assert (record.term, record.transition, record.action) == (1, 1, order.action)
    assert record.call == pending.call
    assert record.changed_s == 1_700_000_001


def test_record_pending_false_and_probes_are_reported_once():
    rig = Rig()
    rig.obey("start", meta=(("record_pending", "false"),))
    assert words(rig.effects) == ["Spawn"]
    rig.obey("monitor", "other")
    assert words(rig.effects) == ["Spawn"]


def test_a_probe_that_finds_nothing_is_reported_as_it_is():
    rig = Rig()
    rig.obey("monitor", target_rc=7)
    rig.end(1, 7)
    [record] = rig.records()
    assert (record.task, record.interval_ms, record.rc, record.target_rc) == ("monitor", 0, 7, 7)


def test_one_resource_does_one_thing_at_a_time_and_two_do_two():
    rig = Rig()
    rig.obey("monitor")
    rig.obey("notify")
    assert rig.spawned() == []
    rig.obey("start", "s")
    assert rig.spawned() == [2]
    rig.end(1, 7)
    assert rig.spawned() == [3]


def test_no_more_run_at_once_than_allowed_and_ordered_ones_go_before_watching_ones():
    rig = Rig(parallel=1)
    rig.executor.hard_limit = 1
    rig.monitored(interval_ms=10_000, resource="w")
    rig.obey("start", "busy")
    rig.tick_at(rig.ms + 10_000)  # w is due, and waits
    rig.obey("start", "late")
    assert rig.spawned() == []
    rig.end(2)
    spawn = next(effect for effect in rig.effects if isinstance(effect, Spawn))
    assert ("OCF_RESOURCE_INSTANCE", "late") in spawn.invocation.env


def test_slow_operations_hold_up_only_those_of_their_own_transition():
    rig = Rig(parallel=8)
    for number in range(9):
        rig.obey("start", f"slow{number}")
    rig.obey("start", "vip", transition=99)
    assert rig.spawned() == []
    rig.tick_at(rig.executor.deadline_ms)
    (spawn,) = (effect for effect in rig.effects if isinstance(effect, Spawn))
    assert ("OCF_RESOURCE_INSTANCE", "vip") in spawn.invocation.env
    assert rig.executor.deadline_ms is None


def test_a_monitor_runs_again_its_interval_after_it_ended():
    rig = Rig()
    rig.obey("monitor", interval_ms=10_000)
    rig.ms += 3_000
    rig.end(1)
    assert rig.executor.deadline_ms == rig.ms + 10_000
    assert rig.tick_at(rig.ms + 9_999) == []
    rig.tick_at(rig.ms + 1)
    assert rig.spawned() == [2]


def test_a_monitor_is_reported_at_first_and_when_its_outcome_changes():
    rig = Rig()
    reported = []
    rig.obey("monitor", interval_ms=10_000)
    for child, code in enumerate([0, 0, 7, 7, 0], 1):
        rig.end(child, code)
        reported += [(rig.ms, record.rc, record.changed_s) for record in rig.records()]
        rig.tick_at(rig.executor.deadline_ms or 0)
    assert [(ms, rc) for ms, rc, _ in reported] == [(1000, 0), (21_000, 7), (41_000, 0)]
    assert [changed_s - 1_700_000_000 for *_, changed_s in reported] == [1, 21, 41]


def test_a_time_out_after_a_failure_is_a_change_too():
    rig = Rig()
    rig.obey("monitor", interval_ms=10_000)
    rig.end(1, 1)
    rig.tick_at(rig.executor.deadline_ms or 0)
    rig.end(2, None, timed_out=True)
    [record] = rig.records()
    assert (record.rc, record.status) == (1, OperationStatus.TIMEOUT)


def test_a_monitor_ordered_twice_recurs_once_and_is_run_and_reported_at_once():
    rig = Rig()
    rig.monitored()
    again = rig.obey("monitor", interval_ms=10_000)
    assert rig.spawned() == [2]
    rig.end(2)
    [record] = rig.records()
    assert record.action == again.action
    rig.tick_at(rig.ms + 10_000)
    assert rig.spawned() == [3]


def test_a_monitor_ordered_again_while_it_runs_is_run_again_with_what_was_ordered():
    rig = Rig()
    rig.obey("monitor", interval_ms=10_000)
    first = rig.obey("monitor", interval_ms=10_000)
    rig.obey("monitor", interval_ms=10_000, params=(("state", "new"),))
    assert rig.effects == [OrderRefused(first, "replaced")]
    rig.end(1)
    assert rig.records() == []
    spawn = next(effect for effect in rig.effects if isinstance(effect, Spawn))
    assert ("OCF_RESKEY_state", "new") in spawn.invocation.env


def test_a_stop_kills_a_monitor_in_flight_and_runs_after_it():
    rig = Rig()
    rig.started()
    rig.monitored()
    rig.tick_at(rig.ms + 10_000)
    [monitor] = rig.spawned()
    rig.obey("stop")
    assert rig.killed() == [monitor] and rig.spawned() == []
    rig.end(monitor, None, signal=9)
    assert [(record.task, record.status) for record in rig.records()] == [
        ("stop", OperationStatus.PENDING)
    ]
    assert len(rig.spawned()) == 1
    assert rig.executor.deadline_ms is None


def test_a_notify_leaves_monitors_alone_and_is_not_on_record():
    rig = Rig()
    rig.monitored()
    order = rig.obey("notify")
    rig.end(rig.spawned()[0], 1)
    assert rig.effects == [Notified(order, 1)]
    assert rig.executor.deadline_ms is not None


def test_a_cancel_ends_what_recurs_and_answers_when_it_is_over():
    rig = Rig()
    rig.monitored()
    meta = (("interval", "10000"), ("operation", "monitor"))
    cancel = rig.obey("cancel", meta=meta)
    assert rig.effects == [Cancelled(cancel)]
    assert rig.executor.deadline_ms is None

    rig.obey("monitor", interval_ms=5000)
    child = rig.spawned()[0]
    cancel = rig.obey("cancel", interval_ms=5000, meta=(("operation", "monitor"),))
    assert words(rig.effects) == ["OrderRefused", "Kill"]
    rig.end(child, None, signal=9)
    assert rig.effects == [Cancelled(cancel)]


def test_a_cancel_of_what_does_not_recur_is_done_at_once():
    rig = Rig()
    cancel = rig.obey("cancel", meta=(("interval", "1000"), ("operation", "monitor")))
    assert rig.effects == [Cancelled(cancel)]


def test_a_delete_waits_for_its_turn_and_forgets_what_recurs():
    rig = Rig()
    rig.obey("start")
    delete = rig.obey("delete")
    assert rig.effects == []
    rig.end(1)
    assert words(rig.effects) == ["OperationReport", "ForgetStart", "ResourceForgotten"]
    assert rig.effects[-1] == ResourceForgotten(delete)
    rig.monitored()
    rig.obey("delete")
    assert words(rig.effects) == ["ForgetStart", "ResourceForgotten"]
    assert rig.executor.deadline_ms is None


@pytest.mark.parametrize("task", ["start", "promote", "migrate_to", "migrate_from"])
def test_operation_that_could_run_a_service_twice_needs_the_lease(task: str):
    rig = Rig(leased=False)
    order = rig.obey(task)
    assert rig.effects == [OrderRefused(order, "STALE")]


def test_the_lease_is_looked_at_when_the_operation_begins_and_not_when_it_is_ordered():
    rig = Rig()
    rig.obey("monitor")
    start = rig.obey("start")
    rig.leased = False
    rig.end(1, 7)
    assert OrderRefused(start, "STALE") in rig.effects and rig.spawned() == []


@pytest.mark.parametrize("task", ["stop", "demote", "monitor"])
def test_stops_need_no_lease(task: str):
    rig = Rig(leased=False)
    rig.obey(task)
    assert len(rig.spawned()) == 1


def test_an_older_term_is_refused():
    rig = Rig()
    rig.obey("monitor", term=5)
    order = rig.obey("start", "s", term=4)
    assert rig.effects == [OrderRefused(order, "STALE")]


def test_an_order_that_comes_again_is_done_once_and_answered_as_before():
    rig = Rig()
    order = rig.obey("start")
    assert rig.step(ExecuteOrder(order)) == []
    rig.end(1)
    answer = rig.effects
    assert rig.step(ExecuteOrder(order)) == answer


def test_a_start_delay_is_waited_for():
    rig = Rig()
    rig.obey("monitor", interval_ms=10_000, meta=(("start_delay", "5000"),))
    assert rig.spawned() == [] and rig.executor.deadline_ms == 6000
    rig.tick_at(6000)
    assert rig.spawned() == [1]
    rig.obey("start", "s", meta=(("start_delay", "700"),))
    assert rig.spawned() == []
    rig.tick_at(6700)
    assert rig.spawned() == [2]


def test_the_digest_is_of_the_parameters_and_for_monitors_of_the_timeout():
    rig = Rig()
    params = (("CRM_meta_x", "1"), ("state", "x"))
    rig.obey("start", params=params)
    rig.end(1)
    assert rig.records()[0].digest == digest_of({"state": "x"})
    rig.obey("monitor", interval_ms=1000, params=params)
    rig.end(2)
    assert rig.records()[0].digest == digest_of({"state": "x", "CRM_meta_timeout": "20000"})


def test_without_parameters_the_digest_is_the_fields_own():
    rig = Rig()
    rig.obey("stop")
    assert rig.records()[0].digest == "f2317cad3d54cec5d7d7aa7d0bf35cf8"


def test_restart_and_secret_parameters_are_reported_once_the_metadata_is_known():
    params = (("fake", "1"), ("passwd", "s"), ("state", "x"))
    unknown = Rig()
    known = Rig(metadata=METADATA)
    for rig in (unknown, known):
        rig.obey("start", params=params)
    [record] = unknown.records()
    assert (record.restart_digest, record.secure_digest) == ("", "")
    [record] = known.records()
    assert record.restart_params == " state passwd "
    assert record.restart_digest == digest_of({"passwd": "s", "state": "x"})
    assert record.secure_params == " passwd "
    assert record.secure_digest == digest_of({"fake": "1", "state": "x"})


def test_a_monitor_tells_nothing_of_restarts():
    rig = Rig(metadata=METADATA)
    rig.obey("monitor", interval_ms=1000)
    rig.end(1)
    assert rig.records()[0].restart_params == ""


@pytest.mark.parametrize(("code", "task"), [(0, "start"), (1, "monitor")])
def test_a_reload_counts_as_a_start_or_as_a_failed_monitor(code: int, task: str):
    rig = Rig()
    rig.obey("reload-agent")
    rig.end(1, code)
    assert [(record.task, record.key) for record in rig.records()] == [(task, f"r_{task}_0")]


@pytest.mark.parametrize(
    ("before", "task"),
    [
        ([("promote", 0)], "promote"),
        ([("monitor", 8)], "promote"),
        ([("promote", 1)], "start"),
        ([("promote", 0), ("demote", 0)], "start"),
    ],
)
def test_reload_keeps_the_role_in_the_history(before: list[tuple[str, int]], task: str):
    rig = Rig()
    for earlier, code in [*before, ("reload-agent", 0)]:
        rig.obey(earlier)
        rig.end(rig.spawned()[-1], code)
    assert [record.task for record in rig.records()] == [task]


def test_a_migration_tells_from_where_to_where():
    rig = Rig()
    rig.obey("migrate_to", meta=(("migrate_source", "a"), ("migrate_target", "b")))
    rig.end(1)
    assert [(r.migrate_source, r.migrate_target) for r in rig.records()] == [("a", "b")]


def test_a_name_that_is_no_agent_is_answered_and_not_run():
    rig = Rig()
    rig.obey("start", agent=("ocf", "heartbeat", "../../bin/sh"))
    assert rig.spawned() == []
    assert [(r.rc, r.status) for r in rig.records()] == [(5, OperationStatus.NOT_INSTALLED)]
    assert rig.executor.idle


def test_a_fence_device_is_started_by_a_monitor_and_stopped_by_nothing():
    rig = Rig()
    rig.obey("monitor", "f", agent=FENCE)
    assert [record.rc for record in rig.records()] == [7]
    rig.obey("start", "f", agent=FENCE, params=(("ip", "1.2.3.4"),))
    spawn = next(effect for effect in rig.effects if isinstance(effect, Spawn))
    assert spawn.invocation.stdin == b"action=monitor\nip=1.2.3.4\n"
    rig.end(1)
    assert rig.executor.devices == ("f",)
    rig.obey("monitor", "f", agent=FENCE)
    assert [record.rc for record in rig.records()] == [0]
    rig.obey("stop", "f", agent=FENCE)
    assert [record.rc for record in rig.records()] == [0] and rig.spawned() == []
    assert rig.executor.devices == ()


def test_a_fence_device_that_fails_is_tried_twice_within_its_limit():
    rig = Rig()
    rig.obey("start", "f", agent=FENCE)
    rig.ms += 5000
    rig.end(1, 1, stderr=b"no route\n")
    [again] = [effect for effect in rig.effects if isinstance(effect, Spawn)]
    assert again.invocation.timeout_ms == 15_000
    rig.end(2, 1, stderr=b"no route\n")
    assert [(r.rc, r.status, r.reason) for r in rig.records()] == [
        (1, OperationStatus.ERROR, "no route")
    ]
    assert rig.executor.devices == ()


def test_stop_all_refuses_what_waits_and_kills_what_runs_but_stops():
    rig = Rig()
    rig.obey("start", "s")
    waiting = rig.obey("promote", "s")
    rig.obey("stop", "t")
    rig.monitored(resource="m")
    delayed = rig.obey("start", "d", meta=(("start_delay", "5000"),))
    rig.step(StopAll("quorum is lost"))
    assert [effect for effect in rig.effects if isinstance(effect, OrderRefused | Kill)] == [
        OrderRefused(waiting, "quorum is lost"),
        Kill(1),
        OrderRefused(delayed, "quorum is lost"),
    ]


def test_stop_all_stops_the_last_started_first_and_tells_what_would_not():
    rig = Rig()
    for name in ("a", "b", "c"):
        rig.started(name)
    rig.monitored(resource="a")
    rig.obey("monitor", "absent")
    rig.end(rig.spawned()[0], 7)
    rig.step(StopAll("excluded", timeout_ms=9000))
    stopped = []
    while rig.spawned():
        [spawn] = [effect for effect in rig.effects if isinstance(effect, Spawn)]
        assert spawn.invocation.timeout_ms == 9000
        name = dict(spawn.invocation.env)["OCF_RESOURCE_INSTANCE"]
        stopped.append((name, spawn.invocation.argv[1]))
        rig.end(spawn.child, 1 if name == "b" else 0)
    assert stopped == [("c", "stop"), ("b", "stop"), ("a", "stop")]
    assert rig.effects[-1] == AllStopped(("b",))
    late = rig.obey("start")
    assert rig.effects == [OrderRefused(late, "excluded")]
    rig.step(Resume())
    rig.obey("start")
    assert len(rig.spawned()) == 1


def test_a_start_that_stop_all_ends_has_not_failed_and_is_stopped():
    rig = Rig()
    start = rig.obey("start")
    rig.step(StopAll("quorum is lost"))
    assert Kill(1) in rig.effects
    rig.end(1, None, signal=9)
    assert OrderRefused(start, "quorum is lost") in rig.effects
    assert [record.task for record in rig.records()] == ["stop"]
    [stop] = rig.spawned()
    rig.end(stop, 0)
    assert rig.effects[-1] == AllStopped(())


def test_probe_that_is_killed_just_before_quorum_returns_is_not_a_failure():
    rig = Rig()
    probe = rig.obey("monitor")
    rig.step(StopAll("quorum was not reached after startup"))
    assert rig.killed() == [1]
    rig.step(Resume())
    rig.end(1, None, signal=9)
    assert rig.effects == [OrderRefused(probe, "the operation was interrupted")]


def test_stop_all_stops_what_an_earlier_daemon_left_running():
    rig = Rig()
    probe = replace(rig.order("monitor", "left"), target_rc=7)
    rig.step(StopAll("refused", unprobed=(probe, replace(probe, resource="absent"))))
    found, absent = rig.spawned()
    rig.end(absent, 7)
    rig.end(found, 0)
    [stop] = rig.spawned()
    rig.end(stop, 0)
    assert [(r.resource, r.task) for r in rig.records()] == [("left", "stop")]
    assert rig.effects[-1] == AllStopped(())


def test_stop_all_with_nothing_to_stop_is_through_at_once():
    rig = Rig()
    rig.step(StopAll("leaving"))
    assert rig.effects[-1] == AllStopped(())


def timed_out(rig: Rig, times: int) -> int:
    """Return after how many of *times* the monitor of a file system is reported as failed."""
    for done in range(1, times + 1):
        if not rig.spawned():
            rig.tick_at(rig.executor.deadline_ms)
        [child] = rig.spawned()
        rig.ms += 20_000
        rig.end(child, None, timed_out=True)
        if rig.records():
            return done
    return 0


@pytest.mark.parametrize(("manager", "fenced", "status"), [(1, 1, 4), (1, 0, 1), (0, 1, 1)])
def test_a_monitor_that_waits_for_a_fencing_has_not_failed(manager: int, fenced: int, status: int):
    rig = Rig()
    if manager:
        rig.obey("start", "dlm", agent=("ocf", "pacemaker", "controld"))
        rig.end(rig.spawned()[0])
    rig.fenced_s = 1_800_000_000 if fenced else 1_600_000_000
    rig.started("fs")
    rig.monitored(resource="fs")
    assert timed_out(rig, 6) == status


def test_monitor_of_a_virtual_machine_fails_only_at_its_second_timeout():
    rig = Rig()
    for task, interval_ms in (("start", 0), ("monitor", 10_000)):
        rig.obey(task, interval_ms=interval_ms, agent=("ocf", "pcsx", "vm"))
        rig.end(rig.spawned()[-1])
    assert timed_out(rig, 3) == 2


def test_running_and_waiting_operations_are_in_flight():
    rig = Rig()
    orders = [rig.obey("start"), rig.obey("notify")]
    assert rig.executor.in_flight == orders
    assert not rig.executor.idle


def test_the_last_words_of_a_failure_are_noted_once():
    rig = Rig()
    rig.obey("monitor", interval_ms=1000)
    for child in (1, 2):
        rig.end(child, 1, stderr=b"first\ncannot connect\n")
        notes = [effect for effect in rig.effects if isinstance(effect, Note)]
        assert notes == [Note("executor", "r_monitor_1000: cannot connect")] * (child == 1)
        rig.tick_at(rig.executor.deadline_ms or 0)


def test_an_unknown_child_is_passed_over():
    rig = Rig()
    assert rig.end(99) == []


_tasks = st.sampled_from(
    [
        "start",
        "stop",
        "monitor",
        "recur",
        "recur",
        "cancel",
        "notify",
        "delete",
        "end",
        "end",
        "wait",
    ]
)


@given(st.lists(st.tuples(_tasks, st.sampled_from("xyz"), st.sampled_from([0, 1, 7])), max_size=60))
def test_whatever_is_ordered_every_order_is_answered_and_no_resource_does_two_things(
    script: list[tuple[str, str, int]],
):
    rig = Rig(parallel=2)
    rig.executor.hard_limit = 2
    running: dict[int, str] = {}
    asked: set[int] = set()
    answered: set[int] = set()

    def judge() -> None:
        for effect in rig.effects:
            match effect:
                case Spawn(child, invocation):
                    name = dict(invocation.env)["OCF_RESOURCE_INSTANCE"]
                    assert name not in running.values(), "two at a time"
                    running[child] = name
                    assert len(running) <= 2
                case OperationReport(record) if record.status != OperationStatus.PENDING:
                    answered.add(record.action)
                case (
                    Notified(order)
                    | Cancelled(order)
                    | ResourceForgotten(order)
                    | OrderRefused(order)
                ):
                    answered.add(order.action)
                case Kill(child):
                    assert child in running

    def end_one(code: int) -> None:
        child = min(running)
        del running[child]
        rig.end(child, code)
        judge()

    for word, name, code in script:
        if word == "end":
            if running:
                end_one(code)
            continue
        if word == "wait":
            rig.tick_at(rig.ms + 1000)
            judge()
            continue
        interval_ms = 1000 if word == "recur" else 0
        meta = (("interval", "1000"), ("operation", "monitor")) if word == "cancel" else ()
        task = "monitor" if word == "recur" else word
        order = rig.order(task, name, interval_ms=interval_ms, meta=meta)
        asked.add(order.action)
        rig.step(ExecuteOrder(order))
        judge()
    while running:
        end_one(0)
    assert rig.executor.idle
    assert asked <= answered


def parameter_of(rig: Rig, name: str) -> str:
    """Return the parameter that the last child was told."""
    spawn = [effect for effect in rig.effects if isinstance(effect, Spawn)][-1]
    return dict(spawn.invocation.env).get(f"OCF_RESKEY_{name}", "")


def test_a_resource_is_stopped_by_what_it_was_started_with_not_by_what_it_shall_be():
    rig = Rig()
    rig.obey("start", params=(("ip", "10.0.0.1"),))
    rig.end(rig.spawned()[-1])
    rig.obey("stop", params=(("ip", "10.0.0.2"),))
    assert parameter_of(rig, "ip") == "10.0.0.1"
    rig.end(rig.spawned()[-1])
    rig.obey("stop", params=(("ip", "10.0.0.2"),))
    assert parameter_of(rig, "ip") == "10.0.0.2"


def test_a_resource_whose_definition_is_gone_is_stopped_by_what_a_probe_found_it_with():
    rig = Rig()
    rig.obey("monitor", params=(("device", "/dev/vda1"),), target_rc=7)
    rig.end(rig.spawned()[-1], 0)
    rig.obey("stop")
    assert parameter_of(rig, "device") == "/dev/vda1"


def test_failed_start_is_stopped_with_the_parameters_that_it_got():
    rig = Rig()
    rig.obey("start", params=(("ip", "10.0.0.1"),))
    rig.end(rig.spawned()[-1], 1)
    rig.obey("stop", params=(("ip", "10.0.0.2"),))
    assert parameter_of(rig, "ip") == "10.0.0.1"


def test_view_change_drops_queued_operations_and_keeps_recurring_ones():
    rig = Rig()
    rig.started("w")
    rig.monitored(resource="w")
    rig.obey("monitor", target_rc=7)
    [child] = rig.spawned()
    waiting = rig.obey("start")
    assert rig.spawned() == []
    effects = rig.step(DropPendingOrders())
    assert [effect for effect in effects if isinstance(effect, OrderRefused)] == [
        OrderRefused(waiting, "STALE")
    ]
    rig.end(child)
    assert rig.spawned() == []
    rig.tick_at(rig.ms + 10_000)
    assert len(rig.spawned()) == 1, "the recurring monitor"


OTHER = ("ocf", "heartbeat", "Other")
IP = (("ip", "10.0.0.1"),)


def called(rig: Rig) -> tuple[str, str]:
    """Return the agent and the task of the last child."""
    spawn = [effect for effect in rig.effects if isinstance(effect, Spawn)][-1]
    path, task = spawn.invocation.argv
    return path.rpartition("/")[2], task


def left(*, busy: bool = False, agent: tuple[str, str, str] = AGENT) -> Rig:
    """Return an executor whose former life left the resource `r` running, started with IP."""
    rig = Rig()
    host = replace(HOST, started=(("r", StartRecord(agent, IP, in_progress=busy)),))
    rig.executor = Executor(host, children=count(1), sees_lease=lambda term, now: True, metadata={})
    return rig


def test_resource_is_stopped_by_the_agent_that_started_it():
    rig = Rig()
    rig.obey("start", params=IP)
    rig.end(rig.spawned()[-1])
    rig.obey("demote", agent=OTHER)
    assert called(rig) == ("Dummy", "demote")
    rig.end(rig.spawned()[-1])
    rig.obey("stop", agent=OTHER, params=(("port", "80"),))
    assert (called(rig), parameter_of(rig, "ip"), parameter_of(rig, "port")) == (
        ("Dummy", "stop"),
        "10.0.0.1",
        "",
    )
    rig.end(rig.spawned()[-1])
    assert rig.records()[-1].agent == AGENT
    rig.obey("start", agent=OTHER)
    assert called(rig) == ("Other", "start")


def test_a_monitor_of_another_agent_watches_what_runs():
    """The definition was changed while the resource is not managed: it is not restarted."""
    rig = Rig()
    rig.obey("start", params=IP)
    rig.end(rig.spawned()[-1])
    rig.obey("monitor", agent=OTHER, interval_ms=1000)
    assert (called(rig), parameter_of(rig, "ip")) == (("Dummy", "monitor"), "10.0.0.1")
    rig.end(rig.spawned()[-1])
    rig.tick_at(rig.ms + 1000)
    assert called(rig) == ("Dummy", "monitor")


def test_an_agent_that_does_not_exist_has_nothing_to_stop():
    rig = Rig()
    rig.obey("start", agent=OTHER)
    rig.end(rig.spawned()[-1], None, errno=errno.ENOENT)
    rig.obey("stop", agent=OTHER)
    rig.end(rig.spawned()[-1], None, errno=errno.ENOENT)
    assert (rig.records()[-1].rc, rig.records()[-1].status) == (0, 0)
    rig.obey("stop", agent=("ocf", "pcsx", "unheard-of"))
    assert (rig.records()[-1].rc, rig.records()[-1].status) == (0, 0)


def test_an_agent_that_was_removed_cannot_stop_what_it_started():
    rig = Rig()
    rig.started()
    rig.obey("stop")
    rig.end(rig.spawned()[-1], None, errno=errno.ENOENT)
    assert rig.records()[-1].rc == 1


@pytest.mark.parametrize("agent", [AGENT, OTHER])
def test_a_new_life_does_not_call_stopped_what_no_agent_can_look_at(agent: tuple[str, str, str]):
    """The package of the agent was removed, or is replaced right now."""
    rig = left()
    rig.obey("monitor", agent=agent, params=IP)
    rig.end(rig.spawned()[-1], None, errno=errno.ENOENT)
    assert [(record.rc, record.status) for record in rig.records()] == [(1, 4)]


def test_the_level_of_a_deep_monitor_is_not_passed_on_to_the_stop():
    rig = Rig()
    deep = (*IP, ("OCF_CHECK_LEVEL", "20"), ("only_here", "yes"))
    rig.obey("start", params=IP)
    rig.end(rig.spawned()[-1])
    rig.obey("monitor", params=deep, interval_ms=1000)
    assert "OCF_CHECK_LEVEL" in str(rig.effects)
    rig.end(rig.spawned()[-1])
    rig.obey("stop", params=IP)
    assert "OCF_CHECK_LEVEL" not in str(rig.effects)
    assert (parameter_of(rig, "ip"), parameter_of(rig, "only_here")) == ("10.0.0.1", "")


def test_a_new_life_finds_what_the_agent_of_the_last_one_started():
    rig = left()
    rig.obey("monitor", agent=OTHER)
    assert (called(rig), parameter_of(rig, "ip")) == (("Dummy", "monitor"), "10.0.0.1")
    rig.end(rig.spawned()[-1], 0)
    assert (rig.records()[-1].agent, rig.records()[-1].rc) == (AGENT, 0)
    rig.obey("stop", agent=OTHER)
    assert called(rig) == ("Dummy", "stop")


def test_a_deleted_resource_is_probed_and_demoted_as_it_was_started():
    rig = left()
    rig.obey("delete")  # as a DC of release 0.2.0 orders it
    for task in ("monitor", "demote"):
        rig.obey(task, params=())
        assert (called(rig), parameter_of(rig, "ip")) == (("Dummy", task), "10.0.0.1")
        rig.end(rig.spawned()[-1], 0)
        assert not rig.executor.unprobed


def test_the_next_boot_does_not_look_for_what_a_probe_has_not_found():
    rig = left()
    rig.obey("monitor", params=IP)
    rig.end(rig.spawned()[-1], 7)
    assert ForgetStart(f"{HOST.run_dir}/started/r.json") in rig.effects


def test_a_probe_tracks_a_resource_again_whose_history_was_deleted():
    rig = Rig()
    rig.obey("start", params=IP)
    rig.end(rig.spawned()[-1])
    (forgotten,) = rig.executor.untrack("r")
    rig.obey("monitor", params=IP)
    kept = [each for each in rig.effects if isinstance(each, Spawn)][-1].invocation.recorded
    assert (kept.file, kept.started.params) == (forgotten.file, IP)


def test_a_new_life_finds_what_was_started_with_other_parameters():
    rig = left()
    rig.obey("monitor", params=(("ip", "10.0.0.2"),))
    assert parameter_of(rig, "ip") == "10.0.0.2"
    rig.end(rig.spawned()[-1], 7)
    assert parameter_of(rig, "ip") == "10.0.0.1"
    rig.end(rig.spawned()[-1], 0)
    assert (rig.records()[-1].rc, rig.records()[-1].digest) == (0, digest_of(dict(IP)))


def test_a_new_life_looks_for_both_and_finds_neither():
    rig = left()
    asked = rig.obey("monitor", agent=OTHER)
    rig.end(rig.spawned()[-1], 7)
    assert called(rig) == ("Other", "monitor")
    rig.end(rig.spawned()[-1], 7)
    [record] = rig.records()
    assert (record.agent, record.rc, record.action) == (OTHER, 7, asked.action)


@pytest.mark.parametrize(("code", "rc"), [(0, 7), (1, 1)])
def test_what_was_interrupted_is_ended_before_it_counts_as_stopped(code: int, rc: int):
    """The daemon died during a start or a stop: the service may come up or go down unseen."""
    rig = left(busy=True)
    rig.obey("monitor", params=IP)
    rig.end(rig.spawned()[-1], 7)
    assert called(rig) == ("Dummy", "stop")
    rig.end(rig.spawned()[-1], code)
    [record] = rig.records()
    assert (record.task, record.rc, record.key) == ("monitor", rc, "r_monitor_0")


def test_what_was_interrupted_and_runs_is_left_alone():
    rig = left(busy=True)
    rig.obey("monitor", params=IP)
    rig.end(rig.spawned()[-1], 0)
    assert [record.rc for record in rig.records()] == [0]


def test_probe_after_a_failed_stop_reports_what_it_finds():
    rig = Rig()
    rig.started()
    rig.obey("stop")
    rig.end(rig.spawned()[-1], 1)
    rig.obey("monitor")
    rig.end(rig.spawned()[-1], 7)
    assert [(record.task, record.rc) for record in rig.records()] == [("monitor", 7)]


@pytest.mark.parametrize(("on_fail", "is_repeated"), [("block", True), ("ignore", False)])
def test_stop_that_timed_out_is_repeated_by_a_probe_unless_it_is_ignored(on_fail, is_repeated):
    rig = Rig()
    rig.started()
    rig.obey("stop", meta=(("on_fail", on_fail),))
    rig.end(rig.spawned()[-1], None, timed_out=True)
    rig.obey("monitor")
    rig.end(rig.spawned()[-1], 7)
    assert bool(rig.spawned()) == is_repeated


@pytest.mark.parametrize(("probed", "rc"), [(7, 0), (0, 1), (1, 1), (6, 1)])
def test_failed_stop_after_a_rejected_start_succeeds_only_if_a_probe_finds_nothing(probed, rc):
    rig = Rig()
    for task, code in (("start", 5), ("stop", 1)):
        rig.obey(task)
        rig.end(rig.spawned()[-1], code)
    [probe] = rig.effects
    assert probe.invocation.argv[-1] == "monitor"
    rig.end(probe.child, probed)
    assert [(record.task, record.rc) for record in rig.records()] == [("stop", rc)]
    assert ("ForgetStart" in words(rig.effects)) == (rc == 0)


@pytest.mark.parametrize(
    ("starts", "times_out"), [((1,), False), ((0,), False), ((0, 5), False), ((5,), True)]
)
def test_any_other_failed_stop_is_final(starts, times_out):
    rig = Rig()
    for code in starts:
        rig.obey("start")
        rig.end(rig.spawned()[-1], code)
    rig.obey("stop")
    rig.end(rig.spawned()[-1], 1, timed_out=times_out)
    assert not rig.spawned() and [record.rc for record in rig.records()] == [1]
