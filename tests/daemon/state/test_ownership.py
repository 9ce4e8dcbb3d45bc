"""The rules of the ownership record: what conflicts, what needs a commit, and what is evidence."""

from __future__ import annotations

from dataclasses import replace

import pytest

from pcsx.agents import OperationStatus as Status
from pcsx.daemon.state.ledger import decode, encode
from pcsx.daemon.state.ownership import (
    Claim,
    ClaimsChanged,
    Holder,
    OwnershipRecord,
    ends_unpromoted,
    is_released,
    shows_active,
    shows_inactive,
)
from tests.daemon.state.ownership_support import STOP

HERE = Claim("db", False, 1, term=3, transition=10)
THERE = replace(HERE, node=2)
INCOMING = replace(HERE, is_incoming=True)
OLD_STOP = replace(STOP, transition=9)


def test_claim_conflicts_only_with_other_nodes_and_the_same_role():
    record = OwnershipRecord([HERE, Claim("web", False, 3, 0, 0), Claim("db", True, 3, 0, 0)])
    assert record.conflicts([THERE]) == [HERE]
    assert record.conflicts([HERE]) == record.conflicts([THERE, HERE]) == []


def test_instances_of_a_unique_clone_share_only_the_promoted_role():
    record = OwnershipRecord([Claim("db:0", False, 1, 0, 0), Claim("db:0", True, 1, 0, 0)])
    assert record.conflicts([Claim("db:1", False, 2, 0, 0)]) == []
    assert record.conflicts([Claim("db:1", True, 1, 0, 0)]) == [Claim("db:0", True, 1, 0, 0)]
    assert record.conflicts([Claim("other:0", True, 2, 0, 0)]) == []


@pytest.mark.parametrize(
    ("stored", "wanted", "change"),
    [
        ([HERE], [replace(HERE, transition=11)], None),
        ([INCOMING], [replace(INCOMING, transition=11)], None),
        ([], [HERE], ((HERE,), ())),
        ([HERE], [], ((), (HERE,))),
        ([HERE], [THERE], ((THERE,), (HERE,))),
        ([HERE, THERE], [THERE], ((), (HERE,))),
        ([HERE], [INCOMING], ((INCOMING,), ())),
        ([INCOMING], [HERE], ((HERE,), ())),
    ],
)
def test_log_entry_has_exactly_what_differs(stored, wanted, change):
    record = OwnershipRecord(stored)
    entry = record.changes_to(OwnershipRecord(wanted))
    assert {entry} == {change and ClaimsChanged(*change)}  # a snapshot shares them, so frozen
    if entry is not None:
        for _ in range(2):  # an entry that was proposed again may be committed twice
            record.apply(decode(encode(entry)))
            assert list(record) == wanted


@pytest.mark.parametrize(
    ("task", "rc", "status", "running", "promoted"),
    [
        ("start", 0, Status.DONE, True, None),
        ("start", 0, Status.PENDING, True, None),
        ("start", 0, Status.TIMEOUT, True, None),
        ("start", 7, Status.DONE, True, None),
        ("start", 193, Status.PENDING, True, None),
        ("migrate_to", 0, Status.DONE, True, None),
        ("promote", 1, Status.DONE, True, True),
        ("demote", 0, Status.DONE, None, False),
        ("demote", 7, Status.DONE, None, None),
        ("stop", 0, Status.DONE, False, False),
        ("stop", 1, Status.DONE, None, None),
        ("stop", 0, Status.TIMEOUT, None, None),
        ("monitor", 0, Status.DONE, True, False),
        ("monitor", 190, Status.DONE, True, False),
        ("monitor", 8, Status.DONE, True, True),
        ("monitor", 9, Status.DONE, True, True),
        ("monitor", 7, Status.DONE, False, False),
        ("monitor", 2, Status.DONE, False, False),
        ("monitor", 5, Status.NOT_INSTALLED, False, False),
        ("monitor", 1, Status.DONE, None, None),
        ("monitor", 0, Status.PENDING, None, None),
        ("monitor", 0, Status.TIMEOUT, None, None),
    ],
)
def test_result_shows_a_role_as_active_inactive_or_unknown(task, rc, status, running, promoted):
    record = replace(STOP, task=task.encode().decode(), rc=rc, status=int(status))
    for is_promoted, expected in ((False, running), (True, promoted)):
        assert shows_active(record, promoted=is_promoted) is (expected is True)
        assert shows_inactive(record, promoted=is_promoted) is (expected is False)
    assert ends_unpromoted(record) is ((task, rc, status) == ("start", 0, Status.DONE))


def test_failed_recurring_monitor_is_no_evidence():
    assert not shows_inactive(replace(STOP, task="monitor", rc=7, interval_ms=10), promoted=False)


@pytest.mark.parametrize("last", [None, replace(STOP, task="start")])
@pytest.mark.parametrize("holder", Holder)
def test_without_a_stop_only_the_end_of_the_machine_releases(holder, last):
    assert is_released(HERE, holder, last, has_moved=True) is (holder is Holder.DOWN)
    assert holder.is_reachable is (holder.name in ("MEMBER", "CONNECTED"))


@pytest.mark.parametrize(
    ("claim", "holder", "last", "has_moved", "expected"),
    [
        (HERE, Holder.MEMBER, OLD_STOP, False, True),
        (INCOMING, Holder.MEMBER, OLD_STOP, True, False),
        (INCOMING, Holder.MEMBER, STOP, False, True),
        (HERE, Holder.CONNECTED, OLD_STOP, True, False),
        (HERE, Holder.CONNECTED, replace(STOP, term=2, transition=99), True, False),
        (HERE, Holder.CONNECTED, replace(STOP, term=4, transition=1), False, True),
        (HERE, Holder.DRAINED, OLD_STOP, False, True),
        (INCOMING, Holder.DRAINED, STOP, False, True),
        (HERE, Holder.UNREACHABLE, STOP, False, False),
        (HERE, Holder.UNREACHABLE, STOP, True, True),
        (HERE, Holder.UNREACHABLE, OLD_STOP, True, False),
    ],
)
def test_stop_releases_unless_a_start_may_have_followed(claim, holder, last, has_moved, expected):
    assert is_released(claim, holder, last, has_moved=has_moved) is expected
