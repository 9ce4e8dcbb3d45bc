"""A maintenance command does not keep a change after which clients are no longer served."""

import time
from contextlib import nullcontext

import pytest

from pcsx.cib.state.transient import PRIVATE
from pcsx.common.health import AgentHealth, Condition
from pcsx.shell.procedures import health, machine, rolling, rolling_plan
from pcsx.shell.procedures.relocation import Relocator
from tests.sim.commands.client_access_support import WEBSITE
from tests.sim.commands.rollback_support import DATABASE, RESOURCES, Site
from tests.sim.reachability import Network

slow = pytest.mark.slow

MONITORED = DATABASE.replace(
    'type="dummy"/>',
    'type="dummy"><operations><op id="sql-m" name="monitor" role="Promoted" interval="2s"/>'
    "</operations></primitive>",
)


class Website(Site):
    """A web server on port 80, in a network that the test can break."""

    world = Network

    def __init__(self, typed, monkeypatch) -> None:
        monkeypatch.setattr(Network, "listeners", (("0.0.0.0", 80),))
        super().__init__(typed, monkeypatch, WEBSITE)
        self.cluster.run(3000)
        monkeypatch.setattr(health.ServiceWatch.require_serving, "__defaults__", (2,))

    def firewall(self, *nodes: str) -> None:
        self.cluster.blocked = frozenset((node, 80) for node in nodes)


@pytest.fixture
def site(typed, monkeypatch) -> Website:
    return Website(typed, monkeypatch)


@pytest.mark.parametrize(
    "line",
    [
        "node drain {home}",
        pytest.param("resource move site {other}", marks=slow),
        pytest.param("node standby {home} --rollback", marks=slow),
    ],
)
def test_service_returns_if_a_firewall_hides_it(site, line):
    site.firewall(*site.others)
    assert "192.0.2.9:80" in site.require_rollback(line)["error"]["message"]
    assert site.cluster.active("web") == [site.home]


def test_move_waits_for_the_address(site):
    moving = AgentHealth("being moved", "warning").having(Condition.MOVING_ADDRESS)
    for name, value in zip(("health", "report"), moving.attribute_values(), strict=True):
        site.set_attribute(site.others[0], f"{PRIVATE}pcsx-{name}-web", value)

    ran = site.run("resource move site {other} --wait=4")
    assert ran.status != 0 and "still moving the address" in ran.err, ran.err


@slow
@pytest.mark.parametrize("is_blocked", [False, True])
def test_drain_succeeds_unless_access_is_known_to_be_lost(site, is_blocked):
    if is_blocked:
        site.firewall(site.home, *site.others)
        site.cluster.run(20_000)
    ran = site.run("node drain {home}")
    assert ran.status == 0 and ("reach vip could not be verified" in ran.err) == is_blocked
    assert site.cluster.active("web")[0] in site.others


@slow
@pytest.mark.parametrize(
    "line", ["resource disable web", "resource update vip ip=192.0.2.10 --force"]
)
def test_address_that_is_given_up_on_purpose_is_not_required(site, line):
    site.must(f"{line} --rollback=30")


@slow
@pytest.mark.parametrize("is_canary", [False, True])
def test_rolling_update_stops_if_a_firewall_hides_the_service(typed, site, monkeypatch, is_canary):
    updated = site.others[0] if is_canary else site.home
    site.firewall(*site.others)
    monkeypatch.setattr(machine, "update_lock", lambda waits: nullcontext())
    monkeypatch.setattr(machine, "resume_at_boot", lambda wanted: None)
    monkeypatch.setattr(machine, "run_command", lambda *_, **__: None)
    monkeypatch.setattr(rolling_plan, "wait_reason", lambda *_: None)
    monkeypatch.setattr(rolling.RollingUpdate, "_require_readiness", lambda _: None)
    monkeypatch.setattr(rolling.canary, "next_canary", lambda *args: "" if args[3] else "site")
    ran = typed(site.cluster, int(updated[1]), "node rolling -- true")
    assert ran.status == 1 and "192.0.2.9:80" in ran.err, ran.err
    assert site.cluster.active("web") == [site.home]


class Database(Site):
    """A primary on `home`, whose agent reports at its monitors that it needs a replica."""

    def __init__(self, typed, monkeypatch) -> None:
        super().__init__(typed, monkeypatch, RESOURCES + MONITORED)
        for node, score in zip((self.home, *self.others), (100, 10, 5), strict=True):
            self.set_attribute(node, "master-sql", str(score))
        self.report("primary")
        self.later_reports: list[str] = []
        """What the agent reports after each pause of the command, once a replica has stopped."""
        monkeypatch.setattr(health, "time", self)
        monkeypatch.setattr(health, "RETRY_TIMEOUT_S", 9)

    def report(self, line: str) -> None:
        self.set_attribute(self.home, f"{PRIVATE}pcsx-health-sql", line)

    def monotonic(self) -> float:
        return time.monotonic()

    def sleep(self, seconds: float) -> None:
        time.sleep(seconds)
        if self.later_reports:
            self.report(self.later_reports.pop(0))


@pytest.fixture
def database(typed, monkeypatch) -> Database:
    return Database(typed, monkeypatch)


@slow
def test_drain_of_a_replica_is_undone_if_it_blocks_the_primary(database, monkeypatch):
    database.later_reports = ["critical: writes are blocked"]
    restore = Relocator.restore

    def restore_and_recover(*arguments):
        database.report("primary")
        return restore(*arguments)

    monkeypatch.setattr(Relocator, "restore", restore_and_recover)
    error = database.require_rollback("node drain {other}")["error"]
    assert "writes are blocked" in error["message"]


@slow
def test_service_that_was_critical_does_not_undo_a_drain(database):
    database.report("critical: writes are blocked")
    database.must("node drain {other}")


@slow
def test_critical_state_that_passes_does_not_undo_a_drain(database, monkeypatch):
    database.later_reports = ["critical: writes are blocked"]
    find = health.ServiceWatch._find_critical
    seen = []

    def find_and_recover(access):
        seen.append(find(access))
        database.report("primary")
        return seen[-1]

    monkeypatch.setattr(health.ServiceWatch, "_find_critical", find_and_recover)
    database.must("node drain {other}")
    assert any(seen) and not seen[-1]


@slow
@pytest.mark.parametrize("line", ["resource move db {other} --promoted", "node drain {home}"])
def test_switchover_to_a_healthy_replica_is_kept(database, line):
    database.set_attribute(database.others[0], f"{PRIVATE}pcsx-health-sql", "replica")
    database.must("resource meta db resource-stickiness=1000")
    database.set_attribute(database.others[0], "master-sql", "100")
    database.must(line)
    assert database.cluster.machines[int(database.others[0][1])].services["sql"] == "promoted"
