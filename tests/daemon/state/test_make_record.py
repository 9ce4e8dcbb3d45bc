"""Operation records: what their digests cover, and which parameters cause a reload or a restart."""

from dataclasses import replace

import pytest

from pcsx.agents.metadata import AdvisedAction, AgentDescription, Parameter
from pcsx.agents.types import OperationStatus, Outcome
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.records import ActionOrder, OpRecord
from pcsx.pe.digests import digest_of

ORDER = ActionOrder(
    term=3,
    transition=2,
    action=1,
    resource="r",
    task="start",
    key="r_start_0",
    agent=("ocf", "x", "y"),
    params=(("a", "1"), ("b", "2")),
    meta=(),
    interval_ms=0,
    timeout_ms=20_000,
)
RELOADS = AgentDescription(
    "y",
    parameters=(Parameter("a", reloadable=True), Parameter("b"), Parameter("c", private=True)),
    actions=(AdvisedAction("reload-agent"),),
)


def record(order: ActionOrder, rc: int = 0, metadata: AgentDescription | None = None) -> OpRecord:
    outcome = Outcome(rc, OperationStatus.DONE, "why")
    return record_of(order, outcome, metadata, call=7, changed_s=9, exec_ms=5, queue_ms=1)


def test_a_record_names_its_order_and_its_outcome():
    op_record = record(ORDER, 1)
    assert (op_record.term, op_record.transition, op_record.action, op_record.target_rc) == (
        3,
        2,
        1,
        0,
    )
    assert (op_record.rc, op_record.reason, op_record.call, op_record.changed_s) == (1, "why", 7, 9)


def test_the_digest_is_of_all_parameters_whatever_is_known_of_the_agent():
    whole = digest_of({"a": "1", "b": "2"})
    assert [record(ORDER, metadata=known).digest for known in (None, RELOADS)] == [whole] * 2


def test_names_are_reported_whether_or_not_they_are_set():
    op_record = record(ORDER, metadata=RELOADS)
    assert (op_record.restart_params, op_record.restart_digest) == (" b c ", digest_of({"b": "2"}))
    assert (op_record.secure_params, op_record.secure_digest) == (" c ", op_record.digest)


def test_an_agent_that_cannot_reload_has_no_names():
    plain = replace(RELOADS, actions=())
    assert record(ORDER, metadata=plain).restart_digest == ""


def test_an_agent_whose_every_parameter_is_reloadable_never_restarts():
    every = replace(RELOADS, parameters=(Parameter("a", reloadable=True),))
    op_record = record(ORDER, metadata=every)
    assert op_record.restart_params.split() == [] and op_record.restart_digest == digest_of({})


@pytest.mark.parametrize("task", ["start", "stop", "promote"])
def test_only_moves_and_their_probes_tell_from_where_to_where(task: str):
    meta = (("migrate_source", "n1"), ("migrate_target", "n2"))
    assert record(replace(ORDER, task=task, meta=meta)).migrate_source == ""
    for recorded in ("migrate_from", "monitor"):
        op_record = record(replace(ORDER, task=recorded, meta=meta))
        assert (op_record.migrate_source, op_record.migrate_target) == ("n1", "n2")
