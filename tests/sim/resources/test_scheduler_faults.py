"""A scheduler that fails, hangs or is stuck shows on every node, and recovery goes on after it."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from pcsx.cib import Cib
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


def critical(made, id):
    live = answered(made, made.ask(id, GetStatus())).ok
    value, _ = status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
    return " ".join(each["text"] for each in value["problems"] if each["severity"] == "critical")


@pytest.mark.parametrize("id", [1, 2, 3])
def test_a_change_that_the_scheduler_cannot_plan_is_refused(id):
    made = running()
    refused = answered(made, made.commit(id, add_poison))
    assert "cannot plan this change, so it was not saved: ValueError: x" in str(refused.replies)
    assert answered(made, made.commit(id, delete("b"))).ok
    made.until(lambda: made.at_rest() and not made.active("b"), 10_000)


def test_a_failing_scheduler_is_critical_on_every_node_until_the_cause_is_removed():
    made = running()
    made.tries = False
    assert answered(made, made.commit(1, add_poison)).ok
    made.run(4000)
    assert all("The scheduler has crashed" in critical(made, id) for id in made.machines)
    assert critical(made, 1).endswith(": ValueError: x.")
    assert sum("The scheduler has crashed" in line for line in made.story) == 1
    assert "ValueError: x" in answered(made, made.ask(2, WaitIdle(100))).ok["waits_for"]
    made.tries = made.hangs = True
    made.run(5000)
    assert answered(made, made.commit(2, delete("a"))).ok
    assert answered(made, made.commit(2, delete("poison"))).ok
    made.until(lambda: made.at_rest() and not made.active("a"), 2000)
    assert [critical(made, id) for id in made.machines] == ["", "", ""]


def test_a_lost_node_is_recovered_although_the_worker_hangs():
    made = running()
    dc = leader_of(made)
    lost, name = next((int(n[1:]), r) for r in "ab" for n in made.active(r) if n != f"n{dc}")
    made.hung_workers.add(f"n{dc}")
    made.power_off(lost)
    made.run(HANG_MS)
    assert made.active(name) == []
    made.until(lambda: bool(made.active(name)), 10_000)


def test_stored_orders_that_wait_for_each_other_are_critical_and_can_be_deleted():
    made = running(
        constraints='<rsc_order id="up" first="a" then="b"/>'
        '<rsc_order id="down" first="a" first-action="stop" then="b" symmetrical="false"/>'
    )
    assert critical(made, 1) == ""
    answered(made, made.commit(1, lambda tree: set_property(tree, "stop-all-resources", "true")))
    made.until(made.at_rest, 5000)
    made.run(1000)
    for id in made.machines:
        assert "The actions for a, b are blocked: order constraints make them wait for" in critical(
            made, id
        )
    assert any("2 actions were blocked and could not run" in line for line in made.story)
    assert answered(made, made.commit(2, delete("down"))).ok
    made.until(lambda: made.at_rest() and not made.active("a") and not made.active("b"), 5000)
    assert critical(made, 3) == ""


def test_the_status_names_the_cause_if_the_configuration_cannot_be_read(monkeypatch):
    made = running()

    def read_resources(work):
        if work.cib.resources:
            raise ValueError("year 12025 is out of range")

    monkeypatch.setattr(working_set, "read_resources", read_resources)
    assert "ValueError: year 12025 is out of range. Resources cannot be shown." in critical(made, 1)
