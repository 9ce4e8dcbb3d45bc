"""Real statuses match their types and the manual's JSON Schema, and have no undeclared key."""

import json
from datetime import UTC, datetime

import pytest
from jsonschema import Draft202012Validator

from pcsx.cib.document import Cib
from pcsx.cib.edit import procedures
from pcsx.common.status_model import Status, StatusReply
from pcsx.daemon import events
from pcsx.protocol import GetState, GetStatus
from pcsx.shell.base.envelope import add_result, new_envelope
from pcsx.status.build import status_object
from pcsx.text.typed_json import decode
from tests.generate import ROOT, STATUS_SCHEMA
from tests.pe.assign.network_checks_support import checked
from tests.pe.small import NOON
from tests.shell.support import Shell, shell
from tests.sim.chaos import RESOURCES
from tests.sim.cluster import Cluster, set_property
from tests.sim.faults import Faults
from tests.sim.fencing import fencing_loops_support as loops
from tests.sim.planning import Planning

__all__ = ["shell"]


def closed_schema() -> Draft202012Validator:
    """Return the manual's schema, except that it rejects undeclared keys."""
    schema = json.loads(STATUS_SCHEMA.read_text())
    for definition in (schema, *schema["$defs"].values()):
        definition["additionalProperties"] = False
    return Draft202012Validator(schema)


SCHEMA = closed_schema()


def validated(status: object) -> Status:
    status = json.loads(json.dumps(status))
    SCHEMA.validate(add_result(new_envelope(exit_status=0, changed=None), status, "text"))
    return decode(Status, status)


def problem_codes(simulated: Cluster) -> set[str]:
    """Validate what a member answers, and what a client builds from its data."""
    id = simulated.members()[0].id
    state = simulated.ask(id, GetState())
    data = simulated.ask(id, GetStatus())
    simulated.until(lambda: state.done and data.done, 1000, 1)
    if state.ok:  # a DC does not answer while it is planning
        validated(state.ok["state"])
    live = decode(StatusReply, json.loads(json.dumps(data.ok)))
    status, _ = status_object(Cib.from_bytes(live["cib"].encode()), live, datetime.now(UTC))
    return {problem["code"] for problem in validated(status)["problems"]}


def running(count: int = 3, **properties: str) -> Cluster:
    pairs = tuple((name.replace("_", "-"), value) for name, value in properties.items())
    simulated = Planning(1, count, resources=RESOURCES, properties=pairs)
    simulated.boot()
    assert simulated.reserve()["services"]
    return simulated


def test_schema_is_valid_and_rejects_wrong_statuses():
    Draft202012Validator.check_schema(json.loads(STATUS_SCHEMA.read_text()))
    status = status_object(checked("holds holds holds"), None, NOON)[0]
    node = status["nodes"][0]
    for wrong in ({"drilling": 0}, {"extra": 1}, {"nodes": [{**node, "type": "other"}]}):
        envelope = add_result(new_envelope(exit_status=0, changed=None), status | wrong, "")
        assert not SCHEMA.is_valid(envelope), wrong


@pytest.mark.parametrize("count", [2, 3])
def test_cluster_that_cannot_fence_a_lost_node(count):
    simulated = running(count)
    assert "node-unclean" not in problem_codes(simulated)
    simulated.faults = Faults(fence_fails=1.0)
    simulated.power_off(count)
    simulated.run(10_000)
    assert "node-unclean" in problem_codes(simulated)


def test_cluster_without_fencing_that_loses_its_nodes():
    simulated = running(stonith_enabled="false")
    simulated.power_off(3)
    simulated.run(5000)
    assert {"fencing-setup", "node-lost"} <= problem_codes(simulated)
    simulated.power_off(2)
    simulated.run(5000)
    assert "no-quorum" in problem_codes(simulated)


def test_daemon_stopped_during_maintenance():
    simulated = running()
    simulated.commit(1, lambda tree: set_property(tree, "maintenance-mode", "true"))
    simulated.run(1000)
    simulated.deliver(simulated.machines[3], events.Terminate())
    simulated.run(3000)
    assert {"maintenance", "left-running"} <= problem_codes(simulated)


def test_suspended_resource_is_reported_once():
    simulated = loops.start_cluster(3, loops.WATCHED)
    loops.fail(simulated, "monitor")
    loops.settle(simulated, 3)
    codes = problem_codes(simulated)
    assert "not-running" in codes and not {"suspended", "failed-operation"} & codes


def test_recorded_clusters():
    codes = set()
    for path in sorted((ROOT / "tests/recorded/scheduler-more/xml").glob("guard-*.xml"))[::3]:
        status, _ = status_object(Cib.from_bytes(path.read_bytes()), None, NOON)
        codes |= {problem["code"] for problem in validated(status)["problems"]}
    assert {"failed-operation", "not-running", "orphan"} <= codes


def test_failing_check_with_drills_and_a_rolling_update():
    cib = procedures.with_last_drill(checked("fails fails holds"), "2026-01-01", "vip")
    cib = procedures.with_failed_drill(cib, "2026-01-02", "no answer")
    cib = procedures.with_turn(cib, procedures.Turn("b", procedures.FAILED, "2026-01-03"))
    status = validated(status_object(cib, None, NOON)[0])
    assert status["last_drill"] and status["failed_drill"]
    assert {"check-failing", "rolling-update"} <= {p["code"] for p in status["problems"]}


def test_output_of_the_command_on_success_and_on_failure(shell: Shell):
    shell.must("resource create web ocf:test:Service --force")
    shown = shell("status --json").json
    failed = shell.bare("-f", str(shell.path.parent / "missing.xml"), "status", "--json").json
    assert shown["data"]["resources"] and failed["error"]
    SCHEMA.validate(shown)
    SCHEMA.validate(failed)
