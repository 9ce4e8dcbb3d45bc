"""Faults. Each is a generator: it strikes, yields how long it lasts, and then heals."""

import contextlib
import itertools
import os
import random
import signal
import threading
from collections import Counter
from collections.abc import Callable, Iterator

from tests.storm.cluster import WATCHED, leader, running
from tests.storm.lab import SERVICE, Lab, Node, now, spawn, until

type Lasting = Iterator[float]
MOMENTS = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from", "off", "on")
"""Calls of agents that an aimed fault waits for."""


class Faults:
    """Draws faults until `heal`."""

    def __init__(self, lab: Lab, *, only_partitions: bool = False) -> None:
        self.counts: Counter[str] = Counter()
        self._lab = lab
        self._healing = threading.Event()
        self._threads: list[threading.Thread] = []
        self._names = itertools.count()
        self._kinds: dict[Callable[[random.Random, Node], Lasting], int] = {
            self.power: 4,
            self.blackout: 1,
            self.kill: 5,
            self.freeze: 3,
            self.partition: 5,
            self.loss: 1,
            self.disk: 2,
            self.agent: 5,
            self.crash: 2,
            self.switch: 2,
        }
        if only_partitions:
            self._kinds = {self.partition: 1}

    def rage(self, chance: random.Random, seconds: float) -> None:
        """Strike for *seconds*, with a few kinds of faults that *chance* draws."""
        self._healing.clear()
        kinds = chance.choices(list(self._kinds), list(self._kinds.values()), k=4)
        gap = chance.choice((2, 4, 8))
        at = chance.uniform(0, 4)
        began = now()
        if chance.random() < 0.6:
            self._threads.append(spawn(self._dawdle, random.Random(chance.random())))
        while at < seconds:
            self._healing.wait(began + at - now())
            own = random.Random(chance.random())
            self._threads.append(spawn(self._strike, chance.choice(kinds), own))
            at += chance.expovariate(1 / gap)
        self._healing.wait(began + seconds - now())

    def heal(self) -> None:
        """End all faults."""
        self._healing.set()
        while self._threads:
            self._threads.pop().join()

    def _dawdle(self, chance: random.Random) -> None:
        """Make many operations slow until the healing, so that other faults strike within them."""
        files = []
        for service, action in itertools.product((*WATCHED, "db"), MOMENTS[:6]):
            seconds = chance.choice((0, 0, 2, 4) if service != "db" else (2, 5, 9))
            if not seconds:
                continue

            for node in self._lab.nodes:
                files.append(self._lab.place / "mischief" / f"{node.name}.{service}.{action}")
                files[-1].write_text(f"slow {seconds}\n")
        with self._noted("slowness", []):
            self._healing.wait()
        for file in files:
            file.unlink(missing_ok=True)

    def _strike(
        self, kind: Callable[[random.Random, Node], Lasting], chance: random.Random
    ) -> None:
        aim = chance.random()
        victim = chance.choice(self._lab.machines)
        dc = leader(self._lab)
        if aim < 0.4:
            victim = self._caller() or victim
        if 0.25 < aim < 0.6:
            victim = dc or victim
        if not self._healing.is_set():
            for seconds in kind(chance, victim):
                self._healing.wait(seconds)

    def _caller(self) -> Node | None:
        """Wait for the next call of an agent that changes something, and return its node."""
        seen = len(self._lab.history.lines())
        found: list[str] = []

        def called() -> bool:
            found.extend(
                line.who
                for line in self._lab.history.lines()[seen:]
                if line.words[0] in ("call", "fences") and line.words[2] in MOMENTS
            )
            return bool(found) or self._healing.is_set()

        until(called, 6, 0.02)
        return self._lab[found[0]] if found else None

    @contextlib.contextmanager
    def _noted(self, kind: str, nodes: list[Node], detail: str = "") -> Iterator[None]:
        self.counts[kind] += 1
        text = f"{kind} {','.join(node.name for node in nodes) or '-'} {detail}"
        self._lab.history.note("lab", f"fault {text}")
        yield
        self._lab.history.note("lab", f"healed {text}")

    def _cut(self, nodes: list[Node], seconds: float) -> Lasting:
        with self._noted("power", nodes):
            for thread in [spawn(lambda n: n.power("cut", mains=False), node) for node in nodes]:
                thread.join()
            yield seconds
            for node in nodes:
                node.power("cut", mains=True)

    def power(self, chance: random.Random, victim: Node) -> Lasting:
        others = chance.sample(self._lab.machines, chance.choice((0, 0, 0, 1)))
        return self._cut(list({victim, *others}), chance.choice((0.1, 2, 6, 20)))

    def blackout(self, chance: random.Random, _: Node) -> Lasting:
        return self._cut(self._lab.machines, chance.choice((0.1, 3)))

    def _signal(self, node: Node, roles: list[str], number: int) -> list[int]:
        pids = [pid for role, pid in node.daemon().items() if role in roles]
        self._send(pids, number)
        return pids

    @staticmethod
    def _send(pids: list[int], number: int) -> None:
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self, chance: random.Random, victim: Node) -> Lasting:
        role = chance.choice(("supervisor", "heart", "brain", "worker"))
        with self._noted("kill", [victim], role):
            self._signal(victim, [role], signal.SIGKILL)
            yield 0

    def freeze(self, chance: random.Random, victim: Node) -> Lasting:
        roles = chance.choice(("supervisor", "heart", "brain", "worker", "heart,brain,worker"))
        with self._noted("freeze", [victim], roles):
            pids = self._signal(victim, roles.split(","), signal.SIGSTOP)
            yield chance.choice((0.5, 2, 3.2, 7, 40))
            self._send(pids, signal.SIGCONT)

    def _drop(
        self, kind: str, ways: list[tuple[Node, Node]], percent: int, seconds: float
    ) -> Lasting:
        name = str(next(self._names))
        nodes = list({node for way in ways for node in way})
        with self._noted(
            kind, nodes, f"{percent}% " + " ".join(f"{a.name}>{b.name}" for a, b in ways)
        ):
            self._lab.drop(name, ways, percent)
            yield seconds
            self._lab.drop(name)

    def partition(self, chance: random.Random, victim: Node) -> Lasting:
        rest = [node for node in self._lab.machines if node is not victim]
        chance.shuffle(rest)
        shape = chance.choice(("alone", "halves", "bridge", "deaf", "mute", "one-way"))
        half = (len(rest) - 1) // 2
        ours = [victim, *rest[:half]] if shape in ("halves", "bridge") else [victim]
        theirs = [node for node in rest if node not in ours]
        theirs = theirs[:1] if shape == "one-way" else theirs
        theirs = theirs[1:] or theirs if shape == "bridge" else theirs
        ways = [] if shape == "deaf" else list(itertools.product(ours, theirs))
        ways += [] if shape in ("mute", "one-way") else list(itertools.product(theirs, ours))
        return self._drop("partition", ways, 100, chance.choice((1.5, 3.2, 5, 10, 25)))

    def loss(self, chance: random.Random, _: Node) -> Lasting:
        ways = list(itertools.permutations(self._lab.machines, 2))
        return self._drop("loss", ways, chance.choice((5, 20, 40)), chance.uniform(5, 25))

    def disk(self, chance: random.Random, victim: Node) -> Lasting:
        name = chance.choice(list(victim.disks))
        with self._noted("disk", [victim], name):
            for _ in range(chance.choice((10, 30))):
                with victim.lock:
                    victim.disks[name].fill()
                yield 1
            with victim.lock:
                victim.disks[name].free()

    def hang(self, chance: random.Random, victim: Node) -> Lasting:
        """Freeze one disk or all of them. Only a run on ext4 can draw this."""
        names = chance.choice([*([name] for name in victim.disks), list(victim.disks)])
        with self.hanging(victim, *names):
            yield chance.choice((3, 12, 40))

    @contextlib.contextmanager
    def hanging(self, node: Node, *names: str) -> Iterator[None]:
        """Have the disks *names* hang, at most until the node loses power."""
        with self._noted("hang", [node], ",".join(names)):
            with node.lock:
                for name in names:
                    node.disks[name].freeze()
            yield
            with node.lock:
                for name in names:
                    node.disks[name].thaw()

    @contextlib.contextmanager
    def powered_off(self, node: Node) -> Iterator[None]:
        """Keep *node* without power."""
        for _ in self._cut([node], 0):
            yield

    def agent(self, chance: random.Random, _: Node) -> Lasting:
        action = chance.choice((*MOMENTS[:6], "start", "stop", "monitor"))
        services = {"pro": ["db"], "dem": ["db"], "mig": ["vm"]}.get(action[:3])
        services = services or chance.sample((*WATCHED, "db"), 3)
        how = chance.choice(("slow 2", "slow 4", "slow 8", "fail", "hang"))
        files = [
            self._lab.place / "mischief" / f"{node.name}.{service}.{action}"
            for node in self._lab.nodes
            for service in (services if how.startswith("slow") else services[:1])
        ]
        with self._noted("agent", [], f"{','.join(services)} {action} {how}"):
            for file in files:
                file.write_text(f"{how}\n")
            yield chance.uniform(10, 30)
            for file in files:
                file.unlink(missing_ok=True)

    def crash(self, chance: random.Random, _: Node) -> Lasting:
        service = chance.choice((*WATCHED, "db"))
        nodes = sorted(running(self._lab.history.lines()).get(service, ()))
        for node in map(self._lab.__getitem__, chance.sample(nodes, min(1, len(nodes)))):
            with self._noted("crash", [node], service):
                node.run(SERVICE, "end", f"{service}.promoted", "crash")
                node.run(SERVICE, "end", service, "crash")
                yield 0

    def switch(self, chance: random.Random, _: Node) -> Lasting:
        mode = chance.choice((("slow", 2.0), ("slow", 6.0), ("fail", 0.5), ("hang", 0.0)))
        with self._noted("switch", [], f"{mode[0]} {mode[1]}"):
            self._lab.switch_mode = mode
            yield chance.uniform(10, 30)
            self._lab.switch_mode = ("slow", 0.0)
