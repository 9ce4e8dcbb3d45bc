"""Who may be promoted, what the record says, and where the copies are."""

import pytest

from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import (
    CopyAction,
    DiskState,
    LocalCopy,
    MirrorState,
    NodeView,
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
from pcsx.services.volume.settings import VolumeSettings

SETTINGS = VolumeSettings.parse(
    {
        "name": "shop-1",
        "directories": "/var/lib/shop",
        "source": "n1",
        "size": "1G",
        "minor": "100",
        "port": "7800",
        "rebuild_after": "60s",
    }
)
NODES = ("n1", "n2", "n3")
TOKENS = {"n1": "aa", "n2": "bb"}
MIRRORED = VolumeRecord(
    origin="aa",
    revision=5,
    primary="n1",
    copies=frozenset(VolumeCopy(*pair) for pair in TOKENS.items()),
    current=frozenset(TOKENS),
    directories=("/var/lib/shop",),
)
ALONE = MIRRORED._replace(revision=6, current=frozenset({"n1"}))

DETACHED = MirrorState(exists=True, disk=DiskState.CONSISTENT)
CONNECTED = MirrorState(
    exists=True, disk=DiskState.UP_TO_DATE, peer_disk=DiskState.UP_TO_DATE, is_connected=True
)
PRIMARY = CONNECTED._replace(is_primary=True)
LONE_PRIMARY = PRIMARY._replace(peer_disk=DiskState.MISSING, is_connected=False)

READY = NodeReport(is_ready=True)
CURRENT = NodeReport(token="aa", saved=ALONE, is_ready=True, is_current=True)


def view_of(node, record, mirror=DETACHED, saved=MIRRORED, **changes):
    local = LocalCopy(TOKENS[node], saved) if node in TOKENS else LocalCopy()
    return NodeView(node, SETTINGS, record, local, mirror, {})._replace(**changes)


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
