"""The history tells everything that happened, and undo takes back whole commands."""

import os
import re
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from pcsx.errors import Failed
from pcsx.shell.history.timeline import TimelineEntry, deduplicate_actions, parse_since
from tests.shell.demo_cluster import DemoCluster, demo
from tests.shell.support import Shell, shell

__all__ = ["demo", "shell"]

NOON = datetime(2026, 12, 24, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "ago"),
    [
        ("2h", timedelta(hours=2)),
        ("30 minutes ago", timedelta(minutes=30)),
        ("1 day ago", timedelta(days=1)),
        ("today", timedelta(hours=12)),
        ("yesterday", timedelta(hours=36)),
        ("11:30", timedelta(minutes=30)),
        ("18:30", timedelta(hours=17.5)),
        ("2026-12-24 06:00", timedelta(hours=6)),
        ("2026-12-20", timedelta(days=4, hours=12)),
        ("yesterday 14:00", timedelta(hours=22)),
    ],
)
def test_since_takes_times_and_durations(text: str, ago: timedelta):
    assert NOON - parse_since(text, NOON) == ago


def test_since_refuses_other_words():
    with pytest.raises(Failed, match="not a valid time"):
        parse_since("soon", NOON)


def test_action_that_is_decided_again_before_it_ended_is_reported_once():
    def decision(*actions: str) -> list[TimelineEntry]:
        return [TimelineEntry(NOON, "decision", action) for action in actions]

    newest_first = [decision("start b"), decision("start b", "start a"), decision("start a"), []]
    assert [entry.text for entry in deduplicate_actions(newest_first)] == ["start b", "start a"]
    again = [decision("start a"), decision("stop a"), decision("start a")]
    assert [entry.text for entry in deduplicate_actions(again)] == ["start a", "stop a", "start a"]


def test_changes_of_a_file_are_reported_by_resource(shell: Shell):
    shell.must("resource create a ocf:test:Newer", "resource create b ocf:test:Newer")
    printed = shell("history a").out
    assert "create a" in printed and "create b" not in printed
    assert len(shell("history --since 1h --json").json["data"]) == 2


@pytest.mark.slow
def test_undo_of_a_restart_has_nothing_to_take_back(demo: DemoCluster):
    demo.must("resource restart service --wait=60")
    before = demo.must("config save - --format xml")
    printed = demo.must("undo")
    assert "Nothing to undo" in printed and "pcsx undo 0." in printed
    assert demo.must("config save - --format xml") == before
    assert demo.where("web")


def test_undo_of_a_move_moves_back(demo: DemoCluster):
    home = demo.where("web")
    other = next(node for node in ("n1", "n2", "n3") if node != home)
    demo.must(f"resource move service {other} --wait=60")
    demo.must("undo --wait=60")
    assert demo.where("web") == home
    demo.must("redo --wait=60")
    assert demo.where("web") == other
    assert "cli-" not in demo.must("constraint config --full")


def test_the_history_tells_a_lost_node_and_who_moved_what(demo: DemoCluster):
    home = demo.where("web")
    demo.must(f"demo kill {home}")
    demo.must(f"demo start {home}")
    entries = demo.json(f"history {home} --since 5min")
    kinds = [entry["kind"] for entry in reversed(entries)]
    assert {"node", "fencing", "decision"} <= {*kinds}
    assert any(f"{home} was fenced" in entry["text"] for entry in entries)
    # A node that was known to have no power when the cluster decided ran nothing any more.
    recovered = rf"move web: {home} -> n\d|start web on n\d"
    decided = demo.json("history --since 5min")
    assert any(re.fullmatch(recovered, entry["text"]) for entry in decided)
    changes = demo.json("history --changes")
    assert all(each["origin"] == "n1" for each in changes)


def test_a_reader_that_has_seen_enough_is_no_fault():
    command = f"{sys.executable} -m pcsx explain --json | head -c 1"
    ran = subprocess.run(command, shell=True, capture_output=True, text=True, env=os.environ)
    assert ran.stderr == ""
