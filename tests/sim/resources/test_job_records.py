"""A job's record is durable, is replaced by only one of two writers, and is no configuration."""

import json

from pcsx.daemon.state.ledger import Ledger
from pcsx.protocol import GetJobRecord, SwapJobRecord
from pcsx.services.job.rules import JobRules, JobSchedule
from tests.sim.planning import started


def record_of(node: str):
    return JobRules(node, 1000, JobSchedule([]), lambda *_: []).take_over(None)


def ask(cluster, node: int, request) -> dict:
    call = cluster.ask(node, request)
    cluster.until(lambda: bool(call.replies), 60_000)
    return call.replies[0]


def start_cluster():
    cluster = started()
    cluster.until(cluster.at_rest, 60_000)
    return cluster


def test_second_writer_of_a_revision_gets_the_record_of_the_first():
    cluster = start_cluster()
    ledger = cluster.members()[0].node.member.ledger
    version = ledger.replica.cib.version

    first = ask(cluster, 2, SwapJobRecord("web", 0, json.dumps(record_of("n2"))))["ok"]
    second = ask(cluster, 3, SwapJobRecord("web", 0, json.dumps(record_of("n3"))))["ok"]
    assert first == second == ask(cluster, 1, GetJobRecord("web"))["ok"]
    assert first["record"]["node"] == "n2"

    assert ledger.replica.cib.version == version
    assert Ledger.restored(ledger.snapshot()).job_records.read("web") == first


def test_invalid_record_and_unknown_resource_are_refused():
    cluster = start_cluster()
    valid = json.dumps(record_of("n1"))
    for resource, text in (
        ("web", "{}"),
        ("web", "["),
        ("web", valid + " " * 40_000),
        ("x", valid),
    ):
        assert "error" in ask(cluster, 2, SwapJobRecord(resource, 0, text))
    assert ask(cluster, 2, GetJobRecord("web"))["ok"] == {"revision": 0, "record": None}
    assert "ok" in ask(cluster, 2, SwapJobRecord("web", 0, valid))
