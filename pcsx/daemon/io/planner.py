"""The main process's connection to the worker process that runs the scheduler.

It sends jobs, and replaces a worker that fails, exits or hangs. Every job gets a result; if the
worker is lost, the result gives the cause. An *order* is an effect that asks the worker for
something; its field `job` is the number that the result repeats. A *situation* is the scheduler's
input, and a *trial* is a test run of the scheduler on a proposed configuration change.

The worker (`worker.py`) answers jobs in the order in which they were sent, so each answer belongs
to the first pending job. `PrepareLoss` is an order but not a job: it lets the worker plan ahead for
the loss of a node, and has no answer.

The worker is forked for the first order. It and the brain then copy each page that they touch, so
an unused worker is ended, unless it keeps the state of a large cluster for incremental plans.
"""

import asyncio
import contextlib
import pickle
import time
from collections.abc import Callable
from typing import Any, Final

from pcsx.cib.changes.planning_updates import UpdateWriter
from pcsx.cib.document import Cib
from pcsx.cib.state.status import Situation
from pcsx.daemon.controller.scheduler_faults import HANG_MS
from pcsx.daemon.effects import ComputeStatus, PlanTransition, PrepareLoss, TryPlan
from pcsx.daemon.events import Planned, PlanTried, StatusComputed
from pcsx.daemon.io.worker import HEADER, Frame, WorkerProcess

IDLE_S: Final = 5.0
"""The worker is told that the cluster is idle this long after the last plan."""
UNUSED_S: Final = 30.0
"""The worker is ended after this long without an order."""
SMALL_CLUSTER_PAIRS: Final = 200
"""Up to this many pairs of a resource and a node, a new worker plans about as fast as the old."""
HANG_S: Final = HANG_MS / 1000
WATCH_STEP_S: Final = 0.25
"""A job's run time is counted in steps of this length, so that a pause here does not count."""
_TIME_PER_PAIR_S: Final = 0.002
"""Extra time allowed for a job, for each pair of a resource and a node."""
_DOUBLINGS_MAX: Final = 5
"""The timeout for a plan doubles after each one that hung, at most this many times."""
_SLOWDOWN_MAX: Final = 4
"""A plan may always take this many times as long as the slowest recent one."""
_PLAN_TIME_DECAY: Final = 0.9
"""Each plan reduces the remembered time of the slowest one by this factor."""
STATUS_JOBS_MAX: Final = 16
"""Maximum queued status jobs, since they delay plans. Further clients compute their own status."""
TRIALS_MAX: Final = 1024
"""Maximum changes queued for a trial run of the scheduler. Further ones are refused."""
_PREPARING_MAX: Final = 16
"""`PrepareLoss` is dropped while this many requests are queued."""

type _Job = PlanTransition | ComputeStatus | TryPlan


class _WorkerLostError(Exception):
    """The worker must be replaced. The text is the cause; it is empty if no job has failed."""


class _WorkerUnusedError(Exception):
    """The worker has no job, and is not worth its memory."""


class Planner:
    """Sends jobs to the worker, and feeds its answers back as events.

    *idle* returns the cluster's situation if the cluster is idle, else None. *log* writes an error
    to the journal.
    """

    def __init__(
        self,
        worker: WorkerProcess,
        feed: Callable[[Planned | StatusComputed | PlanTried], None],
        idle: Callable[[], Situation | None] = lambda: None,
        log: Callable[[str], None] = lambda text: None,
    ) -> None:
        self._worker = worker
        self._feed = feed
        self._idle_situation = idle
        self._log = log

        self._sent_idle = True
        """Whether the worker has been told that the cluster is idle. True before the first plan."""
        self._update_writer = UpdateWriter()
        self._mirrored: Cib | None = None
        """The configuration of which the worker keeps a copy."""

        self._orders: asyncio.Queue[_Job | PrepareLoss] = asyncio.Queue()
        """The orders that have not been sent yet. The jobs among them are already pending."""
        self._pending_jobs: list[_Job] = []
        """The unanswered jobs. The worker is running the first."""
        self._has_jobs = asyncio.Event()
        self._is_needed = asyncio.Event()
        """Set by each order, so that a worker is started if none is running."""

        self._began_s = 0.0
        """When the first pending job began, for measuring how long plans take."""
        self._plan_timeouts = 0
        """The number of consecutive plans that timed out."""
        self._slowest_plan_s = 0.0
        self._retried_trial: TryPlan | None = None
        """The last trial during which a worker was lost. If that happens again, it has failed."""
        self._last_logged_failure = ""

    def submit(self, order: _Job | PrepareLoss) -> None:
        """Send *order* to the worker. The answer comes as an event; `PrepareLoss` has none."""
        self._is_needed.set()
        waiting = self._count_pending(type(order))
        match order:
            case ComputeStatus() if waiting >= STATUS_JOBS_MAX:
                self._feed(StatusComputed(order.job, None))
            case TryPlan() if waiting >= TRIALS_MAX:
                self._feed(PlanTried(order.job, "", is_busy=True))
            case PrepareLoss():
                if self._orders.qsize() < _PREPARING_MAX:
                    self._orders.put_nowait(order)
            case _:
                self._orders.put_nowait(order)
                if not self._pending_jobs:
                    self._began_s = time.monotonic()
                self._pending_jobs.append(order)
                self._has_jobs.set()

    def _count_pending(self, kind: type) -> int:
        return sum(type(job) is kind for job in self._pending_jobs)

    async def run(self) -> None:
        """Send jobs and read results, starting a worker whenever one is needed."""
        while True:
            if not self._worker.is_running:
                await self._await_order()
                if not self._start_worker():
                    await asyncio.sleep(1)
                    continue

            reason = await self._serve()
            exit_cause = await self._worker.end()
            if reason is None:
                self._fail_or_requeue_jobs(f"the worker process exited ({exit_cause})")
            elif isinstance(reason, _WorkerLostError):
                self._fail_or_requeue_jobs(str(reason))

    async def _await_order(self) -> None:
        while self._orders.empty():
            self._is_needed.clear()
            await self._is_needed.wait()

    def _start_worker(self) -> bool:
        try:
            self._worker.start()
        except OSError as error:
            self._fail_or_requeue_jobs(f"the worker process cannot be started: {error.strerror}")
            return False
        self._update_writer = UpdateWriter()
        self._mirrored = None
        self._sent_idle = True
        self._began_s = time.monotonic()
        return True

    async def _serve(self) -> Exception | None:
        """Use the current worker until it must end, and return why; None if it has exited."""
        self._worker.socket.setblocking(False)
        reader, writer = await asyncio.open_connection(sock=self._worker.socket)

        reason: Exception | None = None
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._read(reader))
                group.create_task(self._write(writer))
                group.create_task(self._enforce_timeout())
        except* (_WorkerLostError, _WorkerUnusedError) as errors:
            reason = errors.exceptions[0]
        except* asyncio.IncompleteReadError, ConnectionError:
            pass
        finally:
            writer.transport.abort()
        return reason

    def _fail_or_requeue_jobs(self, cause: str) -> None:
        """Fail the lost worker's current job with *cause*, unless that is ""; requeue the rest.

        Status jobs are not repeated: their clients compute the status themselves. A trial gets a
        second attempt, because the change may not have been the cause.
        """
        if cause:
            self._report(cause)

        jobs = self._pending_jobs
        self._orders = asyncio.Queue()
        self._pending_jobs = []

        answers: list[Planned | StatusComputed | PlanTried] = []
        for order in sorted(jobs, key=lambda job: isinstance(job, TryPlan)):  # plans before trials
            has_failed = bool(cause) and order is jobs[0]
            if isinstance(order, ComputeStatus):
                answers.append(StatusComputed(order.job, None))
            elif isinstance(order, TryPlan) and has_failed and order is self._retried_trial:
                answers.append(PlanTried(order.job, _summary(cause)))
            elif isinstance(order, TryPlan):
                if has_failed:
                    self._retried_trial = order
                self.submit(order)
            elif has_failed:
                answers.append(Planned(order.job, None, _summary(cause)))
            else:
                self.submit(order)

        for answer in answers:
            self._feed(answer)

    def _report(self, failure: str) -> None:
        """Log *failure* with its traceback, unless it repeats the previous one."""
        if failure != self._last_logged_failure:
            self._last_logged_failure = failure
            for line in f"the scheduler failed: {failure}".splitlines():
                self._log(line)

    async def _enforce_timeout(self) -> None:
        """Raise `_WorkerLostError` when a job takes too long."""
        while True:
            await self._has_jobs.wait()
            if not self._pending_jobs:
                self._has_jobs.clear()
                continue

            job = self._pending_jobs[0]
            waited_s = 0.0
            limit_s = HANG_S
            while self._pending_jobs and self._pending_jobs[0] is job:
                # After a timeout the retry may hang too. A newer plan, whose configuration may
                # fix that, must not wait for the extended limit.
                if self._plan_timeouts and self._count_pending(PlanTransition) > 1:
                    raise _WorkerLostError("the plan was superseded by a newer one")

                if waited_s >= limit_s:  # the full limit is costly, so only slow jobs compute it
                    limit_s = self._limit_s(job)
                if waited_s >= limit_s:
                    if isinstance(job, PlanTransition):
                        self._plan_timeouts += 1
                    raise _WorkerLostError(
                        f"the worker process did not respond within {limit_s:.0f} s"
                    )

                await asyncio.sleep(WATCH_STEP_S)
                waited_s += WATCH_STEP_S

    def _limit_s(self, job: _Job) -> float:
        """Return the timeout for *job*. It grows, so that a merely slow plan succeeds later."""
        if not isinstance(job, PlanTransition):
            return HANG_S + _TIME_PER_PAIR_S * _count_pairs(job.cib)
        limit_s = HANG_S + _TIME_PER_PAIR_S * _count_pairs(job.situation.configuration)
        limit_s *= 1 << min(self._plan_timeouts, _DOUBLINGS_MAX)
        return max(limit_s, _SLOWDOWN_MAX * self._slowest_plan_s)

    async def _read(self, reader: asyncio.StreamReader) -> None:
        while True:
            kind, job, length = HEADER.unpack(await reader.readexactly(HEADER.size))
            answer = pickle.loads(await reader.readexactly(length))
            if kind == Frame.FAILED:
                raise _WorkerLostError(answer)
            del self._pending_jobs[0]

            began_s = self._began_s
            self._began_s = time.monotonic()

            if kind == Frame.STATUS:
                self._feed(StatusComputed(job, answer))
            elif kind == Frame.TRIAL:
                if answer:
                    self._report(answer)
                self._feed(PlanTried(job, _summary(answer)))
            else:
                self._on_planned(job, *answer, took_s=self._began_s - began_s)

    def _on_planned(
        self,
        job: int,
        brief_transition: bytes,
        packed_cib: bytes,
        packed_decision: bytes,
        unmanaged: frozenset[str],
        failure: str,
        *,
        took_s: float,
    ) -> None:
        if failure:
            self._report(failure)
            self._feed(Planned(job, None, _summary(failure), packed_cib))
            raise _WorkerLostError  # its copy of the CIB may be damaged
        self._plan_timeouts = 0
        self._last_logged_failure = ""
        self._slowest_plan_s = max(took_s, self._slowest_plan_s * _PLAN_TIME_DECAY)
        self._feed(
            Planned(
                job,
                transition=pickle.loads(brief_transition),
                failure="",
                read=packed_cib,
                decided=packed_decision,
                unmanaged=unmanaged,
            )
        )

    async def _write(self, writer: asyncio.StreamWriter) -> None:
        """Send the changes of the CIB piece by piece, so that other tasks can run in between."""
        while True:
            match order := await self._next_order(writer):
                case ComputeStatus(job, cib, live, wall, hide_inactive):
                    _send(writer, Frame.STATUS, job, (cib.packed(), live, wall, hide_inactive))
                case TryPlan(job, cib, before, wall):
                    _send(writer, Frame.TRIAL, job, (before.sections, cib.sections, wall))
                case PrepareLoss():
                    await self._send_situation(writer, order.situation)
                    _send(writer, Frame.LOSS, 0, (order.node, order.urgent))
                case PlanTransition():
                    await self._send_situation(writer, order.situation)
                    _send(writer, Frame.PLAN, order.job, (order.wall, order.busy))
                    self._sent_idle = False

    async def _next_order(self, writer: asyncio.StreamWriter) -> _Job | PrepareLoss:
        """Wait for an order. Meanwhile, tell the worker once if the cluster has become idle."""
        unused_s = 0.0
        while not self._sent_idle or unused_s < UNUSED_S:
            wait_s = UNUSED_S - unused_s if self._sent_idle else IDLE_S
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    return await self._orders.get()

            unused_s = 0.0 if self._pending_jobs else unused_s + wait_s
            if unused_s >= UNUSED_S and not self._has_large_mirror():
                raise _WorkerUnusedError

            if not self._sent_idle and (situation := self._idle_situation()) is not None:
                await self._send_situation(writer, situation)
                _send(writer, Frame.IDLE, 0, None)
                self._sent_idle = True
        return await self._orders.get()

    def _has_large_mirror(self) -> bool:
        return self._mirrored is not None and _count_pairs(self._mirrored) > SMALL_CLUSTER_PAIRS

    async def _send_situation(self, writer: asyncio.StreamWriter, situation: Situation) -> None:
        self._mirrored = situation.configuration
        for part in self._update_writer.parts(situation):
            _send(writer, Frame.PART, 0, part)
            await writer.drain()
            await asyncio.sleep(0)


def _send(writer: asyncio.StreamWriter, kind: Frame, job: int, value: Any) -> None:
    body = pickle.dumps(value, protocol=5)
    writer.write(HEADER.pack(kind, job, len(body)) + body)


def _summary(failure: str) -> str:
    """Return the cause of *failure* without its traceback."""
    return failure.partition("\n")[0]


def _count_pairs(cib: Cib) -> int:
    """Return the number of primitives times the number of nodes."""
    resources = cib.section("resources")
    nodes = cib.section("nodes")
    if resources is None or nodes is None:
        return 0
    return sum(1 for _ in resources.iter("primitive")) * len(nodes)
