"""The scheduler's worker process gets incremental updates, and plans like the in-process engine."""

import asyncio
import contextlib
import os
import signal
import zlib
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from pcsx.cib.changes.planning_updates import NodeChanged
from pcsx.cib.state.status import NodeStateRecord, OperationRecord, ResourceHistory, Situation
from pcsx.daemon.effects import ComputeStatus, PlanTransition, PrepareLoss, TryPlan
from pcsx.daemon.events import PlanTried, StatusComputed
from pcsx.daemon.io import planner as brains_end
from pcsx.daemon.io import worker
from pcsx.daemon.io.planner import STATUS_JOBS_MAX, TRIALS_MAX, Planner
from pcsx.daemon.io.worker import WorkerProcess
from pcsx.pe.incremental.loss_plans import LossPlans
from pcsx.pe.read import working_set
from pcsx.pe.schedule import schedule
from pcsx.pe.transition_json import decode_transition
from pcsx.status.build import state_of
from tests.pe import small
from tests.pe.small import NOON

_NAMES = [f"r{n}" for n in range(8)]


@pytest.fixture(autouse=True)
def no_collection(monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker here inherits the objects of the whole test run, which take seconds to visit."""
    monkeypatch.setattr(worker._GarbageCollector, "collect_if_due", lambda self: None)


def _history(name: str, task: str, rc: int, expected: int) -> ResourceHistory:
    pairs = (
        ("operation", task),
        ("call-id", "1"),
        ("rc-code", str(rc)),
        ("op-status", "0"),
        ("interval", "0"),
        ("transition-key", f"1:1:{expected}:u"),
    )
    return ResourceHistory(
        name, ("ocf", "pacemaker", "Dummy"), (OperationRecord(f"{name}_last_0", pairs),)
    )


def _state(id: str, name: str, runs: int) -> NodeStateRecord:
    histories = tuple(
        _history(each, "start", 0, 0) if n % 2 == runs else _history(each, "monitor", 7, 7)
        for n, each in enumerate(_NAMES)
    )
    return NodeStateRecord(id, name, True, True, "member", "member", (), histories)


def _situation() -> Situation:
    configured = small.cluster("".join(map(small.primitive, _NAMES)), nodes="a b")
    states = (_state("1", "a", 0), _state("2", "b", 1))
    return Situation(configured, states, (("have_quorum", "1"), ("dc_uuid", "1")))


def _with_worker(
    act: Callable[[Planner, asyncio.Queue[Any], int], object],
    idle: Callable[[], Situation | None] = lambda: None,
    log: Callable[[str], None] = lambda text: None,
) -> None:
    process = WorkerProcess(state_of)
    process.start()
    pid = process.pid

    async def run() -> None:
        answers: asyncio.Queue[Any] = asyncio.Queue()
        planner = Planner(process, answers.put_nowait, idle, log)
        serving = asyncio.create_task(planner.run())
        try:
            await act(planner, answers, pid)  # type: ignore[misc]
        finally:
            serving.cancel()
            await asyncio.gather(serving, return_exceptions=True)

    try:
        asyncio.run(run())
    finally:
        with contextlib.suppress(ProcessLookupError):  # it may have been ended a moment ago
            os.kill(process.pid, signal.SIGKILL)
            os.waitpid(process.pid, 0)


def test_a_worker_answers_each_situation_as_the_engine_would() -> None:
    async def act(planner: Planner, answers: asyncio.Queue[Any], _pid: int) -> None:
        situation = _situation()
        for job in range(1, 6):
            planner.submit(PlanTransition(job, situation, NOON))
            planned = await asyncio.wait_for(answers.get(), 30)
            expected = schedule(situation.document(), NOON)
            assert planned.job == job and planned.transition is not None
            assert planned.transition == replace(expected, reasons=())
            if expected.actions:
                kept = decode_transition(zlib.decompress(planned.decided).decode())
                assert kept == expected
                assert zlib.decompress(planned.read) == situation.document().packed()
            else:
                assert planned.read == planned.decided == b""
            first, other = situation.states
            received = list(first.resources)
            received[job] = _history(_NAMES[job], "stop", 1, 0) if job % 2 else received[job]
            situation = replace(
                situation, states=(replace(first, resources=tuple(received)), other)
            )

    _with_worker(act)


def test_a_worker_tells_the_state_of_a_document_and_none_where_it_cannot() -> None:
    async def act(planner: Planner, answers: asyncio.Queue[Any], _pid: int) -> None:
        cib = _situation().document()
        live = {"cluster": {}, "nodes": {}}
        planner.submit(ComputeStatus(4, cib, live, NOON))
        received = await asyncio.wait_for(answers.get(), 30)
        assert received == StatusComputed(4, state_of(cib, live, NOON))
        planner.submit(ComputeStatus(5, cib, {}, NOON))
        planner.submit(PlanTransition(1, _situation(), NOON))
        assert await asyncio.wait_for(answers.get(), 30) == StatusComputed(5, None)
        assert (await asyncio.wait_for(answers.get(), 30)).transition is not None

    _with_worker(act)


async def _planned(planner, answers, job, situation=None):
    planner.submit(PlanTransition(job, situation or _situation(), NOON))
    return await asyncio.wait_for(answers.get(), 30)


def _poisoned(monkeypatch, fault):
    """Have the scheduler call *fault* if a resource is called `poison`. Return such a situation."""
    read_resources = working_set.read_resources

    def reading(work):
        if any(each.id == "poison" for each in work.cib.resources):
            fault()
        read_resources(work)

    monkeypatch.setattr(working_set, "read_resources", reading)
    return replace(_situation(), configuration=small.cluster(small.primitive("poison")))


def _raise():
    raise ValueError("year 12025\nis out of range")


def _die():
    os.kill(os.getpid(), signal.SIGKILL)


def _hang():
    os.kill(os.getpid(), signal.SIGSTOP)


@pytest.fixture
def impatient(monkeypatch):
    """Have a job's time end when the worker is stopped, however slow the machine is."""

    def limit_s(self, _job):
        state = Path(f"/proc/{self._worker.pid}/stat").read_text().rpartition(") ")[2][0]
        if state == "T":
            return 0
        waited.append(brains_end.WATCH_STEP_S)
        return sum(waited)

    waited = [1e-9]
    monkeypatch.setattr(brains_end, "HANG_S", 0)
    monkeypatch.setattr(brains_end, "WATCH_STEP_S", 0.01)
    monkeypatch.setattr(Planner, "_limit_s", limit_s)


FAULTS = [
    (_raise, "ValueError: year 12025 is out of range"),
    (_die, "the worker process exited (killed by SIGKILL)"),
    (_hang, "the worker process did not respond within 0 s"),
]


@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_a_worker_that_fails_is_replaced_and_the_cause_is_named(monkeypatch, fault, cause):
    poisoned = _poisoned(monkeypatch, fault)
    lines = []

    async def act(planner, answers, pid):
        for job in (1, 2):
            planned = await _planned(planner, answers, job, poisoned)
            assert (planned.job, planned.transition, planned.failure) == (job, None, cause)
        planned = await _planned(planner, answers, 3)
        assert planned.transition == replace(schedule(_situation().document(), NOON), reasons=())
        with pytest.raises(ProcessLookupError):
            os.kill(pid, 0)

    _with_worker(act, log=lines.append)
    assert lines.count(f"the scheduler failed: {cause}") == 1
    assert any("in _raise" in line for line in lines) == (fault is _raise)


@pytest.mark.sample(3)
@pytest.mark.usefixtures("impatient")
@pytest.mark.parametrize(("fault", "cause"), FAULTS)
def test_a_trial_names_the_cause_and_holds_up_no_other_job(monkeypatch, fault, cause):
    good = _situation().configuration
    bad = _poisoned(monkeypatch, fault).configuration

    async def act(planner, answers, _pid):
        planner.submit(TryPlan(2, bad, good, NOON))
        planner.submit(TryPlan(4, good, bad, NOON))
        received = [await _planned(planner, answers, 1)]
        received += [await asyncio.wait_for(answers.get(), 30) for _ in range(2)]
        assert received.pop(2 if fault is _raise else 0).transition is not None
        assert received == [PlanTried(2, cause), PlanTried(4, "")]

    _with_worker(act)


@pytest.mark.usefixtures("impatient")
def test_a_worker_that_was_stopped_refuses_no_change():
    async def act(planner, answers, pid):
        os.kill(pid, signal.SIGSTOP)
        planner.submit(TryPlan(2, _situation().configuration, small.cluster(""), NOON))
        planner.submit(ComputeStatus(4, _situation().document(), {}, NOON))
        received = {await asyncio.wait_for(answers.get(), 30) for _ in range(2)}
        assert received == {PlanTried(2, ""), StatusComputed(4, None)}

    _with_worker(act)


def test_a_value_that_ends_the_worker_outside_of_a_plan_is_a_failure_too():
    first, other = _situation().states
    bad = replace(_situation(), states=(replace(first, uname="a\x1b"), other))

    async def act(planner, answers, _pid):
        assert (await _planned(planner, answers, 1, bad)).failure.startswith("ValueError: ")
        assert (await _planned(planner, answers, 2)).transition is not None

    _with_worker(act)


def test_a_plan_that_hangs_again_gives_way_to_a_newer_one(monkeypatch):
    poisoned = _poisoned(monkeypatch, _hang)
    limits = iter((0, 1000, 1000))
    monkeypatch.setattr(brains_end, "HANG_S", 0.01)
    monkeypatch.setattr(brains_end, "WATCH_STEP_S", 0.01)
    monkeypatch.setattr(Planner, "_limit_s", lambda _self, _job: next(limits))

    async def act(planner, answers, _pid):
        assert (await _planned(planner, answers, 1, poisoned)).failure
        planner.submit(PlanTransition(2, poisoned, NOON))
        assert (await _planned(planner, answers, 3)).job == 2
        assert (await asyncio.wait_for(answers.get(), 30)).transition is not None

    _with_worker(act)


def test_the_loss_of_a_node_is_planned_before_it_happens(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    log = tmp_path / "log"
    log.touch()

    class Logged(LossPlans[Any]):
        def store_plan(self, loss: NodeChanged, *made: Any, **more: Any) -> None:
            super().store_plan(loss, *made, **more)
            log.write_text(f"{log.read_text()}kept {loss.state.uname}\n")

        def find_plan(self, wall: datetime) -> Any:
            found = super().find_plan(wall)
            log.write_text(f"{log.read_text()}{'ready' if found else 'not ready'}\n")
            return found

    monkeypatch.setattr(worker, "LossPlans", Logged)
    monkeypatch.setattr(worker, "SLOW_PLAN_S", 0)
    monkeypatch.setattr(brains_end, "IDLE_S", 0.1)
    idle = _situation()

    async def act(planner: Planner, answers: asyncio.Queue[Any], _pid: int) -> None:
        async def check(job: int, situation: Situation) -> None:
            wall = datetime.now(UTC)
            planner.submit(PlanTransition(job, situation, wall))
            planned = await asyncio.wait_for(answers.get(), 30)
            expected = schedule(situation.document(), wall)
            assert planned.transition == replace(expected, reasons=())
            if expected.actions:
                assert zlib.decompress(planned.read) == situation.document().packed()

        await check(1, idle)
        async with asyncio.timeout(30):
            while "kept b" not in log.read_text():  # noqa: ASYNC110
                await asyncio.sleep(0.01)
        lost = replace(idle.states[1], in_ccm=False, online=False, join="down")
        await check(2, replace(idle, states=(idle.states[0], lost)))
        await check(3, idle)
        assert log.read_text().split("\n") == [
            "not ready",
            "kept a",
            "kept b",
            "ready",
            "not ready",
            "",
        ]

    _with_worker(act, lambda: idle)


def test_the_successor_of_the_dc_waits_for_the_plan_that_was_begun(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    log = tmp_path / "log"

    class Logged(LossPlans[Any]):
        def find_plan(self, wall: datetime) -> Any:
            found = super().find_plan(wall)
            log.write_text("ready" if found else "not ready")
            return found

    monkeypatch.setattr(worker, "LossPlans", Logged)
    idle = _situation()
    lost = replace(idle.states[1], in_ccm=False, online=False, join="down")
    without = replace(idle, states=(idle.states[0], lost))

    async def act(planner: Planner, answers: asyncio.Queue[Any], _pid: int) -> None:
        for job, situation, wanted in ((1, without, "ready"), (2, idle, "not ready")):
            planner.submit(PrepareLoss(idle, lost.id, urgent=True))
            wall = datetime.now(UTC) + timedelta(seconds=5)
            planner.submit(PlanTransition(job, situation, wall))
            planned = await asyncio.wait_for(answers.get(), 30)
            assert planned.transition == replace(schedule(situation.document(), wall), reasons=())
            assert log.read_text() == wanted

    _with_worker(act, lambda: None)


def test_states_and_trials_beyond_the_limits_are_answered_at_once() -> None:
    answers: list[Any] = []
    planner = Planner(None, answers.append)
    cib = _situation().configuration
    for job in range(STATUS_JOBS_MAX + 1):
        planner.submit(ComputeStatus(job, cib, {}, NOON, False))
    for job in range(TRIALS_MAX + 1):
        planner.submit(TryPlan(job, cib, cib, NOON))
    planner.submit(PlanTransition(1, _situation(), NOON))
    assert answers == [
        StatusComputed(STATUS_JOBS_MAX, None),
        PlanTried(TRIALS_MAX, "", is_busy=True),
    ]


@pytest.mark.parametrize(("pairs_max", "is_kept"), [(16, False), (15, True)])
def test_unused_worker_is_kept_only_for_a_large_cluster(monkeypatch, pairs_max, is_kept):
    monkeypatch.setattr(brains_end, "IDLE_S", 0.01)
    monkeypatch.setattr(brains_end, "UNUSED_S", 0.05)
    monkeypatch.setattr(brains_end, "SMALL_CLUSTER_PAIRS", pairs_max)
    failures: list[str] = []

    async def act(planner: Planner, answers: asyncio.Queue[Any], pid: int) -> None:
        planner.submit(PlanTransition(1, _situation(), NOON))
        first = await asyncio.wait_for(answers.get(), 30)

        await asyncio.sleep(0.5)
        async with asyncio.timeout(30):
            while not is_kept and os.path.exists(f"/proc/{pid}"):  # noqa: ASYNC110, ASYNC240
                await asyncio.sleep(0.05)
        assert planner._worker.is_running == is_kept

        planner.submit(PlanTransition(2, _situation(), NOON))
        second = await asyncio.wait_for(answers.get(), 30)
        assert second.transition == first.transition is not None

    _with_worker(act, log=failures.append)
    assert failures == []
