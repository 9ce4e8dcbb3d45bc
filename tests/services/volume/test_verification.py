"""When the copies are compared, and which differences count."""

import pytest

from pcsx.services.volume import verification
from pcsx.services.volume.decisions import DiskState, LocalCopy
from pcsx.services.volume.integrity import IntegrityRecord, parse_integrity
from pcsx.services.volume.verification import PassState, VerificationStep
from tests.services.volume.views_support import (
    ALONE,
    CONNECTED,
    DETACHED,
    LONE_PRIMARY,
    MIRRORED,
    PRIMARY,
    READY,
    SETTINGS,
    view_of,
)

DAY_S = 24 * 3600
NOW_S = 100 * DAY_S


def plan(state=PassState.NONE, began_at=0, mirror=PRIMARY, standby=READY, **changes):
    view = view_of("n1", MIRRORED, mirror, reports={"n2": standby}, **changes)
    integrity = IntegrityRecord(interval_began_at=began_at)
    return verification.plan_verification(view, integrity, state, NOW_S)


@pytest.mark.parametrize(
    ("began_at", "is_due"),
    [
        (0, True),
        (NOW_S - 7 * DAY_S, True),
        (NOW_S - 6 * DAY_S, False),
        (NOW_S + 60, False),
        (NOW_S + DAY_S, True),
    ],
)
def test_pass_is_due_after_an_upgrade_a_week_or_a_wrong_clock(began_at, is_due):
    assert plan(began_at=began_at) is (VerificationStep.START if is_due else VerificationStep.NONE)


def test_without_an_interval_only_a_request_starts_a_pass():
    settings = SETTINGS._replace(verify_every_s=0)

    assert plan(began_at=1, settings=settings) is VerificationStep.NONE
    assert plan(began_at=0, settings=settings) is VerificationStep.START


def test_only_a_pass_that_nothing_has_interrupted_is_finished():
    assert plan(PassState.UNBROKEN) is VerificationStep.FINISH
    assert plan(PassState.INTERRUPTED) is VerificationStep.RESUME


@pytest.mark.parametrize(
    "changes",
    [
        {"mirror": LONE_PRIMARY},
        {"mirror": PRIMARY._replace(verify_percent=0)},
        {"mirror": PRIMARY._replace(unsynced_blocks=1)},
        {"standby": READY._replace(is_repairing=True)},
    ],
    ids=["disconnected", "running", "marked", "repairing"],
)
def test_pass_neither_starts_nor_finishes(changes):
    assert {plan(state, **changes) for state in PassState} == {VerificationStep.NONE}


def test_large_volume_is_verified_within_a_day():
    assert verification.choose_rate_kib(1 << 30) == 1024
    assert verification.choose_rate_kib(8 << 40) * DAY_S == pytest.approx(8 << 30, rel=0.001)


@pytest.mark.parametrize(
    ("record", "mirror", "expected"),
    [
        (MIRRORED, CONNECTED._replace(is_peer_primary=True), True),
        (MIRRORED, CONNECTED, False),
        (ALONE, CONNECTED._replace(is_peer_primary=True, disk=DiskState.OUTDATED), False),
        (ALONE, DETACHED, True),
        (ALONE, DETACHED._replace(disk=DiskState.INCONSISTENT), False),
        (MIRRORED, DETACHED, False),
    ],
    ids=["verifying", "no primary", "resync begins", "returned", "resync interrupted", "current"],
)
def test_marks_of_a_verification_are_told_from_those_of_a_resync(record, mirror, expected):
    view = view_of("n2", record, mirror._replace(unsynced_blocks=1))

    assert verification.has_differences(view) == expected
    assert not verification.has_differences(view._replace(mirror=mirror))
    assert not verification.has_differences(view._replace(local=LocalCopy("bb", is_proven=False)))


def test_block_that_was_being_written_is_no_difference():
    replaced = {1: b"rot", 2: b"same", 3: b"torn"}
    repaired = {1: b"good", 2: b"same", 3: b"new"}
    later = {1: b"good", 2: b"same", 3: b"newer"}

    assert verification.confirm_differences(replaced, repaired, later) == [1]


def test_differences_are_reported_until_a_whole_pass_finds_none():
    repaired = IntegrityRecord().with_repair(2, "n2", "/kept")
    assert "2 blocks; n2" in repaired.describe_differences()

    verified = repaired.with_verification(NOW_S)
    assert verified.describe_differences() == repaired.describe_differences()
    assert verified.with_verification(NOW_S + 1).describe_differences() == ""


def test_integrity_record_is_stored_and_a_damaged_one_proves_nothing():
    integrity = IntegrityRecord().with_receipt("n1", "f").with_repair(1, "n2", "/kept")

    assert parse_integrity(integrity.text()) == integrity
    assert integrity.with_receipt("n1", "").receipts == {}
    assert parse_integrity(integrity.text()[:-1]) == IntegrityRecord()
