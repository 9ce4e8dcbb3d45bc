"""Helpers that `test_children.py` shares with other tests."""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from pcsx.agents.types import Exit, Invocation
from pcsx.daemon.io.children import Children

ENV = (("PATH", "/usr/bin:/bin"),)


def shell(script: str, *, timeout_ms: int = 20_000, stdin: bytes = b"") -> Invocation:
    return Invocation(("/bin/sh", "-c", script), ENV, stdin, timeout_ms)


def run(
    *invocations: Invocation,
    then: Callable[[Children], None] | None = None,
    naming: list[tuple[str, int]] | None = None,
    grace_ms: int = 200,
) -> list[Exit]:
    """Run all *invocations* at once and return their exits, in their order."""

    async def all_of_them() -> list[Exit]:
        loop = asyncio.get_running_loop()
        ends = [loop.create_future() for _ in invocations]
        children = Children(
            loop,
            lambda number, exit: ends[number].set_result(exit),
            group_begins=None if naming is None else lambda group: naming.append(("begins", group)),
            group_ends=None if naming is None else lambda group: naming.append(("ends", group)),
            grace_ms=grace_ms,
        )
        for number, invocation in enumerate(invocations):
            children.spawn(number, invocation)
        if then is not None:
            then(children)
        try:
            async with asyncio.timeout(30):
                return [await end for end in ends]
        finally:
            children.close()

    return asyncio.run(all_of_them())


def is_alive(pid: int) -> bool:
    with suppress(OSError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    return False


def wait_gone(pid: int) -> bool:
    limit = time.monotonic() + 5
    while is_alive(pid) and time.monotonic() < limit:
        time.sleep(0.01)
    return not is_alive(pid)
