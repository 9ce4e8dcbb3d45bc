"""A copy that was rolled back or damaged is never served while a good one exists."""

import pytest

from pcsx.protocol import Tool
from pcsx.services.volume.agent import receipts, repair
from pcsx.services.volume.record import VERIFY_REQUEST, record_name
from tests.sim import volumes as model
from tests.sim.judge import Violation
from tests.sim.resources.volume_support import MINUTE_MS, await_healing, mirrored

PRIMARY, STANDBY, SPARE = 1, 2, 3
EITHER_COPY = pytest.mark.parametrize(
    "id", [PRIMARY, pytest.param(STANDBY, marks=pytest.mark.slow)]
)


def set_standby(cluster, id, *, is_on):
    words = (f"--node=n{id}", "--name=standby", f"--update={'on' if is_on else 'off'}")
    cluster.ask(SPARE, Tool("crm_attribute", words))


def stop_instance(cluster, volumes, id):
    set_standby(cluster, id, is_on=True)
    cluster.until(lambda: id not in volumes.drbd.devices and cluster.at_rest(), MINUTE_MS, 200)


def serve_from(cluster, volumes, id):
    """Wait for two current copies, and have the judge look at the one on *id*."""
    cluster.until(lambda: volumes.is_mirrored() and cluster.at_rest(), 2 * MINUTE_MS, 500)
    cluster.run(8000)
    set_standby(cluster, PRIMARY + STANDBY - id, is_on=True)
    cluster.until(lambda: cluster.active(model.SERVICE) == [f"n{id}"], MINUTE_MS, 500)


def restore_while_stopped(cluster, volumes, id):
    backup = volumes.back_up(id)
    cluster.run(4000)
    stop_instance(cluster, volumes, id)

    volumes.files[id].local = backup.local
    volumes.files[id].backing = backup.backing
    set_standby(cluster, id, is_on=False)


def switch_off_and_roll_back(cluster, volumes, id, others=()):
    backup = volumes.back_up(id)
    cluster.run(4000)
    for victim in {id, *others}:
        cluster.switch_off(cluster.machines[victim])
    volumes.files[id] = backup


def switch_on(cluster, *ids):
    for id in ids:
        cluster.switch_on(cluster.machines[id])


@EITHER_COPY
def test_copy_that_is_restored_from_a_backup_is_rebuilt(id):
    cluster, volumes = mirrored()
    restore_while_stopped(cluster, volumes, id)
    serve_from(cluster, volumes, id)

    assert volumes.drbd.full_resyncs == 2


@pytest.mark.parametrize("is_restarted", [False, True])
def test_copy_that_is_restored_while_it_is_attached_is_rebuilt(is_restarted):
    cluster, volumes = mirrored()
    backup = volumes.back_up(STANDBY)
    cluster.run(4000)

    volumes.files[STANDBY].backing.writes = backup.backing.writes
    volumes.files[STANDBY].restores += 1
    if is_restarted:
        stop_instance(cluster, volumes, STANDBY)
        set_standby(cluster, STANDBY, is_on=False)

    await_healing(volumes)
    serve_from(cluster, volumes, STANDBY)


def test_the_judge_notices_an_agent_that_asks_for_no_proof(monkeypatch):
    monkeypatch.setattr(receipts, "examine_copy", lambda instance: None)
    cluster, volumes = mirrored()
    restore_while_stopped(cluster, volumes, STANDBY)

    with pytest.raises(Violation, match="V1"):
        serve_from(cluster, volumes, STANDBY)


@EITHER_COPY
def test_drained_copy_gets_only_what_has_changed_and_is_current_at_once(id, monkeypatch):
    monkeypatch.setattr("tests.sim.drbd.RESYNC_MS", (200,))
    cluster, volumes = mirrored()
    stop_instance(cluster, volumes, id)
    cluster.run(3000)

    set_standby(cluster, id, is_on=False)
    cluster.until(lambda: id in volumes.drbd.devices, MINUTE_MS, 100)
    cluster.run(2500)

    assert volumes.record().current == {"n1", "n2"}
    assert volumes.drbd.full_resyncs == 1


def test_receipt_proves_a_copy_only_once():
    cluster, volumes = mirrored()
    stop_instance(cluster, volumes, STANDBY)
    assert "n2" in volumes.integrity().receipts

    set_standby(cluster, STANDBY, is_on=False)
    await_healing(volumes)

    assert volumes.integrity().receipts == {}


def test_restart_does_not_prove_a_copy_that_has_crashed():
    cluster, volumes = mirrored()
    switch_off_and_roll_back(cluster, volumes, STANDBY, others=cluster.machines)
    switch_on(cluster, STANDBY, SPARE)
    cluster.until(lambda: STANDBY in volumes.drbd.devices, MINUTE_MS, 500)

    stop_instance(cluster, volumes, STANDBY)

    assert volumes.integrity().receipts == {}


@EITHER_COPY
def test_rolled_back_copy_waits_for_the_other_after_a_power_cut_of_all_machines(id):
    cluster, volumes = mirrored()
    switch_off_and_roll_back(cluster, volumes, id, others=cluster.machines)

    switch_on(cluster, id, SPARE)
    cluster.run(40_000)
    assert cluster.quorate() and cluster.active(model.SERVICE) == []

    switch_on(cluster, PRIMARY + STANDBY - id)
    serve_from(cluster, volumes, id)


def test_copy_that_was_stopped_cleanly_needs_no_other():
    cluster, volumes = mirrored()
    words = ("--resource=shop-data", "--meta", "--set-parameter=target-role")
    cluster.ask(SPARE, Tool("crm_resource", (*words, "--parameter-value=Stopped")))
    cluster.until(lambda: not volumes.drbd.devices and cluster.at_rest(), MINUTE_MS, 500)
    assert volumes.record().current == {"n1", "n2"}

    cluster.switch_off(cluster.machines[PRIMARY])
    cluster.ask(SPARE, Tool("crm_resource", (*words, "--parameter-value=Started")))

    cluster.until(lambda: cluster.active(model.SERVICE) == ["n2"], MINUTE_MS, 500)


def test_only_current_copy_is_not_served_if_it_is_older_than_the_record():
    cluster, volumes = mirrored()
    backup = volumes.back_up(PRIMARY)
    cluster.run(4000)
    stop_instance(cluster, volumes, STANDBY)

    cluster.switch_off(cluster.machines[PRIMARY])
    volumes.files[PRIMARY] = backup
    switch_on(cluster, PRIMARY)
    set_standby(cluster, STANDBY, is_on=False)
    cluster.run(MINUTE_MS)

    assert {PRIMARY, STANDBY} <= volumes.drbd.devices.keys()
    assert volumes.drbd.devices[PRIMARY].state().is_standalone
    assert cluster.active(model.SERVICE) == []
    assert volumes.files[STANDBY].backing.writes > backup.backing.writes


def test_standby_is_rebuilt_if_the_primary_may_have_lost_its_bitmap():
    cluster, volumes = mirrored()
    stop_instance(cluster, volumes, STANDBY)
    cluster.run(3000)

    cluster.power_off(PRIMARY)
    volumes.files[PRIMARY].backing.marked.clear()
    cluster.power_on(PRIMARY)
    set_standby(cluster, STANDBY, is_on=False)

    serve_from(cluster, volumes, STANDBY)


def verify(cluster, volumes):
    before = volumes.integrity().verified_at
    words = ("--node=n1", f"--name={record_name(model.NAME)}", f"--update={VERIFY_REQUEST}")
    cluster.ask(SPARE, Tool("crm_attribute", words))
    return lambda: volumes.integrity().verified_at != before


def test_damaged_block_is_kept_and_replaced():
    cluster, volumes = mirrored()
    volumes.files[STANDBY].backing.writes.add(-1)

    cluster.until(verify(cluster, volumes), 2 * MINUTE_MS, 500)

    assert volumes.files[STANDBY].kept_blocks == {-1: b"written"}
    assert (volumes.integrity().differences, volumes.integrity().kept_on) == (1, "n2")
    assert not volumes.shortfall()


def test_copy_with_too_many_differences_is_set_aside(monkeypatch):
    monkeypatch.setattr(repair, "_BLOCKS_MAX", 2)
    cluster, volumes = mirrored()
    volumes.files[STANDBY].backing.writes |= {-1, -2, -3}

    cluster.until(verify(cluster, volumes), 2 * MINUTE_MS, 500)

    (old_copy,) = volumes.files[STANDBY].set_aside
    assert {-1, -2, -3} <= old_copy.writes
    assert volumes.integrity().differences == 3
    assert not volumes.shortfall()


def test_mark_on_equal_blocks_raises_no_alarm():
    cluster, volumes = mirrored()
    for id in (PRIMARY, STANDBY):
        volumes.files[id].backing.marked.add(min(volumes.acknowledged))

    cluster.until(verify(cluster, volumes), 2 * MINUTE_MS, 500)

    assert volumes.integrity().differences == 0
    assert volumes.files[STANDBY].kept_blocks == {}


def test_pass_that_a_lost_connection_cuts_short_is_not_called_complete(monkeypatch):
    monkeypatch.setattr("tests.sim.drbd.RESYNC_MS", (200,))
    cluster, volumes = mirrored()
    volumes.files[STANDBY].backing.writes.add(-1)
    has_ended = verify(cluster, volumes)
    cluster.until(lambda: volumes.primary().verification_ends_ms, MINUTE_MS, 100)
    cluster.run(1000)

    volumes.drbd.disconnect(volumes.primary().peer)
    cluster.until(has_ended, 2 * MINUTE_MS, 500)

    assert volumes.integrity().differences == 1
