"""The settings and helpers of `Cluster` for scripted tests of failover readiness."""

from pcsx.daemon import events
from pcsx.protocol import CheckReadiness, GetStatus, ProbeDevices
from pcsx.readiness.decoding import decode_facts
from pcsx.readiness.reports import empty_report
from pcsx.readiness.round_model import RoundResult
from pcsx.readiness.start_checks import start_checks
from pcsx.readiness.verdict import assess_readiness
from tests.sim.cluster import Cluster

WEB = '<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>'
POWER = '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'


class Planning(Cluster):
    """`broken` names the nodes on which the checks of web fail."""

    broken = ""
    makes_forecasts = True

    def check_starts(self, machine, order):
        ids = [check.resource for check in start_checks(order.read(), order.wall, machine.name)]
        is_broken = "web" in ids and machine.name in self.broken.split()
        faults = {"web": "bad syntax"} if is_broken else {}
        validated = [id for id in ids if id not in faults]
        return RoundResult(empty_report() | {"faults": faults, "validated": validated}, order.cache)

    def facts(self, id: int) -> dict:
        call = self.ask(id, GetStatus())
        self.run(1)
        return decode_facts(call.ok["reserve_facts"])

    def reserve(self) -> dict:
        """Return the readiness once the cluster is idle. All nodes that run must agree on it."""
        self.until(self.at_rest, 15_000)
        self.run(1500)
        first, *others = (assess_readiness(self.facts(member.id)) for member in self.members())
        assert all(other == first for other in others)
        return first

    def look(self, *also: tuple[int, object]) -> None:
        """Have each node look at its faults twice, as its world does every 5 s."""
        for _ in range(2):
            for machine in self.members():
                self.deliver(machine, events.Load(0, 1))
            for id, event in also:
                self.deliver(self.machines[id], event)
            self.run(4500)

    def test_fencing(self, *ids: int) -> None:
        """Run `pcsx stonith test` from the nodes *ids*, or from all."""
        for id in ids or [machine.id for machine in self.members()]:
            call = self.ask(id, ProbeDevices("", ""))
            self.until(lambda call=call: call.done, 10_000)

    def check_readiness(self) -> None:
        """Have all nodes repeat their checks, as `pcsx cluster check` does."""
        for machine in self.members():
            self.ask(machine.id, CheckReadiness(machine.name))


def started(count: int = 3, resources: str = WEB + POWER, **more) -> Planning:
    cluster = Planning(1, count, resources=resources, **more)
    cluster.switch.report({})
    cluster.boot()
    return cluster


def texts(reserve: dict) -> list[str]:
    return [problem["text"] for problem in reserve["problems"]]
