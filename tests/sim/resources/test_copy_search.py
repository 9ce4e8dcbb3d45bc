"""The DC finds services that run where it did not start them, and changes nothing."""

from dataclasses import replace

import pytest

from pcsx.agents.invoke import invocation_of
from pcsx.daemon.status import copy_search
from pcsx.protocol import Cleanup, SearchCopies
from tests.sim.cluster_faults import set_standby
from tests.sim.outages import problems_on
from tests.sim.remotes.bundles_support import bundled, promoted
from tests.sim.remotes.remotes_support import served
from tests.sim.resources.left_running_support import set_meta
from tests.sim.resources.reprobes_support import Site, leave_alone, slow
from tests.sim.roles import RoleCluster

UNIT = {"class": "systemd", "type": "bill"}
VIP = {"class": "ocf", "provider": "pcsx", "type": "virtual-ip"}


def answer(cluster, request, id=2):
    call = cluster.ask(id, request)
    cluster.until(lambda: call.done, 60_000)
    assert call.ok is not None, call.replies
    return call.ok


def critical(cluster) -> list[dict[str, str]]:
    return [problem for problem in problems_on(cluster, 2) if problem["severity"] == "critical"]


def start_second_copy(site: Site, resource: str = "db"):
    site.cluster.judge.exclusive = set()
    other = next(m for m in site.cluster.members() if resource not in m.services)
    other.services[resource] = "started"
    return other


def test_second_copy_is_critical_until_it_is_stopped(monkeypatch):
    site = Site(monkeypatch)
    assert answer(site.cluster, SearchCopies()) == {"incomplete": "", "extra_copies": []}
    other = start_second_copy(site)
    copies = answer(site.cluster, SearchCopies())["extra_copies"]
    assert copies == [{"resource": "db", "node": other.name, "role": "Started"}]
    (problem,) = critical(site.cluster)
    assert f"second instance of db is running on {other.name}" in problem["text"]
    assert "pcsx resource refresh db" in problem["next"]
    del other.services["db"]
    site.cluster.run(copy_search.RECHECK_MS + 1000)
    assert critical(site.cluster) == [] and site.changes == []


def test_periodic_search_finds_a_disabled_service_and_refresh_stops_it(monkeypatch):
    monkeypatch.setattr(copy_search, "INTERVAL_MS", 5000)
    monkeypatch.setattr(copy_search, "RECHECK_MS", 1000)
    site = Site(monkeypatch)
    site.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Stopped"))
    start_second_copy(site)
    site.cluster.run(7000)
    (problem,) = critical(site.cluster)
    assert "db is disabled, but is running" in problem["text"]
    answer(site.cluster, Cleanup("db", refresh=True))
    site.settle()
    assert site.cluster.active("db") == [] and critical(site.cluster) == []


def test_second_primary_is_found(monkeypatch):
    site = Site(monkeypatch, RoleCluster)
    replica = next(m for m in site.cluster.members() if m not in site.cluster.promoted())
    site.cluster.judge.services.promotable.clear()
    replica.services["store"] = "promoted"
    answer(site.cluster, SearchCopies())
    (problem,) = critical(site.cluster)
    assert f"store is promoted on {replica.name} in addition to the primary" in problem["text"]


@pytest.mark.parametrize("code", [1, slow(6)])
def test_probe_that_cannot_work_is_no_alarm_and_no_failure(monkeypatch, code):
    site = Site(monkeypatch)
    site.exits |= {("monitor", "db", m.name): code for m in site.cluster.members()}
    assert answer(site.cluster, SearchCopies()) == {"incomplete": "", "extra_copies": []}
    assert site.changes == [] and not site.has_failures()


@pytest.mark.slow
def test_moving_service_is_no_alarm(monkeypatch):
    site = Site(monkeypatch)
    site.cluster.faults.agent_ms = (700, 700)
    search = site.cluster.ask(2, SearchCopies())
    site.edit(lambda tree: set_standby(tree, site.host("vip").name, "on"), settle=False)
    assert answer(site.cluster, SearchCopies())["extra_copies"] == []
    assert search.ok["extra_copies"] == []


def test_unmanaged_service_is_not_probed(monkeypatch):
    site = Site(monkeypatch)
    site.edit(leave_alone("members", 0, on=True))
    start_second_copy(site, "web")
    assert answer(site.cluster, SearchCopies())["extra_copies"] == []


@pytest.mark.slow
def test_remote_node_is_searched_and_probed_after_maintenance():
    cluster = served()
    cluster.judge.exclusive = set()
    remote = cluster.machines[4]
    member = cluster.machines[1]
    cluster.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "false"))
    cluster.run(1000)
    member.services["db"] = remote.services.pop("db")
    cluster.edit(lambda tree: set_meta(tree, "primitive", "db", "target-role", "Stopped"))
    cluster.edit(lambda tree: set_meta(tree, "primitive", "db", "is-managed", "true"))
    cluster.run(2000)
    assert cluster.active("db") == []
    remote.services["db"] = "started"
    copies = answer(cluster, SearchCopies())["extra_copies"]
    assert copies == [{"resource": "db", "node": "n4", "role": "Started"}]


@pytest.mark.slow
def test_bundle_is_neither_reported_nor_disturbed_by_probes():
    cluster = bundled()
    before = (cluster.inside(), promoted(cluster))
    since = len(cluster.trace)
    for value in ("false", "true"):
        cluster.edit(lambda tree, value=value: set_meta(tree, "bundle", "box", "is-managed", value))
        cluster.run(2000)
    cluster.until(cluster.at_rest, 20_000)
    assert answer(cluster, SearchCopies()) == {"incomplete": "", "extra_copies": []}
    assert (cluster.inside(), promoted(cluster)) == before
    trace = "\n".join(cluster.trace[since:])
    assert trace.count("probing the resources") == 2
    assert " stop " not in trace and " demote " not in trace


def site_with_bill(monkeypatch, agent):
    def invoke_dummy(call, *rest):  # the simulated machines have only OCF agents
        return invocation_of(replace(call, agent=("ocf", "pcsx", "dummy")), *rest)

    monkeypatch.setattr("pcsx.daemon.executor.executor.invocation_of", invoke_dummy)
    site = Site(monkeypatch)
    unit = {"id": "bill", **agent}
    site.edit(lambda tree: tree.find(".//resources").append(tree.makeelement("primitive", unit)))
    return site


@pytest.mark.parametrize(("agent", "limit_ms"), [(UNIT, 20_000), (VIP, 35_000)])
def test_copy_on_a_standby_is_reported_within_seconds(monkeypatch, agent, limit_ms):
    site = site_with_bill(monkeypatch, agent)
    logged = len(site.cluster.trace)
    site.cluster.run(20_000)
    assert [line for line in site.cluster.trace[logged:] if "bill" in line] == []
    other = start_second_copy(site, "bill")
    site.cluster.run(limit_ms)
    (problem,) = critical(site.cluster)
    assert f"second instance of bill is running on {other.name}" in problem["text"]


def test_slow_stop_of_another_service_hides_no_copy(monkeypatch):
    site = site_with_bill(monkeypatch, UNIT)
    faults = site.cluster.faults
    usual_ms = faults.agent_ms
    faults.agent_ms = (70_000, 70_000)
    site.edit(
        lambda tree: set_meta(tree, "primitive", "db", "target-role", "Stopped"), settle=False
    )
    site.cluster.run(500)
    faults.agent_ms = usual_ms
    start_second_copy(site, "bill")
    site.cluster.run(18_000)
    assert not site.cluster.at_rest()
    assert [problem["resources"] for problem in critical(site.cluster)] == [["bill"]]
