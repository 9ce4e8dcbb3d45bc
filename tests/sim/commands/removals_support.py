"""Helpers that `test_removals.py` shares with other tests."""

from itertools import pairwise

from pcsx.protocol import Tool
from tests.sim.cluster import Cluster
from tests.sim.machine import Machine

AGENT = 'class="ocf" provider="pcsx" type="dummy"'
DEVICE = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
STORE = f"""
<group id="store">
  <primitive id="fs" {AGENT}/>
  <primitive id="app" {AGENT}>
    <operations><op id="app-stop" name="stop" interval="0" timeout="300s"/></operations>
  </primitive>
</group>"""
DATABASE = f"""
<clone id="db-clone">
  <meta_attributes id="db-meta"><nvpair id="db-promotable" name="promotable" value="true"/>
    <nvpair id="db-notify" name="notify" value="true"/></meta_attributes>
  <primitive id="db" {AGENT}/>
</clone>
<primitive id="vip" {AGENT}/>"""
SLOW_MS = 3000


class Site(Cluster):
    """Records when agents begin and end. Stops and demotes are slow, and can be made to fail."""

    def __init__(self, typed, resources=STORE, constraints="", *, fencing=True) -> None:
        super().__init__(
            1,
            3,
            resources=resources + DEVICE * fencing,
            constraints=constraints,
            properties=(("stonith-enabled", str(fencing).lower()),),
        )
        self._typed = typed
        self._slowed = set()
        self.events: list[str] = []
        self.timeouts: dict[str, int] = {}
        self.failing: set[str] = set()
        self.boot()
        self.until(self.at_rest, 60_000)

    def _continue_child(self, machine: Machine, child: int) -> None:
        invocation = machine.children.get(child)
        name = invocation and dict(invocation.env).get("OCF_RESOURCE_INSTANCE")
        if not name:
            return super()._continue_child(machine, child)
        step = f"{invocation.argv[-1]} {name}"
        if (machine.id, machine.boots, child) not in self._slowed:
            self._slowed.add((machine.id, machine.boots, child))
            self.events.append(step)
            self.timeouts[step] = invocation.timeout_ms
            if invocation.argv[-1] in ("stop", "demote"):
                return self._schedule_call(
                    machine, SLOW_MS, lambda: self._continue_child(machine, child)
                )
        self.events.append(f"end of {step}")
        self.faults.agent_fails = float(step in self.failing)
        return super()._continue_child(machine, child)

    def type(self, line: str, node: int = 1):
        ran = self._typed(self, node, line)
        assert ran.status == 0, ran.err
        return ran

    def rest(self) -> None:
        self.run(500)
        self.until(self.at_rest, 120_000)

    def assert_order(self, *steps: str) -> None:
        """Assert that each of *steps* has ended on all nodes before the next one begins."""
        for first, then in pairwise(steps):
            ends = [n for n, event in enumerate(self.events) if event == f"end of {first}"]
            assert ends and ends[-1] < self.events.index(then), self.events

    @property
    def running(self) -> set[str]:
        return {name for machine in self.machines.values() for name in machine.services}


def call_cibadmin(site: Site, *words: str) -> None:
    call = site.ask(2, Tool("cibadmin", words, ()))
    site.until(lambda: call.done, 10_000)
    assert call.ok["status"] == 0, call.ok
