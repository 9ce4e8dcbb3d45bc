"""The packaged web UI in a browser on another machine, with TLS and services under a real systemd.

The tests share one cluster and run in order.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import Cluster
from tests.machines.pages import PATIENCE_S, fenced_cluster
from tests.machines.rig import NET, inside_of, until
from tests.shell.web.browser import Browser, chromium

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(chromium() is None, reason="Debian's package chromium is not here"),
]

SERVICES = f"""set -e
pcsx recipe app shop ip={NET}.82 port=8080 data=none --wait=120 \\
    command='/usr/bin/python3 -m http.server 8080 --directory /srv'
pcsx recipe app backup schedule=@yearly command='test -e /run/works # CANARY' --wait=120
pcsx resource create db ocf:heartbeat:Stateful promotable --wait=120
pcsx resource move shop n1
"""
type Story = Callable[[Browser], Awaitable[None]]


class WebSite:
    """The cluster, whose node n1 serves the web UI."""

    def __init__(self, cluster: Cluster, place: Path) -> None:
        self.cluster = cluster
        self._place = place

    def visit(self, link: str, story: Story) -> None:
        """Play *story* in a browser on the machines' network."""

        async def play() -> None:
            async with Browser(self._place / "profile") as page:
                await page.send("Security.setIgnoreCertificateErrors", ignore=True)
                await page.open(link)
                await page.until_text("#grid", "shop")
                await story(page)

        assert link.startswith("https://")
        with inside_of(self.cluster.machines.space):
            asyncio.run(play())

    def administer(self, story: Story) -> None:
        """Play *story* as root would, with a new `pcsx web`."""
        cluster = self.cluster
        cluster.run(
            ": >/run/web.log; systemd-run --unit=web --setenv=HOME=/root "
            "--property=StandardOutput=file:/run/web.log "
            f"pcsx --json web --listen {cluster.machines.address('n1')}"
        )
        try:
            until(lambda: "ready" in cluster.run("cat /run/web.log"), PATIENCE_S, "it serves")
            events = map(json.loads, cluster.run("grep ^{ /run/web.log").splitlines())
            self.visit(next(event["link"] for event in events if "link" in event), story)
        finally:
            cluster.run("systemctl stop web")

    async def run(self, line: str, node: str = "") -> str:
        return await asyncio.to_thread(self.cluster.run, line, node)


@pytest.fixture(scope="module")
def site(deb: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[WebSite]:
    with fenced_cluster(deb, "web", light=True) as cluster:
        if not cluster.machines.kept:
            cluster.run(SERVICES)
        yield WebSite(cluster, tmp_path_factory.mktemp("browser"))


async def choose(page: Browser, row: str, label: str) -> None:
    """Open the dialog of *row*, and preview the action *label*."""
    await page.click(f".name[data-row={row}]")
    await page.press(label, ".actions")


async def apply(page: Browser, label: str = "Apply") -> None:
    await page.press(label, "#plan")
    await page.until("!plan.innerText.includes('Applying')", seconds=PATIENCE_S)


def test_failed_run_is_shown_dismissed_and_repeated(site: WebSite):
    async def story(page: Browser) -> None:
        await choose(page, "backup", "Run now")
        await apply(page)
        await page.until("document.querySelector('.row.warning[data-id=backup]')", seconds=60)

        await page.click(".name[data-row=backup]")
        await page.until_text(".job-runs", "failed (exit status 1)")
        assert "The next run is at" in await page.text(".job-runs")
        await page.press("Dismiss failed runs")
        await apply(page)
        await page.until("document.querySelector('.row.good[data-id=backup]')")

        await page.click(".name[data-row=backup]")
        await asyncio.to_thread(site.cluster.machines.everywhere, "touch /run/works")
        await site.run("pcsx job run backup --wait")
        await page.until_text(".job-runs", "succeeded")

    site.administer(story)


def test_packaged_wall_display_shows_the_services_but_no_command(site: WebSite):
    cluster = site.cluster
    cluster.run(f"echo PCSX_WEB_LISTEN={cluster.machines.address('n1')} >>/etc/default/pcsx")
    cluster.run("systemctl enable --now pcsx-web")
    read_link = "cat /var/lib/pcsx-web/web/link || :"
    until(lambda: "https" in cluster.run(read_link), PATIENCE_S, "there is a link")

    async def story(page: Browser) -> None:
        grid = await page.text("#grid")
        assert "schedule @yearly" in grid and f"{NET}.82" not in grid and "***" not in grid
        await page.click(".name[data-row=backup]")
        await page.until_text(".job-runs", "succeeded")
        await page.until_text(".definition", "ocf:pcsx:job")
        assert "CANARY" not in await page.run("document.body.textContent")
        assert not await page.run("document.querySelector('.actions')")

    site.visit(cluster.run(read_link).strip(), story)
    cluster.run("systemctl disable --now pcsx-web")


def test_trial_move_that_fails_is_rolled_back_and_cannot_be_kept(site: WebSite):
    # No check of a standby notices this.
    hook = "/run/systemd/system/service.d"
    condition = "[Service]\\nExecStartPre=/bin/sh -c 'case %%n in *shop*) exit 1; esac'\\n"
    site.cluster.run(f'mkdir -p {hook}; printf "{condition}" >{hook}/fail.conf', "n2")

    async def story(page: Browser) -> None:
        await choose(page, "shop", "n2")
        await page.until_text("#plan", "On trial")
        await apply(page, "Try it for 5 minutes")
        assert await page.run("document.querySelector('.outcome').matches('.critical')")
        assert "Ctrl-C" not in await page.text("#plan")
        await page.until("!document.querySelector('.trial')")
        await page.until_text("[data-row=shop][data-node=n1]", "running")

    site.administer(story)
    site.cluster.run(f"rm -r {hook}; systemctl daemon-reload", "n2")
    site.cluster.run("pcsx resource clear shop; pcsx resource cleanup --wait=120")


def test_service_that_prefers_its_node_is_moved_with_a_constraint(site: WebSite):
    site.cluster.run("pcsx constraint location shop prefers n1=1000")

    async def story(page: Browser) -> None:
        await choose(page, "shop", "n3")
        await page.press("Keep it on n3 with a constraint")
        await apply(page)
        await page.until_text("[data-row=shop][data-node=n3]", "running")

    site.administer(story)
    site.cluster.run("pcsx resource clear shop --wait=120")


def test_primary_is_switched_and_maintenance_is_begun_and_ended(site: WebSite):
    primary = site.cluster.place("db", "Promoted")
    other = next(node for node in site.cluster.machines.nodes if node != primary)
    site.cluster.run("pcsx resource meta db-clone resource-stickiness=1000")

    async def story(page: Browser) -> None:
        await choose(page, "db-clone", other)
        await apply(page)
        await page.until_text(f"[data-row=db-clone][data-node={other}]", "promoted")

        await page.click("#cluster")
        await page.press("Begin maintenance")
        await apply(page)
        await page.until_text("#headline", "Maintenance mode is on")
        await page.click(".name[data-row=shop]")
        await page.until_text(".actions", "Begin maintenance")
        assert "Restart" not in await page.text(".actions")
        await page.key("Escape")

        await page.click("#cluster")
        await page.press("End maintenance")
        await apply(page)
        await page.until_text("#headline", "All services running")

    site.administer(story)


def test_open_dialog_follows_a_fencing_and_the_page_a_loss_of_quorum(site: WebSite):
    machines = site.cluster.machines
    site.cluster.run("pcsx constraint delete location-shop-n1-1000; pcsx resource move shop n3")

    async def story(page: Browser) -> None:
        await page.click(".name[data-row=shop]")
        await page.until_text(".answer", "running on n3")
        machines.cut_power("n3")
        await page.until("/running on n[12]/.test(sheet.innerText)", seconds=PATIENCE_S)
        await page.key("Escape")
        await page.until_text("#facts", "3 of 3 nodes", seconds=PATIENCE_S)

        machines.cut_cable("n2")
        machines.cut_cable("n3")
        await page.until_text("#headline", "No quorum")

    site.administer(story)
