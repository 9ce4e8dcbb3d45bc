"""A scheduler that fails, hangs or is stuck shows on every node, and recovery goes on after it."""

from datetime import UTC, datetime

import pytest

from pcsx.cib.document import Cib
from pcsx.daemon.controller.scheduler_faults import HANG_MS
from pcsx.pe.read import working_set
from pcsx.protocol import GetStatus, WaitIdle
from pcsx.status.build import status_object
from tests.sim.cluster import set_property
from tests.sim.replication.diverged_state_support import leader_of
from tests.sim.resources.scheduler_faults_support import (
    add_poison,
    answered,
    delete,
    running,
)


def critical(cluster, id):
    live = answered(cluster, cluster.ask(id, GetStatus())).ok
    value, _ = status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
    return " ".join(each["text"] for each in value["problems"] if each["severity"] == "critical")


@pytest.mark.parametrize("id", [1, 2, 3])
def test_a_change_that_the_scheduler_cannot_plan_is_refused(id):
    cluster = running()
    refused = answered(cluster, cluster.commit(id, add_poison))
    assert "cannot plan this change, so it was not saved: ValueError: x" in str(refused.replies)
    assert answered(cluster, cluster.commit(id, delete("b"))).ok
    cluster.until(lambda: cluster.at_rest() and not cluster.active("b"), 10_000)


def test_a_failing_scheduler_is_critical_on_every_node_until_the_cause_is_removed():
    cluster = running()
    cluster.tries = False
    assert answered(cluster, cluster.commit(1, add_poison)).ok
    cluster.run(4000)
    assert all("The scheduler has crashed" in critical(cluster, id) for id in cluster.machines)
    assert critical(cluster, 1).endswith(": ValueError: x.")
    assert sum("The scheduler has crashed" in line for line in cluster.trace) == 1
    assert "ValueError: x" in answered(cluster, cluster.ask(2, WaitIdle(100))).ok["waits_for"]
    cluster.tries = cluster.hangs = True
    cluster.run(5000)
    assert answered(cluster, cluster.commit(2, delete("a"))).ok
    assert answered(cluster, cluster.commit(2, delete("poison"))).ok
    cluster.until(lambda: cluster.at_rest() and not cluster.active("a"), 2000)
    assert [critical(cluster, id) for id in cluster.machines] == ["", "", ""]


def test_a_lost_node_is_recovered_although_the_worker_hangs():
    cluster = running()
    dc = leader_of(cluster)
    lost, name = next((int(n[1:]), r) for r in "ab" for n in cluster.active(r) if n != f"n{dc}")
    cluster.hung_workers.add(f"n{dc}")
    cluster.power_off(lost)
    cluster.run(HANG_MS)
    assert cluster.active(name) == []
    cluster.until(lambda: bool(cluster.active(name)), 10_000)


def test_stored_orders_that_wait_for_each_other_are_critical_and_can_be_deleted():
    cluster = running(
        constraints='<rsc_order id="up" first="a" then="b"/>'
        '<rsc_order id="down" first="a" first-action="stop" then="b" symmetrical="false"/>'
    )
    assert critical(cluster, 1) == ""
    answered(
        cluster, cluster.commit(1, lambda tree: set_property(tree, "stop-all-resources", "true"))
    )
    cluster.until(cluster.at_rest, 5000)
    cluster.run(1000)
    for id in cluster.machines:
        assert "The actions for a, b are blocked: order constraints make them wait for" in critical(
            cluster, id
        )
    assert any("2 actions were blocked and could not run" in line for line in cluster.trace)
    assert answered(cluster, cluster.commit(2, delete("down"))).ok
    cluster.until(
        lambda: cluster.at_rest() and not cluster.active("a") and not cluster.active("b"), 5000
    )
    assert critical(cluster, 3) == ""


def test_the_status_names_the_cause_if_the_configuration_cannot_be_read(monkeypatch):
    cluster = running()

    def read_resources(work):
        if work.cib.resources:
            raise ValueError("year 12025 is out of range")

    monkeypatch.setattr(working_set, "read_resources", read_resources)
    assert "ValueError: year 12025 is out of range. Resources cannot be shown." in critical(
        cluster, 1
    )
