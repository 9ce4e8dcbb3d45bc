"""Faults and commands in simulated clusters, with a transcript of all that pcsx decides and prints.

The scenarios assert nothing themselves: `test_scrambled.py` compares their transcripts.
"""

import contextlib
import io
import json
import shlex
import tempfile
import time
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path

import pytest

from pcsx import cli
from pcsx.protocol import GetEvents, GetState
from pcsx.shell.web.incidents import incidents_in, incidents_json
from pcsx.shell.web.overview import overview_of
from tests.daemon.joining.setup_network import SetupNetwork
from tests.shell.support import AGENTS
from tests.sim.clock import START
from tests.sim.conftest import Terminal
from tests.sim.planning import Planning
from tests.sim.random_clusters import RandomCluster
from tests.sim.reporting.event_history_support import Outside

SERVICE = "ocf:test:Plain"
CONFIGURATION = f"""
primitive power stonith:fence_test params ip=192.0.2.1 pcmk_host_list="n1 n2 n3"
primitive vip {SERVICE} op monitor interval=5s
primitive web {SERVICE} op monitor interval=5s
primitive db ocf:test:Stateful op monitor interval=5s role=Promoted op monitor interval=6s
group website vip web
clone db-clone db meta promotable=true
location db-on-n1 db-clone role=Promoted 20: n1
location db-on-n2 db-clone role=Promoted 10: n2
colocation with-db inf: website db-clone:Promoted
order after-db Mandatory: db-clone:promote website:start
alert ops pcsx:mail to ops@example.org
"""


class Session:
    """An administrator at a simulated cluster."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.transcript: list[str] = []
        self.outside = Outside(patch)
        self.cluster: Planning | None = None
        self.node = 3
        self._terminal = Terminal(patch, None)
        patch.setattr(time, "time", lambda: START.timestamp() + self._elapsed_s())

    def _elapsed_s(self) -> float:
        return self.cluster.now_ms / 1000 if self.cluster else 0

    def start(self) -> Planning:
        """Start three nodes with `CONFIGURATION`."""
        self.cluster = Planning(1, 3)
        self.cluster.switch.report({})
        self.cluster.boot()
        self.cluster.until(self.cluster.at_rest, 40_000)
        Path("cluster.crm").write_text(CONFIGURATION)
        self.run("apply cluster.crm --owner=site --wait=60")
        return self.cluster

    def run(self, *lines: str) -> None:
        """Run commands, and record their exit status and their JSON, which includes their text."""
        for line in lines:
            output = io.StringIO()
            with (
                self._terminal.connected(self.cluster, self.node),
                contextlib.redirect_stdout(output),
                contextlib.redirect_stderr(output),
            ):
                status = cli.run(["--json", *shlex.split(line)])
            self.transcript += [f"$ {line}: exit {status}", *output.getvalue().splitlines()]

    def inspect(self, *resources: str) -> None:
        """Record what the status, the explanations, the history and the web UI show."""
        self.run("status --full", "quorum status", "metrics", "history")
        self.run(*(f"why {id}" for id in resources))
        overview = overview_of(self._ask(GetState())["state"])
        incidents = incidents_in(self._ask(GetEvents())["events"][::-1])
        self.transcript += map(json.dumps, (overview, incidents_json(incidents, overview)))

    def _ask(self, request):
        call = self.cluster.ask(self.node, request)
        self.cluster.until(lambda: call.done, 30_000, 10)
        return call.ok


def lost_primary(session: Session) -> None:
    cluster = session.start()
    session.run("stonith test", "node drain n1 --dry-run", "simulate --node-fail n1")
    cluster.power_off(1)
    cluster.run(25_000)
    session.inspect("web", "db-clone")
    session.run("stonith fence n2", "stonith history")
    cluster.run(25_000)
    session.inspect()


def failed_fencing(session: Session) -> None:
    cluster = session.start()
    cluster.switch.dead.add(1)
    session.run("stonith test")
    session.inspect()
    cluster.power_off(1)
    cluster.run(40_000)
    session.inspect("web", "db-clone")
    session.run("maintenance on")
    session.inspect("web")
    session.run("maintenance off", "stonith confirm n1 --force")
    cluster.run(15_000)
    session.inspect()


def lost_quorum(session: Session) -> None:
    cluster = session.start()
    cluster.partition((1,), (2,), (3,))
    cluster.run(25_000)
    session.inspect("web", "db-clone")
    session.run("resource disable web", "status wait 1")


def failed_operations(session: Session) -> None:
    cluster = session.start()
    del cluster.machines[1].services["web"]
    cluster.run(10_000)
    session.inspect("web")
    session.outside.failing |= {(node, "start") for node in ("n1", "n2", "n3")}
    session.run("resource restart web --wait=30", "why --failed web")
    cluster.run(20_000)
    session.inspect("web", "vip")
    session.outside.failing = {("n1", "promote"), ("n2", "promote")}
    session.run("resource cleanup --wait=30", "resource ban db-clone n1 --promoted --wait=30")
    session.inspect("web", "db-clone")


def slow_operation(session: Session) -> None:
    cluster = session.start()
    cluster.faults = type(cluster.faults)(agent_hangs=1.0)
    session.run("resource disable web")
    for _ in range(2):
        cluster.run(7000)
        session.run("status")


def broken_standby(session: Session) -> None:
    cluster = session.start()
    cluster.broken = "n2 n3"
    cluster.check_readiness()
    cluster.run(5000)
    session.inspect("web")
    session.run("cluster check", "node standby n2", "node drain n1 --dry-run")


def edits(session: Session) -> None:
    session.start()
    kept = f"{CONFIGURATION}primitive mail {SERVICE}\n"
    Path("more.crm").write_text(f"{kept}primitive news {SERVICE}\n")
    Path("less.crm").write_text(kept)
    Path("wrong.crm").write_text("primitive mail\n\nlocation l\n")
    session.run(
        "apply more.crm --owner=site --wait=60",
        "apply less.crm --owner=site --prune --wait=60",
        "apply wrong.crm --owner=site",
        "resource move mail n2 --wait=60",
        "undo --wait=60",
        "redo --wait=60",
        "resource move-with-constraint mail n3 --confirmed=5m",
        "confirm",
        "confirm --idempotent",
        "resource update mail level=high",
        "property set no-quorum-policy=perhaps",
        "configure primitive spare ocf:test:Plain",
        "configure delete spare --force",
        "undo",
        "node standby n9",
        "cluster node rename n3 n3 --idempotent",
        "resource ban mail n3 --dry-run",
        "config show",
        "config checkpoint",
    )
    session.inspect("mail")


def refused_setups(session: Session) -> None:
    def record(network: SetupNetwork) -> None:
        network.wait_out()
        error = network.error and (network.error.code, str(network.error), network.error.hint)
        session.transcript += [*network.lines, f"{error}, founded: {network.founded is not None}"]

    for key in (None, b"k" * 32):
        network = SetupNetwork("n1", "n2", "n3")
        network.machines["n2"].key = key
        network.found()
        record(network)
    network = SetupNetwork("n1", "n2", "n3")
    network.found("n2=192.0.2.2", "n3=192.0.2.3")
    record(network)


def _random_loss(seed: int) -> Callable[[Session], None]:
    def scenario(session: Session) -> None:
        cluster = session.cluster = RandomCluster(seed)
        *_, lost, last = (machine for machine in cluster.members())
        session.node = last.id
        session.inspect(*cluster.configuration.kinds)
        cluster.lose(lost.name)
        cluster.run(20_000)
        session.inspect(*cluster.configuration.kinds)

    return scenario


SCENARIOS: dict[str, Callable[[Session], None]] = {
    scenario.__name__: scenario
    for scenario in (
        lost_primary,
        failed_fencing,
        lost_quorum,
        failed_operations,
        slow_operation,
        broken_standby,
        edits,
        refused_setups,
    )
} | {"seed_1": _random_loss(1)}


@contextlib.contextmanager
def _isolated() -> Iterator[pytest.MonkeyPatch]:
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        plain = {**AGENTS["ocf:test:Service"], "parameters": {"level": {"type": "integer"}}}
        Path("agents.json").write_text(json.dumps({**AGENTS, SERVICE: plain}))
        patch.setenv("PCSX_AGENT_METADATA", f"{folder}/agents.json")
        patch.setenv("PCSX_STATE", folder)
        # It would look at the names and ports of the real machine.
        for check in ("_check_names", "_check_ports", "_check_ring", "other_managers"):
            patch.setattr(f"pcsx.shell.commands.cluster.members.{check}", lambda *_: [])
        numbers = count(1)
        patch.setattr("os.urandom", lambda size: next(numbers).to_bytes(size))
        yield patch


def transcript_of(name: str) -> list[str]:
    """Run the scenario *name*, or that of any seed, such as `seed_7`."""
    scenario = SCENARIOS.get(name) or _random_loss(int(name.removeprefix("seed_")))
    with _isolated() as patch:
        session = Session(patch)
        scenario(session)
    daemons = session.cluster.trace if session.cluster else []
    return [*session.transcript, *map(json.dumps, session.outside.messages), *daemons]
