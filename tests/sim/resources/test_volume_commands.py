"""`pcsx volume` on a simulated cluster, whose nodes run the real agent."""

import json
import threading
import time

import pytest

from pcsx import review
from pcsx.errors import Failed
from pcsx.services.volume import suitability
from pcsx.services.volume.configured import find_volumes
from pcsx.shell.services.databases.handover import AgentCaller
from pcsx.shell.services.volume.commands import release
from pcsx.shell.services.volume.commands import status as status_command
from pcsx.shell.sources.live import LiveSource
from tests.patching import patch_with_importers
from tests.sim import volumes as model
from tests.sim.configurations import POWER
from tests.sim.planning import Planning

INSPECTION = {
    "directories": {"/var/lib": {"free_bytes": 1 << 40, "originals": []}},
    "free_bytes": 1 << 40,
    "images": {},
}


@pytest.fixture
def volumes(monkeypatch):
    """A volume with the primary n1, the standby n2 and the spare n3."""
    for module in (suitability, status_command, release):
        monkeypatch.setattr(module, "inspect_node", lambda *_: INSPECTION)

    cluster = Planning(1, 3, resources=POWER + model.RESOURCES, constraints=model.CONSTRAINTS)
    volumes = model.Volumes(cluster)
    cluster.boot()
    cluster.until(lambda: cluster.at_rest() and not volumes.shortfall(), 120_000, 500)
    cluster.run(12_000)
    return volumes


def test_status_and_metrics_show_the_copies(volumes, typed):
    volumes.cluster.switch_off(volumes.cluster.machines[2])
    volumes.cluster.run(15_000)

    ran = typed(volumes.cluster, 1, "volume status shop --json")
    (volume,) = json.loads(ran.out)["data"]["volumes"]
    copies = [(row["role"], row["is_current"]) for row in volume["nodes"]]
    assert copies == [("primary", True), ("standby", False), ("spare", False)]

    metrics = typed(volumes.cluster, 1, "metrics").out
    assert 'pcsx_volume_current_copies{resource="shop-volume"} 1' in metrics
    assert f'pcsx_volume_free_bytes{{resource="shop-volume"}} {volume["free_bytes"]}' in metrics


def test_dry_runs_only_read(volumes, typed):
    for line in ("grow shop 20G", "relocate shop n3", "rebuild shop n2", "verify", "release shop"):
        typed.requests.clear()
        ran = typed(volumes.cluster, 1, f"volume {line} --dry-run")

        assert ran.status == 0, (line, ran.err)
        assert typed.has_only_read, line


def test_verify_reports_a_difference_until_the_copies_are_found_equal(volumes, typed):
    cluster = volumes.cluster
    assert "Not verified yet" in typed(cluster, 3, "volume status").out
    volumes.files[2].backing.writes.remove(min(volumes.acknowledged))

    ran = typed(cluster, 3, "volume verify shop --wait=120")
    assert ran.status == 1 and "differed in 1 block; n2" in ran.err
    assert "differed in 1 block" in typed(cluster, 3, "status --check").out

    ran = typed(cluster, 3, "volume verify --wait=120")
    assert ran.status == 0 and "are equal" in ran.out
    assert "the copies were equal" in typed(cluster, 3, "volume status").out
    assert "differed" not in typed(cluster, 3, "status --check").out

    history = typed(cluster, 3, "history").out + typed(cluster, 3, "history --all").out
    assert "pcsx volume verify" in history and "crm_attribute" not in history


def test_rebuild_replaces_only_the_standbys_copy(volumes, typed):
    cluster = volumes.cluster
    assert "is in use" in typed(cluster, 3, "volume rebuild n1").err
    assert "relocate shop-data n3" in typed(cluster, 3, "volume rebuild n3").err
    volumes.files[2].backing.writes.clear()

    assert typed(cluster, 3, "volume rebuild shop n2 --wait").status == 0
    assert not volumes.shortfall()

    volumes.drbd.is_link_cut = True
    cluster.run(15_000)
    assert "two current copies" in typed(cluster, 3, "volume verify").err


def test_grow_says_what_will_happen_and_never_shrinks(volumes, typed):
    refused = typed(volumes.cluster, 1, "volume grow shop 32M --force")
    assert refused.status and "cannot shrink" in refused.err

    ran = typed(volumes.cluster, 1, "volume grow shop +8M --json")
    assert json.loads(ran.out)["data"]["size_bytes"] == 1032 << 20

    ran = typed(volumes.cluster, 1, "volume grow shop 20G")
    assert "will grow to 20G" in ran.out + ran.err


def test_node_with_the_only_current_copy_is_not_renamed(volumes, typed):
    cluster = volumes.cluster
    volumes.drbd.is_link_cut = True
    cluster.run(6000)
    cluster.switch_off(cluster.machines[1])
    cluster.run(15_000)

    ran = typed(cluster, 2, "cluster node rename n1 n4")

    assert ran.status != 0
    assert "n1 has the only current copy of shop-data" in ran.err


def test_spare_is_no_standby_and_a_drill_leaves_it_out(volumes, typed):
    status = json.loads(typed(volumes.cluster, 1, "status --json").out)["data"]
    for service in status["reserve"]["services"]:
        assert [standby["node"] for standby in service["standbys"]] == ["n2"]
    assert len(status["reserve"]["services"]) == 2

    plan = typed(volumes.cluster, 1, "drill --dry-run")
    assert "to n2" in plan.out and "to n3" not in plan.out, plan


@pytest.mark.slow
def test_refused_move_and_drain_say_how_to_bring_a_copy(volumes, typed):
    cluster = volumes.cluster
    advice = "volume relocate shop-data n3 --wait"
    assert advice in typed(cluster, 1, "resource move shop n3").err
    assert advice in typed(cluster, 1, "resource move shop-data n3 --promoted").err

    assert typed(cluster, 1, "node standby n2 --wait").status == 0
    assert advice in typed(cluster, 1, "node drain n1").err

    assert typed(cluster, 1, advice).status == 0
    assert volumes.record().current == {"n1", "n3"}
    ran = typed(cluster, 1, "resource move shop n3")
    assert (ran.status, cluster.active("shop")) == (0, ["n3"]), ran.err


def test_stale_copy_is_promoted_only_if_the_loss_is_accepted(volumes, typed):
    cluster = volumes.cluster
    assert "nothing needs to be forced" in typed(cluster, 2, "volume promote n2 --accept-loss").err

    volumes.drbd.is_link_cut = True
    cluster.run(6000)
    cluster.switch_off(cluster.machines[1])
    cluster.faults.fence_reboots = 0.0
    cluster.run(60_000)
    assert "pcsx volume promote shop-data n2" in typed(cluster, 2, "status").out
    assert "no copy" in typed(cluster, 2, "volume promote n3 --accept-loss").err

    ran = typed(cluster, 2, "volume promote n2 --force")
    cluster.run(20_000)
    assert "would be lost" in ran.out and cluster.active("shop") == []

    typed.requests.clear()
    assert typed(cluster, 2, "volume promote n2 --accept-loss --dry-run").status == 0
    assert typed.has_only_read

    volumes.acknowledged.clear()
    assert typed(cluster, 2, f"volume promote {model.NAME} n2 --accept-loss --wait").status == 0
    cluster.until(lambda: cluster.active("shop") == ["n2"], 20_000)


def record_steps(monkeypatch, volumes, hook=lambda action: None):
    """Return a list that gets each step of a release, with what is running at that time."""
    steps = []

    def call(_caller, action, node, _limit_s=0):
        is_mounted = bool(volumes.files[1].mounts)
        steps.append((action, node, volumes.cluster.active("shop"), is_mounted))
        hook(action)
        return {"rc": 0, "status": 0}

    monkeypatch.setattr(AgentCaller, "call", call)
    # The simulator is not thread-safe.
    monkeypatch.setattr(release, "RENEW_S", 3600)
    return steps


def configured_volumes(cluster):
    return find_volumes(cluster.machines[1].member.cluster_state.ledger.replica.cib)


def test_release_copies_while_the_service_is_stopped_and_then_confines_it(
    volumes, typed, monkeypatch
):
    cluster = volumes.cluster
    steps = record_steps(
        monkeypatch, volumes, lambda _: cluster.judge.services.more_shortfalls.clear()
    )
    monkeypatch.setattr(volumes, "_tick", lambda: None)

    ran = typed(cluster, 3, "volume release")

    assert ran.status == 0, ran.err
    assert steps == [
        ("release-copy", "n1", [], True),
        ("release-finish", "n1", [], False),
        ("release-unseal", "n2", [], False),
        ("release-unseal", "n3", [], False),
    ]
    assert (configured_volumes(cluster), volumes.record()) == ([], None)
    assert cluster.active("shop") == ["n1"]
    assert typed(cluster, 3, "resource move shop n2").status


@pytest.mark.slow
def test_failed_release_starts_the_service_on_the_volume_again(volumes, typed, monkeypatch):
    def fail(action):
        if action == "release-finish":
            raise Failed("the disk has failed")

    record_steps(monkeypatch, volumes, fail)
    assert typed(volumes.cluster, 3, "volume release").status
    volumes.cluster.until(
        lambda: volumes.cluster.active("shop") and not volumes.shortfall(), 60_000
    )


def test_release_is_abandoned_if_the_service_may_have_written_again(volumes, typed, monkeypatch):
    def enable(action):
        if action == "release-copy":
            assert typed(volumes.cluster, 2, "resource enable shop").status == 0

    record_steps(monkeypatch, volumes, enable)
    assert "enabled during the release" in typed(volumes.cluster, 3, "volume release").err
    assert configured_volumes(volumes.cluster)


@pytest.mark.slow
def test_service_stays_stopped_during_a_long_copy(volumes, typed, monkeypatch):
    renewals = threading.Semaphore(0)
    send = LiveSource.call

    def call(source, request, timeout_s=None):
        reply = send(source, request, timeout_s)
        if threading.current_thread() is not threading.main_thread():
            time.sleep(1)  # in the simulator's time
            renewals.release()
        return reply

    def copy_slowly(action):
        if action == "release-copy":
            assert all(renewals.acquire(timeout=60) for _ in range(20))
            monkeypatch.setattr(release, "RENEW_S", 3600)

    record_steps(monkeypatch, volumes, copy_slowly)
    monkeypatch.setattr(release, "RENEW_S", 0.001)
    monkeypatch.setattr(LiveSource, "call", call)

    assert typed(volumes.cluster, 3, "volume release").status == 0


@pytest.mark.parametrize("line", ["relocate shop n3", "rebuild shop n2", "verify shop"])
def test_request_is_not_put_on_trial_when_a_start_cannot_be_checked(
    volumes, typed, monkeypatch, line
):
    review_change = review.review_change

    def review_without_an_answer(change):
        result = review_change(change)
        result.unchecked = frozenset({"shop-volume"})
        return result

    patch_with_importers(monkeypatch, "pcsx.review.review_change", review_without_an_answer)

    ran = typed(volumes.cluster, 3, f"volume {line} --wait=120")

    assert ran.status == 0, ran.err
    assert "rolled back" not in ran.err
    assert "do not apply" in typed(volumes.cluster, 3, f"volume {line} --rollback").err
