"""The DC keeps nothing of a fencing case that is over."""

from __future__ import annotations

from pcsx.daemon.controller.fencing_cases import Cases
from pcsx.daemon.state.ledger import FencedAlone, FenceIntent
from tests.bench.takeover import LOST, Dc


def test_a_case_that_the_log_closes_with_another_wants_no_more_ticks():
    dc = Dc(1)
    cases, ledger = Cases(dc.cluster_state, lambda _target, _action: [1]), dc.cluster_state.ledger
    ledger.apply(10, FenceIntent(LOST, 1, "reboot", 60_000, True, "the cluster", 0))
    cases.go_on(dc.now)
    assert cases.deadlines_ms
    ledger.apply(11, FencedAlone(LOST, 1, "reboot", "power", 2, 5, "the solo rule", 0, 0))
    cases.go_on(dc.now)
    assert not cases.deadlines_ms
