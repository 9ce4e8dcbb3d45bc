"""The web UI in a real browser shows the whole failover when a node of the demo is killed."""

import asyncio
import json
import os
import sys
from pathlib import Path

import pytest

from tests.shell.web.browser import Browser, chromium

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(chromium() is None, reason="Debian's package chromium is not here"),
]
DEMO = ("-m", "pcsx", "demo", "--json", "--web")

# The demo does not wait for the test, so a headline can be gone before the test has read it.
RECORD_HEADLINES = """
window.headlines = [];
new MutationObserver(() => {
  const head = document.querySelector('#head');
  if (head?.matches('.good') && head.innerText.includes('All services running')) {
    headlines.push('running');
  } else if (head?.matches('.critical') && head.innerText.includes('service is down')) {
    headlines.push('down');
  }
}).observe(document, {subtree: true, childList: true, attributes: true, characterData: true});
"""


class Show:
    """`pcsx demo --web`, and what it has said."""

    def __init__(self, process: asyncio.subprocess.Process):
        self.process = process

    async def next_event(self, event: str) -> dict:
        """Return the next *event*."""
        assert self.process.stdout is not None
        while line := await asyncio.wait_for(self.process.stdout.readline(), 90):
            report = json.loads(line)
            if report.get("event") == event:
                return report
        raise AssertionError(f"the demonstration ended before {event!r}")


async def play(place: Path) -> None:
    process = await asyncio.create_subprocess_exec(
        sys.executable, *DEMO, stdout=asyncio.subprocess.PIPE, env={**os.environ, "TZ": "UTC"}
    )
    show = Show(process)
    try:
        link = (await show.next_event("page"))["link"]
        async with Browser(place / "profile") as page:
            await watch(page, show, link, place)
            assert page.errors == []
    finally:
        if process.returncode is None:
            process.terminate()
        assert await process.wait() in (0, 130)


async def watch(page: Browser, show: Show, link: str, place: Path) -> None:
    await page.send("Page.addScriptToEvaluateOnNewDocument", source=RECORD_HEADLINES)
    await page.open(link)
    await page.until("window.headlines?.length")
    assert await page.run("headlines[0]") == "running"
    assert "#" not in str(await page.run("location.href"))

    await show.next_event("kill")
    await page.until("headlines.includes('down')")
    summary = await show.next_event("summary")
    victim = summary["victim"]
    survivor = summary["survivor"]
    await page.until("document.querySelector('.failure.over')")
    await page.until("document.querySelector('#head.good')")
    assert "web" in await page.text("[data-row=service].full")
    await page.until(f"failures.innerText.includes('{victim} is back')")
    failures = await page.text("#failures")
    for text in (
        f"{victim} failed",
        f"service was running again on {survivor} after",
        f"{victim} stops sending heartbeats",
        f"{victim} is fenced",
        f"service is running again on {survivor}",
        f"{victim} is back online",
    ):
        assert text in failures
    await page.picture(place / "failover.png")
    await look_back(page, victim)
    await ask_why(page, victim)
    await drag(page, survivor, victim)


async def look_back(page: Browser, victim: str) -> None:
    """The state of the moment in which the node fell silent is shown, and then the present."""
    await page.click(".steps li button")
    await page.until("document.body.classList.contains('past')")
    assert "as it was at" in await page.text("#seen")
    assert "web" in await page.text(f"[data-row=service][data-node={victim}]")
    await page.key("Escape")
    await page.until("!document.body.classList.contains('past')")


async def ask_why(page: Browser, node: str) -> None:
    """A click on an empty cell tells why the service is not there."""
    await page.click(f"[data-row=service][data-node={node}]")
    await page.until("document.querySelector('.answer:not([aria-busy])')")
    answer = await page.text("#sheet")
    assert "service" in answer
    assert f"pcsx why service --on {node}" in answer
    assert "could run here" in answer and "Its score is" not in answer
    await page.until("document.querySelector('.definition:not([aria-busy])')")
    assert "ocf:pcsx:http" in await page.text(".definition")
    await page.key("Escape")


async def drag(page: Browser, here: str, there: str) -> None:
    """A service that is dragged is planned first, then moved by the command that was shown."""
    cell = "[data-row=service][data-node={}]"
    await page.drag(cell.format(here), cell.format(there))
    await page.until("document.querySelector('#plan .main')")
    assert f"pcsx resource move service {there}" in await page.text("#plan")
    assert "web" in await page.text(f"{cell.format(there)} .comes")
    await page.key("Enter")
    await page.until(f"document.querySelector('{cell.format(there)} .runs:not(.comes)')")
    await page.until("document.querySelector('#head.good')")


@pytest.mark.gate
def test_page_shows_the_whole_failover_of_a_lost_node(tmp_path: Path):
    asyncio.run(play(tmp_path))
