"""From a confirmed fencing to the first start: `python -m tests.bench.first_start [32x1000]`.

So many real daemons would measure the few cores that they share. So the nodes are simulated, and
each has a processor of its own: each step of a brain or heart takes as long as it really does here.
The DC plans with a real worker. A packet takes 0 to 1 ms, a sync of the disk 3 ms.
"""

import asyncio
import gc
import os
import signal
import sys
import time
from collections import defaultdict
from collections.abc import Callable
from functools import partial
from typing import Any, Final

from tabulate import tabulate

from pcsx.agents.types import OperationStatus, Outcome
from pcsx.cib.state.status import Situation
from pcsx.daemon import effects as out
from pcsx.daemon import events
from pcsx.daemon.io import planner, worker
from pcsx.daemon.state.make_record import record_of
from pcsx.status.build import state_of
from tests.bench.prepared import wait_for_first
from tests.sim.cluster import Cluster
from tests.sim.faults import Faults
from tests.sim.judge import Judge
from tests.sim.machine import Machine

GOAL_MS: Final = 50
DEVICE: Final = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
RESOURCE: Final = '<primitive id="r{}" class="ocf" provider="pcsx" type="dummy"/>'


class _NoJudge(Judge):
    def after(self, machine: Machine) -> None:
        """Check nothing: it would take longer than all else."""


class Timed(Cluster):
    """A cluster whose nodes have probed all resources, and need time to compute once `is_timed`."""

    def __init__(self, nodes: int, resources: int) -> None:
        self._loop = asyncio.new_event_loop()
        process = worker.WorkerProcess(state_of)
        process.start()
        self.worker = process.pid
        self._answers: asyncio.Queue[Any] = asyncio.Queue()
        self._idle: Callable[[], Situation | None] = lambda: None
        self._planner = planner.Planner(process, self._answers.put_nowait, lambda: self._idle())
        self._serving = self._loop.create_task(self._planner.run())
        faults = Faults(delay_ms=(0, 1), sync_ms=(3, 3), fence_ms=(100, 100))
        text = DEVICE + "".join(RESOURCE.format(number) for number in range(resources))
        super().__init__(
            1, nodes, faults=faults, resources=text, properties=(("stonith-action", "off"),)
        )
        self.judge = _NoJudge(self)
        self.power_poll_ms = 300
        self.switch.report({})
        self.is_timed = False
        self._owed_ms: defaultdict[tuple[int, str], float] = defaultdict(float)
        self.seen_ms: dict[str, int] = {}
        """When the first confirmed fencing and the first start came since `is_timed`."""

    def close(self) -> None:
        """End the worker."""
        self._serving.cancel()
        self._loop.run_until_complete(asyncio.gather(self._serving, return_exceptions=True))
        os.kill(self.worker, signal.SIGKILL)
        os.waitpid(self.worker, 0)

    def rest(self, dc: Machine, *, plans: int) -> None:
        """Let the worker plan the loss of the first nodes, as it does in an idle cluster."""
        assert dc.node is not None
        self._idle = lambda node=dc.node: node.idle_situation
        for _ in range(plans):
            self._loop.run_until_complete(asyncio.to_thread(wait_for_first, self.worker))

    def _on_member_created(self, machine: Machine) -> None:
        super()._on_member_created(machine)
        assert machine.node is not None and machine.node.member is not None
        member = machine.node.member
        stopped = Outcome(7, OperationStatus.DONE)
        for probe in member.local.own_probes(member.ledger.replica.cib):
            call = member.local.executor.next_call_id()
            record = record_of(probe, stopped, None, call=call, changed_s=1, exec_ms=5, queue_ms=0)
            member.local.history.take(record)

    def _charge(self, machine: Machine, who: str, began_s: float) -> int:
        """Hold *who* of *machine* up for the time since *began_s*; return the whole ms of it."""
        if not self.is_timed:
            return 0
        self._owed_ms[machine.id, who] += (time.perf_counter() - began_s) * 1000
        whole_ms = int(self._owed_ms[machine.id, who])
        self._owed_ms[machine.id, who] -= whole_ms
        machine.hung_ms[who] = self.now_ms + whole_ms
        return whole_ms

    def _step_heart(self, machine: Machine, event: Any) -> None:
        began_s = time.perf_counter()
        super()._step_heart(machine, event)
        self._charge(machine, "heart", began_s)

    def _step_node(self, machine: Machine, event: events.Event) -> None:
        assert machine.node is not None
        now = machine.clock.now(self.now_ms)
        more = self._has_more(machine)
        began_s = time.perf_counter()
        effects = machine.node.step(event, now, more=more)
        if took_ms := self._charge(machine, "node", began_s):
            # before the events that wait
            order = self._order
            self._order = -self._order
            self.at(took_ms, partial(self._perform, machine, effects))
            self._order = order + 1
        else:
            self._perform(machine, effects)
        member = machine.node.member
        if self.is_timed and member is not None and member.fences.results:
            self.seen_ms.setdefault("fenced", self.now_ms)

    def _perform_one(self, machine: Machine, effect: out.Effect) -> None:
        if isinstance(effect, out.PlanTransition):
            began_s = time.perf_counter()
            self._planner.submit(effect)
            planned = self._loop.run_until_complete(self._answers.get())
            took_ms = round((time.perf_counter() - began_s) * 1000) if self.is_timed else 20
            self._schedule_event(machine, took_ms, self._step_node, planned)
            return
        if self.is_timed and isinstance(effect, out.Spawn) and "start" in effect.invocation.argv:
            self.seen_ms.setdefault("start", self.now_ms)
        super()._perform_one(machine, effect)


def measure(cluster: Timed, *, has_power: bool) -> tuple[int, int]:
    """Return the ms until the first start: from the loss of a node, and from its fencing."""
    cluster.until(cluster.at_rest, 120_000, 200)
    cluster.run(20_000)
    first, second, *_ = members = cluster.members()
    (dc,) = (each for each in members if each.node.member.cluster_state.leading)
    victim = second if first is dc else first
    cluster.rest(dc, plans=members.index(victim) + 1)
    cluster.is_timed = True
    cluster.seen_ms = {}
    lost_ms = cluster.now_ms
    if has_power:
        cluster.pause(victim.id, 600_000)
    else:
        cluster.power_off(victim.id)
    cluster.until(lambda: "start" in cluster.seen_ms, 60_000, 10)
    cluster.is_timed = False
    return cluster.seen_ms["start"] - lost_ms, cluster.seen_ms["start"] - cluster.seen_ms["fenced"]


def main(size: str = "32x1000") -> None:
    """Measure and print."""
    gc.disable()  # a collection would visit the objects of all nodes
    cluster = Timed(*map(int, size.split("x")))
    try:
        cluster.boot()
        rows = [
            (what, *measure(cluster, has_power=has_power), GOAL_MS)
            for what, has_power in (("kernel hangs", True), ("power lost", False))
        ]
    finally:
        cluster.close()
    print(f"{size} (nodes x resources), ms until the first start; the fence agent takes 100:")
    print(tabulate(rows, ("", "from the loss", "from the fencing", "goal")))


if __name__ == "__main__":
    main(*sys.argv[1:])
