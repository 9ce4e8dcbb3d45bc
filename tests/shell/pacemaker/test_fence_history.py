"""Failed fencing in the history of a running Pacemaker, and in a report."""

import pytest

from tests.shell.pacemaker.cibs import HISTORY_QUERY, PAIR, replay, running
from tests.shell.support import shell

__all__ = ["shell"]

FAILURE = 'action="reboot" target="n3" status="failed"'
SUCCESS = 'action="reboot" target="n3" status="success" delegate="n1"'
CONFIRMATION = 'action="off" target="n3" status="success" delegate="a human"'


def history(*events: str) -> str:
    """Return stonith_admin's output for *events*, which are a minute apart, the oldest first."""
    elements = [
        f'<fence_event {event} origin="n1" completed="2026-03-01 10:0{minute}:00Z"/>'
        for minute, event in enumerate(events)
    ]
    return f"<pacemaker-result><list>{''.join(reversed(elements))}</list></pacemaker-result>"


@pytest.mark.parametrize(
    ("events", "is_reported"),
    [
        ([], False),
        ([FAILURE], True),
        ([FAILURE, SUCCESS], False),
        ([SUCCESS, FAILURE], True),
        ([FAILURE, CONFIRMATION], True),
        ([FAILURE, SUCCESS.replace("n3", "n1")], True),
        ([FAILURE.replace("n3", "mistyped")], False),
    ],
)
def test_failure_is_reported_until_a_device_has_succeeded(shell, answers, events, is_reported):
    answers["cibadmin --query"] = running(PAIR).to_bytes().decode()
    answers[HISTORY_QUERY] = history(*events)
    for words in (("status", "--check"), ("cluster", "check")):
        ran = shell.bare("--pacemaker", *words)
        assert ran.status == is_reported
        assert ("last attempt to fence n3 failed" in ran.out) is is_reported
        assert ("tolerates" in ran.out) is not is_reported


def test_no_move_is_announced_while_fencing_fails(shell, answers):
    lost = replay(running(PAIR), nodes_failed=("n3",))[0]
    answers["cibadmin --query"] = lost.to_bytes().decode()
    assert "about to move web" in shell.bare("--pacemaker", "status").out

    answers[HISTORY_QUERY] = history(FAILURE)
    for words in (("status",), ("cluster", "check")):
        text = shell.bare("--pacemaker", *words).out
        assert "about to move web" not in text and "services are not recovered" in text


def test_fencer_that_does_not_answer_is_named(shell, answers):
    assert "fence history" not in shell.bare("--pacemaker", "cluster", "check").out
    answers[HISTORY_QUERY] = ""
    assert "fence history is not available" in shell.bare("--pacemaker", "cluster", "check").out
