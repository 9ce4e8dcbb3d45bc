"""What goes on around each step of a scenario: upgrades, hung workers, administrators, writers."""

from random import Random

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.properties.attributes import property_of
from tests.sim.administrators import administrators_of
from tests.sim.cluster import Call
from tests.sim.cluster_faults import Scene
from tests.sim.registers import KEYS


def mix_releases(scene: Scene) -> None:
    """Let each daemon that starts speak the feature levels of this release or the previous one."""
    scene.cluster.upgrading = Random(f"upgrade {scene.seed}")


def restart_for_upgrade(scene: Scene, _step: int) -> None:
    """Usually kill a daemon, so that another release may start in its place."""
    chance = scene.cluster.upgrading
    cluster = scene.cluster
    up = [machine for machine in cluster.members() if machine.id in scene.ids]
    if up and chance.random() < 0.7:
        scene.crash(chance.choice(up), chance.choice((50, 500, 3000)))


def hang_workers(scene: Scene, step: int) -> None:
    """Have some workers hang just when the step needs a plan."""
    chance = Random(f"{scene.seed}/{step}/workers")
    names = [machine.name for machine in scene.cluster.ring_machines()]
    scene.cluster.hung_workers = {name for name in names if chance.random() < 0.5}


def administer(scene: Scene, step: int) -> None:
    """Have administrators make a few requests, now and then two at once."""
    administrators = administrators_of(scene)
    chance = administrators.chance = Random(f"{scene.seed}/{step}/administrators")

    def act() -> None:
        if not scene.over:
            administrators.act()

    at_ms = 0
    for _ in range(chance.randint(1, 4)):
        at_ms += chance.choice((0, 5, 50, 500, 1500, 3000))
        scene.cluster.at(at_ms, act)


def write(scene: Scene, _step: int) -> None:
    """Make a few changes, which must be linearizable and, once acknowledged, permanent."""
    for _ in range(scene.chance.randint(0, 3)):
        scene.writes += 1
        if scene.writes % 2 and (ids := scene.within()):
            key = scene.chance.choice(KEYS)
            scene.registers.change(scene.chance.choice(ids), key, str(scene.writes))
        else:
            write_note(scene, scene.writes)
        scene.cluster.run(scene.chance.randint(1, 400))


def write_note(scene: Scene, number: int) -> Call | None:
    """Add a cluster property that nobody changes again."""

    def change(tree: etree._Element) -> None:
        block = tree.find("configuration/crm_config/cluster_property_set")
        name = f"note-{number}"
        etree.SubElement(block, "nvpair", id=f"p-{name}", name=name, value=str(number))

    return scene.edit(change)


def holds(cib: Cib, patch: str) -> bool:
    """Return whether the note that *patch* added is in *cib*."""
    if "note-" not in patch:
        return True  # what an operator sets may be set again
    name = patch[patch.index("note-") :].split('"')[0].split("\\")[0]
    return property_of(cib, name) is not None
