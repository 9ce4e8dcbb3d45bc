"""The configuration changes that a leader proposes automatically."""

from dataclasses import replace

from pcsx.ring.log.reconfiguration import (
    LMS_WINDOW_MS,
    LeaderFacts,
    automatic_change,
    held_back,
    lms_window_ms,
    owed_votes,
    with_vote,
    without_vote,
)
from tests.ring.world import config_of

REST = LeaderFacts(boots={}, amnesiacs=(), gone=(), caught_up=())
CONFIG = config_of(3)
LMS = ("last_man_standing", "1")


def test_an_idle_leader_changes_nothing() -> None:
    assert automatic_change(config_of(3), REST) is None


def test_voter_without_a_log_becomes_a_learner_unless_alone() -> None:
    facts = replace(REST, amnesiacs=(2,))
    wanted = automatic_change(config_of(3), facts)
    assert wanted is not None and owed_votes(wanted[0]) == {2: 1}
    assert automatic_change(config_of(1), replace(REST, amnesiacs=(1,))) is None


def test_lost_voter_keeps_its_vote() -> None:
    facts = replace(REST, gone=(3,))
    assert automatic_change(config_of(3), facts) is None
    wanted = automatic_change(config_of(3, options=(LMS,)), facts)
    assert wanted is not None and wanted[0].node(3).votes == 0
    assert automatic_change(config_of(2, options=(LMS,)), replace(REST, gone=(2,))) is None


def test_votes_are_restored_once_a_learner_has_caught_up() -> None:
    without = without_vote(config_of(3), 3)
    assert automatic_change(without, REST) is None
    wanted = automatic_change(without, replace(REST, caught_up=(3,)))
    assert wanted is not None and wanted[0] == config_of(3)


def test_new_boots_are_admitted_and_old_ones_refused() -> None:
    wanted = automatic_change(config_of(2), replace(REST, boots={1: 4, 2: 0}))
    assert wanted is not None
    assert [node.boot for node in wanted[0].nodes] == [4, 0]
    assert automatic_change(wanted[0], replace(REST, boots={1: 3})) is None


def test_a_removed_vote_is_restored_in_full() -> None:
    three = config_of(3)
    three = replace(three, nodes=(*three.nodes[:2], replace(three.nodes[2], votes=2)))
    without = without_vote(three, 3)
    assert without.node(3).votes == 0 and owed_votes(without) == {3: 2}
    again = without_vote(without, 1)
    assert owed_votes(again) == {1: 1, 3: 2}
    assert with_vote(with_vote(again, 1), 3) == three


def test_last_man_standing_window_is_ten_seconds_by_default() -> None:
    assert lms_window_ms(config_of(2)) is None
    assert lms_window_ms(config_of(2, options=(LMS,))) == LMS_WINDOW_MS
    window = ("last_man_standing_window", "2500")
    assert lms_window_ms(config_of(2, options=(LMS, window))) == 2500


def test_the_feature_level_rises_by_one_when_all_nodes_speak_the_next() -> None:
    all_speak = replace(REST, boots={1: 1, 2: 1, 3: 1}, speaks=dict.fromkeys((1, 2, 3), (8, 10)))
    admitted = replace(CONFIG, nodes=tuple(replace(node, boot=1) for node in CONFIG.nodes))
    wanted = automatic_change(admitted, all_speak)
    assert wanted is not None and wanted[0] == replace(admitted, level=9)
    again = automatic_change(wanted[0], all_speak)
    assert again is not None and again[0].level == 10
    assert automatic_change(again[0], all_speak) is None


def test_old_silent_or_absent_nodes_hold_the_feature_level_back() -> None:
    spoken = {1: (1, 2), 2: (1, 1)}
    assert held_back(CONFIG, (1, 2), spoken, 2) == {
        2: "only supports levels up to 1",
        3: "is offline",
    }
    assert held_back(CONFIG, (1, 2, 3), {1: (1, 2), 2: (1, 2)}, 2) == {
        3: "has not reported its feature levels yet"
    }
    owed = without_vote(CONFIG, 3)
    assert held_back(owed, (1, 2), {1: (1, 2), 2: (1, 2)}, 2) == {3: "is offline"}
    learner = replace(CONFIG, nodes=(*CONFIG.nodes[:2], replace(CONFIG.nodes[2], votes=0)))
    assert held_back(learner, (1, 2), {1: (1, 2), 2: (1, 2)}, 2) == {}


def test_a_stored_level_that_is_no_longer_spoken_rises_although_nodes_are_absent() -> None:
    wanted = automatic_change(replace(CONFIG, level=1), REST)
    assert wanted is not None and wanted[0] == CONFIG
    assert automatic_change(CONFIG, REST) is None
