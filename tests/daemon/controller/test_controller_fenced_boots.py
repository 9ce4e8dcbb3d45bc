"""The fencing of one boot says nothing of a later one (docs/internals/ring.md, 7.20)."""

import pytest

from pcsx.daemon.controller.fencing_cases import FencingCases
from pcsx.daemon.events import Planned
from pcsx.daemon.ports.controller import CaseClosed, CaseOpened, CommitFact, MulticastOrder
from pcsx.daemon.state.ledger import FenceClosed, FenceIntent
from pcsx.daemon.state.messages import FenceOrder, FenceResult, Orders
from pcsx.pe.transition import ActionKind, GraphAction, Transition
from pcsx.ring.transport.frames import Boot, ReachReason
from tests.bench.takeover import DUMMY, LOST, Dc

FENCE = GraphAction(1, ActionKind.CRM, "stonith", "stonith-n3-reboot", node="n3")
START = GraphAction(
    2, ActionKind.RSC, "start", "r0_start_0", node="n1", resource="r0", agent=DUMMY, inputs=(1,)
)


def of_kind(effects, kind):
    return [
        e.message for e in effects if isinstance(e, MulticastOrder) and isinstance(e.message, kind)
    ]


@pytest.mark.parametrize(
    ("boot", "verdict", "starts"),
    [(1, "done", True), (2, "done", False), (1, "void", False), (1, "failed", False)],
)
def test_recovery_starts_only_after_the_newest_boot_was_fenced(
    boot: int, verdict: str, starts: bool
):
    dc = Dc(1)
    state = dc.cluster_state
    effects = dc.step(Planned(dc.job, Transition((FENCE, START))))
    (intent,) = (e.fact for e in effects if isinstance(getattr(e, "fact", None), FenceIntent))
    state.ledger.apply(10, intent)
    dc.controller.step(CaseOpened(10), dc.now)
    state.node_table.gone(LOST, Boot(boot, LOST), ReachReason.SILENCE, 0)
    state.ledger.apply(11, FenceClosed(10, verdict, "", "power", 1, 5, 0))
    assert bool(of_kind(dc.step(CaseClosed(10)), Orders)) == starts


def test_a_new_dc_does_not_order_again_what_it_heard_to_be_done():
    dc = Dc(1)
    cases = FencingCases(dc.cluster_state, lambda _target, _action: [1, 2])
    dc.cluster_state.ledger.apply(10, FenceIntent(LOST, 1, "reboot", 60_000, True, "", 0))
    cases.remember_success(2, FenceResult(10, True, "", "power", 5))
    effects = cases.advance(dc.now)
    assert not of_kind(effects, FenceOrder)
    assert [(e.fact.verdict, e.fact.executor) for e in effects if isinstance(e, CommitFact)] == [
        ("done", 2)
    ]
