"""Helpers that `test_executor.py` shares with other tests."""

from dataclasses import replace
from datetime import UTC, datetime
from itertools import count
from typing import Any

from pcsx.agents.invoke import Host
from pcsx.agents.metadata import AgentDescription
from pcsx.agents.types import Exit
from pcsx.daemon.effects import Kill, Spawn
from pcsx.daemon.events import ChildExited
from pcsx.daemon.executor.executor import Executor
from pcsx.daemon.executor.port import (
    AgentCallEnded,
    ExecuteOrder,
    ExecutorEffect,
    ExecutorEvent,
    OperationReport,
)
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.values import Now, Tick

AGENT = ("ocf", "heartbeat", "Dummy")
HOST = Host(node="a", python="/usr/bin/python3")


class Rig:
    """An executor, its clock, and the children that it began."""

    def __init__(
        self, *, metadata: AgentDescription | None = None, parallel: int = 8, leased: bool = True
    ) -> None:
        self.ms = 1000
        self.leased = leased
        known = {} if metadata is None else {AGENT: metadata}
        self.executor = Executor(
            HOST,
            children=count(1),
            sees_lease=lambda term, now: self.leased,
            metadata=known,
            parallel=parallel,
            fenced_since=lambda wall_s: wall_s <= self.fenced_s,
        )
        self.fenced_s = 0
        """When the last fencing ended."""
        self.effects: list[ExecutorEffect] = []
        self.ended: list[AgentCallEnded] = []
        self._actions = count(1)

    @property
    def now(self) -> Now:
        return Now(self.ms, datetime.fromtimestamp(1_700_000_000 + self.ms // 1000, UTC))

    def step(self, event: ExecutorEvent) -> list[ExecutorEffect]:
        effects = self.executor.step(event, self.now)
        self.ended += [effect for effect in effects if isinstance(effect, AgentCallEnded)]
        self.effects = [effect for effect in effects if not isinstance(effect, AgentCallEnded)]
        return self.effects

    def order(
        self, task: str, resource: str = "r", *, interval_ms: int = 0, **more: Any
    ) -> ActionOrder:
        base = ActionOrder(
            term=1,
            transition=1,
            action=next(self._actions),
            resource=resource,
            task=task,
            key=f"{resource}_{task}_{interval_ms}",
            agent=AGENT,
            params=(),
            meta=(),
            interval_ms=interval_ms,
            timeout_ms=20_000,
        )
        return replace(base, **more)

    def obey(self, task: str, resource: str = "r", **more: Any) -> ActionOrder:
        order = self.order(task, resource, **more)
        self.step(ExecuteOrder(order))
        return order

    def end(self, child: int, code: int | None = 0, **more: Any) -> list[ExecutorEffect]:
        return self.step(ChildExited(child, Exit(code=code, **more)))

    def tick_at(self, ms: int) -> list[ExecutorEffect]:
        self.ms = ms
        return self.step(Tick())

    def started(self, resource: str = "r") -> None:
        self.obey("start", resource)
        self.end(self.spawned()[-1])

    def monitored(self, interval_ms: int = 10_000, resource: str = "r") -> ActionOrder:
        order = self.obey("monitor", resource, interval_ms=interval_ms)
        self.end(self.spawned()[-1])
        return order

    def spawned(self) -> list[int]:
        return [effect.child for effect in self.effects if isinstance(effect, Spawn)]

    def killed(self) -> list[int]:
        return [effect.child for effect in self.effects if isinstance(effect, Kill)]

    def records(self) -> list[OpRecord]:
        return [effect.record for effect in self.effects if isinstance(effect, OperationReport)]
