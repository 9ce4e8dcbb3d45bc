"""Helpers that `test_held_input.py` shares with other tests."""

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress

from pcsx.agents.types import Exit
from pcsx.daemon.io.children import Children


def run(act: Callable[[Children, asyncio.Queue[Exit]], Awaitable[None]]) -> list[tuple[str, int]]:
    """Run *act* with children whose exits it gets; return what the supervisor was told."""
    groups: list[tuple[str, int]] = []

    async def main() -> None:
        exits: asyncio.Queue[Exit] = asyncio.Queue()
        children = Children(
            asyncio.get_running_loop(),
            lambda _, exit: exits.put_nowait(exit),
            group_begins=lambda group: groups.append(("+", group)),
            group_ends=lambda group: groups.append(("-", group)),
        )
        try:
            async with asyncio.timeout(30):
                await act(children, exits)
        finally:
            children.close()

    asyncio.run(main())
    for _, group in groups:  # the daemon itself would reap them later, or end
        with suppress(ChildProcessError):
            while True:
                os.waitpid(-group, 0)
    return groups
