"""Executing a transition: which actions are dispatched, and what happens after an abort."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.pe.transitions.run import (
    URGENT,
    Abort,
    ActionConfirmed,
    ClusterLoad,
    Fail,
    Perform,
    Postpone,
    RunBegins,
    RunEffect,
    RunEnded,
    TransitionRun,
)
from pcsx.values import Now, Tick

NOW = Now(0, datetime(2026, 1, 1, tzinfo=UTC))


def action(id: int, *inputs: int, task: str = "start", priority: int = 0) -> GraphAction:
    return GraphAction(
        id=id,
        kind=ActionKind.RSC,
        task=task,
        key=f"r{id}_{task}_0",
        node="n1",
        resource=f"r{id}",
        inputs=inputs,
        priority=priority,
        timeout_ms=1000,
    )


def run(*actions: GraphAction, **limits: int) -> TransitionRun:
    return TransitionRun(Transition(actions=actions, **limits))


def begun(effects: list[RunEffect]) -> list[int]:
    return [effect.action.id for effect in effects if isinstance(effect, Perform)]


def test_an_action_goes_when_all_it_waits_for_is_done():
    execution = run(action(1), action(2, 1))
    assert begun(execution.step(RunBegins(), NOW)) == [1]
    assert begun(execution.step(ActionConfirmed(1), NOW)) == [2]
    assert execution.step(ActionConfirmed(2), NOW) == [RunEnded("")]


def test_after_an_abort_nothing_begins_and_what_is_in_flight_is_waited_for():
    execution = run(action(1), action(2, 1))
    execution.step(RunBegins(), NOW)
    assert execution.step(Abort("news"), NOW) == []
    assert execution.step(ActionConfirmed(1), NOW) == [RunEnded("news")]


def test_completed_action_is_notified_even_after_an_abort():
    execution = run(action(1, task="promote"), action(2, 1, task="notify", priority=URGENT))
    execution.step(RunBegins(), NOW)
    execution.step(Abort("news"), NOW)
    assert begun(execution.step(ActionConfirmed(1), NOW)) == [2]
    assert execution.step(ActionConfirmed(2), NOW) == [RunEnded("news")]


def test_failed_action_is_not_notified():
    execution = run(action(1, task="promote"), action(2, 1, task="notify", priority=URGENT))
    execution.step(RunBegins(), NOW)
    assert [type(effect) for effect in execution.step(Fail(1, "broken"), NOW)] == [RunEnded]


def test_no_more_migrates_from_a_node_at_once_than_may():
    execution = run(*(action(id, task="migrate_to") for id in (1, 2, 3)), migration_limit=2)
    assert begun(execution.step(RunBegins(), NOW)) == [1, 2]
    assert begun(execution.step(ActionConfirmed(1), NOW)) == [3]


@pytest.mark.parametrize("limit", ["migration_limit", "batch_limit"])
def test_runs_share_their_limits(limit: str):
    transition = Transition((action(1, task="migrate_to"),), **{limit: 1})
    load = ClusterLoad()
    first = TransitionRun(transition, load)
    second = TransitionRun(transition, load)
    assert begun(first.step(RunBegins(), NOW)) == [1]
    assert second.step(RunBegins(), NOW) == []
    first.step(ActionConfirmed(1), NOW)
    assert begun(second.step(Tick(), NOW)) == [1]


def test_aborted_run_is_busy_only_with_running_actions_and_their_notifications():
    notifications = (action(id, id - 1, task="notify", priority=URGENT) for id in (2, 4))
    execution = run(action(1), action(3, 1), *notifications)
    execution.step(RunBegins(), NOW)
    assert {name for name, _ in execution.busy} == {"r1", "r2", "r3", "r4"}
    execution.step(Abort("news"), NOW)
    assert {name for name, _ in execution.busy} == {"r1", "r2"}
    execution.step(Fail(1, "broken"), NOW)
    assert not execution.busy


def test_postponed_action_ends_with_an_abort():
    execution = run(action(1), action(2, 1))
    execution.step(RunBegins(), NOW)
    assert execution.step(Postpone(1), NOW) == []
    assert execution.step(Abort("news"), NOW) == [RunEnded("news")]


@pytest.mark.parametrize(("limit", "at_once"), [(2, [1, 2]), (-1, [1, 2, 3])])
def test_no_more_is_in_flight_than_the_batch_limit_and_below_zero_there_is_none(
    limit: int, at_once: list[int]
):
    execution = run(action(1), action(2), action(3), batch_limit=limit)
    assert begun(execution.step(RunBegins(), NOW)) == at_once


def test_action_waiting_for_an_unplanned_one_never_runs_and_the_transition_ends():
    execution = run(action(1), action(2, 1, 13))
    execution.step(RunBegins(), NOW)
    assert execution.step(ActionConfirmed(1), NOW) == [RunEnded("")]
    assert execution.done == {1}


def test_two_guests_migrate_from_or_to_a_host_at_once_by_default() -> None:
    routes = [("n1", "n3"), ("n1", "n4"), ("n1", "n5"), ("n2", "n3"), ("n2", "n3")]
    execution = run(
        *(
            replace(
                action(id, task="migrate_to"),
                node=source,
                agent=("ocf", "pcsx", "vm"),
                meta=(("migrate_target", target),),
            )
            for id, (source, target) in enumerate(routes, 1)
        )
    )
    assert begun(execution.step(RunBegins(), NOW)) == [1, 2, 4]
    assert begun(execution.step(ActionConfirmed(1), NOW)) == [3, 5]
