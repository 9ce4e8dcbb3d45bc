"""How long a fence agent takes from its order to its answer: `python -m tests.bench.fence_agent`.

    python -m tests.bench.fence_agent fence_pcsx_ipmi action=status ip=127.0.10.1 \\
        username=admin password=secret

The agent is called five times as if nothing had been known, and five times after it was loaded when
the node fell silent; only bundled agents are loaded. Take a device of a test bed, or an action that
switches nothing.
"""

import asyncio
import sys
from statistics import median
from typing import Final

from pcsx.agents.invoke import Host, fence_invocation
from pcsx.agents.types import Exit, Invocation, Outcome
from pcsx.daemon.io.children import Children

ROUNDS: Final = 5
SILENCE_S: Final = 1.5
"""Time from the suspicion to the verdict, in seconds."""


async def measure(call: Invocation, *, loaded: bool) -> float:
    """Return the median time of *call* in ms."""
    exits: asyncio.Queue[Exit] = asyncio.Queue()
    children = Children(asyncio.get_running_loop(), lambda _, exit: exits.put_nowait(exit))
    times = []
    for number in range(ROUNDS):
        if loaded:
            children.load(number, (call.argv, call.env), call.stdin)
            await asyncio.sleep(SILENCE_S)
        children.spawn(number, call)
        exit = await exits.get()
        if exit.code not in (0, 2):
            sys.exit(f"the agent failed: {exit}")
        times.append(exit.took_ms)
    children.close()
    return median(times)


def main(words: list[str]) -> None:
    """Measure and print."""
    if not words:
        sys.exit(__doc__)
    directory, _, agent = words[0].rpartition("/")
    options = dict(word.split("=", 1) for word in words[1:])
    host = Host(fence_dir=directory or Host().fence_dir)
    action = options.pop("action", "status")
    call = fence_invocation(agent, action, options, host, timeout_ms=60_000)
    if isinstance(call, Outcome):
        sys.exit(call.reason)
    for loaded in (False, True):
        took_ms = asyncio.run(measure(call, loaded=loaded))
        when = "loaded before" if loaded else "started then"
        print(f"  {agent} {action}, {when}: {took_ms:g} ms", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
