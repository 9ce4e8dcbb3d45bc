"""The web UI's latency: `python -m tests.shell.web.speed [RESOURCES] [NODES]` (needs chromium).

A stand-in cluster changes one service after the other; measured is the time from the state's
arrival at the server until the page has drawn it, and the processor time that the page takes.
"""

import asyncio
import sys
import tempfile
import time
from pathlib import Path

from pcsx.shell.web.helper import Helper
from pcsx.shell.web.keys import TabKeys
from pcsx.shell.web.live import LiveCluster
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.server import PageServer, start_server
from tests.shell.web.browser import Browser
from tests.shell.web.states import node, service, state

TURNS = 40


def seen(resources: int, nodes: int, moved: int) -> dict:
    """Return the state in which service number *moved* is elsewhere than the others are."""
    names = [f"n{number}" for number in range(1, nodes + 1)]
    services = [
        service(f"service-{number}", names[(number + (number == moved)) % nodes])
        for number in range(resources)
    ]
    return state([node(name) for name in names], services)


async def measure(resources: int, nodes: int) -> None:
    """Print the figures."""
    cluster = LiveCluster("/nowhere")
    keys = TabKeys()
    cluster.record_state(0, overview_of(seen(resources, nodes, -1)))
    server = PageServer(cluster, keys, Helper([], ""))
    runner, port = await start_server(server, "127.0.0.1", 0, None, any_port=False)
    place = Path(tempfile.mkdtemp()) / "profile"
    async with Browser(place) as page:
        begun = time.monotonic()
        await page.open(f"http://127.0.0.1:{port}/#{keys.new_link()}")
        await page.until(f"document.querySelectorAll('.row').length > {resources}")
        first_ms = (time.monotonic() - begun) * 1000
        await page.send("Performance.enable", timeDomain="threadTicks")
        before_ms = await busy_ms(page)
        took = []
        for turn in range(TURNS):
            moved = turn % resources
            overview = overview_of(seen(resources, nodes, moved))
            there = next(iter(overview["rows"][f"service-{moved}"]["on"]))
            drawn = asyncio.create_task(
                page.run(
                    "new Promise(done => { const look = () => document.querySelector("
                    f"'[data-row=service-{moved}][data-node={there}].full')"
                    " ? done(Date.now()) : requestAnimationFrame(look); look(); })"
                )
            )
            await asyncio.sleep(0.1)
            begun_ms = time.time() * 1000
            cluster.record_state(int(begun_ms), overview)
            took.append(await drawn - begun_ms)
        turn_ms = (await busy_ms(page) - before_ms) / TURNS
        assert page.errors == []
    cluster.end()
    await runner.cleanup()
    took.sort()
    print(
        f"{resources} services on {nodes} nodes: first drawn after {first_ms:.0f} ms; then "
        f"{took[len(took) // 2]:.0f} ms from state to screen, at most {took[-1]:.0f} ms; "
        f"{turn_ms:.0f} ms of processor time each"
    )


async def busy_ms(page: Browser) -> float:
    """Return how much processor time the page's main thread has taken."""
    metrics = await page.send("Performance.getMetrics")
    return next(
        1000 * each["value"] for each in metrics["metrics"] if each["name"] == "TaskDuration"
    )


if __name__ == "__main__":
    sizes = [int(word) for word in sys.argv[1:]] or [1000, 5]
    asyncio.run(measure(*sizes))
