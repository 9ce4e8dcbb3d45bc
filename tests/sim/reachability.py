"""A simulated cluster with a virtual IP, whose nodes run their readiness checks and probes."""

from pcsx.daemon import effects, events
from pcsx.readiness.rounds import run_round
from pcsx.readiness.start_checks import start_checks
from tests.sim.planning import POWER, Planning
from tests.sim.reporting.reached_services_support import Machine

ADDRESS = "192.0.2.9"
VIP = (
    '<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">'
    f'<instance_attributes id="p"><nvpair id="ip" name="ip" value="{ADDRESS}"/>'
    "</instance_attributes></primitive>"
)
WEB = '<primitive id="web" class="ocf" provider="pcsx" type="dummy"/>'
STICKY = (
    '<meta_attributes id="m"><nvpair id="s" name="resource-stickiness" value="100"/>'
    "</meta_attributes>"
)
GROUP = f'<group id="site">{STICKY}{VIP}{WEB}</group>'


class Network(Planning):
    """Web listens on `listeners`, and the network delivers any address in 192.0.2.8/30."""

    listeners = (("0.0.0.0", 80), (ADDRESS, 443), ("127.0.0.1", 8081))
    blocked: frozenset[tuple[str, int]] = frozenset()
    """The (node, port) that other nodes cannot reach."""
    unrouted: frozenset[str] = frozenset()
    """The nodes to which the network does not deliver the address."""
    locked_out = ""
    """A node that has no route to the address."""
    is_listening = True
    unplugged = ""

    def check_starts(self, machine, order):
        def checker_for(check) -> Machine:
            if check.resource == "web":
                return Machine(self.listeners, "")
            return Machine((), "eth1" if machine.name == self.unplugged else "")

        checks = start_checks(order.read(), order.wall, machine.name)
        return run_round(checks, checker_for, lambda _: "", order.cache, order.activity, False)

    def _perform_one(self, machine, effect) -> None:
        is_probe = isinstance(effect, effects.OpenStream) and effect.is_probe
        if not is_probe:
            return super()._perform_one(machine, effect)

        holders = self.active("vip")
        is_passed = (*holders, effect.port) not in self.blocked and not self.unrouted & {*holders}
        is_open = effect.port not in (8081, 5450) and holders == self.active("web")
        if (
            not holders
            or machine.name == self.locked_out
            or not (is_passed or machine.name in holders)
        ):
            event = events.StreamClosed(effect.stream, "ETIMEDOUT")
        elif is_open and self.is_listening:
            event = events.StreamOpened(effect.stream, effect.host, False)
        else:
            event = events.StreamClosed(effect.stream, "ECONNREFUSED")
        return self._schedule_event(machine, 1, self._step_node, event)

    def standbys(self) -> dict[str, str]:
        """Return the rating of each standby."""
        self.run(4000)
        services = self.reserve()["services"]
        return {entry["node"]: entry["answer"] for row in services for entry in row["standbys"]}

    def ratings(self) -> set[str]:
        self.run(4000)
        services = self.reserve()["services"]
        return {standby["answer"] for service in services for standby in service["standbys"]}


def site(resources: str = GROUP, constraints: str = "", *, nodes: int = 2) -> Network:
    cluster = Network(1, nodes, resources=resources + POWER, constraints=constraints)
    cluster.switch.report({})
    cluster.boot()
    cluster.reserve()
    return cluster
