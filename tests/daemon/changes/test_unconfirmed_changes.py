"""Any leader reverts an unconfirmed change at its deadline, and keeps a confirmed one."""

from datetime import UTC, datetime, timedelta

from pcsx.cib.changes.replica import Change, Replica, propose
from pcsx.cib.document import Cib
from pcsx.daemon.changes.unconfirmed_changes import undo_trial
from pcsx.daemon.state.ledger import ChangeConfirmed, CibChange, Ledger, decode, encode
from pcsx.daemon.state.timers import RETRY_MS, Timers
from pcsx.values import Now

NOON = datetime(2026, 1, 1, 12, tzinfo=UTC)
START = Cib.from_bytes(b'<cib epoch="1"><configuration/></cib>')


def at(seconds: float) -> Now:
    return Now(int(seconds * 1000), NOON + timedelta(seconds=seconds))


def named(cib: Cib, value: str) -> Cib:
    return cib.edited(lambda tree: tree.find("configuration").set("name", value))  # type: ignore[union-attr]


def changed(ledger: Ledger, new: Cib, seq: int, *, until_s: int = 0) -> None:
    tip = ledger.replica.cib
    request = propose(tip, new, user="u", command="c", wall="w", client_id="c", seq=seq)
    change = ledger.replica.judge(request)
    assert isinstance(change, Change)
    ledger.apply(ledger.index + 1, CibChange(change.to_bytes(), until_s))


def on_trial(until: float = 60) -> Ledger:
    ledger = Ledger(Replica(START))
    changed(ledger, named(START, "new"), 1, until_s=int(NOON.timestamp() + until))
    return ledger


def timers_of(ledger: Ledger) -> Timers:
    timers = Timers()
    timers.sync(ledger, at(0))
    return timers


def test_a_trial_is_due_at_its_time_and_a_while_later_again() -> None:
    trials = timers_of(on_trial())
    assert trials.deadline_ms == 60_000
    assert trials.due(at(59)) == []
    assert trials.due(at(60)) == ["0.2"]
    assert trials.due(at(60)) == []
    assert trials.deadline_ms == 60_000 + RETRY_MS


def test_unconfirmed_change_is_reverted() -> None:
    ledger = on_trial()
    fact, _ = undo_trial(ledger, timers_of(ledger), "0.2", at(60), origin="n1")
    assert isinstance(fact, CibChange)
    ledger.apply(2, decode(encode(fact)))
    assert ledger.trials == {}
    assert ledger.replica.cib.with_version(START.version).tree.find("configuration").attrib == {}  # type: ignore[union-attr]
    assert ledger.history.newest(1)[0].turns == ("undo", "0.2")


def test_confirmed_change_stays() -> None:
    ledger = on_trial()
    ledger.apply(2, decode(encode(ChangeConfirmed("0.2", "confirmed by u"))))
    assert timers_of(ledger).deadline_ms is None


def test_conflicting_later_change_prevents_the_revert_and_the_reason_is_kept() -> None:
    ledger = on_trial()
    changed(ledger, named(ledger.replica.cib, "newer"), 2)
    fact, _ = undo_trial(ledger, timers_of(ledger), "0.2", at(60), origin="n1")
    assert isinstance(fact, ChangeConfirmed)
    assert "/cib/configuration/@name" in fact.why


def test_a_taking_back_that_is_on_its_way_is_not_decided_twice() -> None:
    ledger = on_trial()
    assert undo_trial(ledger, timers_of(ledger), "0.2", at(60), origin="n1")[0] is not None
    assert undo_trial(ledger, timers_of(ledger), "0.2", at(62), origin="n1")[0] is None


def test_a_restored_ledger_knows_its_changes_and_trials() -> None:
    ledger = on_trial()
    restored = Ledger.restored(ledger.snapshot())
    assert restored.trials == ledger.trials
    assert [r.change for r in restored.history.newest()] == [
        r.change for r in ledger.history.newest()
    ]
    assert restored.snapshot() == ledger.snapshot()
