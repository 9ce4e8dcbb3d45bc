"""The storm takes a server that does not answer for neither an empty one nor a healthy one."""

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
    storm.rows_on = dba.rows_on
    storm.acknowledged = lambda: {1, 2}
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
    primary = fake_node("n1")
    preserved = fake_node("n2", "1 2")
    lab = MagicMock()
    primary.run.side_effect = [(0, "n2: its data has been preserved"), (2, "no connection")]
    lab.__getitem__.return_value = preserved
    administrator = dba.Dba(lab, dba.Programs(Path(), Path()))
    administrator.tampered = preserved
    assert administrator.decide(primary) == "the primary on n1 cannot be read"
    primary.pcsx.assert_not_called()


@pytest.mark.parametrize("is_primary", [False, True])
def test_only_gaps_that_follow_the_loss_of_the_primarys_data_are_dismissed(
    tmp_path, monkeypatch, is_primary
):
    monkeypatch.setattr(dba, "sh", MagicMock())
    primary, replica = nodes = [fake_node("n1"), fake_node("n2")]
    for node in nodes:
        node.disks = {"data": MagicMock(path=tmp_path / node.name)}
    (state := tmp_path / "n2/postgresql/db.pcsx").mkdir(parents=True)
    administrator = dba.Dba(MagicMock(nodes=nodes), dba.Programs(Path(), Path()))
    administrator._put_back_older_data = lambda *_: (state / "archive-gap-2").touch() or True
    chance = MagicMock()
    chance.choice.side_effect = [replica, primary if is_primary else replica, "older data", nodes]

    (state / "archive-gap-1").touch()
    administrator.make_mistake(chance, primary)
    administrator.tidy_up()
    (state / "archive-gap-3").touch()
    administrator.tidy_up()
    assert {file.name[-1] for file in state.iterdir()} == set("13" if is_primary else "123")
