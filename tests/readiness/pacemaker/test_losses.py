"""The loss of n3, as Pacemaker meets it."""

from datetime import UTC, datetime

import pytest

from pcsx.cib.pacemaker.of_pacemaker import for_predictions
from pcsx.readiness.pacemaker.facts import predict_failovers
from pcsx.readiness.pacemaker.stack import StackFacts
from pcsx.readiness.reports import empty_report
from tests.shell.pacemaker.cibs import (
    HOME,
    NODES,
    NOON_S,
    PAIR,
    WEB,
    device,
    location,
    replay,
    running,
    service,
)

FIVE = ("n1", "n2", "n3", "n4", "n5")
POWER = device(f"pcmk_host_list={','.join(FIVE)}")


def predict(cib, **stack):
    """Return the verdict on the loss of n3, and the node that each service moves to."""
    wall = datetime.fromtimestamp(NOON_S + 60, UTC)
    forecast = predict_failovers(for_predictions(cib), wall, StackFacts(**stack))
    (loss,) = (loss for loss in forecast.readiness["nodes"] if loss["name"] == "n3")
    return loss, {move.service: move.node for move in forecast.plans.moves["n3"]}


def with_report(nodes=NODES, operation="", meta="", options=""):
    """Return a cluster in which web and report are running on n3, and would both go to n1."""
    inner = operation and f'<operations><op id="op" interval="0" {operation}/></operations>'
    places = [location(id, 100, "n3") + location(id, 50, "n1") for id in ("web", "report")]
    resources = POWER + WEB + service("report", meta, inner)
    return running(nodes, resources=resources, constraints="".join(places), options=options)


def fault_on_n1(severity="failed", *, has_agent=True):
    report = {**empty_report(), "faults": {"report": "broken"}, "severities": {"report": severity}}
    return {"reports": {"n1": report}, "missing_agents": [] if has_agent else [("report", "n1")]}


@pytest.mark.parametrize("device_node", ["n3", "n1"])
def test_resources_of_a_node_in_maintenance_are_not_recovered(device_node):
    """With a managed resource elsewhere, the node is fenced, but no new transition follows."""
    cib = running(constraints=HOME + location("power", 100, device_node))
    assert predict(cib)[1].keys() == {"web"}

    loss, moves = predict(replay(cib, attributes=("maintenance=on@n3",))[1])
    assert (loss["survives"], loss["down"], moves) == (False, ["web"], {})
    assert loss["next"] == "pcsx node unmaintenance n3"


def test_node_in_maintenance_is_given_up_without_fencing():
    cib = running(options="stonith-enabled=false")
    assert predict(replay(cib, attributes=("maintenance=on@n3",))[1])[0]["survives"]


@pytest.mark.parametrize(("name", "value"), [("is-managed", "false"), ("maintenance", "true")])
def test_unmanaged_resource_is_not_recovered(name, value):
    cib = running(resources=POWER + service("web", "placeholder=1"))
    pair = ".//nvpair[@name='placeholder']"
    loss, moves = predict(
        cib.edited(lambda t: t.find(pair).attrib.update({"name": name, "value": value}))
    )
    assert (loss["down"], moves) == (["web"], {})


def test_failed_start_is_tried_on_the_next_node():
    loss, moves = predict(with_report(), **fault_on_n1())
    assert loss["survives"] and moves == {"web": "n1", "report": "n2"}


@pytest.mark.parametrize(
    ("parts", "severity"),
    [
        ({}, "fatal"),
        ({"operation": 'name="start" on-fail="block"'}, "failed"),
        ({"operation": 'name="start" on-fail="stop"'}, "failed"),
        ({"options": "start-failure-is-fatal=false"}, "failed"),
    ],
)
def test_failed_start_can_leave_the_service_down(parts, severity):
    loss, moves = predict(with_report(**parts), **fault_on_n1(severity))
    assert (loss["survives"], loss["down"], moves) == (False, ["report"], {"web": "n1"})


@pytest.mark.parametrize(("nodes", "end"), [(PAIR, "no node is left"), (NODES, "quorum is lost")])
def test_failed_stop_has_the_standby_fenced(nodes, end):
    loss, _ = predict(with_report(nodes), **fault_on_n1(has_agent=False))
    assert loss["survives"] is False
    assert (
        loss["why"].startswith("n1 is fenced too, because report can neither")
        and end in loss["why"]
    )


def test_large_cluster_recovers_from_the_fencing_of_a_standby():
    loss, moves = predict(with_report(FIVE), **fault_on_n1(has_agent=False))
    assert loss["survives"] is None and "n1 is fenced too" in loss["why"]
    assert moves.keys() == {"web", "report"} and "n1" not in moves.values()


def test_failed_start_can_have_the_standby_fenced():
    loss, _ = predict(with_report(PAIR, 'name="start" on-fail="fence"'), **fault_on_n1())
    assert "n1 is fenced too, because report cannot start there" in loss["why"]


@pytest.mark.parametrize(
    "parts", [{"options": "stonith-enabled=false"}, {"operation": 'name="stop" on-fail="block"'}]
)
def test_failed_stop_without_fencing_blocks_only_its_resource(parts):
    loss, moves = predict(with_report(**parts), **fault_on_n1(has_agent=False))
    assert (loss["down"], moves) == (["report"], {"web": "n1"})
    assert "is blocked" in loss["why"]
