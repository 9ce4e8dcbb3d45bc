"""A copy that may have been rolled back is served only if nothing later can exist."""

from itertools import product

import pytest

from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import CopyAction, DiskState, LocalCopy, PromotionObstacle
from pcsx.services.volume.record import NodeReport, VolumeCopy, parse_record, parse_report
from tests.services.volume.views_support import (
    ALONE,
    CURRENT,
    DETACHED,
    LONE_PRIMARY,
    MIRRORED,
    NODES,
    READY,
    SETTINGS,
    TOKENS,
    view_of,
)

PEERS = {"n1": "n2", "n2": "n1"}


def unproven(node, counter, record=MIRRORED, peer=None, **changes):
    local = LocalCopy(TOKENS[node], MIRRORED, is_proven=False, counter=counter)
    reports = {PEERS[node]: peer} if peer else {}
    return view_of(node, record, local=local, reports=reports)._replace(**changes)


def report_of(node, counter, **changes):
    report = NodeReport(TOKENS[node], is_ready=True, is_proven=False, counter=counter)
    return report._replace(**changes)


def find_winners(counters, **changes):
    views = (
        unproven(node, counters[node], peer=report_of(peer, counters[peer]), **changes)
        for node, peer in PEERS.items()
    )
    return [view.node for view in views if decisions.promotion_score(view)]


@pytest.mark.parametrize(
    ("primary", "standby", "winner"), [(9, 9, "n1"), (9, 10, "n1"), (9, 11, "n2"), (9, 2, "n1")]
)
def test_last_primary_wins_unless_it_lacks_a_flushed_count(primary, standby, winner):
    assert find_winners({"n1": primary, "n2": standby}) == [winner]


@pytest.mark.parametrize("source", ["n1", "n2"])
def test_exactly_one_of_two_crashed_copies_is_current(source):
    settings = SETTINGS._replace(source=source, directories=("/var/lib/shop", "/new"))
    for first, second in product(range(5), repeat=2):
        counters = {"n1": first, "n2": second}
        assert len(find_winners(counters)) == 1

        # Only the source can move a directory in, so it must not lose a draw.
        is_later = counters[source] + 1 >= counters[PEERS[source]]
        assert find_winners(counters, settings=settings) == [source] * is_later


@pytest.mark.parametrize(
    ("view", "obstacle"),
    [
        (unproven("n1", 9), PromotionObstacle.PEER_UNKNOWN),
        (unproven("n1", 9, peer=report_of("n2", None)), PromotionObstacle.PEER_UNKNOWN),
        (
            unproven("n1", 9, peer=report_of("n2", 9, is_proven=True)),
            PromotionObstacle.PEER_IS_BETTER,
        ),
        (unproven("n1", 7, ALONE._replace(counter=9)), PromotionObstacle.ROLLED_BACK),
    ],
)
def test_doubtful_copy_is_neither_promoted_nor_lets_writes_resume(view, obstacle):
    assert decisions.plan_promotion(view) is obstacle
    assert decisions.claimed(view) is None
    assert decisions.without_peer(view) is None
    assert decisions.is_damaged(view) == (obstacle is PromotionObstacle.ROLLED_BACK)


@pytest.mark.parametrize(
    "view",
    [
        unproven("n1", 8, ALONE._replace(counter=9)),
        unproven("n2", 1, peer=report_of("n1", 9, is_damaged=True)),
        unproven("n2", 1, peer=READY),
    ],
    ids=["only current copy", "peer is damaged", "peer is erased"],
)
def test_crashed_copy_is_served_if_no_better_one_exists(view):
    assert decisions.is_current(view)


def test_incomplete_copy_is_no_rival():
    assert not decisions.is_damaged(unproven("n1", 9))
    assert decisions.is_damaged(
        unproven("n1", 9, mirror=DETACHED._replace(disk=DiskState.INCONSISTENT))
    )


def test_stale_unproven_copy_is_rebuilt_only_from_a_proven_current_one():
    def plan(record, peer):
        return decisions.plan_copy(unproven("n2", 9, record, peer))

    assert plan(ALONE, CURRENT) is CopyAction.CREATE
    assert plan(MIRRORED, CURRENT) is CopyAction.ATTACH
    assert plan(ALONE, None) is CopyAction.ATTACH
    assert plan(ALONE, CURRENT._replace(is_current=False)) is CopyAction.ATTACH
    assert plan(ALONE, CURRENT._replace(is_proven=False)) is CopyAction.ATTACH


@pytest.mark.parametrize(
    ("lineage", "action"), [("", CopyAction.CREATE), ("old", CopyAction.SET_ASIDE)]
)
def test_copy_that_once_wrote_alone_is_kept_only_after_force_new(lineage, action):
    saved = MIRRORED._replace(revision=2, current=frozenset({"n2"}), lineage=lineage)
    view = unproven("n2", 9, ALONE, CURRENT, local=LocalCopy("bb", saved, is_proven=False))

    assert decisions.plan_copy(view) is action


def test_unproven_primary_has_its_standby_rebuilt():
    view = unproven("n1", 9, ALONE, report_of("n2", 9, is_proven=True), mirror=LONE_PRIMARY)

    assert decisions.choose_standby(view, NODES, 100) == "n2"
    assert decisions.choose_standby(view._replace(local=LocalCopy("aa", ALONE)), NODES, 100) == ""


def test_copy_whose_loss_was_accepted_is_set_aside_although_it_never_wrote_alone():
    accepted = decisions.with_loss_accepted(unproven("n2", 3, MIRRORED._replace(counter=9)))
    assert accepted.counter == 0

    record = accepted._replace(copies=accepted.copies | {VolumeCopy("n1", "cc")})
    view = view_of("n1", record, reports={"n2": CURRENT})
    assert decisions.plan_copy(view) is CopyAction.SET_ASIDE


def test_counter_in_the_record_only_rises():
    record = MIRRORED._replace(counter=9)

    counters = [decisions.stamped(record, unproven("n1", count)).counter for count in (None, 8, 12)]
    assert counters == [9, 9, 12]


def test_time_of_the_disconnection_outlasts_a_promotion():
    record = decisions.observed(view_of("n1", ALONE, LONE_PRIMARY), now_s=100)
    record = decisions.claimed(view_of("n1", record, LONE_PRIMARY))
    record = decisions.observed(view_of("n1", record, LONE_PRIMARY), now_s=900)

    assert (record.stale_since, record.lost_since) == (100, 900)


def test_record_and_report_keep_all_fields_in_their_text():
    record = MIRRORED._replace(counter=9, stale_since=5, given_up=frozenset({"cc"}))
    report = report_of("n1", 9, is_damaged=True, is_repairing=True)
    assert (parse_record(record.text()), parse_report(report.text())) == (record, report)
    assert '"has_checksums":true' in report.text()
