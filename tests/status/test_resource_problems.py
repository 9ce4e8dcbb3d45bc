"""The status describes a failure as it happened."""

from pcsx.status.build import status_object
from tests.pe.small import NOON, clone, cluster, history, operation, primitive


def failure_text(**last_operations: str) -> str:
    histories = {
        node: history("db", operation("db", "start", 2).replace("last_0", "start_0"), last)
        for node, last in last_operations.items()
    }
    cib = cluster(clone("dbs", primitive("db"), "promotable=true"), histories=histories)
    problems = status_object(cib, None, NOON)[0]["problems"]
    return next(problem["text"] for problem in problems if problem["code"] == "failed-operation")


def test_demote_that_finds_no_process_is_reported_as_the_crash():
    assert "db was found stopped on a" in failure_text(a=operation("db", "demote", 3, rc=7))


def test_nodes_share_a_sentence_only_if_the_same_operation_failed():
    promote, demote = (operation("db", task, 3, rc=1) for task in ("promote", "demote"))
    assert "its promote failed on a, b at" in failure_text(a=promote, b=promote)
    text = failure_text(a=promote, b=demote)
    assert "its promote failed on a at" in text and "after a failure on b" in text
