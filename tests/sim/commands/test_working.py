"""All commands have one meaning of "it works", and judge only the services that they affect."""

from contextlib import nullcontext

import pytest

from pcsx.cib.edit import nodes, resources
from pcsx.shell.procedures import drill, health, machine, rolling, rolling_plan
from pcsx.shell.sources.live import LiveSource
from tests.patching import patch_with_importers
from tests.sim.cluster import Cluster
from tests.sim.commands.node_removal_support import add_check_that_fails_elsewhere
from tests.sim.commands.rollback_support import ERROR, Site
from tests.sim.machine import Machine

MOVES = [
    "node drain {home}",
    "resource move web {other}",
    "resource restart web",
    "resource update web fake=1 --force --rollback",
    "cluster node remove {home}",
]


@pytest.fixture
def site(typed, monkeypatch) -> Site:
    monkeypatch.setattr(machine, "update_lock", lambda waits: nullcontext())
    monkeypatch.setattr(machine, "resume_at_boot", lambda wanted: None)
    monkeypatch.setattr(machine, "run_command", lambda *_, **__: None)
    monkeypatch.setattr(rolling_plan, "wait_reason", lambda *_: None)
    monkeypatch.setattr(rolling.RollingUpdate, "_require_readiness", lambda _: None)
    monkeypatch.setattr(drill.Drill, "require_failover_ready", lambda *_, **__: None)
    patch_with_importers(monkeypatch, "pcsx.shell.nodes.readiness.check_start_readiness", list)
    return Site(typed, monkeypatch)


def exit_after_the_next_start(site: Site, monkeypatch, after_ms: int = 4000) -> None:
    """Only a monitor notices it, and the next one is not due for an hour."""
    site.must("resource update web op monitor interval=1h --wait")
    run_agent = Machine.run_agent
    delays_ms = [after_ms]

    def run_and_exit(host, invocation):
        is_web = dict(invocation.env).get("OCF_RESOURCE_INSTANCE") == "web"
        if is_web and invocation.argv[-1] == "start" and delays_ms:
            site.cluster.at(delays_ms.pop(), lambda: host.services.pop("web"))
        return run_agent(host, invocation)

    monkeypatch.setattr(Machine, "run_agent", run_and_exit)


@pytest.mark.sample(6)
@pytest.mark.parametrize("line", [*MOVES, "drill web --yes"])
def test_service_that_exits_after_its_start_fails_the_command(site, monkeypatch, line):
    exit_after_the_next_start(site, monkeypatch)
    ran = site.run(line)
    assert ran.status == 1 and "the monitor of web failed" in ran.err, ran.err
    site.cluster.run(2000)
    assert "standby" not in site.configuration
    assert site.cluster.active("web") == [site.home] or "restart" in line


@pytest.mark.slow
@pytest.mark.parametrize("is_canary", [False, True])
def test_service_that_exits_stops_a_rolling_update(typed, site, monkeypatch, is_canary):
    exit_after_the_next_start(site, monkeypatch, 12_000 if is_canary else 4000)
    monkeypatch.setattr(rolling.canary, "next_canary", lambda *args: "" if args[3] else "web")
    updated = site.others[0] if is_canary else site.home
    ran = typed(site.cluster, int(updated[1]), "node rolling -- true")
    assert ran.status == 1 and "the monitor of web failed" in ran.err, ran.err
    assert site.cluster.active("web") == [site.home]
    assert ("standby" in site.configuration) == is_canary


@pytest.mark.slow
def test_restart_fails_each_time_if_the_health_check_does_not_pass(site, monkeypatch):
    add_check_that_fails_elsewhere(site, monkeypatch)
    site.set_attribute(site.home, "#check-of-web.1", "unsure")
    ran = site.run("resource restart web --wait=5")
    assert ran.status == 1 and "health check" in ran.err and not ran.out


@pytest.mark.sample(3)
@pytest.mark.parametrize("line", ["move store {other}", "move store {home}", "restart store"])
def test_group_with_a_stopped_member_is_not_called_running(site, line):
    site.must("resource group add store web")
    site.run(
        "resource create bad ocf:pcsx:dummy meta failure-timeout=0 --group store --wait --force"
    )
    ran = site.run(f"resource {line}")
    assert ran.status == 1 and "'bad' is not running" in ran.err and not ran.out, ran.err
    assert "resource cleanup" in ran.err


def add_slow_service(site: Site, monkeypatch) -> None:
    spawn = Cluster._spawn

    def hang(cluster, host, child, invocation, **more):
        id = dict(invocation.env).get("OCF_RESOURCE_INSTANCE")
        if (id, invocation.argv[-1]) != ("index", "start"):
            spawn(cluster, host, child, invocation, **more)

    monkeypatch.setattr(Cluster, "_spawn", hang)
    site.must("resource create index ocf:pcsx:dummy op start timeout=1h --disabled --force")
    site.must("constraint location index prefers {other}")
    site.must("resource enable index")
    site.cluster.run(1000)


@pytest.mark.sample(9)
@pytest.mark.parametrize("is_slow", [True, False])
@pytest.mark.parametrize(
    "line",
    [
        *MOVES[:4],
        "resource update web fake=1 --force",
        "node drain {home} --force",
        "resource restart web --force",
        "property set batch-limit=7",
        "drill web --yes",
    ],
)
def test_unrelated_service_does_not_fail_the_command(site, monkeypatch, line, is_slow):
    if is_slow:
        add_slow_service(site, monkeypatch)
    else:
        site.add_failing_service()
        site.must("constraint location bad avoids {home} --force")
    site.must(f"{line} --wait=60")
    assert site.cluster.active("web")


@pytest.mark.slow
def test_wait_covers_a_slow_service_that_is_named_or_needed(site, monkeypatch):
    add_slow_service(site, monkeypatch)
    assert site.run("resource enable index --wait=8").status == 6
    assert site.run("node unstandby {other} --wait=8").status == 6
    site.must("resource disable web --wait=8")
    site.must("constraint order index then web")
    assert site.run("resource enable web --wait=8").status == 6


@pytest.mark.slow
def test_plain_wait_has_no_pause(site):
    began_ms = site.cluster.now_ms
    site.must("resource update web fake=1 --force --wait")
    assert site.cluster.now_ms - began_ms < health.STABLE_S * 1000 / 2


def change_meanwhile(monkeypatch, edit) -> None:
    """Have another administrator commit *edit* when the command begins to wait."""
    settle = LiveSource.settle
    edits = [edit]

    def change_and_settle(source, wait_s):
        if edits:
            other = LiveSource(5)
            other.commit(base := other.cib(), edits.pop()(base), "another command")
        settle(source, wait_s)

    monkeypatch.setattr(LiveSource, "settle", change_and_settle)


@pytest.mark.slow
def test_service_that_is_disabled_meanwhile_is_no_failure(site, monkeypatch):
    change_meanwhile(monkeypatch, lambda cib: resources.disable(cib, ["web"]))
    site.must("node drain {home} --wait=60")
    assert "standby=on" in site.configuration and not site.cluster.active("web")


def test_rollback_keeps_the_standby_of_an_administrator(site, monkeypatch):
    site.fail("start", ERROR, *site.others)
    monkeypatch.setattr("pcsx.shell.procedures.rollback.RETRY_TIMEOUT_S", 2)
    change_meanwhile(monkeypatch, lambda cib: nodes.set_on_all(cib, [site.home], {"standby": "on"}))
    assert site.run("node drain {home}").status == 1
    assert "standby=on" in site.configuration and not site.cluster.active("web")


@pytest.mark.slow
def test_drain_fails_if_an_administrator_ends_the_standby(site, monkeypatch):
    change_meanwhile(monkeypatch, lambda cib: nodes.set_on_all(cib, [site.home], {"standby": ""}))
    assert "taken out of standby" in site.run("node drain {home}").err
    assert "standby" not in site.configuration
