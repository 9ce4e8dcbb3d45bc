"""A guest is neither restarted nor run twice when its live migration fails or is interrupted."""

from random import Random

import pytest
from lxml import etree

from pcsx.agents.types import Exit
from pcsx.daemon.state.history_text import remark_of, text_of
from pcsx.protocol import Cleanup, NodeStop
from tests.sim import moves
from tests.sim.cluster import set_property
from tests.sim.faults import Faults
from tests.sim.guests import Hosts, guest
from tests.sim.resources.failed_migrations_support import ON_STORAGE, STORAGE, failing

VIP = '<primitive id="vip" class="ocf" provider="pcsx" type="dummy"/>'


def stuck(resources: str = "", **options) -> tuple[Hosts, str]:
    """Return hosts whose guest could not leave its host, which is in standby, and that host."""
    hosts = Hosts(1, 3, resources or guest("vm"), **options).start("vm")
    (source,) = hosts.active("vm")
    hosts.faults = failing("refused")
    hosts.standby(source)
    hosts.rest()
    return hosts, source


def break_agent(machines: list) -> None:
    """Make every operation on the guest fail on *machines*."""
    for machine in machines:
        machine.run_agent = lambda invocation, run=machine.run_agent: (
            Exit(code=1)
            if dict(invocation.env).get("OCF_RESOURCE_INSTANCE") == "vm"
            else run(invocation)
        )


def history(hosts: Hosts) -> list[str]:
    hosts.run(6000)
    events = hosts.members()[0].node.member.ledger.event_history.about("vm")
    return [f"{text_of(event)} [{remark_of(event)}]" for event in events][::-1]


def test_refused_migration_leaves_guest_running_and_monitored_until_cleanup():
    hosts, source = stuck(guest("vm", failure_timeout="5s", migration_threshold="1"))
    hosts.run(20_000)
    assert hosts.active("vm") == [source]
    assert (hosts.count("migrate_to"), hosts.count("stop")["vm"]) == ({"vm": 1}, 0)
    assert hosts.count("probe") == {"vm": 2} and hosts.count("monitor")["vm"] >= 3
    hosts.faults = Faults()
    hosts.ask(1, Cleanup("vm"))
    hosts.rest()
    (target,) = hosts.active("vm")
    assert target != source and not hosts.count("start")["vm"]
    lines = history(hosts)
    assert lines[1:3] == [
        f"live migration of vm failed on {source}: {moves.REFUSAL} []",
        f"vm is still running on {source} []",
    ]
    assert lines[-1].startswith(f"migrate vm: {source} -> {target} [live, took ")
    assert not any("away" in line for line in lines)


@pytest.mark.parametrize("way", ["timeout", "arrived", "unconfirmed"])
@pytest.mark.slow
def test_guest_is_accepted_where_the_probes_find_it(way):
    hosts = Hosts(2, 3, guest("vm")).start("vm")
    (source,) = hosts.active("vm")
    hosts.faults = failing(way)
    hosts.standby(source)
    hosts.rest()
    (host,) = hosts.active("vm")
    assert (host == source) == (way == "timeout")
    assert not hosts.count("start")["vm"] and not hosts.count("stop")["vm"]
    assert not any("away" in line for line in history(hosts))
    assert ("vm", "monitor", host) in hosts.operations
    # An old failure must not spoil the migrations back and forth.
    hosts.faults = Faults(agent_ms=(300, 900))
    for _ in range(3):
        hosts.standby(source, "off")
        hosts.rest()
        (source,) = hosts.active("vm")
        hosts.standby(source)
        hosts.run(150)
        hosts.edit(
            lambda tree: tree.find("configuration/resources/primitive").set(
                "description", str(hosts.now_ms)
            )
        )
        hosts.rest()
        assert hosts.active("vm") not in ([], [source])
    assert not hosts.count("start")["vm"]


@pytest.mark.slow
def test_stuck_guest_keeps_its_storage_and_virtual_ip():
    resources = f'{STORAGE}<group id="site">{guest("vm")}{VIP}</group>'
    hosts, source = stuck(resources, constraints=ON_STORAGE.format("site"))
    assert hosts.active("vm") == hosts.active("vip") == [source] and source in hosts.active("fs")
    hosts.faults = Faults()
    hosts.ask(1, Cleanup("vm"))
    hosts.rest()
    assert hosts.active("vm") == hosts.active("vip") != [source]
    assert source not in hosts.active("fs") and not hosts.count("start")["vm"]


@pytest.mark.slow
@pytest.mark.parametrize("then", ["crashes", "is disabled", "loses its host"])
def test_stuck_guest_is_still_recovered_and_stopped(then):
    hosts, source = stuck()
    if then == "crashes":
        del hosts.machines[hosts.id_of(source)].services["vm"]
        hosts.judge.acted(hosts.machines[hosts.id_of(source)])
    elif then == "is disabled":
        pair = {"id": "off", "name": "target-role", "value": "Stopped"}
        hosts.edit(lambda tree: etree.SubElement(tree.find(".//*[@id='vm-meta']"), "nvpair", pair))
    else:
        hosts.power_off(hosts.id_of(source))
    hosts.run(12_000)
    hosts.rest()
    assert source not in hosts.active("vm")
    assert len(hosts.active("vm")) == (then != "is disabled")


@pytest.mark.slow
@pytest.mark.parametrize("is_repaired", [True, False])
def test_host_that_shuts_down_tries_once_more_then_restarts_the_guest(is_repaired):
    hosts, source = stuck()
    hosts.run(3000)
    if is_repaired:
        hosts.faults = Faults()
    hosts.ask(hosts.id_of(source), NodeStop(""))
    hosts.until(lambda: hosts.active("vm") not in ([], [source]), 30_000)
    hosts.run(2000)
    assert hosts.count("migrate_to")["vm"] == 2
    assert hosts.count("start")["vm"] == (not is_repaired)


@pytest.mark.sample(2)
@pytest.mark.parametrize("broken", ["source", "target"])
def test_nothing_is_stopped_or_started_while_a_probe_fails(broken):
    hosts = Hosts(3, 3, guest("vm")).start("vm")
    (source,) = hosts.active("vm")
    machines = [m for m in hosts.members() if (m.name == source) == (broken == "source")]
    break_agent(machines)
    hosts.faults = failing("refused")
    hosts.standby(source)
    hosts.run(35_000)
    assert {task for id, task, _ in hosts.operations if id == "vm"} == {"migrate_to", "probe"}
    assert 6 <= hosts.count("probe")["vm"] <= 10
    for machine in machines:
        del machine.run_agent
    hosts.run(20_000)
    assert hosts.active("vm") == [source] and ("vm", "monitor", source) in hosts.operations
    assert not hosts.count("stop")["vm"] and hosts.count("migrate_to")["vm"] == 1


@pytest.mark.parametrize("seed", range(40))
@pytest.mark.slow
def test_healthy_guests_survive_random_trouble_during_failing_migrations(seed):
    """A guest is started again only after the host that ran it has lost its power."""
    chance = Random(seed)
    ids = ("vm1", "vm2", "vm3")
    constraints = ON_STORAGE.format("vm1") if seed % 3 == 0 else ""
    resources = "".join(map(guest, ids)) + STORAGE
    hosts = Hosts(seed, 4, resources, constraints=constraints).start(*ids)
    hosts.faults = Faults(migration_fails=0.6, agent_ms=chance.choice(((5, 60), (5, 2500))))
    died: list[str] = []
    power_off = hosts.power_off

    def note_deaths(id: int) -> None:
        died.extend(hosts.machines[id].services)
        power_off(id)

    hosts.power_off = note_deaths
    for _ in range(3):
        (source,) = hosts.active(chance.choice(ids))
        hosts.standby(source)
        hosts.run(chance.choice((10, 60, 120, 1500, 3000)))
        victim = chance.choice((hosts.dc, hosts.id_of(source), chance.randint(1, 4)))
        trouble = chance.choice(("power", "daemon", "return", "cleanup", "none"))
        if trouble == "power":
            hosts.power_off(victim)
        elif trouble == "daemon":
            hosts.kill(victim)
            hosts.run(100)
            hosts.boot(victim)
        elif trouble == "return":
            hosts.standby(source, "off")
        elif trouble == "cleanup":
            hosts.ask(victim, Cleanup())
        hosts.run(12_000)
        hosts.until(lambda: len(hosts.members()) == 4 and hosts.at_rest(), 120_000)
        hosts.standby(source, "off")
        hosts.rest()
        assert all(len(hosts.active(id)) == 1 for id in ids), hosts.tail(150)
        assert all(hosts.count("start")[id] <= died.count(id) for id in ids), hosts.tail(200)


def test_end_of_maintenance_does_not_end_the_doubt_about_a_guest():
    hosts = Hosts(3, 3, guest("vm")).start("vm")
    (source,) = hosts.active("vm")
    break_agent([machine for machine in hosts.members() if machine.name == source])
    hosts.faults = failing("refused")
    hosts.standby(source)
    for value in ("true", "false"):
        hosts.run(3000)
        hosts.edit(lambda tree, value=value: set_property(tree, "maintenance-mode", value))
    hosts.run(15_000)
    assert {task for id, task, _ in hosts.operations if id == "vm"} == {"migrate_to", "probe"}
