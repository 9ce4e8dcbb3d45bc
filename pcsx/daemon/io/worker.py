"""The worker process, which runs the scheduler so that a long plan does not block the daemon.

It is forked from the *brain*, the daemon's main process, and runs one job at a time: a plan, a
status for a client, or a trial run for a proposed change. `planner.py` starts it, sends the jobs,
and ends it if it fails, hangs or is not needed. The worker keeps a copy of the CIB and receives
changes over a socket pair (`cib/changes/planning_updates.py`). A status job brings its own CIB,
because the user may not be allowed to read everything.

If planning is slow in this cluster, the worker uses idle time to plan for the loss of each node
(`loss_planning.py`).
"""

import asyncio
import contextlib
import gc
import os
import pickle
import signal
import socket
import struct
import time
import traceback
import warnings
from collections.abc import Callable
from datetime import datetime
from enum import IntEnum
from typing import Final, NamedTuple, NoReturn

from pcsx.cib.changes.compression import CibCompressor
from pcsx.cib.changes.planning_updates import CibMirror, NodeChanged
from pcsx.cib.document import Cib
from pcsx.cib.resources.excerpts import Sections
from pcsx.common.status_model import DaemonFacts, StateReply
from pcsx.daemon.controller.past_decisions import packed
from pcsx.daemon.io.loss_planning import LossPlanning, PlanResult
from pcsx.daemon.state.crash_records import Crash
from pcsx.pe.explain.brief import brief
from pcsx.pe.incremental.loss_plans import LossPlans
from pcsx.pe.incremental.replan import Replanner
from pcsx.pe.simulation.trial import try_plan
from pcsx.pe.transition_json import encode_transition
from pcsx.system.realtime import die_with_parent

HEADER: Final = struct.Struct(">BQI")
"""A `Frame`, the number of the job, and the length of the pickled value that follows."""
SLOW_PLAN_S: Final = 0.25
"""If a plan takes this long, the loss of each node is planned whenever the cluster is idle.

Faster plans are computed only once a node misses heartbeats (`controller/loss_planner.py`).
"""
_WORK_PER_COLLECTION: Final = 8
"""Collect garbage after doing this many times as much work as the last collection took."""
_EXIT_POLLS: Final = 100
_LINE_MAX: Final = 200
_FRAMES_MAX: Final = 20

type StatusFunction = Callable[[Cib, DaemonFacts, datetime, bool], StateReply]
"""Computes the cluster status from a CIB, for a status job."""


class _PlanReply(NamedTuple):
    """The result of a plan. `Planner._on_planned` takes the fields in this order."""

    brief_transition: bytes
    """The pickled transition, with only the reasons that the controller needs."""
    packed_cib: bytes
    """The scheduler's input, compressed for storage; empty if the plan has no actions."""
    packed_decision: bytes
    """The transition with all reasons, compressed for storage; empty if it has no actions."""
    unmanaged: frozenset[str]
    """The *scopes* (resources, nodes or the whole cluster) that the plan left unmanaged."""
    failure: str = ""
    """The scheduler's exception with its traceback; empty on success."""


class Frame(IntEnum):
    """The kind of a message between the brain and the worker."""

    PART = 0
    """A part of the CIB, without a job."""
    PLAN = 1
    """Compute the next transition for the CIB that the preceding parts describe."""
    STATUS = 2
    """Compute the cluster status for a client."""
    IDLE = 3
    """The preceding parts describe an idle cluster. There is no reply."""
    LOSS = 4
    """A node may soon be lost in the cluster that the preceding parts describe. There is no reply.
    """
    TRIAL = 5
    """Schedule a proposed change, so that it can be rejected if the scheduler raises."""
    FAILED = 6
    """The worker's last message: the failure that terminates it."""


class WorkerProcess:
    """The worker, while it `is_running`: its `pid`, and the brain's end of its `socket`.

    A worker may inherit a lock that a thread of the brain held. Then it hangs, and is replaced like
    any other.
    """

    def __init__(self, state_of: StatusFunction) -> None:
        self._state_of = state_of
        self.is_running = False

    def start(self) -> None:
        """Fork a new worker. Raise `OSError` if that is impossible."""
        ours, theirs = socket.socketpair()
        brain = os.getpid()
        with theirs, warnings.catch_warnings(action="ignore"), contextlib.ExitStack() as undo:
            undo.callback(ours.close)
            if not (pid := os.fork()):
                _become_worker(theirs, brain, self._state_of)
            undo.pop_all()
        self.pid = pid
        self.socket = ours
        self.is_running = True

    async def end(self) -> str:
        """Kill the worker, and return how it exited. One that hangs in the kernel is abandoned."""
        self.is_running = False
        os.kill(self.pid, signal.SIGKILL)
        for _ in range(_EXIT_POLLS):
            await asyncio.sleep(0.02)
            reaped, status = os.waitpid(self.pid, os.WNOHANG)  # noqa: ASYNC222
            if reaped:
                return Crash(0, os.waitstatus_to_exitcode(status), "").cause
        return "killed"


def _become_worker(sock: socket.socket, brain: int, state_of: StatusFunction) -> NoReturn:
    """Serve the brain until it exits. Any exception is sent to the brain, and is fatal."""
    status = 1
    try:
        die_with_parent(brain)
        gc.freeze()  # a collection of the brain's objects would copy all of their pages
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        _release_files(but=sock.fileno())
        _serve(sock, state_of)
        status = 0
    except Exception as error:
        _reply(sock, Frame.FAILED, 0, _format_failure(error))
    finally:
        os._exit(status)


def _release_files(*, but: int) -> None:
    """Replace the brain's descriptors with /dev/null. Python objects still hold their numbers."""
    null = os.open(os.devnull, os.O_RDWR)
    for number in map(int, os.listdir("/proc/self/fd")):
        if number > 2 and number not in (but, null):
            os.dup2(null, number)


def _format_failure(error: Exception) -> str:
    """Return *error* in one line, followed by its traceback."""
    line = " ".join(f"{type(error).__name__}: {error}".split())[:_LINE_MAX]
    return "".join((line, "\n", *traceback.format_tb(error.__traceback__, limit=-_FRAMES_MAX)))


def _reply(sock: socket.socket, kind: int, job: int, value: object) -> None:
    body = pickle.dumps(value)
    sock.sendall(HEADER.pack(kind, job, len(body)) + body)


def _serve(sock: socket.socket, state_of: StatusFunction) -> None:
    """Handle the brain's messages until it closes *sock*, and precompute plans in between.

    `replanner` computes every plan, incrementally if it can. `loss_plans` caches the plans for the
    loss of each node, and `background` fills that cache by running `plan_loss` in forked processes.
    """
    mirror = CibMirror()
    replanner = Replanner()
    compressor = CibCompressor()
    collector = _GarbageCollector()
    loss_plans: LossPlans[_PlanReply] = LossPlans()

    def plan_loss(loss: NodeChanged, wall: datetime) -> PlanResult:
        mirror.apply_update(loss)
        answer, until_s = _compute_plan(mirror, replanner, compressor, wall, ())
        if answer.failure:
            return None
        actions = pickle.loads(answer.brief_transition).actions
        name = loss.state.uname
        fences = any(action.task == "stonith" and action.node == name for action in actions)
        return answer, until_s, fences

    background = LossPlanning(loss_plans, plan_loss)
    full_plan_s = 0.0
    while True:
        background.run_until_readable(sock)
        if (header := _receive_exactly(sock, HEADER.size)) is None:
            return

        kind, job, length = HEADER.unpack(header)
        body = _receive_exactly(sock, length)
        if body is None:
            return
        value = pickle.loads(body)

        if kind == Frame.PART:
            mirror.apply_update(value)
            loss_plans.record_change(value)
            background.cancel_if_outdated()
            continue
        if kind == Frame.IDLE:
            background.restart(urgent=False)
            if full_plan_s >= SLOW_PLAN_S:
                loss_plans.mark_idle()
            continue
        if kind == Frame.LOSS:
            node, urgent = value
            background.restart(urgent=urgent)
            loss_plans.mark_idle(only=node)
            continue

        if kind == Frame.TRIAL:
            answer: object = _run_trial(*value)
        elif kind == Frame.PLAN:
            wall, running_operations = value
            # The precomputed plans assume that no operation is in progress.
            if running_operations:
                background.stop()
            else:
                background.complete()
            answer = None if running_operations else loss_plans.find_plan(wall)
            loss_plans.mark_busy()  # the cluster is no longer idle, so they are now out of date
            if answer is None:
                began_s = time.process_time()
                answer, _ = _compute_plan(mirror, replanner, compressor, wall, running_operations)
                if not replanner.was_incremental:  # only a full plan shows how slow planning is
                    full_plan_s = time.process_time() - began_s
        else:
            answer = _compute_status(state_of, *value)

        _reply(sock, kind, job, answer)
        # An incremental plan is too short a job to be followed by a garbage collection.
        if kind != Frame.PLAN or not replanner.was_incremental:
            collector.collect_if_due()


class _GarbageCollector:
    """Collects garbage only occasionally.

    A collection visits all of the worker's objects. After each short job, it would take several
    times as long as the job.
    """

    def __init__(self) -> None:
        self._due_s = 0.0

    def collect_if_due(self) -> None:
        """Collect garbage, if there was enough work since the last time."""
        began_s = time.process_time()
        if began_s < self._due_s:
            return
        gc.collect()
        ended_s = time.process_time()
        self._due_s = ended_s + _WORK_PER_COLLECTION * (ended_s - began_s)


def _compute_plan(
    mirror: CibMirror,
    replanner: Replanner,
    compressor: CibCompressor,
    wall: datetime,
    running_operations: tuple[tuple[str, str], ...],
) -> tuple[_PlanReply, float | None]:
    """Return the reply, and its expiry as a Unix time (None if it does not expire).

    *running_operations* are (resource, node) pairs; actions that may depend on them are left out.
    The worker compresses the stored data, because that takes long for a large CIB.
    """
    cib, changed = mirror.current_cib()
    compressor.changed(changed)
    try:
        transition = replanner.plan(cib, wall, changed=changed, busy=running_operations)
    except Exception as error:  # a scheduler bug must not bring down the cluster
        return _PlanReply(b"", compressor.pack(cib), b"", frozenset(), _format_failure(error)), None
    until_s = transition.recheck_at_s
    short = pickle.dumps(brief(transition))
    if not transition.actions:
        return _PlanReply(short, b"", b"", replanner.unmanaged), until_s
    decided = packed(encode_transition(transition).encode())
    return _PlanReply(short, compressor.pack(cib), decided, replanner.unmanaged), until_s


def _run_trial(before: Sections, after: Sections, wall: datetime) -> str:
    """Return the failure of the trial plan of a change, or an empty string."""
    try:
        try_plan(before, after, wall)
    except Exception as error:  # the change is then rejected
        return _format_failure(error)
    return ""


def _compute_status(
    state_of: StatusFunction, text: bytes, live: DaemonFacts, wall: datetime, hide_inactive: bool
) -> StateReply | None:
    """Return the state of the cluster in the CIB *text*, or None if the scheduler fails."""
    try:
        return state_of(Cib.from_bytes(text), live, wall, hide_inactive)
    except Exception:  # a scheduler bug must not bring down the cluster
        return None


def _receive_exactly(sock: socket.socket, count: int) -> bytes | None:
    parts = []
    while count:
        part = sock.recv(min(count, 1 << 20))
        if not part:
            return None
        parts.append(part)
        count -= len(part)
    return b"".join(parts)
