"""Each condition for promoting a PostgreSQL server, and for rewinding its diverged WAL."""

from itertools import product

import pytest

from pcsx.services.postgresql.agent import divergence, election
from pcsx.services.postgresql.agent.divergence import KEEP, SAVE, Divergence, Promotion
from pcsx.services.postgresql.agent.election import (
    ACCEPT,
    ASYNC,
    FORCED,
    FROM_PRIMARY,
    REJECT,
    REPAIR,
    SYNCHRONOUS,
    ForcePreview,
    PromotionVerdict,
    RunningPrimary,
    ServerSurvey,
)
from pcsx.services.postgresql.agent.rules import WalPosition, record_of
from pcsx.services.postgresql.agent.wal import ORIGIN, WalPoint

TIMELINE = 300
# Parsed, as in the agent, so that its values are equal to those of the servers but not identical.
RECORD = record_of(f"system=71 primary=old timeline={TIMELINE} replicas=n1,n2")


def standby(end: int, timeline: int = TIMELINE, **fields) -> WalPosition:
    return WalPosition("71", False, timeline, end, end, True)._replace(**fields)


def promoted_by_hand(fork: int, **fields) -> WalPosition:
    return standby(9000, TIMELINE + 1, forks={TIMELINE: fork}, is_unordered=True, **fields)


def assess(seen, me: str = "n1", record=RECORD, replaying=None, **survey) -> PromotionVerdict:
    verdict = election.assess(record, ServerSurvey(seen, replaying or {}, **survey), me)
    assert bool(verdict.basis) != bool(verdict.obstacle)
    return verdict


def decide(*args, **options) -> tuple[str, str]:
    """Return the basis of the promotion, which is empty for a refusal, and the source of WAL."""
    verdict = assess(*args, **options)
    return verdict.basis, verdict.source


# --- promotions


def test_standby_is_promoted_from_the_most_advanced_of_all_synchronous_standbys():
    for end in (499, 500, 501):
        source = "n2" if end > 500 else "n1"
        assert decide({"n1": standby(500), "n2": standby(end)}) == (SYNCHRONOUS, source)


def test_former_primary_stands_in_for_an_absent_standby():
    assert decide({"n1": standby(500)}) == ("", "n1")
    assert decide({"n1": standby(500), "old": standby(600)}) == (FROM_PRIMARY, "old")


def test_standby_may_be_absent_if_commits_waited_for_two_or_for_none():
    assert decide({"n1": standby(500)}, quorum=2) == (SYNCHRONOUS, "n1")
    record = RECORD._replace(replicas=frozenset(), is_async=True)
    assert decide({"n1": standby(500)}, record=record) == (ASYNC, "n1")


@pytest.mark.parametrize(("end", "basis"), [(599, ""), (600, ASYNC)])
def test_asynchronous_promotion_needs_one_replica_at_the_required_position(end: int, basis: str):
    record = RECORD._replace(replicas=frozenset(), is_async=True)
    required = WalPoint(TIMELINE, 600)
    seen = {"n1": standby(500), "n2": standby(end)}
    assert decide(seen, record=record, required=required) == (basis, "n2")


def test_promotion_cannot_even_be_forced_beside_a_primary_or_before_replay_has_ended():
    assert decide({"n1": standby(500), "old": standby(500, is_primary=True)}) == ("", "")
    assert decide({"n2": standby(500), "old": standby(500)}) == ("", "")


def test_without_a_record_a_promotion_can_only_be_forced():
    ahead = {"n1": standby(500), "n2": standby(900, wal_start=501)}
    assert assess(ahead, record=None).abandoned == {"n2"}
    assert decide({"n1": standby(500), "n2": standby(600)}, record=None) == ("", "n2")


def test_record_from_a_backup_needs_an_answer_from_every_possible_primary():
    seen = {"n1": standby(500), "n2": standby(500)}
    assert decide(seen, unverified=frozenset({"n2"})) == (SYNCHRONOUS, "n1")
    assert decide(seen, unverified=frozenset({"n2", "n3"})) == ("", "n1")
    assert decide(seen, unverified=frozenset({"n3"}), replaying={"n3": None}) == ("", "")


@pytest.mark.parametrize("progress", [None, 499, 500, 501])
def test_replaying_server_is_awaited_if_it_may_have_commits_that_would_be_lost(progress):
    replaying = {"n3": progress and standby(progress)}
    is_ahead = progress == 501
    alone = {"n1": standby(500)}
    assert decide(alone, replaying=replaying) == ("", "")
    assert decide(alone | {"n2": standby(500)}, replaying=replaying) == (SYNCHRONOUS, "n1")
    with_primary = decide(alone | {"old": standby(500)}, replaying=replaying)
    assert with_primary == (("", "") if is_ahead else (FROM_PRIMARY, "n1"))
    lossy = decide(alone, record=RECORD._replace(is_async=True), replaying=replaying)
    assert lossy == (("", "") if is_ahead else (ASYNC, "n1"))


@pytest.mark.parametrize(("me", "best"), [("n1", "n2"), ("n2", "n1")])
def test_standby_that_cannot_fetch_the_newest_wal_is_not_promoted(me: str, best: str):
    verdict = assess({me: standby(500), best: standby(900, wal_start=501)}, me)
    assert (verdict.basis, verdict.source, verdict.abandoned) == ("", me, {best})
    assert not verdict.newest


def test_wal_that_is_flushed_but_not_replayed_counts_as_abandoned():
    ahead = standby(900, replayed=400, wal_start=501)
    assert assess({"n1": standby(500), "n2": ahead}).abandoned == {"n2"}


def test_standby_that_has_replayed_past_the_fork_fetches_nothing_from_the_new_timeline():
    newer = standby(900, forks={TIMELINE - 1: 400})
    assert decide({"n1": standby(500, TIMELINE - 1), "n2": newer}) == ("", "n1")


def test_recorded_primary_that_was_started_by_hand_still_fetches_flushed_wal():
    seen = {"old": standby(500, is_unordered=True), "n1": standby(600, replayed=500)}
    assert decide(seen, "old") == (FROM_PRIMARY, "n1")


def test_outdated_record_names_no_server_if_none_is_trusted():
    stray = standby(900, TIMELINE + 2, promoted_to=TIMELINE + 1, is_unordered=True)
    verdict = assess({"n1": stray})
    assert (verdict.basis, verdict.newest) == ("", "")


def test_forced_promotion_abandons_the_servers_whose_wal_its_source_lacks():
    seen = {
        "n1": standby(900, forks={TIMELINE - 1: 500}),
        "equal": standby(900, forks={TIMELINE - 1: 500}),
        "behind": standby(500, TIMELINE - 1),
        "diverged": standby(501, TIMELINE - 1),
    }
    assert assess(seen).abandoned == {"diverged"}


@pytest.mark.parametrize(
    ("fork", "reached", "is_covered"),
    [(499, 400, True), (500, 500, True), (501, 400, False), (499, 500, False)],
)
def test_standby_promoted_by_hand_counts_only_if_its_commits_are_on_a_trusted_server(
    fork: int, reached: int, is_covered: bool
):
    stray = promoted_by_hand(fork, reached=WalPoint(TIMELINE, reached))
    assert decide({"n1": standby(500), "n2": stray}) == (SYNCHRONOUS * is_covered, "n1")


def test_server_promoted_by_hand_is_not_promoted_and_fetches_from_nobody():
    follower = standby(9500, TIMELINE + 1, forks={TIMELINE: 400})
    seen = {"n1": promoted_by_hand(400), "n2": follower, "old": standby(500)}
    assert decide(seen) == ("", "n1")
    assert decide({"n1": promoted_by_hand(400)}) == ("", "n1")


def test_follower_of_a_server_promoted_by_hand_can_fetch_only_from_other_followers():
    follower = standby(8000, TIMELINE + 1, forks={TIMELINE: 400})
    seen = {"n1": follower, "n2": follower._replace(end=8500), "n3": promoted_by_hand(400)}
    assert decide(seen | {"old": standby(500)}) == ("", "n2")


@pytest.mark.parametrize("timeline", [0, 1])
def test_later_timeline_is_distrusted_unless_the_record_has_none_yet(timeline: int):
    seen = {"n1": standby(500, 2), "n2": standby(500, 2)}
    assert decide(seen, record=RECORD._replace(timeline=timeline))[0] == SYNCHRONOUS * (
        not timeline
    )


def test_server_started_by_hand_is_trusted_only_as_the_recorded_primary_with_all_commits():
    for node, end, has_conflict in product(("n3", "old", "z9"), (499, 500, 501), (False, True)):
        seen = {"n1": standby(500), node: standby(end, is_unordered=True)}
        is_trusted = node == "old" and end >= 500 and not has_conflict
        source = node if is_trusted and end > 500 else "n1"
        conflicting = frozenset([node] * has_conflict)
        assert decide(seen, conflicting=conflicting) == (FROM_PRIMARY * is_trusted, source)


def test_outdated_record_refuses_a_promotion_and_names_the_newest_server():
    newest = standby(700, TIMELINE + 1, forks={TIMELINE: 500}, promoted_to=TIMELINE + 1)
    seen = {"n1": standby(500), "n2": newest, "old": standby(500)}
    verdict = assess(seen)
    assert (verdict.basis, verdict.source, verdict.newest) == ("", "n2", "n2")
    assert decide(seen, replaying={"n3": None}) == ("", "")


def test_record_is_outdated_by_a_later_promotion_that_was_not_abandoned():
    for recorded, promoted_to, stray in product((0, 1, 5), (0, 4, 5, 6), (0, 6, 7)):
        wal = standby(500, promoted_to=promoted_to)
        is_outdated = 0 < recorded < promoted_to and stray < promoted_to
        for seen, replaying in (({"n1": wal}, {}), ({}, {"n1": wal, "n2": None})):
            survey = ServerSurvey(seen, replaying, stray_timeline=stray)
            timeline = election.find_unrecorded_timeline(RECORD._replace(timeline=recorded), survey)
            assert timeline == promoted_to * is_outdated


def test_server_is_rolled_back_if_it_is_behind_what_it_had_or_was_recorded_with():
    for node, step, end in product(("old", "n1", "n3"), (-1, 0, 1), (499, 500, 501)):
        wal = standby(end, TIMELINE + step, reached=WalPoint(TIMELINE + step, 500))
        is_on_older_timeline = step < 0 and node != "n3"
        assert election.is_rolled_back(RECORD, node, wal) == (end < 500 or is_on_older_timeline)
        assert election.is_rolled_back(RECORD._replace(replicas=frozenset()), node, wal) == (
            end < 500
        )


def test_rolled_back_standby_does_not_vouch_for_its_commits():
    restored = standby(400, reached=WalPoint(TIMELINE, 600), forks={TIMELINE: 450})
    assert decide({"n1": standby(500), "n2": restored}) == ("", "n1")


# --- forced promotions

PREVIEW = ForcePreview("b0b0", WalPoint(3, 400), "n2", WalPoint(3, 500), frozenset({"n3", "n4"}))


def test_preview_is_read_as_it_was_written():
    for preview in (PREVIEW, PREVIEW._replace(abandoned=frozenset())):
        assert election.parse_preview(preview.text()) == preview


def test_plain_yes_forces_a_promotion_only_if_no_running_server_is_abandoned():
    for value in ("yes", "TRUE", "1", "", "no"):
        is_set = value not in ("", "no")
        assert election.is_force_set(value) == is_set
        assert election.is_force_valid(value, PREVIEW._replace(abandoned=frozenset())) == is_set
        assert not election.is_force_valid(value, PREVIEW)
    assert election.is_force_set(PREVIEW.text())


@pytest.mark.parametrize(
    ("change", "is_valid"),
    [
        ({}, True),
        ({"record": "a0a0"}, False),
        ({"record": "c0c0"}, False),
        ({"target": WalPoint(3, 499)}, False),
        ({"target": WalPoint(3, 501)}, True),
        ({"abandoned": frozenset({"n3"})}, True),
        ({"abandoned": frozenset({"n3", "n5"})}, False),
    ],
)
def test_consent_holds_only_while_no_more_would_be_lost_than_its_preview_showed(change, is_valid):
    assert election.is_force_valid(PREVIEW.text(), PREVIEW._replace(**change)) == is_valid


# --- running primaries


def test_primary_is_accepted_if_recorded_and_repairs_only_a_record_older_than_its_promotion():
    for node, step, was_promoted in product(("n1", "old", "z9"), (-1, 0, 1), (False, True)):
        primary = RunningPrimary(node, "71", TIMELINE + step, was_promoted)
        unrecorded = REPAIR if was_promoted and step > 0 else REJECT
        expected = ACCEPT if (node, step) == ("old", 0) else unrecorded
        assert election.judge_primary(RECORD, primary) == expected
        assert election.judge_primary(None, primary) == (REPAIR if was_promoted else REJECT)


def test_primary_with_older_data_or_another_database_is_rejected():
    primary = RunningPrimary("old", "71", TIMELINE, True)
    for change in ({"is_rolled_back": True}, {"system": "70"}, {"system": "72"}):
        assert election.judge_primary(RECORD, primary._replace(**change)) == REJECT


def test_first_primary_completes_a_record_without_a_timeline():
    for node, recorded in product(("n1", "old", "z9"), (0, 1)):
        primary = RunningPrimary(node, "71", 2, False)
        verdict = election.judge_primary(RECORD._replace(timeline=recorded), primary)
        assert verdict == (REPAIR if (node, recorded) == ("old", 0) else REJECT)


# --- diverged WAL

DIVERGED = Divergence(WalPoint(TIMELINE, 500), WalPoint(TIMELINE, 900))


def judge(diverged: Divergence, basis: str, timeline=TIMELINE + 1, start=DIVERGED.common) -> str:
    """Return the verdict after one promotion, which is read from its stored form."""
    text = divergence.format_promotions("71", [Promotion(timeline, start, basis)])
    return divergence.judge_divergence(diverged, divergence.parse_promotions("71", text))


@pytest.mark.parametrize(
    ("basis", "verdict"),
    [(SYNCHRONOUS, SAVE), (FORCED, SAVE), (ASYNC, SAVE), (FROM_PRIMARY, KEEP), ("x", KEEP)],
)
def test_only_a_later_promotion_from_shared_wal_explains_diverged_wal(basis: str, verdict: str):
    for step, lsn in product((-1, 0, 1), (499, 500, 501)):
        expected = verdict if step > 0 and lsn <= 500 else KEEP
        assert judge(DIVERGED, basis, TIMELINE + step, WalPoint(TIMELINE, lsn)) == expected


@pytest.mark.parametrize("basis", [SYNCHRONOUS, FORCED])
def test_wal_of_a_manual_primary_or_without_a_common_point_is_kept(basis: str):
    assert judge(DIVERGED._replace(is_unordered=True), basis) == KEEP
    assert judge(DIVERGED._replace(common=None), basis) == KEEP


@pytest.mark.parametrize(("lsn", "verdict"), [(499, SAVE), (500, SAVE), (501, KEEP)])
def test_wal_that_is_known_to_be_acknowledged_is_given_up_only_by_force(lsn: int, verdict: str):
    diverged = DIVERGED._replace(acknowledged=WalPoint(TIMELINE, lsn))
    assert (judge(diverged, SYNCHRONOUS), judge(diverged, FORCED)) == (verdict, SAVE)


def test_synchronous_promotion_from_another_timeline_proves_nothing():
    assert judge(DIVERGED, SYNCHRONOUS, start=WalPoint(TIMELINE - 1, 400)) == KEEP


def test_without_a_promotion_only_the_wal_of_the_former_primary_of_that_timeline_is_given_up():
    for promoted_to, end, common in product((0, 1, 2, 3), (1, 2), (1, 2, 3)):
        diverged = Divergence(WalPoint(common, 500), WalPoint(end, 900), promoted_to=promoted_to)
        verdict = SAVE if promoted_to == end == common else KEEP
        assert divergence.judge_divergence(diverged, []) == verdict
    assert divergence.judge_divergence(Divergence(WalPoint(1, 500), WalPoint(1, 900)), []) == KEEP


def test_last_twenty_promotions_of_this_database_are_stored():
    promotions = [Promotion(new, WalPoint(new - 1, 500), ASYNC) for new in range(2, 50)]
    text = divergence.format_promotions("71", promotions)
    assert divergence.parse_promotions("71", text) == promotions[-20:]
    assert divergence.parse_promotions("70", text) == divergence.parse_promotions("72", text) == []


def test_promotion_with_an_unreadable_start_is_ignored():
    for start in ("nonsense", ORIGIN.text()):
        assert divergence.parse_promotions("71", f"system=71 3@{start}={FORCED}") == []
