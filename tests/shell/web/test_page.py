"""The web UI in a real browser, against a stub cluster with states that are hard to provoke."""

import asyncio
import re
from pathlib import Path
from urllib.parse import urlencode

import pytest

from pcsx.shell.web.keys import TabKeys
from pcsx.shell.web.live import LiveCluster
from pcsx.shell.web.overview import overview_of
from pcsx.shell.web.server import PageServer, start_server
from tests.readiness.verdict_support import TESTED, verdict
from tests.shell.web.browser import Browser, chromium
from tests.shell.web.server_support import PaperHelper
from tests.shell.web.states import FAILOVER, node, service, state
from tests.shell.web.stories import LOSS, event, loss, records_of

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(chromium() is None, reason="Debian's package chromium is not here"),
]
HOSTILE = '<img src=x onerror="window.hurt=1">'
NODES = [node("n1", dc=True), node("n2"), node(HOSTILE)]


def shown(test, place: Path, window: dict | None = None, **facts) -> None:
    """Run *test* with the cluster, the page in that *window*, and the way back to its link."""

    async def run() -> None:
        cluster = LiveCluster("/nowhere")
        keys = TabKeys()
        cluster.record_state(
            1000, overview_of(state(NODES, [service(HOSTILE, "n1"), service("web", "n2")]))
        )
        server = PageServer(cluster, keys, PaperHelper(), **facts)
        runner, port = await start_server(server, "127.0.0.1", 0, None, any_port=False)
        url = f"http://127.0.0.1:{port}/"
        try:
            async with Browser(place / "profile", **(window or {})) as page:
                await page.open(f"{url}#{keys.new_link()}")
                await page.until("document.querySelectorAll('.row').length > 1")
                await test(cluster, page, url)
        finally:
            cluster.end()
            await runner.cleanup()

    asyncio.run(run())


def test_names_stay_text_and_every_part_of_the_page_works_without_a_mouse(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        assert HOSTILE in await page.text("#grid")
        problem = {"severity": "critical", "text": HOSTILE, "next": HOSTILE}
        cluster.record_state(
            2000, overview_of(state(NODES, [service(HOSTILE), service("web")], (problem,)))
        )
        await page.until("document.querySelector('#head.critical')")
        assert HOSTILE in await page.text("#problems")
        assert HOSTILE in str(await page.run("document.title"))

        for key in ("ArrowDown", "ArrowDown", "ArrowRight"):
            await page.key(key)
        assert await page.run("document.activeElement.dataset.node") == "n1"
        await page.key("Enter")
        await page.until("document.querySelector('.answer:not([aria-busy])')")
        assert "because" in await page.text("#sheet")
        await page.key("Escape")
        await page.key("/")
        for letter in "web":
            await page.key(letter)
        await page.until("document.querySelector('#count').textContent === '1 of 2 services'")
        assert await page.run("window.hurt") is None
        assert page.errors == []

    shown(test, tmp_path)


def test_page_says_when_it_may_be_out_of_date_and_keeps_its_tab_in(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_loss("the daemon ended")
        await page.until("document.querySelector('#head.stale')")
        assert "State unknown" in await page.text("#head")
        assert "the daemon ended" in await page.text("#head")
        assert await page.run("getComputedStyle(grid).filter") == "grayscale(1)"
        await page.open(url)  # as a reload: the tab has its key still
        await page.until("document.querySelector('#head.stale')")
        cluster.record_state(3000, overview_of(state(NODES, [service("web", "n1")])))
        await page.until("document.querySelector('#head.good')")

    shown(test, tmp_path)


def test_read_only_page_tells_a_failure_and_offers_no_change(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        for at_ms, seen in FAILOVER:
            cluster.record_state(at_ms, overview_of(seen))
        cluster.apply_records(records_of(LOSS))
        await page.until("document.querySelector('.failure.over')")
        assert "service was running again on n2 after 3.1 s." in await page.text("#failures")
        await page.click("[data-row=service].full")
        await page.until("document.querySelector('.answer:not([aria-busy])')")
        assert await page.run("document.querySelectorAll('.actions').length") == 0
        await page.key("Escape")
        await page.drag("[data-row=service][data-node=n2]", "[data-row=service][data-node=n1]")
        assert await page.run("document.querySelector('#plan').hidden")

    shown(test, tmp_path, read_only=True)


def test_member_is_found_by_filter_and_link_and_a_large_failover_stays_short(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        names = [f"s{number}" for number in range(326)]
        group = service("g", kind="group", parts=(service(HOSTILE, "n1", health=HOSTILE),))
        services = [*(service(id, "n2") for id in names), group, service("last")]
        cluster.record_state(2000, overview_of(state(NODES, services)))
        starts = [event(4000 + n, "decision", "start", "n2", id) for n, id in enumerate(names)]
        cluster.apply_records(records_of([*loss(*names, reason=HOSTILE), *starts]))
        await page.until("document.querySelector('.failure.over')")
        assert await page.run("grid.children[1].dataset.id") == "last"
        assert await page.run("timeline.getBoundingClientRect().top < innerHeight")
        await page.picture(tmp_path / "large.png")
        for key in "/img":
            await page.key(key)
        await page.until("count.textContent === '1 of 328 services'")
        assert HOSTILE in await page.text("[data-row=g][data-node=n1] .health")

        await page.open(f"{url}?{urlencode({'service': HOSTILE})}")
        await page.until("document.querySelector('.definition:not([aria-busy])')")
        assert await page.text("#sheet-title") == "g"
        assert f"{url}?service=g" in await page.text("#sheet")
        assert await page.run("window.hurt") is None
        assert page.errors == []

    shown(test, tmp_path)


def test_plan_marks_the_instances_that_change_their_role(tmp_path: Path, monkeypatch):
    def seen(leader: str) -> dict:
        parts = [
            service(f"db:{n}", n, role="Promoted" if n == leader else "Unpromoted")
            for n in ("n1", "n2")
        ]
        return overview_of(state(NODES, [service("db-clone", kind="promotable", parts=parts)]))

    effect = {"ok": True, "after": seen("n2")["rows"], "findings": [{"message": "it is far"}]}
    monkeypatch.setattr(PaperHelper, "ask", lambda *_, **__: effect)

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, seen("n1"))
        await page.until("document.querySelector('.promoted')")
        cell = "[data-row=db-clone][data-node={}]"
        await page.drag(cell.format("n1"), cell.format("n2"))
        await page.until("document.querySelector('.demotes')")
        assert "will be demoted" in await page.text(cell.format("n1"))
        assert "will be promoted" in await page.text(cell.format("n2"))
        assert "it is far" in await page.text("#plan")

    shown(test, tmp_path)


def test_open_dialog_follows_the_service_and_keeps_enter_harmless(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        await page.click("[data-row=web].full")
        await page.until_text(".actions", "n1")
        await page.run("document.querySelector('.actions button').focus()")

        cluster.record_state(2000, overview_of(state(NODES, [service("web", "n1")])))
        await page.until_text(".actions", "n2")
        assert await page.run("document.activeElement.className") == "close"

        cluster.record_loss("the daemon ended")
        await page.until("!document.querySelector('.actions')")
        assert page.errors == []

    shown(test, tmp_path)


def test_outdated_preview_is_calculated_again_and_names_an_outage(tmp_path: Path, monkeypatch):
    effect = {"ok": True, "text": "first"}
    monkeypatch.setattr(PaperHelper, "ask", lambda *_, **__: {**effect})

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        await page.click(".head [data-node=n2]")
        await page.press("Move all services away")
        await page.until_text("#plan", "first")
        assert await page.run("document.activeElement.textContent") == "Apply"

        effect["after"] = overview_of(state(NODES, [service("web")]))["rows"]
        standby = [node("n1", standby=True), *NODES[1:]]
        cluster.record_state(2000, overview_of(state(standby, [service("web", "n2")])))
        await page.until_text("#plan", "This would take down web")
        assert "Apply anyway" in await page.text("#plan")
        assert await page.run("document.activeElement.textContent") == "Cancel"

    shown(test, tmp_path)


def test_filter_matches_each_word_and_a_whole_port(tmp_path: Path):
    details = [{"id": "shop", "addresses": [], "ports": ["8080/tcp"], "data": [], "jobs": []}]
    services = [service("ldap-db", "n1"), service("ldap", "n1"), service("shop", "n2")]

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, overview_of(state(NODES, services) | {"services": details}))
        await page.until_text("#count", "3 services")
        for words, ids in (("ldap db", ["ldap-db"]), ("8080", ["shop"]), ("808", [])):
            await page.run(f"filter.value = '{words}'; filter.dispatchEvent(new Event('input'))")
            rows = "[...document.querySelectorAll('.row[data-id]:not([hidden])')]"
            assert await page.run(f"{rows}.map((row) => row.dataset.id)") == ids

    shown(test, tmp_path)


def test_service_that_is_already_down_makes_no_node_irreplaceable(tmp_path: Path):
    losses = [
        {"name": "n1", "survives": False, "down": ["web"]},
        {"name": "n2", "survives": False, "down": ["web", "db"]},
    ]
    seen = state(NODES, [service("web"), service("db", "n2")])

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        reserve = seen["reserve"] | {"nodes": losses}
        cluster.record_state(2000, overview_of(seen | {"reserve": reserve}))
        await page.until_text(".head [data-node=n2]", "must not fail")
        assert "must not fail" not in await page.text(".head [data-node=n1]")

    shown(test, tmp_path)


def test_new_link_logs_in_a_tab_that_is_already_open(tmp_path: Path, monkeypatch):
    links = []
    new_link = TabKeys.new_link
    monkeypatch.setattr(
        TabKeys, "new_link", lambda keys: links.append(lambda: new_link(keys)) or new_link(keys)
    )

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        await page.run("sessionStorage.clear(); location.reload()")
        await page.until_text("#headline", "Not logged in")

        await page.open(f"{url}#{links[0]()}")
        await page.until_text("#headline", "All services running")

    shown(test, tmp_path)


COUNT = """
(() => {
  const seen = new MutationObserver(() => {});
  seen.observe(document, {subtree: true, childList: true, characterData: true, attributes: true});
  window.mutations = () => seen.takeRecords();
  window.drawn = () => mutations().flatMap((each) => [...each.addedNodes])
    .flatMap((node) => [node, ...(node.querySelectorAll?.("*") ?? [])]).length;
})()
"""
"""Gives the page `mutations()`, and `drawn()`: how many nodes were drawn since the last call."""


def test_a_change_among_a_thousand_services_draws_one_row(tmp_path: Path):
    services = [service(f"service-{number}", "n1") for number in range(1000)]

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, overview_of(state(NODES, services)))
        await page.until("document.querySelectorAll('.row').length > 1000")
        await page.run(COUNT)
        cell = "document.querySelector('[data-row=service-500][data-node=n1]')"
        await page.run(f"{cell}.focus()")
        services[500] = service("service-500", "n2")
        cluster.record_state(3000, overview_of(state(NODES, services)))
        await page.until("document.querySelector('[data-row=service-500][data-node=n2].full')")
        assert await page.run("drawn()") < 30
        assert await page.run(f"document.activeElement === {cell}")
        # A page on which nothing happens draws nothing, so texts can be selected.
        assert (
            await page.run(
                "new Promise((done) => setTimeout(() => done(mutations().length), 1500))"
            )
            == 0
        )
        assert page.errors == []

    shown(test, tmp_path)


def test_buttons_can_be_pressed_while_a_failure_lasts(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        for at_ms, seen in FAILOVER[:5]:  # until the lost node is being fenced
            cluster.record_state(at_ms, overview_of(seen))
        cluster.apply_records(records_of(LOSS[:2]))
        await page.until("document.querySelector('.failure.open .steps')")
        x, y = await page.middle(".steps li button")
        await page.mouse("mousePressed", x, y)
        await page.run("new Promise((done) => setTimeout(done, 1200))")  # the picture grows
        await page.mouse("mouseReleased", x, y)
        await page.until("document.body.classList.contains('past')")
        await page.key("Escape")
        await page.until("!document.body.classList.contains('past')")

        x, y = await page.middle(".failure .result")
        await page.mouse("mousePressed", x, y)
        for at_ms, seen in FAILOVER[5:]:
            cluster.record_state(at_ms, overview_of(seen))
        cluster.apply_records(records_of(LOSS))
        await page.until("document.querySelector('#head.good')")
        await page.mouse("mouseReleased", x, y)
        await page.until("document.querySelector('.failure.over')")

    shown(test, tmp_path)


LAPTOP = {"width": 1366, "height": 768}
PHONE = {"width": 390, "height": 844}
CONTRAST = """
(() => {
  const light = (colour) => {
    const parts = colour.match(/[\\d.]+/g).slice(0, 3).map((part) => part / 255)
      .map((part) => part <= .04045 ? part / 12.92 : ((part + .055) / 1.055) ** 2.4);
    return .2126 * parts[0] + .7152 * parts[1] + .0722 * parts[2];
  };
  const behind = (node) => {
    const colour = getComputedStyle(node).backgroundColor;
    return /, 0\\)$/.test(colour) && node.parentElement ? behind(node.parentElement) : colour;
  };
  return [...document.querySelectorAll("body *")]
    .filter((node) => node.checkVisibility() && [...node.childNodes].some(
      (child) => child.nodeType === 3 && child.data.trim()))
    .map((node) => {
      const pair = [getComputedStyle(node).color, behind(node)].map(light).sort((a, b) => b - a);
      return [(pair[0] + .05) / (pair[1] + .05), node.className + " " + node.textContent];
    }).sort((a, b) => a[0] - b[0])[0];
})()
"""
"""The lowest contrast of any text on the page, and the text."""
BRIGHTNESS = "getComputedStyle(document.body).backgroundColor.match(/\\d+/g)[0] / 255"


@pytest.mark.parametrize("dark", [False, True], ids=["light", "dark"])
def test_forty_services_fit_a_laptop_and_can_be_read_by_day_and_night(tmp_path: Path, dark: bool):
    nodes = [node(f"n{number}") for number in range(1, 6)]
    services = [service(f"service-{number}", f"n{number % 5 + 1}") for number in range(40)]
    problem = {"severity": "warning", "text": "service-39 had died on n1", "next": "pcsx why"}

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, overview_of(state(nodes, services, (problem,))))
        await page.until("document.querySelectorAll('.row').length > 40")
        assert (float(str(await page.run(BRIGHTNESS))) < 0.2) is dark
        ratio, text = await page.run(CONTRAST)
        assert ratio >= 4.5, text
        assert await page.run("document.documentElement.scrollWidth <= innerWidth")
        assert await page.run("document.documentElement.scrollHeight <= innerHeight")
        await page.run("document.querySelector('[data-row=service-39]').scrollIntoView()")
        assert (
            await page.run(
                "document.elementFromPoint(...(b => [b.x + 9, b.y + 9])(document.querySelector("
                "'[data-row=service-39]').getBoundingClientRect())).closest('.row').dataset.id"
            )
            == "service-39"
        )
        assert page.errors == []

    shown(test, tmp_path, {**LAPTOP, "dark": dark})


def test_a_phone_shows_what_is_wrong_first_and_explains_at_a_touch(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        problem = {"severity": "critical", "text": "web is down", "next": "pcsx why web"}
        services = [service("web"), service("mail", "n2")]
        cluster.record_state(2000, overview_of(state(NODES, services, (problem,))))
        await page.until("document.querySelector('#head.critical')")
        assert await page.run("document.documentElement.scrollWidth <= innerWidth")
        for selector in ("#headline", "#problems", "[data-row=mail][data-node=n2]"):
            _, y = await page.middle(selector)
            assert y < PHONE["height"], selector
        await page.click("[data-row=mail][data-node=n2]")
        await page.until("document.querySelector('.answer:not([aria-busy])')")
        assert await page.run("document.querySelector('#sheet').getBoundingClientRect().x === 0")
        assert page.errors == []

    shown(test, tmp_path, PHONE)


def test_readiness_table_shows_each_answer_as_text(tmp_path: Path):
    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        reserve = verdict(TESTED, {"faults": {"web": HOSTILE}})
        cluster.record_state(
            2000, overview_of(state(NODES, [service("web", "n1")]) | {"reserve": reserve})
        )
        await page.until("document.querySelector('#facts').textContent.includes('will fail')")
        await page.click("#cluster")
        table = await page.text(".readiness")
        assert all(text in table for text in ("tested", "will fail", "fencing", HOSTILE))
        assert await page.run("window.hurt") is None and page.errors == []

    shown(test, tmp_path)


@pytest.mark.parametrize("window", [None, PHONE], ids=["laptop", "phone"])
def test_service_shows_what_was_set_up_as_text_within_the_window(tmp_path: Path, window):
    def group(id: str, node: str, *parts: str) -> dict:
        return service(id, node, kind="group", parts=[service(f"{id}-{p}", node) for p in parts])

    failed = {"started_s": 1_800_000_000, "result": "failed"}
    job = {"schedule": "30 2 * * *", "timezone": "Europe/Berlin", "next_s": 1_800_086_400}
    nothing = {"addresses": [], "ports": [], "data": [], "jobs": []}
    details = [
        nothing | {"id": "shop", "addresses": ["192.0.2.9", "2001:db8::9"], "ports": ["8080/tcp"]},
        nothing | {"id": "vpn", "ports": ["51820/udp"], "data": [HOSTILE, f"/\u202e{'x' * 200}"]},
        nothing | {"id": "backup", "jobs": [job | {"last_run": failed, "troubled_runs": [failed]}]},
    ]
    groups = [
        group("shop", "n1", "ip", "server"),
        group("vpn", "n2", "ip", "server"),
        group("backup", "n1", "server"),
    ]

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, overview_of(state(NODES, groups) | {"services": details}))
        await page.until("document.querySelectorAll('.row .service').length === 3")
        await page.picture(tmp_path / "services.png")

        text = await page.text("#grid")
        for shown_text in ("192.0.2.9, 2001:db8::9", "port 51820/udp", HOSTILE, "30 2 * * *"):
            assert shown_text in text
        assert "running" in await page.text("[data-row=shop][data-node=n1]")
        assert await page.run("document.querySelector('.row.warning').dataset.id") == "backup"
        assert await page.run("document.documentElement.scrollWidth <= innerWidth")
        assert await page.run("window.hurt") is None and page.errors == []

    shown(test, tmp_path, window)


def test_application_shows_its_revision_copies_and_last_backup_as_they_change(tmp_path: Path):
    def overview(revision: int, current: tuple[str, ...], completed_s: int, tested_s: int):
        copies = [
            service(f"volume:{number}", name, replica={"is_current": name in current})
            for number, name in enumerate(("n1", "n2"))
        ]
        services = [service("shop", "n1"), service("shop-data", kind="clone", parts=copies)]
        details = {"id": "shop", "addresses": [], "ports": [], "data": ["/srv"], "jobs": []}
        details |= {"volume": "shop-data", "revision": revision}
        details["backup"] = {"completed_s": completed_s, "tested_s": tested_s}
        return overview_of(state(NODES, services) | {"services": [details]})

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        line = ".row[data-id=shop] .service"
        cluster.record_state(2000, overview(1, ("n1",), 0, 0))
        await page.until_text(line, "revision 1")
        assert "n2" not in await page.text(line)
        assert await page.text(f"{line} .warning") == "no backup"

        cluster.record_state(3000, overview(2, ("n1", "n2"), 1_800_000_000, 0))
        await page.until_text(line, "revision 2")
        assert re.search(r"copies on n1, n2.*last backup .*untested", await page.text(line), re.S)

        cluster.record_state(4000, overview(2, ("n1", "n2"), 1_800_000_000, 1_800_000_000))
        await page.until_text(line, "last tested")
        await page.picture(tmp_path / "application.png")
        assert page.errors == []

    shown(test, tmp_path)


def test_job_shows_its_runs_and_the_time_zones(tmp_path: Path, monkeypatch):
    run = {"started_s": 1_800_000_000, "ended_s": 1_800_000_004, "node": "n2", "result": "failed"}
    run |= {"reason": "exit status 3", "needs_attention": True}
    job = {"resource": "report", "schedule": "30 2 * * *", "timezone": "Europe/Berlin"}
    job |= {"next_s": 1_800_086_400, "last_run": run, "troubled_runs": [run]}
    details = {"id": "report", "addresses": [], "ports": [], "data": [], "jobs": [job]}
    monkeypatch.setattr(PaperHelper, "ask", lambda *_, **__: {"ok": True, "data": {"runs": [run]}})

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        await page.send("Emulation.setTimezoneOverride", timezoneId="America/New_York")
        seen = state(NODES, [service("report", "n2")]) | {"services": [details]}
        cluster.record_state(2000, overview_of(seen))
        await page.until_text(".service", "30 2 * * * (Europe/Berlin)")
        assert re.search(r"next run .*03:00.* EST", await page.text(".service"))

        await page.click(".name[data-row=report]")
        await page.until_text(".job-runs", "failed (exit status 3)")
        assert "Dismiss failed runs" in await page.text(".actions")

    shown(test, tmp_path)


def test_earlier_fencing_explains_only_a_node_that_is_still_offline(tmp_path: Path, monkeypatch):
    monkeypatch.setattr(PaperHelper, "ask", lambda *_, **__: {"ok": True, "text": "was fenced"})

    def overview(**facts: object):
        return overview_of(state([NODES[0], node("n2", **facts)], [service("web", "n1")]))

    async def test(cluster: LiveCluster, page: Browser, url: str) -> None:
        cluster.record_state(2000, overview(state="offline", online=False, reach="down"))
        await page.until("document.querySelectorAll('.head [data-node]').length === 2")
        await page.click(".head [data-node=n2]")
        await page.until_text("#sheet", "was fenced")

        cluster.record_state(3000, overview(standby=True))
        await page.until_text("#sheet", "n2 is in standby")
        assert not await page.run("sheet.querySelector('.answer') !== null")

    shown(test, tmp_path)
