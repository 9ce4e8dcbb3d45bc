"""What the DC is waiting for reaches each node as fields."""

import pytest

from pcsx.daemon import events
from pcsx.daemon.state.readiness_reports import WAITS
from pcsx.daemon.status.answers import cluster_of
from pcsx.status.build import status_object
from pcsx.status.dc_waits import fencing_wait, operation_wait, plain_wait
from tests.pe.small import NOON, cluster, primitive
from tests.sim.faults import Faults
from tests.sim.reporting.recovery_status_support import start_cluster

CIB = cluster("")


def advice(reported: dict, monkeypatch, *, is_drilling: bool = False) -> list[str]:
    monkeypatch.setattr("pcsx.status.build.is_drilling", lambda _: is_drilling)
    status, _ = status_object(CIB, {"cluster": reported, "nodes": []}, NOON)
    return [problem["next"] for problem in status["problems"] if problem["code"] == "waiting"]


@pytest.mark.parametrize(
    ("wait", "is_drilling", "commands"),
    [
        (operation_wait("x", 9, 20), False, []),
        (operation_wait("x", 10, 20), False, ["pcsx status --watch"]),
        (operation_wait("the start of fencing", 10, 20), True, []),
        (plain_wait("x"), False, ["pcsx status --watch"]),
        (fencing_wait("x"), True, ["pcsx stonith history"]),
    ],
)
def test_warning_depends_on_the_fields_only(wait, is_drilling, commands, monkeypatch):
    assert advice({"waits": [wait]}, monkeypatch, is_drilling=is_drilling) == commands


@pytest.mark.parametrize(("seconds", "severities"), [(29, []), (30, ["critical"])])
def test_service_that_is_down_during_a_long_operation_is_critical(seconds, severities):
    reported = {"waits": [operation_wait("waiting for the demote of db on a", seconds, 300)]}
    status, _ = status_object(cluster(primitive("vip")), {"cluster": reported, "nodes": []}, NOON)
    waiting = [problem for problem in status["problems"] if problem["code"] == "waiting"]
    assert [problem["severity"] for problem in waiting] == severities
    assert all(problem["resources"] == ["vip"] for problem in waiting)


def test_other_members_use_the_fields_of_the_dc():
    simulated = start_cluster()
    simulated.faults = Faults(fence_fails=1.0)
    simulated.power_off(3)
    simulated.run(10_000)
    member = next(
        machine.node.member
        for machine in simulated.members()
        if not machine.node.member.cluster_state.in_charge
    )
    state = member.cluster_state
    devices = member.fences.fencer.known.devices
    simulated.deliver(simulated.machines[state.dc], events.Load(0, 1))  # the DC's periodic report
    simulated.run(100)
    reported = state.node_table.nodes[state.dc].attributes

    def kinds() -> list[str]:
        waits = cluster_of(state, member.controller, devices=devices, version="")["waits"]
        return [wait["kind"] for wait in waits]

    assert kinds() == ["fencing"]
    reported[WAITS] = "[1]"
    assert kinds() == []
