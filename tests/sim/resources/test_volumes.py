"""A service with a volume keeps each acknowledged write, and the judge notices if it does not."""

import pytest

from pcsx.protocol import Tool
from pcsx.services.volume.agent.cluster import VolumeCluster
from pcsx.services.volume.record import RECORD_SET, loss_request, record_name
from tests.sim import volumes as model
from tests.sim.cluster import Cluster
from tests.sim.configurations import POWER
from tests.sim.judge import Violation
from tests.sim.resources.volume_support import MINUTE_MS, await_healing, mirrored


def leave_only_the_stale_copy(cluster, volumes):
    """Let n1 write alone, and then bring back all machines but n1 after a power cut."""
    volumes.drbd.is_link_cut = True
    cluster.run(6000)
    for machine in cluster.machines.values():
        cluster.switch_off(machine)

    cluster.switch_on(cluster.machines[2])
    cluster.switch_on(cluster.machines[3])
    cluster.run(MINUTE_MS)


def test_the_service_fails_over_with_its_data_and_the_copy_is_rebuilt_on_the_third_node():
    cluster, volumes = mirrored()

    cluster.switch_off(cluster.machines[1])
    cluster.run(5000)
    await_healing(volumes)

    assert cluster.active(model.SERVICE) == ["n2"]
    assert volumes.record().current == {"n2", "n3"}


def test_writes_resume_without_waiting_for_the_fencing_of_the_standby():
    cluster, volumes = mirrored()
    cluster.faults.fence_fails = 1.0

    cluster.switch_off(cluster.machines[2])
    cluster.run(15_000)

    assert 0 < volumes.longest_pause_ms <= 6000
    assert cluster.now_ms - volumes.last_write_ms < 1000


def test_a_primary_without_quorum_acknowledges_nothing_alone():
    cluster, volumes = mirrored()
    cluster.faults.fence_fails = 1.0

    cluster.partition((1,), (2, 3))
    cut_ms = cluster.now_ms
    cluster.run(30_000)

    assert volumes.last_write_ms <= cut_ms


def test_a_stale_copy_waits_for_an_administrator_who_accepts_the_loss():
    cluster, volumes = mirrored()
    leave_only_the_stale_copy(cluster, volumes)
    assert cluster.quorate()
    assert cluster.active(model.SERVICE) == []

    volumes.acknowledged.clear()
    request = f"--update={loss_request(volumes.record())}"
    cluster.ask(2, Tool("crm_attribute", ("-N", "n2", "-n", record_name(model.NAME), request)))
    volumes.drbd.is_link_cut = False
    await_healing(volumes)
    assert cluster.active(model.SERVICE) == ["n2"]

    # The former primary returns. Its copy is not used, and is set aside when it gets a new one.
    cluster.switch_on(cluster.machines[1])
    cluster.switch_off(cluster.machines[3])
    cluster.run(5000)
    cluster.until(lambda: "n1" in volumes.record().current, 3 * MINUTE_MS, 1000)
    assert len(volumes.files[1].set_aside) == 1


def test_the_judge_notices_an_agent_that_ignores_the_record(monkeypatch):
    read_record = VolumeCluster.read_record

    def call_stale_copy_current(self):
        record = read_record(self)
        return record and record._replace(current=frozenset({"n2"}), counter=0)

    cluster, volumes = mirrored()
    monkeypatch.setattr(VolumeCluster, "read_record", call_stale_copy_current)

    with pytest.raises(Violation, match="V1"):
        leave_only_the_stale_copy(cluster, volumes)


def test_a_deleted_record_is_recovered_from_the_copies_after_a_power_cut():
    cluster, volumes = mirrored()
    volumes.drbd.is_link_cut = True
    cluster.run(6000)
    words = (f"--set-name={RECORD_SET}", f"--name={record_name(model.NAME)}", "--delete")
    call = cluster.ask(1, Tool("crm_attribute", words))
    cluster.until(lambda: call.done, 5000, 5)
    assert volumes.record() is None

    for id in cluster.machines:
        cluster.power_off(id)
    volumes.drbd.is_link_cut = False
    for id in cluster.machines:
        cluster.power_on(id)
    await_healing(volumes)

    assert cluster.active(model.SERVICE) == ["n1"]


def test_of_two_writers_with_the_same_expectation_only_one_succeeds():
    cluster = Cluster(1, 3, resources=POWER)
    cluster.boot()
    cluster.until(cluster.at_rest, MINUTE_MS)

    expected = ""
    for _ in ("creation", "replacement"):
        words = ("--set-name=records", "--name=record", f"--expect={expected}")
        values = {id: f"{expected}{id}" for id in cluster.machines}
        calls = {
            id: cluster.ask(id, Tool("crm_attribute", (*words, f"--update={value}")))
            for id, value in values.items()
        }
        cluster.run(2000)

        assert sorted(call.ok["status"] for call in calls.values()) == [0, 103, 103]
        expected = next(values[id] for id, call in calls.items() if call.ok["status"] == 0)
