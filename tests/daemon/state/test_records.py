"""The facts in an operation's record reach the scheduler as codes."""

from dataclasses import replace

import pytest

from pcsx.agents.types import OperationStatus, Outcome, StartRecord
from pcsx.cib.state.status import FACT, MAY_BE_PROMOTED, UNPROBED
from pcsx.daemon.executor.unprobed import probe, unprobed_record
from pcsx.daemon.state import messages
from pcsx.daemon.state.make_record import record_of
from pcsx.daemon.state.node_states import _xml_attributes
from pcsx.daemon.state.records import OpRecord

AGENT = ("ocf", "pcsx", "stateful")


def record(task: str, status: OperationStatus) -> OpRecord:
    order = replace(probe("db", AGENT, ()), task=task)
    outcome = Outcome(1, status, "the disk is busy")
    return record_of(order, outcome, None, call=1, changed_s=1, exec_ms=0, queue_ms=0)


FAILED_STOP = record("stop", OperationStatus.DONE)
PLACEHOLDER = unprobed_record("db", StartRecord(AGENT, ()), 1)


@pytest.mark.parametrize(
    ("sent", "fact"),
    [
        (FAILED_STOP, None),
        (replace(FAILED_STOP.as_possibly_promoted(), reason="reworded"), MAY_BE_PROMOTED),
        (replace(FAILED_STOP, reason="busy; it might still be promoted"), MAY_BE_PROMOTED),
        (record("monitor", OperationStatus.PENDING), None),
        (replace(PLACEHOLDER, reason="reworded"), UNPROBED),
    ],
    ids=["failed stop", "code", "sentence of 0.7.0", "running probe", "placeholder"],
)
def test_fact_of_a_sent_record_is_in_the_status(sent: OpRecord, fact: str | None):
    message = messages.decode(messages.encode(messages.OperationFinished(sent)))
    assert isinstance(message, messages.OperationFinished)
    assert dict(_xml_attributes(message.record, "n1", "0" * 32)).get(FACT) == fact
