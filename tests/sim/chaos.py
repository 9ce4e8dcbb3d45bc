"""A cluster under a seed's own mix of faults: cuts, kills, pauses, loss, and writes."""

from __future__ import annotations

import traceback
from random import Random
from typing import Final

from lxml import etree

from pcsx.cib.attributes import property_of
from pcsx.protocol import Cleanup
from tests.sim import fence_races, half_alive, hand_moves, roles, trouble
from tests.sim.administrators import Administrators
from tests.sim.cluster import NEW, Call, Cluster
from tests.sim.faults import Faults
from tests.sim.judge import Violation
from tests.sim.liveness import Liveness
from tests.sim.registers import KEYS, Registers
from tests.sim.switch import HABITS

RESOURCES = """
<group id="service">
  <primitive id="vip" class="ocf" provider="pcsx" type="dummy">
    <operations><op id="vip-monitor" name="monitor" interval="5s" timeout="20s"/></operations>
  </primitive>
  <primitive id="web" class="ocf" provider="pcsx" type="dummy"/>
</group>
<primitive id="db" class="ocf" provider="pcsx" type="dummy">
  <meta_attributes id="db-meta"><nvpair id="db-s" name="resource-stickiness" value="10"/>
  </meta_attributes>
</primitive>
<clone id="all"><primitive id="sentry" class="ocf" provider="pcsx" type="dummy"/></clone>
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
"""
SECOND: Final = """
<primitive id="supply" class="stonith" type="fence_pcsx_demo">
  <instance_attributes id="supply-options"><nvpair id="supply-side" name="side" value="2"/>
  </instance_attributes>
</primitive>
"""
EXCLUSIVE = {"vip", "web", "db"}
UPGRADES_EVERY: Final = 5
"""In so many seeds each start may find another program, and all are upgraded in the end."""
STAYS_EVERY: Final = 10
"""Of so many seeds one is watched for a while after all is well."""
OPTIONS: Final[tuple[tuple[tuple[str, str], ...], ...]] = (
    (),
    (),
    (),
    (("last_man_standing", "1"), ("last_man_standing_window", "2000")),
    (("wait_for_all", "1"),),
    (("auto_tie_breaker", "1"),),
    (("allow_downscale", "1"),),
)


CALM_MS: Final = {"fast": 2500, "standard": 5500}
"""How long a round of trouble is left to itself at most: a while of its profile's own time."""

SWARM_FROM: Final = 200
"""Seeds from here on draw everything: size, options, policies, and which faults there are."""
ADMINISTRATORS_FROM: Final = 2_000_000
"""Of the seeds from here on every other one has administrators at work, beside all else."""
ADMINISTRATORS: Final = "administrators"
"""What a case of the corpus names that is to run without them."""
POWER_FROM: Final = 7_900_000
"""Seeds from here on have fence devices that report the power of nodes, not always rightly."""
MOVES_FROM: Final = 8_500_000
"""In every other seed from here on a service can move live, and may take long for it."""
MOVES: Final = '<nvpair id="db-m" name="allow-migrate" value="true"/>'
LINGERING_FROM: Final = 9_600_000
"""Seeds from here on have fence agents that go on after the machine is off."""
HALF_ALIVE_FROM: Final = 20_000_000
"""Of four seeds from here on, one has copied or moved machines, and one a pair with bad disks."""
HUNG_WORKERS_FROM: Final = 22_000_000
"""In every third seed from here on, workers hang in their next plan."""
FAILING_MOVES_FROM: Final = 42_000_000
"""From here on, half of the live migrations fail, and the service stays where it is found."""
STAYS: Final = '<nvpair id="db-stays" name="pcsx-failed-migration" value="stay"/>'
BAD_DISKS: Final = ("fail_disk", "hang_disk")
RARE_FROM: Final = 1_000_000
"""Seeds from here on have what is rare in their menus too."""


def faults_of(chance: Random) -> Faults:
    """Return a mix of faults of the seed's own; most seeds have few of them."""
    return Faults(
        loss=chance.choice((0.0, 0.0, 0.02, 0.1)),
        delay_ms=chance.choice(((0, 2), (1, 20), (0, 80))),
        duplicate=chance.choice((0.0, 0.0, 0.05)),
        sync_ms=chance.choice(((1, 4), (1, 40))),
        agent_ms=chance.choice(((5, 60), (5, 800))),
        fence_ms=chance.choice(((20, 200), (20, 3000))),
        fence_fails=chance.choice((0.0, 0.0, 0.3)),
    )


def more_faults(faults: Faults, chance: Random) -> Faults:
    """Return *faults*, and some that are rarer."""

    def sometimes(share: float) -> bool:
        return chance.random() < share

    if sometimes(0.15):
        faults.burst = chance.choice((0.02, 0.1, 0.3))
    if sometimes(0.05):
        faults.loss = 0.3
    if sometimes(0.15):
        faults.long_ms = chance.choice((100, 1000))
    if sometimes(0.15):
        faults.clog_ms = chance.choice((300, 2000, 5000))
    if sometimes(0.2):
        faults.corrupt = chance.choice((0.001, 0.05))
    if sometimes(0.3):
        faults.drift = 1e-3
    if sometimes(0.3):
        faults.wall_s = chance.choice((2, 3600, 86_400))
    if sometimes(0.15):
        faults.agent_fails = chance.choice((0.02, 0.2))
    if sometimes(0.1):
        faults.agent_hangs = 0.03
    if sometimes(0.1):
        faults.fence_hangs = 0.2
    if sometimes(0.2):
        faults.fence_late_ms = (500, 8000)
    return faults


class Chaos:
    """One run: a cluster, *rounds* of trouble of the seed's own kinds, then peace and judgement."""

    def __init__(
        self,
        seed: int,
        rounds: int = 4,
        *,
        skip: frozenset[int] = frozenset(),
        without: frozenset[str] = frozenset(),
        calm_ms: int = 0,
    ) -> None:
        """Draw the run of *seed*, but for the rounds in *skip* and the faults in *without*.

        *without* may name the administrators too. *calm_ms*: for how long a round is left to itself
        at most, if not as its profile has it.
        """
        self.chance = Random(seed)
        self.seed, self.rounds = seed, rounds
        self.skip = skip
        self.menu: tuple[str, ...] = trouble.EARLY
        self.unfenced = False
        if fence_races.is_race(seed):
            self.cluster = self._race(seed, without)
            without |= {ADMINISTRATORS}
        elif seed >= SWARM_FROM:
            self.cluster = self._swarm(seed, without)
        else:
            count = self.chance.choice((3, 3, 4, 5))
            profile = self.chance.choice(("fast", "standard"))
            faults = _spared(faults_of(self.chance), without)
            self.cluster = Cluster(seed, count, profile=profile, faults=faults, resources=RESOURCES)
        if seed >= POWER_FROM and not fence_races.is_race(seed):
            self._report_power(Random(f"power {seed}"))
        self.cluster_state = trouble.Scene(self.cluster, self.chance)
        self.registers = Registers(self.cluster)
        self.cluster.judge.exclusive = set(EXCLUSIVE)
        self._calm_ms = calm_ms or CALM_MS[self.cluster.config.profile]
        if seed >= RARE_FROM:  # long enough for who is lost to be fenced, and then some
            self._calm_ms *= 2
        self.upgrades = seed >= SWARM_FROM and seed % UPGRADES_EVERY == 1
        self.upgrades &= not fence_races.is_race(seed)
        if self.upgrades:
            self.cluster.upgrading = Random(f"upgrade {seed}")
        can_move = len(self.cluster.machines) > 1 and not (self.unfenced or self.upgrades)
        if can_move and hand_moves.is_drawn(seed):
            self.menu = tuple(hand_moves.MENU)
        faults = self.cluster.faults
        fails = faults.agent_fails or faults.agent_hangs or "starve" in self.menu
        self._fencing_hangs = bool(faults.fence_hangs)
        self._failing = bool(fails)
        """Whether an operator must clean up what failed."""
        self._written = 0
        works = seed >= ADMINISTRATORS_FROM and seed % 2 == 0 and ADMINISTRATORS not in without
        self.administrators: Administrators | None = None
        if works:
            chance = Random(f"administrators {seed}")
            self.administrators = Administrators(self.cluster_state, chance, unfenced=self.unfenced)

    def _race(self, seed: int, without: frozenset[str]) -> Cluster:
        """Draw two nodes with slow devices, of which one must survive each cut of their link."""
        faults, chance = fence_races.race_faults(seed), self.chance
        fence_races.slow_down_devices(faults, seed)
        self.menu = fence_races.MENU_NAMES
        profile = chance.choice(("fast", "standard"))
        resources = fence_races.race_resources(RESOURCES, seed)
        cluster = Cluster(
            seed, 2, profile=profile, faults=_spared(faults, without), resources=resources
        )
        cluster.switch.report({})
        cluster.judge.one_survives = True
        return cluster

    def _swarm(self, seed: int, without: frozenset[str]) -> Cluster:
        """Draw a cluster, and the few kinds of trouble that it gets."""
        chance = self.chance
        count = chance.choice((1, 2, 2, 2, 3, 3, 3, 3, 4, 5, 7))
        half_dead = _half_alive(seed)
        if half_dead == BAD_DISKS:
            count = 2
        links = 2 if chance.random() < 0.1 else 1
        self.unfenced = count > 2 and chance.random() < 0.25
        menu = chance.sample(trouble.DRAWN, chance.randint(1, 5))
        if seed >= RARE_FROM:
            menu = [*menu[:2], *chance.sample(trouble.RARE, chance.randint(1, 3))]
        self.rounds = chance.randint(2, 4)
        properties = {}
        faults = more_faults(faults_of(chance), chance)
        if count == 2:
            fence_races.slow_down_devices(faults, seed)
        if self.unfenced:
            properties["stonith-enabled"] = "false"
            menu = [name for name in menu if name not in trouble.NEEDS_FENCING]
            # A stop that fails or hangs where nobody can fence is a person's.
            faults.agent_fails = faults.agent_hangs = 0.0
        else:
            policy = chance.choice(("stop", "stop", "freeze", "demote"))
            if policy != "stop":
                properties["no-quorum-policy"] = policy
        self.menu = (*menu, *half_dead * 2) or ("split",)
        options = chance.choice(OPTIONS)
        resources = RESOURCES
        if seed >= MOVES_FROM and seed % 2:
            resources = resources.replace("</meta_attributes>", f"{MOVES}</meta_attributes>")
            self.menu = (*self.menu, *["standby"] * 5)
            faults.agent_ms = Random(f"moves {seed}").choice(((5, 60), (5, 4000), (5, 9000)))
            if seed >= FAILING_MOVES_FROM:
                resources = resources.replace(MOVES, MOVES + STAYS)
                faults.migration_fails = 0.5
        make = Cluster
        if roles.is_drawn(seed):
            make, self.menu = roles.RoleCluster, (*self.menu, *roles.menu(unfenced=self.unfenced))
            faults.agent_ms = Random(f"slow {seed}").choice(((5, 60), (5, 1500), (5, 4000)))
        return make(
            seed,
            count,
            profile=chance.choice(("fast", "standard")),
            faults=_spared(faults, without),
            properties=tuple(properties.items()),
            options=options,
            resources=resources + (SECOND if seed >= POWER_FROM and chance.random() < 0.5 else ""),
            links=links,
        )

    def _report_power(self, chance: Random) -> None:
        """Have the fence devices report the power of nodes, each by its own habit."""
        cluster = self.cluster
        cluster.looks_ms = chance.choice((300, 2000))
        cluster.switch.report({side: chance.choice(HABITS) for side in ("", "2")})
        if self.seed >= LINGERING_FROM:
            cluster.faults.fence_lingers_ms = chance.choice((0, 2000, 6000))

    def run(self) -> Cluster:
        """Run to the end; any violation is raised with the end of the story."""
        try:
            return self._run()
        except Violation:
            raise
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)[-3:]
            where = " < ".join(f"{f.filename.rpartition('/')[2]}:{f.lineno}" for f in frames[::-1])
            text = f"no fault ends a daemon: {type(error).__name__}: {error} at {where}"
            raise Violation(f"{text}\n{self.cluster.tail(80)}") from error

    def _run(self) -> Cluster:
        cluster = self.cluster
        cluster.boot()
        cluster.run(self.chance.randint(200, self._calm_ms - 1000))
        for number in range(self.rounds):
            if self.seed >= SWARM_FROM:
                # A round of its own chance: leaving one out leaves the others as they are.
                self.chance = self.cluster_state.chance = Random(f"{self.seed}/{number}")
                if number in self.skip:
                    continue
            self._upgrade()
            self._hang_workers(number)
            self._trouble()
            self._administrate(number)
            for _ in range(self.chance.randint(0, 3)):
                self._write()
                cluster.run(self.chance.randint(1, 400))
            cluster.run(self.chance.randint(100, self._calm_ms))
        self._peace()
        self._settle()
        if self.cluster_state.is_lost:
            return cluster
        cluster.judge.final(holds)
        if key := self.registers.unexplained():
            cluster.judge.fail("S2 linearizable", f"{key}: {self.registers.history()}")
        return cluster

    def _upgrade(self) -> None:
        """Have a daemon end, and maybe another program begin in its place."""
        chance, cluster = self.cluster.upgrading, self.cluster
        up = [machine.id for machine in cluster.members() if machine.id in self.cluster_state.ids]
        if chance is not None and up and chance.random() < 0.7:
            id = chance.choice(up)
            cluster.kill(id)
            boots = cluster.machines[id].boots
            machine = cluster.machines[id]
            cluster.at(
                chance.choice((50, 500, 3000)),
                lambda: cluster.boot(id) if machine.powered and machine.boots == boots else None,
            )

    def _hang_workers(self, number: int) -> None:
        """Have some workers hang just when the trouble of this round needs a plan."""
        if self.seed >= HUNG_WORKERS_FROM and self.seed % 3 == 0:
            chance = Random(f"{self.seed}/{number}/workers")
            names = [machine.name for machine in self.cluster.machines.values()]
            self.cluster.hung_workers = {name for name in names if chance.random() < 0.5}

    def _trouble(self) -> None:
        name = self.chance.choice(self.menu)
        menus = trouble.MENU | fence_races.MENU | half_alive.MENU | hand_moves.MENU | roles.MENU
        menus[name](self.cluster_state)

    def _administrate(self, number: int) -> None:
        """Have administrators do some things in this round, now and then two at once."""
        if self.administrators is None:
            return
        chance = self.administrators.chance = Random(f"{self.seed}/{number}/administrators")
        at_ms = 0
        for _ in range(chance.randint(1, 4)):
            at_ms += chance.choice((0, 5, 50, 500, 1500, 3000))
            self.cluster.at(at_ms, self._act)

    def _act(self) -> None:
        if self.administrators is not None and not self.cluster_state.over:
            self.administrators.act()

    def _write(self) -> Call | None:
        self._written += 1
        number = self._written
        if self.seed >= SWARM_FROM and number % 2 and (ids := self.cluster_state.within()):
            key = self.chance.choice(KEYS)
            self.registers.change(self.chance.choice(ids), key, f"{number}")
            return None

        def change(tree: etree._Element) -> None:
            found = tree.find("configuration/crm_config/cluster_property_set")
            assert found is not None
            name = f"note-{number}"
            etree.SubElement(found, "nvpair", id=f"p-{name}", name=name, value=str(number))

        return self.cluster_state.edit(change)

    def _peace(self) -> None:
        """End all faults, and what operators began."""
        cluster = self.cluster
        self.cluster_state.over = True
        cluster.upgrading = None
        cluster.partition()
        cluster.faults = Faults()
        cluster.snares.clear()
        cluster.hung_workers.clear()
        cluster.switch.dead.clear()
        if self.administrators is not None:  # whoever was removed joins again
            self.cluster_state.ids = list(cluster.machines)
            self.cluster_state.removed.clear()
            for machine in cluster.machines.values():
                machine.clock.set_right(cluster.now_ms)
        for machine in cluster.machines.values():
            cluster.go_on(machine)
            machine.disk.failing, machine.disk.slow_ms, machine.barren_until_ms = "", 0, 0
            if self.upgrades and machine.features != NEW:
                machine.features = NEW
                if machine.is_up:
                    cluster.kill(machine.id)
            if machine.id in self.cluster_state.removed:
                if machine.powered:
                    cluster.power_off(machine.id)
            elif machine.disk.failed and machine.is_up:
                cluster.kill(machine.id)
            if machine.id in self.cluster_state.ids and not machine.is_up:
                cluster.boot(machine.id)
        self._tidy()

    def _settle(self) -> None:
        """Let time pass until all is well; while a node is held out no time is counted."""
        liveness = Liveness(self.cluster, fencing_hung=self._fencing_hangs)
        is_watched = self.seed % STAYS_EVERY == 0
        while not self._is_over() or (is_watched and not (liveness.stays() and self._is_over())):
            if self.cluster_state.is_lost:
                return
            self.cluster.run(200)
            liveness.look()
            liveness.placed(well=self._is_well())
        self.took_ms = liveness.took_ms

    def _tidy(self) -> None:
        """Have an operator put everything in order, again and again until all is well."""
        self.cluster_state.chance = self.chance
        administrators = self.administrators
        if administrators is not None:
            administrators.tidy()

        def plain(tree: etree._Element) -> None:
            for pair in tree.iterfind("configuration//nvpair"):
                if pair.get("name") in ("standby", "maintenance-mode"):
                    pair.set("value", "off" if pair.get("name") == "standby" else "false")

        if administrators is not None or {"standby", "maintenance"} & set(self.menu):
            self.cluster_state.edit(plain)
        if self._failing or administrators is not None:
            roles.stop_deleted_spare_by_hand(self.cluster)
            self.cluster_state.ask(Cleanup())
        for (
            id
        ) in self.cluster_state.removed:  # a fencing that was under way may have booted it again
            if self.cluster.machines[id].powered:
                self.cluster.power_off(id)
        trouble.power_on_standbys(self.cluster_state)
        half_alive.confirm_moved_node(self.cluster_state)
        trouble.begin_anew(self.cluster_state)
        self.cluster.at(8000, self._tidy)

    def _is_over(self) -> bool:
        return self._is_well() and self._is_answered()

    def _is_answered(self) -> bool:
        """Return whether all requests were answered; one that never is breaks a law."""
        if self.administrators is None:
            return True
        if late := self.administrators.unanswered():
            self.cluster.judge.fail("L8 each request is answered", "; ".join(late))
        return self.administrators.all_answered

    def _is_well(self) -> bool:
        """Return whether all that should run does, once, on machines that are all in one view."""
        cluster = self.cluster
        ids = set(self.cluster_state.ids)
        if {machine.id for machine in cluster.members()} != ids or not cluster.at_rest():
            return False
        nodes = [machine.node for machine in cluster.members()]
        levels = {
            node.member.ring.log.committed_config.level for node in nodes if node and node.member
        }
        if self.upgrades and levels != {NEW[1]}:
            return False
        if isinstance(cluster, roles.RoleCluster) and not cluster.is_placed():
            return False
        return all(len(cluster.active(resource)) == 1 for resource in EXCLUSIVE) and len(
            cluster.active("sentry")
        ) == len(ids)


def _half_alive(seed: int) -> tuple[str, ...]:
    """Return the trouble of `half_alive` that *seed* has.

    No machine moves beside administrators, who give nodes other addresses themselves.
    """
    if seed < HALF_ALIVE_FROM:
        return ()
    kinds = (("copy", "move") if seed % 2 else ("copy", "copy"), BAD_DISKS, (), ())
    return Random(f"half alive {seed}").choice(kinds)


def _spared(faults: Faults, without: frozenset[str]) -> Faults:
    """Return *faults* but for those named."""
    for name in without - {ADMINISTRATORS}:
        setattr(faults, name, getattr(Faults(), name))
    return faults


def holds(cib: object, patch: str) -> bool:
    """Return whether the property that *patch* added is in *cib*."""
    if "note-" not in patch:
        return True  # what an operator sets may be set again
    start = patch.index("note-")
    name = patch[start:].split('"')[0].split("\\")[0]
    return property_of(cib, name) is not None
