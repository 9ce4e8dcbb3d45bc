"""A service is tested on a node only after another node has connected to its virtual IP."""

import pytest

from pcsx.daemon import events
from tests.sim.reachability import ADDRESS, VIP, WEB, Network, site
from tests.sim.reporting.reached_services_support import Machine

WITH_VIP = '<rsc_colocation id="c" rsc="vip" with-rsc="web" score="INFINITY"/>'


def visit_standby(typed, made: Network) -> None:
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
    assert cluster.ratings() == {"checked"}  # the visits were too short for a verdict


@pytest.mark.parametrize(
    ("resources", "rating"), [(f'<group id="g">{VIP}{WEB}</group>', "checked"), (WEB, "tested")]
)
def test_service_without_a_known_port_is_tested_only_if_it_has_no_virtual_ip(
    monkeypatch, typed, resources, rating
):
    monkeypatch.setattr(Network, "listeners", ())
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


def is_reported_as_closed(typed, made: Network, port: int) -> bool:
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
    monkeypatch.setattr(Network, "listeners", (("0.0.0.0", 8081),))
    cluster = site(f'<group id="g">{VIP}{WEB.replace("dummy", agent)}</group>')
    assert is_reported_as_closed(typed, cluster, 8081) == is_reported


def test_optional_port_counts_only_after_it_has_answered(monkeypatch, typed):
    examine = Machine.examine
    monkeypatch.setattr(Machine, "examine", lambda m: examine(m)._replace(optional_ports=(6380,)))
    monkeypatch.setattr(Network, "blocked", frozenset({("n1", 6380), ("n2", 6380)}))
    cluster = site()
    (home,) = cluster.active("vip")
    for ports, is_reported in (([6380], False), ([443, 6380], True), ([], False), ([6380], True)):
        cluster.blocked = frozenset((home, port) for port in ports)
        assert is_reported_as_closed(typed, cluster, min(ports, default=6380)) == is_reported
