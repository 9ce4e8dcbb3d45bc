"""The log decides between the expiry of a lease and the return of its node."""

from dataclasses import replace

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.new_cluster import first_document
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.controller.lease_expiry import find_expiry_ms
from pcsx.daemon.state.lease_records import LeaseExpired, LeaseRecord
from pcsx.daemon.state.ledger import Admitted, Ledger, decode, encode

FIVE = tuple((node, 2) for node in range(1, 6))
RECORD = LeaseRecord(1, 4, 1, FIVE, 2000, (("shop", LeaseGap.NOT_RESTARTED),))
EXPIRED = LeaseExpired(node=1, boot=4, serial=1, newest_boot=4, by="n2", wall_s=0)


def ledger_after(*facts) -> Ledger:
    ledger = Ledger(Replica(first_document("prod", "c" * 32, [("1", "n1")])))
    for index, fact in enumerate(facts, 1):
        ledger.apply(index, decode(encode(fact)))
    return ledger


def test_expiry_ends_the_boot():
    assert ledger_after(RECORD, EXPIRED).boots.is_over(1, 4)


@pytest.mark.parametrize(
    "earlier",
    [
        replace(RECORD, serial=2),
        replace(RECORD, boot=5),
        replace(RECORD, serial=2, weights=()),
        Admitted(1, 5),
    ],
    ids=["return", "return-after-restart", "withdrawal", "boot-without-lease"],
)
def test_expiry_is_void_after(earlier):
    ledger = ledger_after(RECORD, earlier, EXPIRED)

    assert not ledger.boots.is_over(1, 4)
    assert not ledger.fencings


def test_repeated_request_does_not_replace_a_newer_record():
    withdrawal = replace(RECORD, serial=2, weights=())

    assert ledger_after(RECORD, withdrawal, RECORD).find_lease(1) is None


def test_record_survives_a_snapshot():
    assert Ledger.restored(ledger_after(RECORD).snapshot()).find_lease(1) == RECORD


def test_lease_need_not_end_while_a_quorum_has_not_answered():
    assert find_expiry_ms(RECORD, {2: 0, 3: 0}) is None


def test_lease_ends_after_the_last_grant_of_the_earliest_blocking_set():
    assert find_expiry_ms(RECORD, {2: 100, 3: 900, 4: 300, 5: 200}) == 300 + 2020
