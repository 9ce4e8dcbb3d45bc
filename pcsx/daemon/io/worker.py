"""The worker process, which runs the scheduler so that a long plan does not block the brain.

It is forked from the brain before the loop and any thread start, shares the brain's memory, and
does one job at a time. It keeps a copy of the CIB and gets its changes over a socket pair
(`cib/planning_updates.py`). Transitions are returned as bytes. For a report of the state it gets a
separate CIB, because the user may not be allowed to read everything.

While the cluster is idle, the worker plans the loss of each node (`loss_planning.py`), if a plan
takes long in this cluster.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
import pickle
import signal
import socket
import struct
import time
from collections.abc import Callable
from datetime import datetime
from typing import Any, Final

from pcsx.cib import Cib
from pcsx.cib.compression import Packer
from pcsx.cib.planning_updates import Draft, DraftWritten, NodeChanged
from pcsx.cib.status import Situation
from pcsx.daemon.controller.past_decisions import packed
from pcsx.daemon.effects import Depict, PlanTransition, PrepareLoss
from pcsx.daemon.events import Depicted, Planned
from pcsx.daemon.io.loss_planning import LossPlanning, Made, end_with
from pcsx.pe import Transition, transition_lines
from pcsx.pe.loss_plans import LossPlans
from pcsx.pe.replan import Replanner

_HEADER: Final = struct.Struct(">BQI")
_PART: Final = 0
"""A part of the CIB, without a job."""
_PLAN: Final = 1
_DEPICT: Final = 2
_IDLE: Final = 3
"""The cluster is idle in the situation of the parts before; without an answer."""
_LOSS: Final = 4
"""A node may soon be lost in the situation of the parts before; without an answer."""
_IDLE_S: Final = 5.0
"""The worker is told that the cluster is idle this long after the last plan."""
LONG_S: Final = 0.05
"""From this duration of a plan on, the loss of each node is planned in advance."""
_WORK_A_SWEEP: Final = 8
"""Garbage is collected once the jobs since the last time took this many times as long."""

StateOf = Callable[..., dict[str, Any]]
_Answer = tuple[bytes, bytes, bytes, str]
"""The brief transition, the CIB and full decision to store, and a failure."""


def fork_worker(state_of: StateOf) -> tuple[int, socket.socket]:
    """Fork the worker; return its pid and the brain's end of the socket. No thread may run yet."""
    ours, theirs = socket.socketpair()
    brain = os.getpid()
    pid = os.fork()
    if pid:
        theirs.close()
        return pid, ours
    status = 1
    try:
        ours.close()
        end_with(brain)
        signal.signal(signal.SIGINT, signal.SIG_IGN)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        _serve(theirs, state_of)
        status = 0
    finally:
        os._exit(status)


def _serve(sock: socket.socket, state_of: StateOf) -> None:
    draft, replanner, packer, sweeper = Draft(), Replanner(), Packer(), _Sweeper()
    plans: LossPlans[_Answer] = LossPlans()

    def plan_loss(loss: NodeChanged, wall: datetime) -> Made:
        draft.take(loss)
        answer, until_s = _answer(draft, replanner, packer, wall, ())
        if answer[-1]:
            return None
        actions, name = Transition.from_bytes(answer[0]).actions, loss.state.uname
        fences = any(each.task == "stonith" and each.node == name for each in actions)
        return answer, until_s, fences

    planning, took_s = LossPlanning(plans, plan_loss), 0.0
    while True:
        planning.go_on(sock)
        if (head := _exactly(sock, _HEADER.size)) is None:
            return
        kind, job, length = _HEADER.unpack(head)
        body = _exactly(sock, length)
        if body is None:
            return
        value = pickle.loads(body)
        if kind == _PART:
            draft.take(value)
            plans.take(value)
            planning.take_news()
            continue
        if kind == _IDLE:
            planning.rest(urgent=False)
            if took_s >= LONG_S:
                plans.rest()
            continue
        if kind == _LOSS:
            node, urgent = value
            planning.rest(urgent=urgent)
            plans.rest(only=node)
            continue
        if kind == _PLAN:
            wall, busy = value
            if busy:
                planning.stop()
            else:
                planning.complete()
            answer: Any = None if busy else plans.plan(wall)
            plans.busy()
            if answer is None:
                began_s = time.process_time()
                answer, _ = _answer(draft, replanner, packer, wall, busy)
                if not replanner.local:
                    took_s = time.process_time() - began_s
        else:
            answer = _node_state(state_of, *value)
        reply = pickle.dumps(answer)
        sock.sendall(_HEADER.pack(kind, job, len(reply)) + reply)
        if kind == _DEPICT or not replanner.local:
            sweeper.sweep()


class _Sweeper:
    """Collects garbage only now and then.

    A collection visits all loaded objects. After each short job it would take several times as long
    as the job.
    """

    def __init__(self) -> None:
        self._due_s = 0.0

    def sweep(self) -> None:
        """Collect garbage, if there was enough work since the last time."""
        began_s = time.process_time()
        if began_s < self._due_s:
            return
        gc.unfreeze()
        gc.collect()
        gc.freeze()
        ended_s = time.process_time()
        self._due_s = ended_s + _WORK_A_SWEEP * (ended_s - began_s)


def _answer(
    draft: Draft,
    replanner: Replanner,
    packer: Packer,
    wall: datetime,
    busy: tuple[tuple[str, str], ...],
) -> tuple[_Answer, float | None]:
    """Return the answer, and until when it is valid in seconds since 1970 (None: for ever).

    The worker compresses the stored data, because that takes long for a large CIB.
    """
    cib, changed = draft.draw()
    packer.changed(changed)
    try:
        transition = replanner.plan(cib, wall, changed=changed, busy=busy)
    except Exception as error:  # a fault of the scheduler must not end the cluster
        return (b"", packer.pack(cib), b"", f"{type(error).__name__}: {error}"), None
    until_s = transition.recheck_at_s
    brief = transition_lines.brief(transition).to_bytes()
    if not transition.actions:
        return (brief, b"", b"", ""), until_s
    return (brief, packer.pack(cib), packed(transition.to_bytes()), ""), until_s


def _node_state(
    state_of: StateOf, text: bytes, live: dict[str, Any], wall: datetime, hide_inactive: bool
) -> Any:
    """Return the state of the cluster in the CIB *text*, or None if the scheduler fails."""
    try:
        return state_of(Cib.from_bytes(text), live, wall, hide_inactive=hide_inactive)
    except Exception:  # a fault of the scheduler must not end the cluster
        return None


def _exactly(sock: socket.socket, count: int) -> bytes | None:
    parts = []
    while count:
        part = sock.recv(min(count, 1 << 20))
        if not part:
            return None
        parts.append(part)
        count -= len(part)
    return b"".join(parts)


class Planner:
    """The brain's end: sends jobs to the worker, and feeds its answers as events.

    *idle* returns the situation of the cluster if nothing happens in it.
    """

    def __init__(
        self,
        sock: socket.socket,
        feed: Callable[[Planned | Depicted], None],
        idle: Callable[[], Situation | None] = lambda: None,
    ) -> None:
        self._socket, self._feed, self._idle = sock, feed, idle
        self._told_idle = True
        """Whether the worker knows that the cluster is idle, or there was no plan yet."""
        self._told = DraftWritten()
        self._orders: asyncio.Queue[PlanTransition | PrepareLoss | Depict] = asyncio.Queue()

    async def run(self) -> None:
        """Send jobs and read answers. Raise `RuntimeError` when the worker ends."""
        self._socket.setblocking(False)
        reader, writer = await asyncio.open_connection(sock=self._socket)
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._read(reader))
                group.create_task(self._write(writer))
        except BaseExceptionGroup as errors:
            # Not `except*`: early releases of Python 3.11 wrap exceptions raised there in a group.
            if errors.split((asyncio.IncompleteReadError, ConnectionError))[1] is not None:
                raise
            raise RuntimeError("the planning worker has died") from errors

    def plan(self, order: PlanTransition) -> None:
        """Send a job to the worker; the answer comes as an event."""
        self._orders.put_nowait(order)

    def prepare(self, order: PrepareLoss) -> None:
        """Have the worker plan the loss of a node in advance; there is no answer."""
        self._orders.put_nowait(order)

    def depict(self, order: Depict) -> None:
        """Send a job to the worker; the answer comes as an event."""
        self._orders.put_nowait(order)

    async def _read(self, reader: asyncio.StreamReader) -> None:
        while True:
            kind, job, length = _HEADER.unpack(await reader.readexactly(_HEADER.size))
            answer = pickle.loads(await reader.readexactly(length))
            if kind == _DEPICT:
                self._feed(Depicted(job, answer))
                continue
            brief, read, decided, failure = answer
            transition = None if failure else Transition.from_bytes(brief)
            self._feed(Planned(job, transition, failure, read, decided))

    async def _write(self, writer: asyncio.StreamWriter) -> None:
        """Send the changes of the CIB piece by piece, so that other tasks can run in between."""
        while True:
            order = await self._next_order(writer)
            if isinstance(order, Depict):
                job = (order.cib.packed(), order.live, order.wall, order.hide_inactive)
                _send(writer, _DEPICT, order.job, job)
                continue
            await self._tell(writer, order.situation)
            if isinstance(order, PrepareLoss):
                _send(writer, _LOSS, 0, (order.node, order.urgent))
                continue
            _send(writer, _PLAN, order.job, (order.wall, order.busy))
            self._told_idle = False

    async def _next_order(
        self, writer: asyncio.StreamWriter
    ) -> PlanTransition | PrepareLoss | Depict:
        while not self._told_idle:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_IDLE_S):
                    return await self._orders.get()
            if (situation := self._idle()) is not None:
                await self._tell(writer, situation)
                _send(writer, _IDLE, 0, None)
                self._told_idle = True
        return await self._orders.get()

    async def _tell(self, writer: asyncio.StreamWriter, situation: Situation) -> None:
        for part in self._told.parts(situation):
            _send(writer, _PART, 0, part)
            await writer.drain()
            await asyncio.sleep(0)


def _send(writer: asyncio.StreamWriter, kind: int, job: int, value: Any) -> None:
    body = pickle.dumps(value, protocol=5)
    writer.write(_HEADER.pack(kind, job, len(body)) + body)
