"""The daemon's I/O for the lease, without a cluster: a test plays the heart and the brain.

It runs as `pcsx.service` on a machine with systemd. Each connection to its socket carries one line
of JSON with a method of `Driver` and its arguments, and gets one with the result.
"""

import asyncio
import json
import os
import sys
from collections.abc import Coroutine
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

from pcsx.agents.invoke import Call, Host, invocation_of
from pcsx.agents.types import Exit, Invocation, ResourceAction
from pcsx.catalog.model import parse_key
from pcsx.common.lease_model import StoredDeadline
from pcsx.daemon import effects
from pcsx.daemon.events import CoverageChecked, ServicesDiscarded
from pcsx.daemon.io.children import Children, boottime_ms
from pcsx.daemon.io.lease.deadline import open_machine_deadline
from pcsx.daemon.io.lease.enforcer import LeaseEnforcer, OperationPipe
from pcsx.daemon.io.lease.reaper_timer import ReaperTimer
from pcsx.daemon.io.units import Units

SOCKET = "/rig/lease.sock"

type Resources = dict[str, tuple[str, dict[str, str]]]
"""The agent and the parameters of each resource."""


class Driver:
    def __init__(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = tasks
        self._deadline = open_machine_deadline()
        self._numbers = count(1)
        self._exits: dict[int, asyncio.Future[Exit]] = {}
        self._events: dict[type, asyncio.Event] = {
            CoverageChecked: asyncio.Event(),
            ServicesDiscarded: asyncio.Event(),
        }
        self._gaps: dict[str, str] = {}

        self._children = Children(asyncio.get_running_loop(), self._on_exit)
        self._units = Units(
            self._begin,
            self._on_exit,
            lambda _change: None,
            self._children.spawn,
            clock_ms=boottime_ms,
            job_ended=lambda unit: self._lease.on_job_ended(unit),
        )
        self._lease = LeaseEnforcer(
            self._deadline,
            begin=self._begin,
            pipe=OperationPipe(
                self._spawn, lambda child, exit: self._exits[child].set_result(exit)
            ),
            feed=self._on_event,
            warn=lambda text: print(text, file=sys.stderr),
            manager=self._units,
            reaper=ReaperTimer(
                Path("/run/pcsx/lease-reaper"),
                on_reaped=lambda: print("the brain would restart", file=sys.stderr),
                warn=lambda text: print(text, file=sys.stderr),
            ),
        )

    def _begin(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        return self._tasks.create_task(work)

    def _spawn(self, child: int, invocation: Invocation) -> None:
        (self._units if invocation.unit else self._children).spawn(child, invocation)

    def _on_exit(self, child: int, exit: Exit) -> None:
        self._lease.on_exit(child, exit)

    def _on_event(self, event: CoverageChecked | ServicesDiscarded) -> None:
        if isinstance(event, CoverageChecked):
            self._gaps = dict(event.gaps)
        self._events[type(event)].set()

    async def _request(self, effect: Any, answer: type) -> None:
        self._events[answer].clear()
        self._lease.perform(effect)
        await self._events[answer].wait()

    async def cover(self, resources: Resources) -> dict[str, str]:
        leased = tuple(
            effects.LeasedResource(id, parse_key(agent), tuple(params.items()))
            for id, (agent, params) in resources.items()
        )
        await self._request(effects.CoverResources(leased), CoverageChecked)
        return self._gaps

    async def gaps(self) -> dict[str, str]:
        return self._gaps

    async def lease(self, duration_ms: int) -> int:
        until_ms = boottime_ms() + duration_ms
        self._deadline.store(StoredDeadline(until_ms, boot=1))
        return until_ms

    async def freeze(self) -> None:
        self._lease.perform(effects.FreezeServices())

    async def thaw(self) -> None:
        self._lease.perform(effects.ThawServices())

    async def discard(self) -> None:
        await self._request(effects.DiscardServices(), ServicesDiscarded)

    async def operate(self, id: str, agent: str, params: dict[str, str], task: str) -> list[Any]:
        call = Call(parse_key(agent), task, id, tuple(params.items()))
        invocation = invocation_of(call, Host())
        assert isinstance(invocation, Invocation)

        child = next(self._numbers)
        self._exits[child] = asyncio.get_running_loop().create_future()
        self._lease.spawn(child, replace(invocation, action=ResourceAction(id, call.agent, task)))
        exit = await self._exits[child]
        return [exit.code, exit.stderr.decode()]

    async def answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        method, *arguments = json.loads(await reader.readline())
        writer.write(json.dumps(await getattr(self, method)(*arguments)).encode())
        writer.close()


async def main() -> None:
    async with asyncio.TaskGroup() as tasks:
        server = await asyncio.start_unix_server(Driver(tasks).answer, f"{SOCKET}.new")
        os.rename(f"{SOCKET}.new", SOCKET)
        await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
