"""A cluster with remote nodes under a seed's own mix of faults, then peace and judgement.

`python -m tests.sim.remotes.chaos FIRST LAST [guest | bundle | nested]` runs seeds and names
those that fail. With `guest` a resource of the cluster runs the first remote node's machine, with
`bundle` there are containers with a service that is promoted on one node, and with `nested` some of
them are on remote nodes.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from random import Random
from typing import Final

from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.faults import Faults
from tests.sim.remotes.world import RemoteCluster

UNFENCED: Final = (("stonith-enabled", "false"),)
BUNDLE_FAULTS: Final = (
    "host off", "host killed", "host hangs", "split", "container ends", "all killed",
)  # fmt: skip
FAULTS: Final = (
    "host off", "remote off", "cut from host", "cut from all", "remote killed", "host killed",
    "remote hangs", "host hangs", "split", "moved", "all killed",
)  # fmt: skip


def drawn_cluster(seed: int, chance: Random) -> RemoteCluster:
    """Return a cluster of three nodes with properties and faults that *chance* draws."""
    unfenced = chance.random() < 0.25
    faults = Faults(
        loss=chance.choice((0.0, 0.0, 0.02)), agent_ms=chance.choice(((5, 60), (5, 800)))
    )
    made = RemoteCluster(
        seed, 3, profile=chance.choice(("fast", "standard")), faults=faults,
        resources=RESOURCES, properties=UNFENCED if unfenced else (),
    )  # fmt: skip
    made.judge.exclusive, made.is_fenced = set(EXCLUSIVE), not unfenced
    return made


def have_trouble(
    made: RemoteCluster, chance: Random, kinds: Sequence[str], begin: Callable[[str], None]
) -> None:
    """Let *begin* cause some faults of *kinds*, with time between them."""
    for _ in range(chance.randint(1, 4)):
        kind = chance.choice(kinds)
        made.story.append(f"{made.now_ms:>8} sim trouble: {kind}")
        begin(kind)
        made.run(chance.choice((100, 1500, 6000, 14_000)))


class RemoteChaos:
    """One run of *seed*: rounds of trouble around one or two remote nodes."""

    def __init__(self, seed: int, *, guest: bool = False) -> None:
        self.chance = chance = Random(f"remotes {seed}")
        self.guest = guest
        self.cluster = drawn_cluster(seed, chance)

    def run(self) -> RemoteCluster:
        """Run to the end; any violation is raised with the end of the story."""
        made, chance = self.cluster, self.chance
        made.boot()
        made.until(made.at_rest, 30_000)
        first = [made.add_guest("vm")] if self.guest else []
        more = chance.choice((1, 1, 2)) - len(first)
        self.remotes = first + [made.add_remote() for _ in range(more)]
        made.prefer("db", self.remotes[0].name)
        made.prefer("vip", self.remotes[-1].name)
        made.run(chance.randint(0, 4000))
        have_trouble(made, chance, FAULTS, self._trouble)
        self._peace()
        return made

    def _trouble(self, kind: str) -> None:
        made, chance = self.cluster, self.chance
        remote = chance.choice(self.remotes)
        name = remote.name
        up = [machine for machine in made.members() if machine.id <= 3]
        if not up:
            return
        host = made.host_of(name) if made.online(name) else up[0]
        others = tuple(id for id in made.machines if id != remote.id)
        match kind:
            case "host off":
                made.power_off(host.id)
            case "remote off" if remote.powered:
                made.power_off(remote.id)
            case "cut from host":
                made.partition((host.id,), (remote.id,))
            case "cut from all":
                made.partition((remote.id,), others)
            case "remote killed" if remote.is_up:
                kill_for_a_while(made, remote.id, chance)
            case "host killed":
                kill_for_a_while(made, host.id, chance)
            case "remote hangs" if remote.is_up:
                hang(made, remote.id, chance)
            case "host hangs":
                hang(made, host.id, chance)
            case "split":
                made.partition((host.id,), tuple(id for id in (1, 2, 3) if id != host.id))
            case "moved" if len(made.quorate()) > 1:
                wanted, score = chance.choice(("n1", "n2", "n3")), str(chance.randint(1, 99))
                made.prefer(name, wanted, score)
            case "all killed":
                for machine in up:
                    kill_for_a_while(made, machine.id, chance)

    def _peace(self) -> None:
        """End all faults; then every remote node must serve again, without a command."""
        made = self.cluster
        make_peace(made)
        made.until(lambda: all(made.online(each.name) for each in self.remotes), 60_000)
        made.until(made.at_rest, 60_000)
        made.until(lambda: made.active("db") == [self.remotes[0].name], 60_000)
        made.until(made.at_rest, 60_000)
        made.remote_judge.at_rest()


class BundleChaos:
    """One run of *seed*: rounds of trouble around three containers and their hosts."""

    def __init__(self, seed: int) -> None:
        self.chance = chance = Random(f"bundles {seed}")
        self.cluster = drawn_cluster(seed, chance)

    def run(self) -> RemoteCluster:
        """Run to the end; any violation is raised with the end of the story."""
        made, chance = self.cluster, self.chance
        made.boot()
        made.until(made.at_rest, 30_000)
        made.add_bundle(3)
        made.run(chance.randint(0, 4000))
        have_trouble(made, chance, BUNDLE_FAULTS, self._trouble)
        make_peace(made)
        made.until(lambda: len(made.inside()) == 3, 120_000)
        made.until(lambda: "promoted" in made.inside().values(), 60_000)
        made.until(made.at_rest, 60_000)
        return made

    def _trouble(self, kind: str) -> None:
        made, chance = self.cluster, self.chance
        up = [machine for machine in made.members() if machine.is_up]
        if not up:
            return
        host = chance.choice(up)
        match kind:
            case "host off":
                made.power_off(host.id)
            case "host killed":
                kill_for_a_while(made, host.id, chance)
            case "all killed":
                for machine in up:
                    kill_for_a_while(made, machine.id, chance)
            case "host hangs":
                hang(made, host.id, chance)
            case "split":
                made.partition((host.id,), tuple({1, 2, 3} - {host.id}))
            case "container ends" if made.containers.processes:
                made.end_container(chance.choice(sorted(made.containers.processes))[1])


class NestedChaos(RemoteChaos):
    """One run of *seed*: the trouble of remote nodes, of which two have containers of a bundle."""

    def run(self) -> RemoteCluster:
        made, chance = self.cluster, self.chance
        made.boot()
        made.until(made.at_rest, 30_000)
        self.remotes = [made.add_remote(), made.add_remote()]
        made.prefer("db", self.remotes[0].name)
        made.add_bundle(3, on=("n4", "n5"))
        made.run(chance.randint(0, 8000))
        have_trouble(made, chance, (*FAULTS, "container ends"), self._trouble)
        self._peace()
        made.until(lambda: len(made.inside()) == 3 and "promoted" in made.inside().values(), 60_000)
        return made

    def _trouble(self, kind: str) -> None:
        if kind == "container ends" and self.cluster.containers.processes:
            self.cluster.end_container(
                self.chance.choice(sorted(self.cluster.containers.processes))[1]
            )
        super()._trouble(kind)


def hang(made: RemoteCluster, id: int, chance: Random) -> None:
    """Pause machine *id*. Without fencing it must stop services in time (ring.md 7.23)."""
    for_ms = chance.choice((500, 4000, 12_000))
    is_fenced = made.is_fenced
    made.pause(id, for_ms if is_fenced else min(for_ms, 4000))


def kill_for_a_while(made: RemoteCluster, id: int, chance: Random) -> None:
    """Kill the daemon of machine *id*, and start it again soon."""
    made.kill(id)
    machine = made.machines[id]
    boots = machine.boots

    def again() -> None:
        if machine.powered and machine.boots == boots:
            made.boot(id)

    made.at(chance.choice((100, 800)), again)


def make_peace(made: RemoteCluster) -> None:
    """End all faults, and wait until the cluster has nothing left to do."""
    made.partition()
    made.faults.loss = 0.0
    for machine in made.machines.values():
        machine.paused_until_ms = min(machine.paused_until_ms, made.now_ms)
        if not machine.powered:
            made.power_on(machine.id)
    made.run(15_000)  # what was lost has been noticed by then
    made.until(made.at_rest, 90_000)


def main(first: int, last: int, kind: str = "") -> int:
    """Run the seeds from *first* to *last*; return how many failed."""
    failed = 0
    for seed in range(first, last + 1):
        try:
            if kind == "bundle":
                BundleChaos(seed).run()
            elif kind == "nested":
                NestedChaos(seed).run()
            else:
                RemoteChaos(seed, guest=kind == "guest").run()
        except Exception as error:  # a broken invariant, or the crash of a daemon
            failed += 1
            sys.stdout.write(f"seed {seed}: {error!r:.200}\n")
        sys.stdout.flush()
    return failed


if __name__ == "__main__":
    sys.exit(min(1, main(int(sys.argv[1]), int(sys.argv[2]), *sys.argv[3:4])))
