"""The storm's history can be compared with the daemons' logs, whatever the host's clock does."""

import time

from tests.storm import lab


def test_each_note_shows_the_time_of_day_at_which_it_was_written(tmp_path, monkeypatch):
    history = lab.History(tmp_path / "history")
    expected = []
    for wall in (1_800_000_000.5, 1_800_000_064.5):
        monkeypatch.setattr(time, "time", lambda wall=wall: wall)
        monkeypatch.setattr(lab, "now", lambda: 100.0)
        history.note("lab", "fault kill n1 worker")
        expected.append(time.strftime("%H:%M:%S", time.localtime(wall)))
    assert [str(line)[:8] for line in history.lines()] == expected
