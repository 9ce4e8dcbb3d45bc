"""Services wait while their mirror has suspended writes, and a dead file system is recovered."""

import pytest

from pcsx.agents.types import Exit
from pcsx.catalog.tables import ADAPTERS, WRITE_PROBES
from pcsx.cib.state.status import WAITS_FOR_STORAGE
from pcsx.common.health import AgentHealth, Condition, critical
from pcsx.daemon.readiness import suspended_storage, write_probes
from pcsx.protocol import Tool
from tests.sim.agents import AgentCall, AgentModel
from tests.sim.cluster import Cluster
from tests.sim.planning import POWER

MIRROR = ("ocf", "pcsx", "stateful")
MOUNT = ("ocf", "pcsx", "http")
MONITOR = '<operations><op id="{}-m" name="monitor" interval="2s"/></operations>'
RESOURCES = f"""
<clone id="disk"><meta_attributes id="m"><nvpair id="m-p" name="promotable" value="true"/>
  </meta_attributes><primitive id="mirror" class="ocf" provider="pcsx" type="stateful"/></clone>
<group id="shop">
  <primitive id="fs" class="ocf" provider="pcsx" type="http">{MONITOR.format("fs")}</primitive>
  <primitive id="db" class="ocf" provider="pcsx" type="dummy">{MONITOR.format("db")}</primitive>
</group>
<primitive id="other" class="ocf" provider="pcsx" type="dummy"/>
"""
CONSTRAINTS = """
<rsc_location id="first" rsc="disk" role="Promoted" node="n1" score="30"/>
<rsc_location id="beside" rsc="other" node="n1" score="30"/>
<rsc_colocation id="c" rsc="shop" with-rsc="disk" with-rsc-role="Promoted" score="INFINITY"/>
<rsc_order id="o" first="disk" first-action="promote" then="shop" then-action="start"/>
"""


@pytest.fixture(autouse=True)
def _agents(monkeypatch):
    monkeypatch.setitem(ADAPTERS, MIRROR, "mirror")
    monkeypatch.setitem(WRITE_PROBES, MOUNT, "mount")
    monkeypatch.setattr(write_probes, "STOCK_MIRRORS", {MIRROR})


class Storage(AgentModel):
    """The mirror and its file system on n1. The calls of db fail while *is_blocked*."""

    def __init__(self) -> None:
        self.is_suspended = False
        self.is_blocked = False
        self.mount = AgentHealth("accepts writes")
        self.calls: list[str] = []

    def begin(self, call: AgentCall) -> None:
        if call.machine.id == 1 and call.action in ("start", "stop"):
            self.calls.append(f"{call.action} {call.resource}")

    def delay_ms(self, call: AgentCall) -> int:
        return 5000 if self.is_blocked and call.resource == "db" else 0

    def result(self, call: AgentCall) -> Exit | None:
        if "mirror" in call.invocation.argv[1:]:
            health = AgentHealth("up", replica={"serves": True, "is_current": True})
            if self.is_suspended and call.machine.id == 1:
                health = health.having(Condition.SUSPENDED)
            return printed(health)
        if "mount" in call.invocation.argv[1:]:
            return printed(self.mount)
        if call.key == (1, "fs", "stop"):
            self.mount = AgentHealth("accepts writes")
        if self.is_blocked and call.key[:2] == (1, "db"):
            return Exit(timed_out=True)
        return None


def printed(health: AgentHealth) -> Exit:
    return Exit(code=0, stdout="\n".join(health.attribute_values()).encode())


def started(constraints: str = "", **settings) -> tuple[Cluster, Storage]:
    cluster = Cluster(
        1, 3, resources=RESOURCES + POWER, constraints=CONSTRAINTS + constraints, **settings
    )
    storage = Storage()
    cluster.agent_models.insert(0, storage)
    cluster.switch.report({})
    cluster.boot()
    cluster.until(lambda: cluster.active("db") == ["n1"] and cluster.at_rest(), 20_000)
    storage.calls.clear()
    return cluster, storage


def attributes(cluster: Cluster) -> dict[str, str]:
    return cluster.machines[1].node.member.local.attributes


def suspend(cluster: Cluster, storage: Storage) -> None:
    storage.is_suspended = storage.is_blocked = True
    cluster.until(lambda: WAITS_FOR_STORAGE in attributes(cluster), 4000)


def failures(cluster: Cluster) -> list[str]:
    return [name for name in attributes(cluster) if name.startswith("fail-count-")]


def test_monitors_that_time_out_during_a_suspension_are_no_failures():
    cluster, storage = started()
    suspend(cluster, storage)
    assert attributes(cluster)[WAITS_FOR_STORAGE] == "db fs mirror"
    cluster.run(12_000)

    # A monitor that began during the suspension may time out only after it.
    storage.is_suspended = False
    cluster.until(lambda: WAITS_FOR_STORAGE not in attributes(cluster), 4000)
    storage.is_blocked = False
    cluster.run(8000)
    assert (storage.calls, failures(cluster)) == ([], [])


def test_stop_waits_for_the_end_of_the_suspension_but_others_do_not(typed):
    cluster, storage = started()
    suspend(cluster, storage)
    assert not typed(cluster, 2, "resource disable shop other --force").status
    cluster.run(8000)
    assert storage.calls == ["stop other"]

    storage.is_suspended = storage.is_blocked = False
    cluster.until(lambda: not cluster.active("fs"), 10_000)
    assert failures(cluster) == []


def test_stop_that_a_suspension_has_blocked_is_repeated(typed):
    cluster, storage = started()
    storage.is_blocked = True
    assert not typed(cluster, 2, "resource disable shop --force").status
    cluster.until(lambda: storage.calls, 2000)
    suspend(cluster, storage)
    cluster.run(7000)
    assert cluster.active("db") == ["n1"]

    storage.is_suspended = storage.is_blocked = False
    cluster.until(lambda: not cluster.active("fs"), 10_000)
    assert storage.calls.count("stop db") > 1
    assert (failures(cluster), cluster.machines[1].boots) == ([], cluster.machines[2].boots)


def test_wait_ends_at_its_limit(monkeypatch):
    monkeypatch.setattr(suspended_storage, "WAIT_MAX_MS", 4000)
    cluster, storage = started()
    suspend(cluster, storage)
    cluster.until(lambda: "stop db" in storage.calls, 20_000)
    assert failures(cluster) == ["fail-count-db#monitor_2000"]


@pytest.mark.parametrize(("resource", "is_awaited"), [("fs", True), ("other", False)])
def test_agents_report_counts_only_while_a_monitor_can_withdraw_it(resource, is_awaited):
    cluster, _ = started()
    cluster.until(lambda: cluster.active("other") == ["n1"], 2000)
    _, fields = critical("suspended").having(Condition.SUSPENDED).attribute_values()
    words = (f"--name=pcsx-report-{resource}", "--private", f"--update={fields}")
    cluster.ask(1, Tool("attrd_updater", words))
    cluster.run(500)
    assert (WAITS_FOR_STORAGE in attributes(cluster)) == is_awaited


def test_node_without_quorum_stops_at_once():
    cluster, storage = started()
    suspend(cluster, storage)
    storage.is_blocked = False
    cluster.partition((1,), (2, 3))
    cluster.unpowered.add(1)
    cluster.faults.fence_ms = (60_000, 60_000)
    cluster.until(lambda: "stop fs" in storage.calls, 15_000)


def test_own_stop_of_a_node_without_quorum_is_not_repeated():
    cluster, storage = started(properties=(("stonith-enabled", "false"),))
    suspend(cluster, storage)
    cluster.partition((1,), (2, 3))
    cluster.until(lambda: "stop fs" in storage.calls, 20_000)
    assert storage.calls.count("stop db") == 1


def test_service_that_needs_a_ticket_does_not_wait(typed):
    cluster, storage = started()
    assert not typed(cluster, 2, "ticket grant site --force").status
    assert not typed(cluster, 2, "configure rsc_ticket t site: db").status
    suspend(cluster, storage)
    assert attributes(cluster)[WAITS_FOR_STORAGE] == "fs mirror"


def test_dead_file_system_is_mounted_again_below_its_service():
    cluster, storage = started()
    storage.mount = critical("it fails all writes").having(Condition.NEEDS_REMOUNT)
    cluster.until(lambda: "start db" in storage.calls, 15_000)
    cluster.run(11_000)
    assert storage.calls == ["stop db", "stop fs", "start fs", "start db"]


def test_full_file_system_is_reported_and_left_running(typed):
    cluster, storage = started()
    storage.mount = critical("it is full")
    cluster.run(11_000)
    assert "fs on n1: it is full" in typed(cluster, 2, "status").out

    storage.mount = AgentHealth("accepts writes")
    cluster.run(11_000)
    assert "it is full" not in typed(cluster, 2, "status").out
    assert storage.calls == []


def test_file_system_is_not_probed_in_maintenance(typed):
    cluster, storage = started()
    assert not typed(cluster, 2, "property set maintenance-mode=true").status
    cluster.run(1000)
    storage.mount = critical("it is read-only").having(Condition.NEEDS_REMOUNT)
    cluster.run(11_000)
    assert failures(cluster) == []
