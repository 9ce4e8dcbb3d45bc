"""A simulated cluster, and an administrator who reads its status."""

from collections.abc import Callable

from pcsx.common.problem_kinds import ProblemKind
from pcsx.common.problems import Problem
from pcsx.daemon import events
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from tests.sim.cluster import Cluster
from tests.sim.configurations import DB, POWER, with_monitor
from tests.sim.machine import Machine
from tests.sim.outages import problems_on

SERVICE = with_monitor(DB)


class Site:
    """Commands run on the machine `desk`. The service `db` prefers the last node, its `home`."""

    def __init__(self, typed, monkeypatch, kind: ProblemKind) -> None:
        self._typed = typed
        self.monkeypatch = monkeypatch
        self.kind = kind
        self.desk = 1
        self.advice: list[str] = []
        """The commands to run. A case may fill in placeholders, or choose among alternatives."""
        self.programs: dict[str, Callable[[], object]] = {}
        """What the advised programs other than pcsx do, by name."""
        self.afterwards: Callable[[], object] = lambda: None
        """What the problem's text asks for after the commands."""

    def start(self, count=3, resources=SERVICE + POWER, world=Cluster, watchdog_ms=0, **options):
        """Boot a cluster with the cluster *options*, and return it once it is idle."""
        self.cluster = cluster = world(
            1,
            count,
            resources=resources,
            watchdog_ms=watchdog_ms,
            constraints=f'<rsc_location id="home" rsc="db" node="n{count}" score="5"/>',
            properties=tuple((name.replace("_", "-"), value) for name, value in options.items()),
        )
        self.home: Machine = cluster.machines[count]
        cluster.judge.exclusive = {"db"}
        cluster.switch.report({})
        cluster.boot()
        cluster.until(cluster.at_rest, 30_000)
        return cluster

    def run(self, line: str):
        return self._typed(self.cluster, self.desk, line)

    def must(self, *lines: str) -> None:
        for line in lines:
            ran = self.run(line)
            assert ran.status == 0, f"{line}: {ran.out}{ran.err}"
            self.cluster.run(1000)

    def fail(self, *actions: str, on: tuple[int, ...] = ()) -> None:
        """Have the *actions* of `db` fail on the machines *on*, or at home."""
        failing = self.cluster.scripted_agents.failing
        failing.update((id, "db", action) for id in on or [self.home.id] for action in actions)

    def repair(self) -> None:
        self.cluster.scripted_agents.failing.clear()

    def report(self, findings: Callable[[Machine], dict]) -> None:
        """Have the readiness checks of each machine report its *findings* from now on."""
        self.cluster.check_starts = lambda machine, order: RoundResult(
            empty_report() | findings(machine), order.cache
        )
        self.run("cluster check")

    def problems(self) -> list[Problem]:
        for machine in self.cluster.members():  # which makes a daemon look for its own faults
            self.cluster.deliver(machine, events.Load(0, 1))
        is_member = self.cluster.machines[self.desk].member is not None
        return problems_on(self.cluster, self.desk) if is_member else []

    def read_status(self) -> None:
        """Wait for the problem, and note its advice."""
        for _ in range(90):
            problems = self.problems()
            for problem in problems:
                if problem["kind"] == self.kind.name:
                    self.advice = commands_in(problem["next"])
                    return
            self.cluster.run(1000)
        raise AssertionError(f"the status has no {self.kind.name}, but {problems}")

    def fill_in(self, placeholder: str, value: str) -> None:
        self.advice = [line.replace(placeholder, value) for line in self.advice]

    def choose(self, words: str) -> None:
        """Of the alternatives in the advice, keep the one with *words*."""
        (chosen,) = (line for line in self.advice if words in line)
        self.advice = [chosen]


def commands_in(advice: str) -> list[str]:
    """Return the lines of *advice* without the remarks beside them."""
    return [line.partition("   ")[0] for line in advice.splitlines()]
