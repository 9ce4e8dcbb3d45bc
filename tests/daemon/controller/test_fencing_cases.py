"""The DC's open fencing cases: when they end, and that nothing is kept of them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.edit.properties import set_properties
from pcsx.daemon.controller.fencing_cases import FencingCases
from pcsx.daemon.ports.controller import CommitFact
from pcsx.daemon.state.ledger import FencedAlone, FenceIntent
from pcsx.daemon.state.node_states import WATCHDOG
from pcsx.ring.quorum import keep_ms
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


@pytest.mark.parametrize(("timeout", "reset_ms"), [("-1", 20_000), ("45s", 45_000)])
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

    # The node feeds its watchdog for as long as it keeps its quorum.
    certain_ms = keep_ms(state.config.timers) + reset_ms
    assert verdicts_after(0) == verdicts_after(certain_ms) == []
    assert verdicts_after(certain_ms * 102 // 100) == ["done"]
