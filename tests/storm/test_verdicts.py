"""The storm takes a server that does not answer for neither an empty one nor a healthy one."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import MagicMock

import pytest

from tests.storm import dba, writing


def fake_node(name, rows=None):
    node = MagicMock()
    node.name = name
    node.run.return_value = (2, "no connection") if rows is None else (0, rows)
    return node


def storm_of(node):
    storm = writing.WritingStorm(MagicMock(), MagicMock(nodes=[node]), MagicMock(), [])
    storm.rows_on, storm.acknowledged = dba.rows_on, lambda: {1, 2}
    storm.service_unsettled = lambda: ""
    return storm


@pytest.mark.parametrize(
    ("rows", "verdicts"), [("1 2 3", []), ("1", ["lost"]), ("", ["lost"]), (None, ["unreadable"])]
)
def test_only_a_server_that_answers_can_have_lost_rows(rows, verdicts, monkeypatch):
    monkeypatch.setattr(writing, "until", lambda holds, *_: holds())
    storm = storm_of(fake_node("n1", rows))
    storm.judge()
    assert [failure.partition(":")[0] for failure in storm.failures] == verdicts


def test_cluster_is_not_settled_if_a_node_was_fenced_after_its_server_answered():
    node = fake_node("n1")
    node.ask.side_effect = ConnectionRefusedError("refused")
    assert storm_of(node).unsettled(0) == "n1: refused"


def test_no_rows_are_copied_to_a_primary_that_cannot_be_read():
    primary, preserved, lab = fake_node("n1"), fake_node("n2", "1 2"), MagicMock()
    primary.run.side_effect = [(0, "n2: its data has been preserved"), (2, "no connection")]
    lab.__getitem__.return_value = preserved
    administrator = dba.Dba(lab, dba.Programs(Path(), Path()))
    administrator.tampered = preserved
    assert administrator.decide(primary) == "the primary on n1 cannot be read"
    primary.pcsx.assert_not_called()
