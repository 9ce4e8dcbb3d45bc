"""A service is tested on a node only after another node has connected to its virtual IP."""

from __future__ import annotations

import pytest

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
WITH_VIP = '<rsc_colocation id="c" rsc="vip" with-rsc="web" score="INFINITY"/>'


class Site(Planning):
    """Web listens on `listeners`. `blocked` has the (node, port) that other nodes cannot reach."""

    listeners = (("0.0.0.0", 80), (ADDRESS, 443), ("127.0.0.1", 8081))
    blocked: frozenset[tuple[str, int]] = frozenset()
    unplugged = ""

    def check_starts(self, machine, order):
        def checker_for(check) -> Machine:
            if check.resource == "vip":
                return Machine((), "eth1" if machine.name == self.unplugged else "")
            return Machine(self.listeners, "")

        checks = start_checks(order.read(), order.wall, machine.name)
        return run_round(checks, checker_for, lambda _: "", order.cache, order.activity, False)

    def _perform_one(self, machine, effect) -> None:
        if not (isinstance(effect, effects.OpenStream) and effect.host == ADDRESS):
            return super()._perform_one(machine, effect)
        holders = self.active("vip")
        is_open = effect.port != 8081 and holders and holders == self.active("web")
        if is_open and (machine.name in holders or (*holders, effect.port) not in self.blocked):
            event = events.StreamOpened(effect.stream, ADDRESS, False)
        else:
            event = events.StreamClosed(effect.stream, "ETIMEDOUT")
        return self._schedule_event(machine, 1, self._step_node, event)

    def ratings(self) -> set[str]:
        self.run(4000)
        services = self.reserve()["services"]
        return {standby["answer"] for service in services for standby in service["standbys"]}


def site(resources: str = f'<group id="site">{VIP}{WEB}</group>', constraints: str = "") -> Site:
    cluster = Site(1, 2, resources=resources + POWER, constraints=constraints)
    cluster.switch.report({})
    cluster.boot()
    cluster.reserve()
    return cluster


def visit_standby(typed, made: Site) -> None:
    for _ in range(2):
        (home,) = made.active("web")
        assert not typed(made, 1, f"node standby {home} --wait=30").status
        made.run(100)
        typed(made, 1, f"node unstandby {home} --wait=30")


@pytest.mark.parametrize(
    "layout",
    [
        (f'<group id="g">{VIP}{WEB}</group>',),
        (f'<group id="g">{WEB}{VIP}</group>',),
        (VIP + WEB, WITH_VIP),
    ],
)
def test_standby_is_tested_only_while_its_last_run_was_reached_on_every_port(typed, layout):
    cluster = site(*layout)
    typed(cluster, 1, "resource defaults update resource-stickiness=100")
    visit_standby(typed, cluster)
    assert cluster.ratings() == {"tested"}
    cluster.blocked = frozenset({("n1", 443), ("n2", 443)})
    visit_standby(typed, cluster)
    assert cluster.ratings() == {"checked"}


@pytest.mark.parametrize(
    ("resources", "rating"), [(f'<group id="g">{VIP}{WEB}</group>', "checked"), (WEB, "tested")]
)
def test_service_without_a_known_port_is_tested_only_if_it_has_no_virtual_ip(
    monkeypatch, typed, resources, rating
):
    monkeypatch.setattr(Site, "listeners", ())
    cluster = site(resources)
    typed(cluster, 1, "resource defaults update resource-stickiness=100")
    visit_standby(typed, cluster)
    assert cluster.ratings() == {rating}


def test_virtual_ip_without_a_carrier_is_critical_and_stays_where_it_is(typed):
    cluster = site()
    (home,) = cluster.active("vip")
    for unplugged in ("n1", "n2", ""):
        cluster.unplugged = unplugged
        for machine in cluster.members():
            cluster.deliver(machine, events.CarrierChanged(()))
        cluster.run(2000)
        checked = typed(cluster, 1, "status --check")
        is_cut_off = f"CRITICAL: Clients cannot reach vip, because the interface eth1 on {home}"
        assert checked.out.startswith(is_cut_off) == (unplugged == home)
        assert (cluster.reserve()["state"] == "lost") == (unplugged == home)
        assert cluster.active("vip") == [home]


def is_reported_as_closed(typed, made: Site, port: int) -> bool:
    made.run(35_000)
    text = typed(made, 1, "status --check").out
    return text.startswith("CRITICAL") and f"{ADDRESS} does not answer on port {port}" in text


def test_port_that_stops_answering_is_critical_and_moves_nothing(typed):
    cluster = site()
    (home,) = cluster.active("vip")
    assert not is_reported_as_closed(typed, cluster, 443)
    for blocked in ({(home, 443)}, set(), {(home, 443)}):
        cluster.blocked = frozenset(blocked)
        assert is_reported_as_closed(typed, cluster, 443) == bool(blocked)
        assert cluster.active("vip") == [home]
    assert not typed(cluster, 1, "resource meta vip pcsx-skip-checks=ports").status
    assert not is_reported_as_closed(typed, cluster, 443)


@pytest.mark.parametrize(("agent", "is_reported"), [("dummy", False), ("redis", True)])
def test_port_that_never_answered_is_critical_unless_it_is_a_guess(
    monkeypatch, typed, agent, is_reported
):
    monkeypatch.setattr(Site, "listeners", (("0.0.0.0", 8081),))
    cluster = site(f'<group id="g">{VIP}{WEB.replace("dummy", agent)}</group>')
    assert is_reported_as_closed(typed, cluster, 8081) == is_reported


def test_optional_port_counts_only_after_it_has_answered(monkeypatch, typed):
    examine = Machine.examine
    monkeypatch.setattr(Machine, "examine", lambda m: examine(m)._replace(optional_ports=(6380,)))
    monkeypatch.setattr(Site, "blocked", frozenset({("n1", 6380), ("n2", 6380)}))
    cluster = site()
    (home,) = cluster.active("vip")
    for ports, is_reported in (([6380], False), ([443, 6380], True), ([], False), ([6380], True)):
        cluster.blocked = frozenset((home, port) for port in ports)
        assert is_reported_as_closed(typed, cluster, min(ports, default=6380)) == is_reported
