"""An administrator who moves a service by hand during maintenance, and a DC that fails after it."""

from collections.abc import Callable
from typing import Final

from lxml import etree

from tests.sim.cluster import set_property
from tests.sim.cluster_faults import Scene
from tests.sim.machine import Machine

PATIENCE_MS: Final = 60_000
SCOPES: Final = ("cluster", "node", "resource", "unmanaged", "defaults")


def _set_scope(tree: etree._Element, scope: str, node: Machine, *, on: bool) -> None:
    """Begin or end the maintenance of `db`, which runs on *node*, at *scope*."""
    if scope == "cluster":
        set_property(tree, "maintenance-mode", str(on).lower())
        return
    for old in tree.xpath("//*[@id='by-hand']"):
        old.getparent().remove(old)
    if on:
        paths = {"node": f"nodes/node[@uname='{node.name}']", "defaults": "rsc_defaults"}
        owner = tree.find("configuration").find(paths.get(scope, ".//primitive[@id='db']"))
        if owner is None:
            return
        block = etree.Element("instance_attributes" if scope == "node" else "meta_attributes")
        block.set("id", "by-hand")
        is_maintenance = scope in ("node", "resource")
        name, value = ("maintenance", "true") if is_maintenance else ("is-managed", "false")
        etree.SubElement(block, "nvpair", id="by-hand-value", name=name, value=value)
        owner.insert(0, block)


def _wait(run: Scene, condition: Callable[[], bool]) -> bool:
    """Let time pass until *condition* holds; return False if it does not in time."""
    until_ms = run.cluster.now_ms + PATIENCE_MS
    while not condition() and run.cluster.now_ms < until_ms:
        run.cluster.run(5)
    return condition()


def _commit(run: Scene, change: Callable[[etree._Element], None]) -> bool:
    call = run.edit(change)
    return call is not None and _wait(run, lambda: call.done) and call.ok is not None


def move_by_hand(run: Scene) -> bool:
    """Move `db` by hand while the cluster leaves it alone, and strike the DC right afterwards."""
    cluster = run.cluster
    scope = run.chance.choice(SCOPES)

    def is_whole() -> bool:
        return len(run.within()) == len(run.ids) and cluster.at_rest()

    def hosts() -> list[Machine]:
        return [machine for machine in cluster.machines.values() if "db" in machine.services]

    if not cluster.network.whole or not _wait(run, is_whole) or not hosts():
        return False
    source = hosts()[0]
    if scope == "node" and source.is_outside_ring:
        scope = "resource"  # such a node has no entry in the configuration
    is_on = _commit(run, lambda tree: _set_scope(tree, scope, source, on=True))
    cluster.run(100)
    can_move = is_on and _wait(run, is_whole) and hosts() == [source]
    if can_move:
        target = run.chance.choice([other for other in cluster.members() if other is not source])
        run.note(f"operator: moves db by hand from {source.name} to {target.name} ({scope})")
        target.services["db"] = source.services.pop("db")
        cluster.judge.acted(source)
        cluster.judge.acted(target)
        cluster.run(run.chance.choice((0, 300, 6000)))
    for _ in range(10):
        if _commit(run, lambda tree: _set_scope(tree, scope, source, on=False)):
            break
        cluster.run(2000)
    cluster.run(run.chance.choice((0, 10, 30, 60, 120)))
    members = [machine.node.member for machine in cluster.members() if machine.node.member]
    strike = run.chance.choice((None, cluster.kill, cluster.power_off))
    if strike is not None and members and (dc := members[0].cluster_state.dc):
        machine = cluster.machine_of(dc)
        strike(machine.id)
        run.boot_later(machine.id, 50, 8000)
    return can_move
