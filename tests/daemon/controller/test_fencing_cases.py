"""The DC's open fencing cases: when they end, and that nothing is kept of them."""

from dataclasses import replace

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.edit.properties import set_properties
from pcsx.daemon.controller.fencing_cases import FencingCases
from pcsx.daemon.ports.controller import CommitFact
from pcsx.daemon.state.ledger import FencedAlone, FenceIntent
from pcsx.daemon.state.watchdog_attribute import WATCHDOG, WATCHDOG_SERIAL, WatchdogAnnounced
from tests.bench.takeover import LOST, Dc


def test_a_case_that_the_log_closes_with_another_wants_no_more_ticks():
    dc = Dc(1)
    cases = FencingCases(dc.cluster_state, lambda _target, _action: [1])
    ledger = dc.cluster_state.ledger
    ledger.apply(10, FenceIntent(LOST, 1, "reboot", 60_000, True, "the cluster", 0))
    cases.advance(dc.now)
    assert cases.deadlines_ms
    ledger.apply(11, FencedAlone(LOST, 1, "reboot", "power", 2, 5, "the solo rule", 0, 0))
    cases.advance(dc.now)
    assert not cases.deadlines_ms


@pytest.mark.parametrize(("timeout", "reset_ms"), [("-1", 15_500), ("45s", 51_000)])
def test_node_counts_as_fenced_only_once_its_watchdog_must_have_fired(timeout: str, reset_ms: int):
    dc = Dc(1)
    state = dc.cluster_state
    began = dc.now
    options = {"stonith-enabled": "true", "stonith-watchdog-timeout": timeout}
    state.ledger.replica = Replica(set_properties(state.ledger.replica.cib, options))
    state.node_table.nodes[LOST].attributes[WATCHDOG] = "10000:quorum"
    state.ledger.apply(10, FenceIntent(LOST, 1, "reboot", 60_000, True, "the cluster", 0))
    cases = FencingCases(state, lambda _target, _action: [])

    def verdicts_after(elapsed_ms: int) -> list[str]:
        effects = cases.advance(replace(began, ms=began.ms + elapsed_ms))
        return [effect.fact.verdict for effect in effects if isinstance(effect, CommitFact)]

    assert verdicts_after(0) == verdicts_after(reset_ms) == []
    assert verdicts_after(reset_ms * 102 // 100) == ["done"]


class WatchdogCase:
    """A case that waits for a watchdog of 5 s. Times count from the beginning of the wait."""

    def __init__(self, contact_ms: int) -> None:
        dc = Dc(1)
        self.began = replace(dc.now, ms=1_000_000)
        self.contact_ms = contact_ms

        self.state = state = dc.cluster_state
        options = {"stonith-enabled": "true", "stonith-watchdog-timeout": "-1"}
        state.ledger.replica = Replica(set_properties(state.ledger.replica.cib, options))
        state.node_table.nodes[LOST].attributes[WATCHDOG] = "5000:quorum"
        state.node_table.nodes[LOST].attributes[WATCHDOG_SERIAL] = "1"
        state.ledger.apply(10, FenceIntent(LOST, 1, "reboot", 60_000, True, "the cluster", 0))

        self.cases = FencingCases(state, lambda *_: [], lambda _: self.began.ms + self.contact_ms)
        assert self.verdicts_at(0) == []

    def verdicts_at(self, elapsed_ms: int) -> list[str]:
        effects = self.cases.advance(replace(self.began, ms=self.began.ms + elapsed_ms))
        return [effect.fact.verdict for effect in effects if isinstance(effect, CommitFact)]

    def assert_done_at(self, elapsed_ms: int) -> None:
        assert self.verdicts_at(elapsed_ms - 1) == []
        assert self.cases.deadlines_ms == [self.began.ms + elapsed_ms]
        assert self.verdicts_at(elapsed_ms) == ["done"]


def test_wait_for_a_lease_counts_from_its_last_possible_renewal():
    WatchdogCase(contact_ms=-3000).assert_done_at(9090 - 3000)


def test_node_whose_lease_expired_long_ago_gets_the_failure_timeout_to_return():
    case = WatchdogCase(contact_ms=-60_000)
    case.assert_done_at(case.state.config.timers.down_ms)


def test_withdrawal_in_the_log_overrides_an_older_promise():
    case = WatchdogCase(contact_ms=-3000)
    boot = case.state.node_table.nodes[LOST].boot.counter
    case.state.ledger.apply(11, WatchdogAnnounced(LOST, boot, 2, "paused"))
    assert case.verdicts_at(20_000) == ["failed"]


def test_contact_during_the_wait_for_a_watchdog_prolongs_it():
    case = WatchdogCase(contact_ms=-3000)
    case.contact_ms = 4000
    case.assert_done_at(4000 + 9090)


def test_membership_during_the_wait_for_a_watchdog_prolongs_it():
    case = WatchdogCase(contact_ms=-3000)
    case.state.lost_ms[LOST] = case.began.ms + 9000
    case.assert_done_at(9000 + case.state.config.timers.down_ms)


def test_watchdog_that_is_withdrawn_during_the_wait_fences_nothing():
    case = WatchdogCase(contact_ms=-3000)
    del case.state.node_table.nodes[LOST].attributes[WATCHDOG]
    assert case.verdicts_at(16_160) == ["failed"]
