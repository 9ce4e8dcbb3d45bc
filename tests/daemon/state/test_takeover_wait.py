"""Without fencing, a takeover waits at least as long as the lost node may need to stop."""

from dataclasses import replace

import pytest

from pcsx.cib.resources.stop_time import StopRules, stop_rules_of
from pcsx.daemon.state.node_states import NodeHistory, NodeStatusTable
from pcsx.daemon.state.records import OpRecord
from pcsx.daemon.state.takeover_wait import Takeover, Wait, is_watchdog_usable
from pcsx.daemon.state.watchdog_attribute import WatchdogAnnounced
from pcsx.ring.transport.frames import Boot, ReachReason
from tests.pe.small import cluster, primitive
from tests.ring.world import config_of

LIKELY = StopRules(True, "likely", (("a", 20_000), ("b", 40_000)), (("b", "a"),))
PROVEN = replace(LIKELY, takeover="proven")


def started(
    *names: str, why: ReachReason = ReachReason.SILENCE, **attributes: str
) -> NodeStatusTable:
    blank = OpRecord(
        "", ("ocf", "pcsx", "dummy"), "", "start", 0, 1, 0, 0, "", 1, 1, 1, 0, 0, 5, 0, ""
    )
    records = [replace(blank, resource=name, key=f"{name}_start_0") for name in names]
    return NodeStatusTable(
        Boot(3, 3), NodeHistory(records), {f"#{k}": v for k, v in attributes.items()}, why=why
    )


def wait(*configured: StopRules, node_state: NodeStatusTable | None = None, stops: int = 0) -> Wait:
    takeover = Takeover()
    takeover.set_timers(config_of(3))
    for number, stopping in enumerate(configured):
        takeover.set_stop_rules(stopping)
        if number == 0:
            takeover.record_status(2, up_to_date=True)
    if stops:
        takeover.record_stop("a", stops)
    return takeover.wait_for(2, node_state, beat_ms=100)


def test_likely_waits_three_times_the_longest_stop_seen_and_at_least_a_second_each():
    node_state = started("a", "b")
    assert wait(LIKELY, node_state=node_state).wait_ms == (6000 + 1000 + 1000 + 100) * 101 / 100
    assert (
        wait(LIKELY, node_state=node_state, stops=2000).wait_ms == (6000 + 7000 + 100) * 101 / 100
    )


def test_likely_counts_only_what_may_run_there():
    assert wait(LIKELY, node_state=started("a")).wait_ms == (6000 + 1000 + 100) * 101 / 100


def test_proven_waits_for_all_timeouts_of_the_longest_chain():
    assert wait(PROVEN, node_state=started("a")).wait_ms == (6000 + 60_000 + 100) * 101 / 100


def test_never_is_never():
    assert wait(replace(LIKELY, takeover="never")).wait_ms is None


def test_one_that_may_go_on_without_quorum_is_never_taken_over():
    assert wait(replace(LIKELY, stops=False), node_state=started("a")).wait_ms is None


def test_the_worst_of_all_configurations_counts_that_it_may_still_go_by():
    shorter = replace(PROVEN, limits=(("a", 1000), ("b", 1000)))
    assert wait(PROVEN, shorter, node_state=started("a")) == wait(PROVEN, node_state=started("a"))
    assert wait(replace(LIKELY, stops=False), LIKELY, node_state=started("a")).wait_ms is None
    assert wait(PROVEN, LIKELY, node_state=started("a")).kind == "proven"


def test_one_that_is_up_to_date_has_the_newest_configuration_alone():
    takeover = Takeover()
    takeover.set_timers(config_of(3))
    takeover.set_stop_rules(replace(LIKELY, stops=False))
    takeover.record_status(2, up_to_date=True)
    takeover.set_stop_rules(LIKELY)
    assert takeover.wait_for(2, started("a"), beat_ms=100).wait_ms is None
    takeover.record_status(2, up_to_date=True)
    assert takeover.wait_for(2, started("a"), beat_ms=100).wait_ms is not None


def test_a_dead_or_hung_daemon_stops_nothing_so_without_a_watchdog_nobody_takes_over():
    for why in (ReachReason.DIED, ReachReason.BRAIN):
        assert wait(LIKELY, node_state=started("a", why=why)).wait_ms is None
        armed = wait(LIKELY, node_state=started("a", why=why, watchdog="10000"))
        assert armed.wait_ms == (6000 + 1000 + 20_000) * 101 / 100


def test_a_watchdog_that_bites_on_loss_of_quorum_makes_stops_needless():
    node_state = started("a", "b", watchdog="5000:quorum")
    found = wait(PROVEN, node_state=node_state)
    assert found.wait_ms == (6000 + 10_000) * 101 / 100
    assert found.row == "an armed watchdog that is used for fencing"


@pytest.mark.parametrize(
    ("armed", "wanted_ms", "waits"),
    [
        ("5000:quorum", -1, True),
        ("5000:quorum", 12_000, True),
        ("5000:quorum", 0, False),
        ("5000:quorum", 5000, False),
        ("5000", 12_000, False),
        ("", 12_000, False),
    ],
)
def test_only_an_armed_watchdog_that_bites_on_loss_of_quorum_stands_in_for_fencing(
    armed: str, wanted_ms: int, waits: bool
):
    assert is_watchdog_usable(WatchdogAnnounced(1, 1, 0, armed), wanted_ms=wanted_ms) == waits


def test_stop_duration_of_a_deleted_resource_counts_while_a_node_still_has_it():
    takeover = Takeover()
    node_state = started("a")
    takeover.set_stop_rules(LIKELY)
    takeover.record_stop("a", 2000)
    takeover.forget_deleted({"a"}, [node_state])
    assert takeover.stop_ms(2, node_state) == 6000
    takeover.forget_deleted({"a"}, [started("b")])
    assert takeover.stop_ms(2, node_state) == 1000


def test_likely_waits_for_a_declared_stop_timeout():
    slow = stop_rules_of(cluster(primitive("a", params="stop_timeout=30s")))
    plain = stop_rules_of(cluster(primitive("a")))
    running = started("a")

    extra_ms = (
        wait(slow, plain, node_state=running).wait_ms - wait(plain, node_state=running).wait_ms
    )
    assert 30_000 <= extra_ms < 31_000
