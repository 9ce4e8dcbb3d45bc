"""Whatever an administrator does while a guest migrates, it keeps running."""

from random import Random

import pytest
from lxml import etree

from pcsx.protocol import Cleanup, NodeStop
from tests.sim.cluster import set_property
from tests.sim.faults import Faults
from tests.sim.guests import Hosts, guest
from tests.sim.resources.failed_migrations_support import ON_STORAGE, STORAGE


def locate(hosts, id, host, score):
    attributes = {"id": id, "rsc": "vm", "node": host, "score": score}
    hosts.edit(
        lambda tree: etree.SubElement(tree.find(".//constraints"), "rsc_location", attributes)
    )


def pass_through_maintenance(hosts, source, target):
    hosts.edit(lambda tree: set_property(tree, "maintenance-mode", "true"))
    hosts.run(1000)
    hosts.edit(lambda tree: set_property(tree, "maintenance-mode", "false"))


def change_membership(hosts, source, target):
    """Stop an idle node. That ends the transition, so the next one must finish the migration."""
    hosts.ask(5, NodeStop(""))
    hosts.run(100)


COMMANDS = {
    "membership": change_membership,
    "maintenance": pass_through_maintenance,
    "refresh": lambda hosts, source, target: hosts.ask(3, Cleanup("vm", refresh=True)),
    "refresh all": lambda hosts, source, target: hosts.ask(3, Cleanup(refresh=True)),
    "refresh source": lambda hosts, source, target: hosts.ask(3, Cleanup("vm", source, True)),
    "refresh target": lambda hosts, source, target: hosts.ask(3, Cleanup("vm", target, True)),
    "standby source": lambda hosts, source, target: hosts.standby(source),
    "standby target": lambda hosts, source, target: hosts.standby(target),
    "stop source": lambda hosts, source, target: hosts.ask(hosts.id_of(source), NodeStop("")),
    "stop target": lambda hosts, source, target: hosts.ask(hosts.id_of(target), NodeStop("")),
    "ban target": lambda hosts, source, target: locate(hosts, "ban", target, "-INFINITY"),
    "move back": lambda hosts, source, target: locate(hosts, "back", source, "500"),
}


def migrate(seed, commands, *, has_storage=False, policy="stay"):
    """Move a guest, give each of the *commands* after its pause, and check the outcome."""
    resources = guest("vm", pcsx_failed_migration=policy) + (STORAGE if has_storage else "")
    constraints = ON_STORAGE.format("vm") if has_storage else ""
    hosts = Hosts(seed, 5, resources, constraints=constraints).start("vm")
    (source,) = hosts.active("vm")
    target = min({"n1", "n2", "n3"} - {source})
    hosts.faults = Faults(agent_ms=(500, 1500))
    locate(hosts, "move", target, "100")
    for name, pause_ms in commands:
        hosts.run(pause_ms)
        COMMANDS[name](hosts, source, target)
    hosts.run(25_000)  # enough for two migrations and a monitor
    (host,) = hosts.active("vm")
    if policy == "restart":  # then it is enough that it never ran twice, which the judge checks
        return
    history = " ".join(f"{task}:{node}" for id, task, node in hosts.operations if id == "vm")
    assert not hosts.count("start")["vm"], f"{commands}: {history}"
    given = {name for name, _ in commands}
    if "move back" in given and given.isdisjoint(("standby source", "stop source")):
        assert host == source, f"{commands}: {history}"
    else:
        assert (host == target) == given.isdisjoint(
            ("standby target", "stop target", "ban target")
        ), history
    assert ("vm", "monitor", host) in hosts.operations
    members = [machine.node.member for machine in hosts.members() if machine.node.member]
    attributes = [name for member in members for name in member.local.attributes]
    assert not [name for name in attributes if name.startswith("fail-count")], history


@pytest.mark.parametrize(
    "commands",
    [
        [("standby target", 100), ("refresh", 100)],
        [("membership", 100), ("standby target", 0), ("refresh", 0)],
        [("move back", 100), ("membership", 1500)],
        [("stop target", 100), ("membership", 1500)],
        [("stop source", 0), ("refresh all", 1700)],
    ],
)
def test_guest_survives(commands):
    migrate(1, commands)


def begin_migration(hosts, *, arrives_early):
    """Move the guest from n1 to n2, until `migrate_to` has begun."""
    hosts.faults = Faults(agent_ms=(3000, 3000), early_arrivals=float(arrives_early))
    locate(hosts, "move", "n2", "100")
    hosts.until(lambda: hosts.count("migrate_to")["vm"] == 1, 2000, 10)


def test_target_stops_an_arriving_guest_when_it_loses_quorum_together_with_the_source():
    hosts = Hosts(3, 5, guest("vm"), properties=(("stonith-enabled", "false"),)).start("vm")
    begin_migration(hosts, arrives_early=True)
    assert hosts.active("vm") == ["n2"]
    hosts.partition((1, 2), (3, 4, 5))
    hosts.until(lambda: hosts.count("start")["vm"] == 1, 60_000)
    hosts.run(4000)
    assert hosts.active("vm") in (["n3"], ["n4"], ["n5"])


def test_target_that_leaves_during_maintenance_reports_the_arriving_guest():
    hosts = Hosts(1, 3, guest("vm")).start("vm")
    begin_migration(hosts, arrives_early=False)
    assert hosts.active("vm") == ["n1"]
    hosts.faults = Faults()  # a probe ends before the guest arrives
    hosts.edit(lambda tree: set_property(tree, "maintenance-mode", "true"))
    hosts.ask(2, NodeStop(""))
    hosts.run(10_000)
    assert hosts.machines[1].node.member.cluster_state.node_table.nodes[2].left_running == ["vm"]


@pytest.mark.parametrize("seed", range(40))
@pytest.mark.slow
def test_guest_survives_random_commands(seed):
    chance = Random(seed)
    names = chance.sample(sorted(COMMANDS), chance.randint(1, 3))
    if "maintenance" in names:  # a node that stops meanwhile would be fenced afterwards
        names = [name for name in names if not name.startswith("stop")]
    if {"stop source", "stop target"} <= set(names):  # quorum might be lost
        names.remove("stop source")
    if seed % 2 and "membership" not in names:
        names.insert(0, "membership")
    commands = [(name, chance.choice((0, 20, 300, 900, 1700))) for name in names]
    migrate(seed, commands, has_storage=seed % 3 == 0, policy="stay" if seed % 5 else "restart")
