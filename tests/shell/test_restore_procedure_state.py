"""Restoring a configuration neither revives nor ends a drill or a rolling update."""

import pytest

from pcsx.cib.changes import running_state
from pcsx.cib.edit import nodes, procedures
from pcsx.cib.edit.procedures import RUNNING, Turn
from tests.change.every_way_in_support import store
from tests.change.support import live
from tests.pe.small import cluster, primitive

__all__ = ["live"]

IDLE = cluster(primitive("web"), nodes="a b")
SINCE = "2026-01-01T00:00:00Z"


def restored_over(saved, current):
    return running_state.with_state_of(saved, current).cib


def updating(*, was_standby: bool = False):
    cib = procedures.with_turn(IDLE, Turn("a", RUNNING, SINCE, was_standby))
    return nodes.set_attributes(cib, "a", {"standby": "on"})


@pytest.mark.parametrize("was_standby", [False, True])
def test_saved_turn_is_dropped_with_the_standby_that_it_caused(was_standby):
    restored = restored_over(updating(was_standby=was_standby), IDLE)
    assert nodes.attributes(restored)["a"] == ({"standby": "on"} if was_standby else {})


def test_current_turn_is_kept_with_its_standby():
    assert nodes.attributes(restored_over(IDLE, updating())) == nodes.attributes(updating())


def test_drill_constraints_are_kept_only_while_that_drill_runs():
    drilling = procedures.with_drill_scores(IDLE, "web", "Started", {"a": "-INFINITY"})
    assert not procedures.is_drilling(restored_over(drilling, IDLE))
    assert procedures.has_drill_bans(restored_over(drilling, drilling))


def test_failed_drill_is_not_replaced_by_a_saved_success():
    saved = procedures.with_last_drill(IDLE, SINCE, "moves of web")
    current = procedures.with_move_results(IDLE, {("web", "b"): False})
    restored = restored_over(saved, current)
    assert (procedures.last_drill(restored), procedures.failed_moves(restored)) == (
        None,
        {"b": ["web"]},
    )


@pytest.mark.parametrize(
    ("save", "restore"),
    [
        ("config backup", "config restore"),
        ("config save", "config load --replace"),
        ("cluster cib", "cluster cib-push --config"),
    ],
)
def test_commands_do_not_restore_a_turn(live, tmp_path, save, restore):
    store(live, "primitive web ocf:test:Newer")
    live.must(f"node attribute n1 {procedures.TURN}={RUNNING} standby=on")
    live.must(f"{save} {tmp_path}/saved")
    live.must(f"node attribute n1 {procedures.TURN}= standby=")
    live.must(f"{restore} {tmp_path}/saved")
    assert nodes.attributes(live.cib)["n1"] == {}
