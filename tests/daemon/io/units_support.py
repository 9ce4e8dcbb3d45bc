"""`Units` beside a fake service manager."""

import asyncio
from collections.abc import Awaitable, Callable
from pathlib import Path

from pcsx.agents.types import Exit, Invocation, UnitTask
from pcsx.common.start_guards import find_guards
from pcsx.common.unit_names import unit_of
from pcsx.daemon.effects import GuardUnits
from pcsx.daemon.events import UnitChanged
from pcsx.daemon.io.children import boottime_ms
from pcsx.daemon.io.guard_files import GuardFiles
from pcsx.daemon.io.units import Units
from tests.daemon.io.fake_systemd import FakeManager
from tests.waiting import TimedOut


class Rig:
    """`Units` beside a manager with units that are asked for by short calls."""

    def __init__(self, path: Path, owner: asyncio.TaskGroup, **units: str) -> None:
        states = {unit_of(name): state for name, state in units.items()}
        self.manager = FakeManager(states, path / "system")
        self.exits: asyncio.Queue[Exit] = asyncio.Queue()
        self.news: asyncio.Queue[UnitChanged] = asyncio.Queue()
        self.children: list[Invocation] = []
        self.place = path
        self.warnings: list[str] = []
        (path / "etc").mkdir()
        self.units = Units(
            owner.create_task,
            lambda _, exit: self.exits.put_nowait(exit),
            self.news.put_nowait,
            lambda _, invocation: self.children.append(invocation),
            clock_ms=boottime_ms,
            sockets=((str(path / "private"), True),),
            drop_ins=str(path / "system"),
            guards=GuardFiles(self.warnings.append, str(path / "etc"), str(path / "permits")),
        )
        self._number = 0

    def begin(self, unit: str, task: str, timeout_ms: int = 20_000, script: str = "") -> int:
        self._number += 1
        is_kill = task == "kill"
        asked = UnitTask(unit_of(unit), "stop" if is_kill else task, script, is_kill=is_kill)
        self.units.spawn(self._number, Invocation(("helper",), (), b"", timeout_ms, asked))
        return self._number

    async def do(self, unit: str, task: str, timeout_ms: int = 20_000) -> Exit:
        self.begin(unit, task, timeout_ms)
        return await self.exits.get()

    def guard(
        self, *names: str, lifted: tuple[str, ...] = (), unguarded: tuple[str, ...] = ()
    ) -> None:
        units = frozenset(map(unit_of, names))
        managed = units | frozenset(map(unit_of, unguarded))
        guards = GuardUnits(
            units, frozenset(map(unit_of, lifted)), managed_units=managed, resource_units=managed
        )
        self.units.guard(guards)

    @property
    def guarded(self) -> set[str]:
        return {unit.removesuffix(".service") for unit in find_guards(self.place / "etc")}

    @property
    def permitted(self) -> set[str]:
        return {path.stem for path in self.place.glob("permits/*") if path.exists()}

    @property
    def drop_in(self) -> Path:
        return self.place / "system" / "web.service.d" / "zz-pcsx.conf"


async def until(true: Callable[[], bool]) -> None:
    for _ in range(1000):
        if true():
            return
        await asyncio.sleep(0.01)
    raise TimedOut("it never came to that")


def with_rig(path: Path, body: Callable[[Rig], Awaitable[None]], **units: str) -> None:
    async def run() -> None:
        async with asyncio.timeout(30), asyncio.TaskGroup() as owner:
            rig = Rig(path, owner, **units)
            server = await rig.manager.serve(str(path / "private"))
            try:
                await body(rig)
            finally:
                rig.units.close()
                rig.manager.hang_up()
                server.close()

    asyncio.run(run())
