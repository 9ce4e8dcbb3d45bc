"""How long the brain waits for the plan after the loss of a node: `python -m tests.bench.prepared`.

    python -m tests.bench.prepared [--size 32x1000]

The worker gets the situation of an idle cluster, and then the loss of its first node: at once, and
after it had the time to plan that loss in advance. Then another node follows a lost DC: once after
an idle time, and once after a change, so that it began to plan when the DC fell silent.
"""

import argparse
import asyncio
import os
import signal
import tempfile
import time
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from pcsx.cib.document import Cib
from pcsx.cib.objects.document import Document
from pcsx.cib.state.status import NodeStateRecord, OperationRecord, ResourceHistory, Situation, bare
from pcsx.daemon.effects import PlanTransition, PrepareLoss
from pcsx.daemon.io.planner import Planner
from pcsx.daemon.io.worker import SLOW_PLAN_S, WorkerProcess
from pcsx.status.build import state_of
from tests.bench.scheduler import document

GOAL_MS = 50.0
IDLE_S = 15.0
SILENT_S = 2.0
"""How long a DC has been *suspect* when it is *down*, in the profile *standard*."""


type Measurement = Callable[[Planner, asyncio.Queue[Any], Situation, int], Awaitable[None]]


def records_of(cib: Cib) -> tuple[NodeStateRecord, ...]:
    """Return the state of each node in *cib*, all of them online."""
    return tuple(
        NodeStateRecord(
            state.id or "",
            state.uname or "",
            True,
            True,
            "member",
            "member",
            (),
            tuple(
                ResourceHistory(
                    history.id,
                    history.agent,
                    tuple(
                        OperationRecord(
                            op.id, tuple((n, v) for n, v in op.attributes.items() if n != "id")
                        )
                        for op in history.operations
                    ),
                )
                for history in state.histories
            ),
        )
        for state in Document(cib).states
    )


def wait_for_first(worker: int) -> None:
    """Wait until the process *worker* has planned the loss of the first node."""
    children = Path(f"/proc/{worker}/task/{worker}/children")
    while not (first := children.read_text()):
        time.sleep(0.001)
    while children.read_text() == first:
        time.sleep(0.001)


async def measure(
    planner: Planner, answers: asyncio.Queue[Any], resting: Situation, worker: int
) -> None:
    """Print the time until the plan for a lost node is there, in ms."""
    lost = replace(resting.states[0], in_ccm=False, online=False, join="down")
    without = replace(resting, states=(lost, *resting.states[1:]))
    job = 0

    async def plan(situation: Situation) -> float:
        nonlocal job
        job += 1
        began_s = time.monotonic()
        planner.submit(PlanTransition(job, situation, datetime.now(UTC)))
        assert (await answers.get()).transition is not None
        return (time.monotonic() - began_s) * 1000

    await plan(resting)
    fresh_ms = await plan(without)
    print(f"  scheduled after the loss  {fresh_ms:9.1f} ms")
    if await plan(resting) < 1000 * SLOW_PLAN_S:
        print("  not prepared: a plan takes too little time")
        return
    await asyncio.to_thread(wait_for_first, worker)
    ready_ms = await plan(without)
    print(f"  prepared before the loss  {ready_ms:9.1f} ms  (goal {GOAL_MS:g})")


async def measure_successor(
    planner: Planner, answers: asyncio.Queue[Any], resting: Situation, _worker: int
) -> None:
    """Print the time until the successor of a lost DC has its plan, in ms."""
    lost = replace(resting.states[0], in_ccm=False, online=False, join="down")
    without = replace(resting, states=(lost, *resting.states[1:]))
    for job, (what, prepared_s) in enumerate((("idle", IDLE_S), ("after a change", SILENT_S))):
        planner.submit(PrepareLoss(resting, lost.id, urgent=job > 0))
        await asyncio.sleep(prepared_s)
        began_s = time.monotonic()
        planner.submit(PlanTransition(job, without, datetime.now(UTC)))
        assert (await answers.get()).transition is not None
        took_ms = (time.monotonic() - began_s) * 1000
        print(f"  by the successor of a DC  {took_ms:9.1f} ms  (goal {GOAL_MS:g}), {what}")


def main() -> None:
    """Measure and print."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--size", default="32x1000")
    size = parser.parse_args().size
    with tempfile.TemporaryDirectory() as folder:
        cib = Cib.from_bytes(document(Path(folder), size, "stable").read_bytes())
    resting = Situation(bare(cib), records_of(cib), (("have_quorum", "1"),))
    print(f"{size} (nodes x resources), one node lost:")
    for measurement in (measure, measure_successor):
        _with_worker(measurement, resting)


def _with_worker(measurement: Measurement, resting: Situation) -> None:
    process = WorkerProcess(state_of)
    process.start()
    pid = process.pid

    async def run() -> None:
        answers: asyncio.Queue[Any] = asyncio.Queue()
        planner = Planner(process, answers.put_nowait, lambda: resting)
        serving = asyncio.create_task(planner.run())
        await measurement(planner, answers, resting, pid)
        serving.cancel()
        await asyncio.gather(serving, return_exceptions=True)

    try:
        asyncio.run(run())
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


if __name__ == "__main__":
    main()
