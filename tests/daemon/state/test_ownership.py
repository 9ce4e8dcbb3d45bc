"""The rules of the ownership record: what conflicts, what needs a commit, and what is evidence.

A *claim* says that a resource may be running, or promoted, on a node. Until it is released, the
resource is not started or promoted on another node.
"""

from dataclasses import replace

import pytest

from pcsx.agents.types import OperationStatus as Status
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

HERE = Claim("db", promoted=False, node=1, term=3, transition=10)
THERE = replace(HERE, node=2)
INCOMING = replace(HERE, is_incoming=True)
OLD_STOP = replace(STOP, transition=9)
"""A stop that is older than the claim."""

# OCF exit codes
OK = 0
GENERIC_ERROR = 1
INVALID_PARAMETER = 2
NOT_INSTALLED = 5
NOT_RUNNING = 7
PROMOTED = 8
FAILED_PROMOTED = 9
DEGRADED = 190
NO_RESULT = 193

# What a result shows about a role
ACTIVE = True
INACTIVE = False
UNKNOWN = None

# The argument `has_moved` of `is_released`, and its result
MOVED = True
NOT_MOVED = False
RELEASED = True
KEPT = False


def claim_on(resource: str, node: int, promoted: bool = False) -> Claim:
    return Claim(resource, promoted, node, term=0, transition=0)


def test_claim_conflicts_only_with_other_nodes_and_the_same_role():
    record = OwnershipRecord([HERE, claim_on("web", node=3), claim_on("db", node=3, promoted=True)])
    assert record.conflicts([THERE]) == [HERE]
    assert record.conflicts([HERE]) == record.conflicts([THERE, HERE]) == []


def test_instances_of_a_unique_clone_share_only_the_promoted_role():
    record = OwnershipRecord([claim_on("db:0", node=1), claim_on("db:0", node=1, promoted=True)])
    assert record.conflicts([claim_on("db:1", node=2)]) == []
    assert record.conflicts([claim_on("db:1", node=1, promoted=True)]) == [
        claim_on("db:0", node=1, promoted=True)
    ]
    assert record.conflicts([claim_on("other:0", node=2, promoted=True)]) == []


@pytest.mark.parametrize(
    ("stored", "wanted", "change"),
    [
        # A change is (added, released), or None if no log entry is needed.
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
        ("start", OK, Status.DONE, ACTIVE, UNKNOWN),
        ("start", OK, Status.PENDING, ACTIVE, UNKNOWN),
        ("start", OK, Status.TIMEOUT, ACTIVE, UNKNOWN),
        ("start", NOT_RUNNING, Status.DONE, ACTIVE, UNKNOWN),
        ("start", NO_RESULT, Status.PENDING, ACTIVE, UNKNOWN),
        ("migrate_to", OK, Status.DONE, ACTIVE, UNKNOWN),
        ("promote", GENERIC_ERROR, Status.DONE, ACTIVE, ACTIVE),
        ("demote", OK, Status.DONE, UNKNOWN, INACTIVE),
        ("demote", NOT_RUNNING, Status.DONE, UNKNOWN, UNKNOWN),
        ("stop", OK, Status.DONE, INACTIVE, INACTIVE),
        ("stop", GENERIC_ERROR, Status.DONE, UNKNOWN, UNKNOWN),
        ("stop", OK, Status.TIMEOUT, UNKNOWN, UNKNOWN),
        ("monitor", OK, Status.DONE, ACTIVE, INACTIVE),
        ("monitor", DEGRADED, Status.DONE, ACTIVE, INACTIVE),
        ("monitor", PROMOTED, Status.DONE, ACTIVE, ACTIVE),
        ("monitor", FAILED_PROMOTED, Status.DONE, ACTIVE, ACTIVE),
        ("monitor", NOT_RUNNING, Status.DONE, INACTIVE, INACTIVE),
        ("monitor", INVALID_PARAMETER, Status.DONE, INACTIVE, INACTIVE),
        ("monitor", NOT_INSTALLED, Status.NOT_INSTALLED, INACTIVE, INACTIVE),
        ("monitor", GENERIC_ERROR, Status.DONE, UNKNOWN, UNKNOWN),
        ("monitor", OK, Status.PENDING, UNKNOWN, UNKNOWN),
        ("monitor", OK, Status.TIMEOUT, UNKNOWN, UNKNOWN),
    ],
)
def test_result_shows_a_role_as_active_inactive_or_unknown(task, rc, status, running, promoted):
    record = replace(STOP, task=task.encode().decode(), rc=rc, status=int(status))
    for is_promoted, expected in ((False, running), (True, promoted)):
        assert shows_active(record, promoted=is_promoted) is (expected is ACTIVE)
        assert shows_inactive(record, promoted=is_promoted) is (expected is INACTIVE)
    assert ends_unpromoted(record) is ((task, rc, status) == ("start", OK, Status.DONE))


def test_failed_recurring_monitor_is_no_evidence():
    record = replace(STOP, task="monitor", rc=NOT_RUNNING, interval_ms=10)
    assert not shows_inactive(record, promoted=False)


@pytest.mark.parametrize("last", [None, replace(STOP, task="start")])
@pytest.mark.parametrize("holder", Holder)
def test_without_a_stop_only_the_end_of_the_machine_releases(holder, last):
    assert is_released(HERE, holder, last, has_moved=True) is (holder is Holder.DOWN)
    assert holder.is_reachable is (holder.name in ("MEMBER", "CONNECTED"))


@pytest.mark.parametrize(
    ("claim", "holder", "last", "has_moved", "expected"),
    [
        (HERE, Holder.MEMBER, OLD_STOP, NOT_MOVED, RELEASED),
        (INCOMING, Holder.MEMBER, OLD_STOP, MOVED, KEPT),
        (INCOMING, Holder.MEMBER, STOP, NOT_MOVED, RELEASED),
        (HERE, Holder.CONNECTED, OLD_STOP, MOVED, KEPT),
        (HERE, Holder.CONNECTED, replace(STOP, term=2, transition=99), MOVED, KEPT),
        (HERE, Holder.CONNECTED, replace(STOP, term=4, transition=1), NOT_MOVED, RELEASED),
        (HERE, Holder.DRAINED, OLD_STOP, NOT_MOVED, RELEASED),
        (INCOMING, Holder.DRAINED, STOP, NOT_MOVED, RELEASED),
        (HERE, Holder.UNREACHABLE, STOP, NOT_MOVED, KEPT),
        (HERE, Holder.UNREACHABLE, STOP, MOVED, RELEASED),
        (HERE, Holder.UNREACHABLE, OLD_STOP, MOVED, KEPT),
    ],
)
def test_stop_releases_unless_a_start_may_have_followed(claim, holder, last, has_moved, expected):
    assert is_released(claim, holder, last, has_moved=has_moved) is expected
