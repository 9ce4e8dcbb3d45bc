"""Who may be promoted, what the record says, and where the copies are."""

import pytest

from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import (
    CopyAction,
    DiskState,
    LocalCopy,
    MirrorState,
    PromotionObstacle,
    PromotionPlan,
)
from pcsx.services.volume.record import (
    NodeReport,
    VolumeCopy,
    VolumeRecord,
    loss_request,
    parse_record,
    parse_report,
)
from tests.services.volume.views_support import (
    ALONE,
    CONNECTED,
    CURRENT,
    DETACHED,
    LONE_PRIMARY,
    MIRRORED,
    NODES,
    PRIMARY,
    READY,
    SETTINGS,
    view_of,
)


@pytest.mark.parametrize(
    ("record", "reports", "expected"),
    [
        (ALONE, {}, True),
        (ALONE, {"n2": NodeReport(token="bb", is_current=True)}, True),
        (ALONE, {"n2": NodeReport(token="bb")}, False),
        (MIRRORED, {}, False),
    ],
    ids=["offline", "old report", "knows", "current"],
)
def test_stale_peer_may_be_primary_until_it_reports_that_it_is_stale(record, reports, expected):
    view = view_of("n1", record, LONE_PRIMARY, reports=reports)

    assert decisions.may_peer_be_primary(view) is expected


def test_either_current_copy_can_be_promoted_and_the_last_primary_is_preferred():
    scores = {node: decisions.promotion_score(view_of(node, MIRRORED)) for node in NODES}

    assert scores["n1"] > scores["n2"] > 0
    assert scores["n3"] is None


@pytest.mark.parametrize(
    ("view", "obstacle"),
    [
        (view_of("n2", ALONE), PromotionObstacle.STALE),
        (view_of("n3", MIRRORED), PromotionObstacle.SPARE),
        (view_of("n2", MIRRORED, local=LocalCopy()), PromotionObstacle.COPY_MISSING),
        (view_of("n2", MIRRORED, local=LocalCopy("cc")), PromotionObstacle.COPY_MISSING),
        (view_of("n3", MIRRORED, local=LocalCopy("bb", MIRRORED)), PromotionObstacle.SPARE),
        (view_of("n2", MIRRORED, saved=ALONE), PromotionObstacle.RECORD_BEHIND),
        (view_of("n2", None), PromotionObstacle.RECORD_LOST),
    ],
    ids=["stale", "spare", "erased", "replaced", "cloned", "log lost", "record lost"],
)
def test_a_node_without_a_current_copy_can_neither_be_promoted_nor_write_alone(view, obstacle):
    assert decisions.plan_promotion(view) is obstacle
    assert decisions.promotion_score(view) is None
    assert decisions.claimed(view) is None
    assert decisions.without_peer(view) is None
    assert not decisions.is_current(view)


@pytest.mark.parametrize("disk", [DiskState.OUTDATED, DiskState.INCONSISTENT, DiskState.MISSING])
def test_drbd_can_veto_a_copy_that_the_record_calls_current(disk):
    view = view_of("n2", MIRRORED, DETACHED._replace(disk=disk))

    assert decisions.plan_promotion(view) is PromotionObstacle.DISK_UNUSABLE
    assert decisions.without_peer(view) is None


def test_only_the_source_creates_the_volume():
    def plan(node):
        return decisions.plan_promotion(view_of(node, None, MirrorState(), local=LocalCopy()))

    assert plan("n1") is PromotionPlan.CREATE
    assert plan("n2") is PromotionObstacle.NOT_CREATED


def test_a_reinstalled_source_creates_no_empty_volume_beside_an_existing_copy():
    reports = {"n2": NodeReport(token="bb", saved=MIRRORED)}
    view = view_of("n1", None, MirrorState(), local=LocalCopy(), reports=reports)

    assert decisions.plan_promotion(view) is PromotionObstacle.RECORD_LOST


def test_only_the_source_moves_a_new_directory_in():
    settings = SETTINGS._replace(directories=("/var/lib/shop", "/etc/shop"))

    assert (
        decisions.plan_promotion(view_of("n1", MIRRORED, settings=settings)) is PromotionPlan.CLAIM
    )
    assert decisions.promotion_score(view_of("n2", MIRRORED, settings=settings)) is None


def test_a_directory_that_has_left_the_volume_is_forgotten():
    record = MIRRORED._replace(directories=("/var/lib/shop", "/etc/shop"))

    assert decisions.claimed(view_of("n1", record, CONNECTED)).directories == ("/var/lib/shop",)


def test_a_promotion_keeps_the_peer_current_only_while_it_is_connected():
    assert decisions.claimed(view_of("n2", MIRRORED, PRIMARY)).current == {"n1", "n2"}
    assert decisions.claimed(view_of("n2", MIRRORED, LONE_PRIMARY)).current == {"n2"}


def test_losing_the_peer_always_makes_a_new_revision():
    """A monitor's write that adds the peer may still be under way."""
    record = decisions.without_peer(view_of("n1", ALONE, LONE_PRIMARY))

    assert record == ALONE._replace(revision=ALONE.revision + 1)


def test_a_primary_that_has_been_succeeded_writes_nothing():
    succeeded = MIRRORED._replace(revision=6, primary="n2", current=frozenset({"n2"}))
    view = view_of("n1", succeeded, LONE_PRIMARY, reports={"n3": READY})

    assert decisions.without_peer(view) is None
    assert decisions.observed(view, 1000) is None
    assert decisions.restored(view) is None
    assert decisions.with_directory(view, "/etc/shop") is None
    assert decisions.choose_standby(view, ("n1", "n3"), 1000) == ""
    assert decisions.primary_score(view) is None


@pytest.mark.parametrize("disk", list(DiskState))
def test_the_standby_becomes_current_only_when_it_is_up_to_date(disk):
    view = view_of("n1", ALONE, PRIMARY._replace(peer_disk=disk))
    record = decisions.observed(view, 1000) or ALONE

    assert ("n2" in record.current) == (disk is DiskState.UP_TO_DATE)


def test_a_primary_whose_disk_has_failed_leaves_the_data_to_the_standby():
    view = view_of("n1", MIRRORED, PRIMARY._replace(disk=DiskState.MISSING))

    assert decisions.observed(view, 1000).current == {"n2"}
    assert decisions.primary_score(view) is None
    assert decisions.without_peer(view) is None


def test_a_healthy_mirror_changes_nothing():
    view = view_of("n1", MIRRORED, PRIMARY, reports={"n2": READY, "n3": READY})

    assert decisions.observed(view, 1000) is None
    assert decisions.restored(view) is None
    assert decisions.choose_standby(view, NODES, 1000) == ""


def test_a_copy_that_stays_lost_is_rebuilt_on_a_spare():
    lost = decisions.observed(view_of("n1", ALONE, LONE_PRIMARY), 1000)

    def choose(now_s, members=NODES, **reports):
        view = view_of("n1", lost, LONE_PRIMARY, reports=reports)
        return decisions.choose_standby(view, members, now_s)

    assert choose(1059, n3=READY) == ""
    assert choose(1060, n3=READY) == "n3"
    assert choose(1060, n3=NodeReport()) == ""
    assert choose(1060, n2=READY, n3=READY) == "", "the link is at fault"
    assert choose(1001, ("n1", "n3"), n3=READY) == "n3", "n2 was removed"


def test_a_request_for_a_copy_is_served_once():
    asking = READY._replace(wants_copy=True)
    view = view_of("n1", MIRRORED, PRIMARY, reports={"n2": READY, "n3": asking})
    assert decisions.choose_standby(view, NODES, 1000) == "n3"

    record = decisions.with_standby(view, VolumeCopy("n3", "cc"))
    assert (record.nodes, record.current) == ({"n1", "n3"}, {"n1"})
    assert decisions.choose_standby(view._replace(record=record), NODES, 1000) == ""


def test_the_standby_is_not_given_up_while_the_primary_reads_from_it():
    mirror = PRIMARY._replace(disk=DiskState.INCONSISTENT)
    view = view_of("n1", MIRRORED, mirror, reports={"n3": READY._replace(wants_copy=True)})

    assert decisions.choose_standby(view, NODES, 1000) == ""


def test_a_new_copy_is_created_only_when_it_is_stale_and_can_be_filled():
    def plan(record, **reports):
        return decisions.plan_copy(view_of("n2", record, local=LocalCopy(), reports=reports))

    assert plan(ALONE, n1=CURRENT) is CopyAction.CREATE
    assert plan(MIRRORED, n1=CURRENT) is CopyAction.NONE
    assert plan(ALONE, n1=READY) is CopyAction.NONE
    assert plan(ALONE) is CopyAction.NONE


def test_a_copy_with_unique_writes_is_set_aside():
    copies = frozenset((VolumeCopy("n1", "cc"), VolumeCopy("n2", "bb")))
    record = VolumeRecord("aa", 9, "n2", copies, frozenset({"n2"}))

    def plan(saved):
        return decisions.plan_copy(view_of("n1", record, saved=saved, reports={"n2": CURRENT}))

    assert plan(ALONE) is CopyAction.SET_ASIDE
    assert plan(MIRRORED._replace(origin="zz")) is CopyAction.SET_ASIDE
    assert plan(MIRRORED) is CopyAction.CREATE


def test_the_sign_of_unique_writes_is_not_overwritten():
    rival = MIRRORED._replace(revision=9, primary="n2", current=frozenset({"n2"}))

    assert not decisions.should_save(view_of("n1", rival, saved=ALONE))
    assert decisions.should_save(view_of("n1", rival, saved=MIRRORED))


def test_a_stale_copy_is_promoted_only_on_a_request_for_this_revision():
    view = view_of("n2", ALONE, request=loss_request(ALONE))
    assert decisions.plan_promotion(view) is PromotionPlan.ACCEPT_LOSS

    refused = (
        view._replace(request=loss_request(MIRRORED)),
        view._replace(reports={"n1": CURRENT}),
        view._replace(mirror=DETACHED._replace(disk=DiskState.INCONSISTENT)),
    )
    assert {decisions.plan_promotion(other) for other in refused} == {PromotionObstacle.STALE}

    record = decisions.with_loss_accepted(view)
    assert record.nodes == record.current == {"n2"}
    assert record.revision > ALONE.revision


def test_a_lost_record_is_recovered_from_the_newer_of_both_copies():
    newer = view_of("n1", None, saved=ALONE, reports={"n2": NodeReport(saved=MIRRORED)})
    older = view_of("n2", None, saved=MIRRORED, reports={"n1": NodeReport(saved=ALONE)})

    assert decisions.plan_promotion(newer) is PromotionPlan.CLAIM
    assert decisions.plan_promotion(older) is PromotionObstacle.STALE


def test_the_primary_puts_a_deleted_record_back():
    record = decisions.restored(view_of("n1", None, PRIMARY))

    assert record == MIRRORED._replace(revision=6, current=frozenset({"n1"}))


def test_records_and_reports_survive_their_text():
    assert parse_record(ALONE.text()) == ALONE
    assert parse_report(CURRENT.text()) == CURRENT


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        MIRRORED.text()[:-1],
        MIRRORED._replace(current=frozenset()).text(),
        MIRRORED._replace(current=frozenset({"n3"})).text(),
        MIRRORED.text().replace('"bb"', r'"b\";"'),
    ],
)
def test_a_damaged_record_is_no_record(text):
    assert parse_record(text) is None


@pytest.mark.parametrize("revision", [7, 8])
def test_each_change_makes_the_next_revision(revision):
    record = ALONE._replace(revision=revision, lost_since=900)
    view = view_of("n1", record, PRIMARY)

    successors = (
        decisions.claimed(view),
        decisions.without_peer(view),
        decisions.observed(view, 1000),
        decisions.with_standby(view, VolumeCopy("n3", "cc")),
        decisions.with_directory(view, "/etc/shop"),
    )

    assert {successor.revision for successor in successors} == {revision + 1}
    assert [successor.lost_since for successor in successors] == [0, 900, 0, 0, 900]


def test_a_standby_may_go_on_alone_if_it_is_current_and_a_primary_if_it_has_caught_up():
    behind = MIRRORED._replace(current=frozenset({"n2"}))

    assert decisions.without_peer(view_of("n2", MIRRORED)).current == {"n2"}
    assert decisions.without_peer(view_of("n1", behind, LONE_PRIMARY)).current == {"n1"}
    assert decisions.without_peer(view_of("n1", behind)) is None


def test_the_primary_has_the_highest_score():
    primary_score = decisions.primary_score(view_of("n1", MIRRORED, PRIMARY))

    assert primary_score > decisions.promotion_score(view_of("n2", MIRRORED, CONNECTED))


def test_drbd_is_overruled_only_for_an_outdated_copy_that_is_the_last_one():
    last = decisions.created("n1", "aa")
    forced = {disk for disk in DiskState if decisions.needs_force(last, MirrorState(disk=disk))}

    assert forced == {DiskState.OUTDATED}
    assert not decisions.needs_force(ALONE, MirrorState(disk=DiskState.OUTDATED))


def test_a_spare_cannot_accept_a_loss():
    view = view_of("n3", ALONE, request=loss_request(ALONE))

    assert decisions.plan_promotion(view) is PromotionObstacle.SPARE


def test_a_loss_can_be_accepted_without_a_record():
    view = view_of("n2", None, request=loss_request(None))

    assert decisions.plan_promotion(view) is PromotionPlan.ACCEPT_LOSS
    assert decisions.with_loss_accepted(view).current == {"n2"}


def test_of_two_saved_records_with_the_same_revision_the_stricter_one_is_recovered():
    rival = ALONE._replace(revision=MIRRORED.revision)
    reports = {"n1": NodeReport(saved=rival), "n2": NodeReport(saved=MIRRORED)}

    assert decisions.recover_record(reports) == rival


def test_copies_of_different_origins_recover_no_record():
    other = ALONE._replace(origin="zz")
    reports = {"n1": NodeReport(saved=other), "n2": NodeReport(saved=MIRRORED)}

    assert decisions.recover_record(reports) is None


@pytest.mark.parametrize("origin", ["00", "zz"])
def test_the_revisions_of_another_origin_do_not_count(origin):
    saved = ALONE._replace(origin=origin)

    assert not view_of("n2", MIRRORED, saved=saved).is_record_behind


def test_a_primary_puts_back_no_record_if_another_node_has_seen_a_newer_one():
    view = view_of("n1", None, PRIMARY, reports={"n2": NodeReport(saved=ALONE)})

    assert decisions.restored(view) is None


@pytest.mark.parametrize(("token", "chosen"), [("bb", "n2"), ("b0", ""), ("bz", "")])
def test_the_standby_can_ask_for_its_copy_to_be_rebuilt(token, chosen):
    report = NodeReport(token=token, is_ready=True, wants_copy=True)
    view = view_of("n1", parse_record(ALONE.text()), LONE_PRIMARY, reports={"n2": report})

    assert decisions.choose_standby(view, NODES, 1000) == chosen


@pytest.mark.parametrize(
    "view",
    [
        view_of("n1", None, CONNECTED),
        view_of("n2", None, PRIMARY),
        view_of("n1", None, PRIMARY, saved=MIRRORED._replace(primary="n2")),
    ],
)
def test_only_the_last_primary_puts_a_record_back(view):
    assert not decisions.has_claim(view)
    assert decisions.restored(view) is None


def test_only_a_new_record_that_lists_the_copy_is_saved():
    assert decisions.should_save(view_of("n2", ALONE))
    assert not decisions.should_save(view_of("n2", parse_record(MIRRORED.text())))
    assert not decisions.should_save(view_of("n3", ALONE))
    assert not decisions.should_save(view_of("n2", None))


def test_a_request_for_a_later_revision_accepts_no_loss():
    view = view_of("n2", ALONE, request=loss_request(ALONE._replace(revision=9)))

    assert decisions.plan_promotion(view) is PromotionObstacle.STALE


@pytest.mark.parametrize("revision", [7, 8])
def test_accepting_a_loss_outranks_every_saved_record(revision):
    reports = {"n1": NodeReport(saved=ALONE._replace(revision=revision))}
    record = decisions.with_loss_accepted(view_of("n2", ALONE, reports=reports))

    assert (record.revision, record.lost_since) == (revision + 1, 0)


@pytest.mark.parametrize(("lost_since", "chosen"), [(0, ""), (1, "n0"), (900, "n0")])
def test_a_spare_replaces_only_a_standby_that_is_recorded_as_lost(lost_since, chosen):
    record = ALONE._replace(lost_since=lost_since)
    view = view_of("n1", record, LONE_PRIMARY, reports={"n0": READY})

    assert decisions.choose_standby(view, NODES, 1000) == chosen


def test_no_copy_is_created_from_an_old_record_nor_on_a_spare():
    reports = {"n1": CURRENT}
    newer = ALONE._replace(revision=9)
    views = (
        view_of("n2", ALONE, local=LocalCopy("cc", newer), reports=reports),
        view_of("n3", ALONE, reports=reports),
        view_of("n3", None, reports=reports),
    )

    assert {decisions.plan_copy(view) for view in views} == {CopyAction.NONE}


def test_a_new_directory_waits_for_a_source_that_sorts_later():
    settings = SETTINGS._replace(source="n2", directories=("/etc/shop",))

    assert decisions.plan_promotion(view_of("n1", MIRRORED, settings=settings)) is (
        PromotionObstacle.NOT_SOURCE
    )


INHERITED = MIRRORED._replace(lineage="old")


def after_force_new(node, record=INHERITED, **changes):
    return decisions.discard_outdated_record(view_of(node, record, lineage="new", **changes))


@pytest.mark.parametrize("node", ["n1", "n2"])
def test_survivor_of_force_new_waits_until_the_loss_is_accepted(node):
    assert decisions.plan_promotion(view_of(node, INHERITED, lineage="old")) is PromotionPlan.CLAIM

    view = after_force_new(node)
    assert decisions.plan_promotion(view) is PromotionObstacle.UNCONFIRMED
    assert decisions.claimed(view) is None

    accepted = view._replace(request=loss_request(INHERITED))
    assert decisions.plan_promotion(accepted) is PromotionPlan.ACCEPT_LOSS


def test_only_current_copy_is_promoted_after_force_new():
    view = after_force_new("n1", ALONE._replace(lineage="old"), saved=ALONE)
    assert decisions.plan_promotion(view) is PromotionPlan.CLAIM


def test_copy_that_rejoins_after_force_new_confirms_the_record_or_takes_over():
    unchanged = {"n1": NodeReport(saved=INHERITED)}
    assert decisions.plan_promotion(after_force_new("n2", reports=unchanged)) is PromotionPlan.CLAIM

    survivor = after_force_new("n2", reports={"n1": NodeReport(saved=ALONE)})
    returned = after_force_new("n1", saved=ALONE, reports={"n2": NodeReport(saved=INHERITED)})
    assert decisions.plan_promotion(survivor) is PromotionObstacle.STALE
    assert decisions.plan_promotion(returned) is PromotionPlan.CLAIM


def test_survivor_waits_if_the_later_record_has_a_copy_that_is_still_absent():
    moved = ALONE._replace(copies=frozenset({VolumeCopy("n1", "aa"), VolumeCopy("n3", "cc")}))
    view = after_force_new("n2", reports={"n1": NodeReport(saved=moved)})
    assert decisions.plan_promotion(view) is PromotionObstacle.UNCONFIRMED


def test_primary_adds_the_lineage_to_a_record_of_an_earlier_release():
    view = view_of("n1", MIRRORED, PRIMARY, lineage="new")
    assert decisions.is_current(view)

    record = decisions.observed(view, 0)
    assert record == MIRRORED._replace(revision=6, lineage="new")
    assert parse_record(record.text()) == record
    assert decisions.observed(view._replace(record=record), 0) is None
