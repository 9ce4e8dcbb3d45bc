"""A node on which an agent is broken never ends or restarts the service on another node."""

import pytest

from pcsx.agents.types import Exit
from pcsx.cib.document import Cib
from pcsx.cib.edit import nodes
from pcsx.daemon.state.ledger import Ledger
from pcsx.pe.schedule import schedule
from pcsx.protocol import Cleanup, Fence
from tests.sim.clock import START
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine
from tests.sim.remotes.world import RemoteCluster

POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
DB = """<primitive id="db" class="ocf" provider="x" type="x"><operations>
<op id="m" name="monitor" interval="2s"/></operations></primitive>"""
VIP = '<primitive id="vip" class="ocf" provider="x" type="x"/>'
PROMOTABLE = """<meta_attributes id="c-m"><nvpair id="c-p" name="promotable" value="true"/>
</meta_attributes>"""
AFTER = """<rsc_order id="o" first="c" first-action="{}" then="vip" then-action="start"/>
<rsc_colocation id="w" rsc="vip" with-rsc="c" score="INFINITY" {}/>"""
LAYOUTS = {
    "primitive": (DB, ""),
    "group": (f'<group id="g">{DB}{VIP}</group>', ""),
    "clone": (f'<clone id="c">{DB}</clone>{VIP}', AFTER.format("start", "")),
    "promotable": (
        f'<clone id="c">{PROMOTABLE}{DB}</clone>{VIP}',
        AFTER.format("promote", 'with-rsc-role="Promoted"'),
    ),
}
DEPENDENT = """<rsc_order id="o" first="{0}" first-action="{1}" then="db" then-action="start"/>
<rsc_colocation id="w" rsc="db" with-rsc="{0}" score="INFINITY" {2}/>"""
DEPENDENT_LAYOUTS = {
    "after a primitive": (VIP + DB, DEPENDENT.format("vip", "start", "")),
    "last in a group": (f'<group id="g">{VIP}{DB}</group>', ""),
    "after a promotion": (
        f'<clone id="c">{PROMOTABLE}{VIP}</clone>{DB}',
        DEPENDENT.format("c", "promote", 'with-rsc-role="Promoted"'),
    ),
}
"""In these layouts, `db` depends on `vip`."""


class Site:
    """A running service, and a last node that is switched off until `boot_broken`."""

    def __init__(self, typed, monkeypatch, layout="primitive", count=3, **options):
        self._typed = typed
        self.standby = count
        self.exits: dict[str, Exit] = {}
        """How `db` answers on the standby, by action."""
        self.changes: list[tuple[str, str, str]] = []
        """The starts, stops, promotions and demotions on the other nodes."""
        resources, constraints = (LAYOUTS | DEPENDENT_LAYOUTS)[layout]
        properties = tuple((name.replace("_", "-"), value) for name, value in options.items())
        self.cluster = cluster = Cluster(
            1,
            count,
            profile="fast",
            resources=POWER + resources,
            constraints=constraints,
            properties=properties,
        )
        monkeypatch.setattr(Machine, "run_agent", self._agent(Machine.run_agent))
        cluster.switch.report({})
        cluster.boot()
        cluster.until(cluster.at_rest, 30_000)
        self.must("node attribute n1 master-db=10 master-vip=10 --wait=60")
        self.must(f"cluster stop n{count}")
        cluster.power_off(count)
        cluster.run(1000)
        self.home = cluster.active("db")
        self.changes.clear()

    def _agent(self, obey):
        def run_agent(machine, invocation):
            id = dict(invocation.env).get("OCF_RESOURCE_INSTANCE")
            action = invocation.argv[-1]
            if machine.id == self.standby and id == "db" and action in self.exits:
                return self.exits[action]
            if machine.id != self.standby and action in ("start", "stop", "promote", "demote"):
                self.changes.append((machine.name, id, action))
            return obey(machine, invocation)

        return run_agent

    def boot_broken(self, **codes: int) -> None:
        self.exits = {action: Exit(code=code) for action, code in codes.items()}
        self.cluster.power_on(self.standby)
        self.cluster.run(16_000 if codes else 4000)

    def slow_down_standby(self) -> None:
        """Have each operation on the standby take another second."""
        cluster = self.cluster
        finish = self.cluster._continue_child

        def finish_later(machine, child):
            if machine.id != self.standby:
                return finish(machine, child)
            return cluster._schedule_call(machine, 1000, lambda: finish(machine, child))

        cluster._continue_child = finish_later

    def run(self, line: str):
        return self._typed(self.cluster, self.cluster.members()[0].id, line)

    def must(self, line: str) -> None:
        ran = self.run(line)
        assert ran.status == 0, f"{line}: {ran.err}"

    @property
    def fencings(self) -> list[str]:
        cases = self.ledger.fencings.values()
        return [case.action for case in cases if case.target == self.standby]

    @property
    def ledger(self) -> Ledger:
        return self.cluster.members()[0].node.member.ledger


@pytest.mark.parametrize(
    ("layout", "count", "code"),
    [
        ("promotable", 3, 1),
        ("primitive", 2, 6),
        *(
            pytest.param(layout, count, code, marks=pytest.mark.slow)
            for layout in LAYOUTS
            for count in (2, 3)
            for code in (1, 3, 4, 6, 127)
        ),
    ],
)
def test_standby_is_powered_off_at_its_second_fencing(typed, monkeypatch, layout, count, code):
    site = Site(typed, monkeypatch, layout, count)
    site.boot_broken(monitor=code, stop=code, demote=code)
    assert (site.fencings, site.changes) == (["reboot", "off"], [])
    assert not site.cluster.machines[count].powered and not site.ledger.failure_fencings.resources


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["group", pytest.param("promotable", marks=pytest.mark.slow)])
def test_advice_lets_the_standby_rejoin_for_its_repair(typed, monkeypatch, layout):
    site = Site(typed, monkeypatch, layout)
    site.boot_broken(monitor=1, stop=1)
    assert Ledger.restored(site.ledger.snapshot()).standby_failures == site.ledger.standby_failures
    problems = site.run("status --json").json["data"]["problems"]
    (advice,) = (problem["next"] for problem in problems if "was powered off" in problem["text"])
    assert advice in site.run("why n3").out
    site.must(advice.removeprefix("pcsx "))
    site.boot_broken(monitor=1, stop=1)
    assert len(site.cluster.members()) == 3 and len(site.fencings) == 2 and not site.changes
    assert "was powered off" not in site.run("status").out
    site.exits.clear()
    site.must(f"constraint delete {advice.split()[4]}")
    site.must("node standby n1 n2")
    site.cluster.run(3000)
    assert site.cluster.active("db") == ["n3"] and len(site.fencings) == 2


@pytest.mark.sample(2)
@pytest.mark.parametrize(("layout", "code"), [("group", 6), ("promotable", 1)])
def test_failed_probe_alone_costs_a_stop_on_the_standby(typed, monkeypatch, layout, code):
    site = Site(typed, monkeypatch, layout)
    site.cluster.machines[3].services["db"] = "started"
    site.boot_broken(monitor=code, start=code)
    assert (site.fencings, site.changes) == ([], []) and site.cluster.active("db") == site.home
    site.must("node standby n1 --force")
    site.cluster.run(3000)
    assert site.cluster.active("db") == ["n2"]


def test_move_waits_for_the_stop_on_the_standby(typed, monkeypatch):
    site = Site(typed, monkeypatch)
    site.boot_broken()
    site.exits = {"monitor": Exit(code=1)}
    site.cluster.ask(1, Cleanup("db", "n3", refresh=True))
    document = site.cluster.machines[1].node.member.cluster_state.document
    site.cluster.until(lambda: b"never-started" in document().to_bytes(), 10_000, 1)
    moving = nodes.set_attributes(document(), site.home[0], {"standby": "on"})
    actions = [step for step in schedule(moving, START).actions if step.resource == "db"]
    (start,) = (step for step in actions if step.task == "start")
    (stop,) = (step for step in actions if (step.task, step.node) == ("stop", "n3"))
    assert stop.id in start.inputs
    (at_home,) = (step for step in actions if step.task == "stop" and step is not stop)
    assert stop.id in at_home.inputs
    inquorate = Cib.from_bytes(moving.to_bytes().replace(b'have-quorum="1"', b'have-quorum="0"'))
    stops = [step for step in schedule(inquorate, START).actions if step.key == at_home.key]
    assert [step.inputs for step in stops] == [(), ()]


@pytest.mark.sample(4)
@pytest.mark.parametrize("layout", LAYOUTS)
def test_service_stays_in_place_without_fencing(typed, monkeypatch, layout):
    site = Site(typed, monkeypatch, layout, stonith_enabled="false")
    site.boot_broken(monitor=1, stop=1, demote=1)
    assert (site.fencings, site.changes) == ([], [])
    assert "cannot be probed or stopped on n3" in site.run("status").out
    assert "is-managed" not in site.run("why db").out
    assert "pcsx resource cleanup db" in site.run("status").out
    site.must("node standby n1 n2 --force")
    site.cluster.run(3000)
    assert not any(id == "db" and action != "stop" for _, id, action in site.changes)
    site.must("node unstandby n1 n2")
    site.cluster.run(3000)
    site.changes.clear()
    site.exits.clear()
    site.must("resource cleanup db --wait=60")
    assert not site.changes and "blocked" not in site.run("status").out


@pytest.mark.parametrize("layout", DEPENDENT_LAYOUTS)
def test_service_that_stays_in_place_keeps_its_dependencies(typed, monkeypatch, layout):
    site = Site(typed, monkeypatch, layout, stonith_enabled="false")
    site.boot_broken(monitor=1, stop=1)
    site.must(f"node standby {site.home[0]} --force")
    site.cluster.run(3000)
    assert not [change for change in site.changes if change[1] != "power"]


@pytest.mark.sample(2)
@pytest.mark.parametrize("layout", ["group", "promotable", *DEPENDENT_LAYOUTS])
def test_cleanup_before_the_repair_does_not_begin_a_move(typed, monkeypatch, layout):
    site = Site(typed, monkeypatch, layout, stonith_enabled="false")
    site.boot_broken(monitor=1, stop=1)
    site.must("node attribute n2 master-db=5 master-vip=5")
    top = {"group": "g", "last in a group": "g", "after a primitive": "vip"}.get(layout, "c")
    site.must(f"constraint location {top} avoids {site.home[0]}=5000")
    site.cluster.run(3000)
    site.slow_down_standby()
    site.must("resource cleanup db")
    site.cluster.run(8000)
    assert not [change for change in site.changes if change[1] != "power"]
    site.exits.clear()
    site.must("resource cleanup db --wait=60")
    assert any(id == "db" for _, id, _ in site.changes)


@pytest.mark.parametrize("policy", ["stop", "demote"])
def test_service_that_stays_in_place_stops_without_quorum(typed, monkeypatch, policy):
    site = Site(
        typed, monkeypatch, "after a promotion", 4, stonith_enabled="false", no_quorum_policy=policy
    )
    site.boot_broken(monitor=1, stop=1)
    site.cluster.power_off(2)
    site.cluster.power_off(3)
    site.cluster.run(8000)
    changes = [change for change in site.changes if change[1] != "power"]
    assert changes[:2] == [("n1", "db", "stop"), ("n1", "vip", policy)]


def test_standby_that_starts_the_service_at_boot_is_powered_off(typed, monkeypatch):
    site = Site(typed, monkeypatch)
    site.boot_broken(monitor=0, stop=1)
    assert site.fencings == ["reboot", "off"] and len(site.cluster.active("db")) == 1
    status = site.run("status").out
    assert "outside the cluster's control" in status and "resource-discovery" not in status


def test_resource_that_is_broken_everywhere_powers_no_node_off(typed, monkeypatch):
    site = Site(typed, monkeypatch)
    site.boot_broken()
    obey = Machine.run_agent

    def run_agent(machine, invocation):
        is_broken = ("OCF_RESOURCE_INSTANCE", "bad") in invocation.env
        return Exit(code=1) if is_broken else obey(machine, invocation)

    monkeypatch.setattr(Machine, "run_agent", run_agent)
    site.must("resource create bad ocf:pcsx:dummy --force")
    site.cluster.run(20_000)
    assert [case.action for case in site.ledger.fencings.values()] == ["reboot", "reboot"]
    assert list(site.ledger.failure_fencings.kept_off) == ["bad"]


@pytest.mark.slow
def test_timeouts_on_the_standby_count_as_failures(typed, monkeypatch):
    site = Site(typed, monkeypatch, "group")
    site.exits = dict.fromkeys(("monitor", "stop"), Exit(timed_out=True, signal=9))
    site.cluster.power_on(3)
    site.cluster.run(25_000)
    assert (site.fencings, site.changes) == (["reboot", "off"], [])


@pytest.mark.slow
def test_standby_that_holds_quorum_is_spared_and_the_service_stays(typed, monkeypatch):
    site = Site(typed, monkeypatch, "group")
    site.boot_broken()
    other = "n1" if site.home == ["n2"] else "n2"
    site.cluster.ask(3, Fence(other, "off"))
    site.cluster.run(8000)
    site.changes.clear()
    site.exits = {"monitor": Exit(code=1), "stop": Exit(code=1)}
    site.cluster.ask(3, Cleanup("db", "n3", refresh=True))
    site.cluster.run(8000)
    assert (site.fencings, site.changes) == ([], []) and site.cluster.active("vip") == site.home
    site.cluster.power_on(int(other[1]))
    site.cluster.run(25_000)
    assert site.fencings == ["reboot", "off"]
    assert not [change for change in site.changes if change[1] != "power"]


@pytest.mark.slow
def test_broken_remote_node_is_kept_out(monkeypatch):
    cluster = RemoteCluster(1, 3, profile="fast", resources=POWER + DB)
    cluster.boot()
    cluster.until(cluster.at_rest, 20_000)
    obey = Machine.run_agent
    stops = []

    def run_agent(machine, invocation):
        if ("OCF_RESOURCE_INSTANCE", "db") in invocation.env:
            if machine.name == "n4":
                return Exit(code=1)
            stops.extend([machine.name] * (invocation.argv[-1] == "stop"))
        return obey(machine, invocation)

    monkeypatch.setattr(Machine, "run_agent", run_agent)
    remote = cluster.add_remote()
    cluster.run(150_000)
    ledger = cluster.members()[0].node.member.ledger
    actions = {(case.boot, case.action) for case in ledger.fencings.values()}
    assert actions == {(1, "reboot"), (2, "off")}
    assert not remote.powered and not stops and len(cluster.active("db")) == 1
    assert b"#kept-out:n4" in cluster.members()[0].node.member.cluster_state.document().to_bytes()
