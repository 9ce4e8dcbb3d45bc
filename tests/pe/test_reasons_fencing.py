"""The reason for fencing a node is worded so that an administrator can act on it."""

import pytest

from pcsx.pe.schedule import schedule
from tests.pe.small import NOON, cluster, history, operation, primitive


def reason(**given) -> str:
    """Return why node `a` is fenced."""
    found = schedule(cluster(primitive("web"), fencing=True, **given), NOON)
    return next(each.sentence for each in found.reasons if "is fenced" in each.sentence)


@pytest.mark.parametrize(
    ("more", "words"),
    [
        ({"exit_reason": "the disk is busy"}, "the stop of web failed (1): the disk is busy"),
        ({}, "the stop of web failed (1)"),
    ],
)
def test_the_operation_that_failed_is_named(more, words):
    failed = operation("web", "stop", 5, rc=1, **more).replace("exit_reason", "exit-reason")
    assert words in reason(histories={"a": history("web", failed)})


def test_a_node_that_fell_silent_is_said_to_have():
    assert "it stopped sending heartbeats" in reason(lost="a")
