"""Polling the power state beside a slow fence agent: when it happens, and what *off* proves."""

from typing import Any

import pytest

from pcsx.daemon.effects import Kill
from pcsx.daemon.fencing.fencer import AGENT_EXIT_GRACE_MS, FenceDone
from pcsx.daemon.fencing.off_watch import QUERIES_MAX
from pcsx.daemon.fencing.power_watch import HealthyNodes, LostNodes
from pcsx.values import Tick
from tests.daemon.fencing.power_watch_support import OFF, ON, Watch, bmc

CALL_MS = 2000


class Slow(Watch):
    """A fencer whose device has reported *on* for the node `b`, slowly."""

    def __init__(self, took_ms: int = CALL_MS, **params: str) -> None:
        super().__init__(bmc(**params))
        self.well(took_ms=took_ms, bmc=ON)
        self.agent = 0

    def trial(self, *answers: tuple[int, dict[str, Any]]) -> int:
        """Answer the questions of a trial, each after its time; return how many were asked."""
        self.step(HealthyNodes((("b", 5),)))
        asked = self.spawned
        began_ms = self.ms
        for spawn, (after_ms, answer) in zip(asked, answers, strict=False):
            self.ms = began_ms + after_ms
            self.end(child=spawn.child, **answer)
        return len(asked)

    def fence_and_check_polling(self, action: str = "off") -> bool:
        """Fence the node; return whether the device is asked beside the agent."""
        self.lose(bmc=ON)
        self.fence(action=action, boot=5)
        assert self.options["action"] == "off"
        self.agent = self.child
        self.wait(CALL_MS * 3 // 2)
        return bool(self.spawned) and self.options["action"] == "status"

    def wait(self, ms: int) -> None:
        self.ms += ms
        self.step(Tick())


def watched(action: str = "off") -> Slow:
    rig = Slow(pcmk_action_limit="2")
    assert rig.fence_and_check_polling(action)
    return rig


def test_device_that_answers_two_questions_at_once_is_asked_beside_its_agent():
    rig = Slow()
    assert rig.trial((CALL_MS, ON), (CALL_MS + 100, ON)) == 2
    assert rig.trial() == 0
    assert rig.fence_and_check_polling()
    rig.end(**OFF)
    assert rig.done == [FenceDone(7, True, "", "bmc", CALL_MS * 3 // 2)]


@pytest.mark.parametrize("second", [(2 * CALL_MS, ON), (CALL_MS, {"code": 1})])
def test_device_that_serves_one_caller_is_left_to_its_agent(second: tuple[int, dict[str, Any]]):
    rig = Slow()
    assert rig.trial((CALL_MS, ON), second) == 2
    assert rig.trial() == 0 and rig.fencer.power.faults == ()
    assert not rig.fence_and_check_polling()


@pytest.mark.parametrize(
    "how", [{"took_ms": 300}, {"pcmk_action_limit": "1"}, {"power_wait": "2"}], ids=str
)
def test_no_second_call_where_it_is_useless_or_not_allowed(how: dict[str, Any]):
    rig = Slow(**how)
    assert rig.trial() == 0
    assert not rig.fence_and_check_polling()


def test_trial_ends_when_a_node_is_lost():
    rig = Slow()
    rig.trial()
    children = [spawn.child for spawn in rig.spawned]
    rig.step(LostNodes((("b", 5),)))
    assert rig.effects[:2] == [Kill(child) for child in children]


def test_questions_are_few_and_end_with_the_agent():
    rig = watched()
    for _ in range(QUERIES_MAX):
        assert rig.options["action"] == "status" and not rig.done
        rig.end(**ON)
    assert not rig.spawned
    rig.wait(10 * CALL_MS)
    assert not rig.spawned
    rig = watched()
    question = rig.child
    rig.end(0, child=rig.agent)
    assert Kill(question) in rig.effects


def test_off_does_not_count_while_the_node_is_heard():
    rig = watched()
    rig.heard = True
    rig.end(**OFF)
    assert not rig.done


@pytest.mark.parametrize("code", [0, 1])
def test_node_is_switched_on_only_after_the_agent_has_ended(code: int):
    rig = watched("reboot")
    rig.end(**OFF)
    assert [done.ok for done in rig.done] == [True] and not rig.spawned
    rig.end(code, child=rig.agent)
    assert rig.options["action"] == "on" and not rig.done


def test_agent_that_hangs_after_the_node_is_off_is_ended():
    rig = watched("reboot")
    rig.end(**OFF)
    assert rig.fencer.deadline_ms == rig.ms + AGENT_EXIT_GRACE_MS
    rig.wait(AGENT_EXIT_GRACE_MS)
    assert rig.effects == [Kill(rig.agent)]
    rig.end(None, child=rig.agent, signal=9)
    assert rig.options["action"] == "on"
