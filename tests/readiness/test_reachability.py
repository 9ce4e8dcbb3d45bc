"""The verdict on a virtual IP that n1 holds, from what the nodes report."""

import pytest

from pcsx.common.readiness_model import Endpoint
from pcsx.readiness.reachability import (
    Observations,
    ReachRecord,
    ReachResult,
    Silence,
    judge_reach,
    unreachable_by_node,
)

ADDRESS = "192.0.2.9"
ENDPOINT = Endpoint(ADDRESS, (80, 443), ("vip", "web"), route="arp")
RECORD = ReachRecord(ADDRESS, "vip", "arp", known_ports=(80,))

OPEN = ReachResult(1, ADDRESS, (80,), has_reached=True)
SILENT = ReachResult(1, ADDRESS)
BRIEF = SILENT._replace(silence=Silence.BRIEF)
LONG = SILENT._replace(silence=Silence.LONG)
CUT_OFF = LONG._replace(has_reached=True)
LASTING = CUT_OFF._replace(silence=Silence.LASTING)


def judge(results, record=RECORD, endpoint=ENDPOINT, standbys=(2, 3)):
    return judge_reach("vip", endpoint, record, Observations(1, True, standbys, results))


@pytest.mark.parametrize(
    ("results", "state", "has_failed"),
    [
        pytest.param({1: OPEN}, "trying", False, id="own connection"),
        pytest.param({2: OPEN._replace(holder=3)}, "trying", False, id="former holder"),
        pytest.param({2: OPEN._replace(address="192.0.2.8")}, "trying", False, id="old address"),
        pytest.param({2: OPEN._replace(open_ports=(443,))}, "trying", False, id="other port"),
        pytest.param({2: OPEN, 3: LONG}, "reached", False, id="one prober is enough"),
        pytest.param({1: OPEN, 2: LONG, 3: SILENT}, "trying", False, id="one is still trying"),
        pytest.param({1: BRIEF, 2: BRIEF}, "trying", False, id="server is starting"),
        pytest.param({1: OPEN, 2: BRIEF}, "missed", True, id="not delivered"),
        pytest.param({1: LONG, 2: LONG}, "lost", True, id="never listened"),
        pytest.param({1: LONG, 2: LASTING}, "lost", False, id="server has crashed"),
        pytest.param({1: OPEN, 2: CUT_OFF}, "lost", False, id="holder has just died"),
        pytest.param({1: OPEN, 2: LASTING}, "lost", True, id="new firewall rule"),
    ],
)
def test_state_and_blame(results, state, has_failed):
    verdict = judge(results)
    assert (verdict.state, verdict.record.failed_nodes == (1,)) == (state, has_failed)
    assert verdict.is_outage == (state == "lost")


def test_address_that_never_answered_is_no_outage_and_steers_no_placement():
    verdict = judge({1: OPEN, 2: LONG}, record=None)
    assert (verdict.state, verdict.is_outage, verdict.record.failed_nodes) == ("lost", False, (1,))
    assert unreachable_by_node([verdict.record]) == {}
    assert unreachable_by_node([judge({1: OPEN, 2: LONG}).record]) == {1: ["vip"]}


def test_port_that_the_service_no_longer_has_proves_nothing():
    verdict = judge({2: OPEN}, endpoint=ENDPOINT._replace(ports=(8080,)))
    assert (verdict.state, verdict.record.known_ports) == ("trying", ())


@pytest.mark.parametrize(("route", "failed_nodes"), [("arp", (2,)), ("provider", ())])
def test_failure_lasts_until_the_address_is_moved_in_another_way(route, failed_nodes):
    record = ReachRecord(ADDRESS, "vip", "arp", (80,), (1, 2))
    verdict = judge({2: OPEN}, record, ENDPOINT._replace(route=route))
    assert verdict.record.failed_nodes == failed_nodes


def test_silence_of_a_node_that_is_no_standby_is_ignored():
    assert judge({1: OPEN, 3: LONG}, standbys=()).state == "unprobed"
    assert judge({1: OPEN, 3: CUT_OFF}, standbys=()).state == "lost"
