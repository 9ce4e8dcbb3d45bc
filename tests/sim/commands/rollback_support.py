"""Helpers that `test_rollback.py` shares with other tests."""

from pcsx.daemon.state.timers import LEASE_MS
from pcsx.protocol import Tool
from pcsx.shell.sources.live import LiveSource
from tests.sim.cluster import Cluster
from tests.sim.machine import Exit, Machine

RESOURCES = """
<primitive id="power" class="stonith" type="fence_pcsx_demo"/>
<primitive id="web" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="web-m">
<nvpair id="web-s" name="resource-stickiness" value="100"/></meta_attributes></primitive>
"""
DATABASE = """
<clone id="db"><meta_attributes id="db-m"><nvpair id="db-p" name="promotable" value="true"/>
<nvpair id="db-t" name="migration-threshold" value="1"/>
</meta_attributes><primitive id="sql" class="ocf" provider="pcsx" type="dummy"/></clone>
"""
ERROR = 1
NOT_CONFIGURED = 6


class Site:
    """Three nodes. web is running on `home`, and commands run on the second of the `others`."""

    world = Cluster

    def __init__(self, typed, monkeypatch, resources: str = RESOURCES) -> None:
        self._typed = typed
        self._monkeypatch = monkeypatch
        self.exit_codes: dict[tuple[str, str], int] = {}
        """How an action of the service fails, by node and action."""
        real = Machine.run_agent

        def run_agent(machine, invocation):
            env = dict(invocation.env)
            action = invocation.argv[-1]
            if action == "start" and "typo" in (
                env.get("OCF_RESKEY_fake"),
                env.get("OCF_RESKEY_CRM_meta_mode"),
            ):
                return Exit(code=NOT_CONFIGURED)
            if (action, env.get("OCF_RESOURCE_INSTANCE")) == ("start", "bad"):
                return Exit(code=ERROR)
            code = self.exit_codes.get((machine.name, action))
            return Exit(code=code) if code else real(machine, invocation)

        monkeypatch.setattr(Machine, "run_agent", run_agent)
        self.cluster = cluster = self.world(1, 3, resources=resources)
        cluster.boot()
        cluster.until(lambda: bool(cluster.active("web")) and cluster.at_rest(), 40_000)
        (self.home,) = cluster.active("web")
        self.others = [name for name in ("n1", "n2", "n3") if name != self.home]

    @property
    def ledger(self):
        return self.cluster.members()[0].node.member.cluster_state.ledger

    @property
    def configuration(self) -> str:
        return self.run("config save -").out

    def fail(self, action: str, code: int, *nodes: str) -> None:
        self.exit_codes |= {(node, action): code for node in nodes}

    def run(self, line: str):
        line = line.format(home=self.home, other=self.others[0])
        return self._typed(self.cluster, int(self.others[1][1]), line)

    def must(self, line: str) -> None:
        ran = self.run(line)
        assert ran.status == 0, ran.err

    def set_attribute(self, node: str, name: str, value: str) -> None:
        words = (f"--name={name}", f"--node={node}", f"--update={value}")
        self.cluster.ask(1, Tool("attrd_updater", words))
        self.cluster.run(1000)

    def wait_for_a_slow_retry(self) -> None:
        """Return during the next start, which takes 15 s."""
        cluster = self.cluster
        faults = self.cluster.faults

        def is_starting():
            calls = (call for machine in cluster.members() for call in machine.children.values())
            return any(call.argv[-1] == "start" for call in calls)

        with self._monkeypatch.context() as patch:
            patch.setattr(faults, "agent_ms", (15_000, 15_000))
            cluster.until(is_starting, 60_000, 5)
        cluster.run(500)

    def add_failing_service(self) -> None:
        """Add `bad`, whose start fails and is retried without end. Each operation takes 2 s."""
        self.must("property set start-failure-is-fatal=false")
        self.cluster.faults.agent_ms = (2000, 2000)
        self.must("resource create bad ocf:pcsx:dummy meta migration-threshold=INFINITY --force")
        self.must("constraint location bad prefers {home}=100")
        self.cluster.run(15_000)

    def end(self, line: str, signal: type[BaseException]):
        """Run *line*, and raise *signal* at the end of its first wait."""
        settle = LiveSource.settle
        with self._monkeypatch.context() as patch:

            def settle_and_end(source, wait_s):
                settle(source, wait_s)
                patch.setattr(LiveSource, "settle", settle)
                raise signal

            patch.setattr(LiveSource, "settle", settle_and_end)
            return self.run(line)

    def require_rollback(self, line: str, status: int = 1) -> dict:
        before = self.configuration
        ran = self.run(f"{line} --json")
        assert ran.status == status, ran.out
        assert "rolled-back" in [finding["code"] for finding in ran.json["findings"]], ran.out
        self.cluster.run(LEASE_MS + 3000)
        assert self.configuration == before and not self.ledger.trials
        return ran.json
