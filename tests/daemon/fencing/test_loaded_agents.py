"""Fence agents are preloaded for the first devices of a silent node, and for a limited time."""

from pcsx.cib.nodes.fencing import DeviceLevel
from pcsx.daemon.effects import Kill, LoadAgent
from pcsx.daemon.fencing.loaded_agents import AGENTS_MAX, WAIT_MS
from pcsx.daemon.fencing.power_watch import LostNodes
from pcsx.values import Tick
from tests.daemon.fencing.fencer_support import Rig, device


class Early(Rig):
    """A fencer whose node `b`, or others, fall silent."""

    def lose(self, *nodes: str, boot: int = 5) -> list[int]:
        """Return the children that are loaded when *nodes* and no others are silent."""
        self.step(LostNodes(tuple((node, boot) for node in nodes)))
        return self.loaded

    @property
    def loaded(self) -> list[int]:
        return [effect.child for effect in self.effects if isinstance(effect, LoadAgent)]

    @property
    def killed(self) -> list[int]:
        return [effect.child for effect in self.effects if isinstance(effect, Kill)]


def test_silent_node_is_fenced_by_the_agent_that_was_loaded():
    rig = Early(device("d", ip="1.2.3.4"))
    [child] = rig.lose("b")
    [load] = [effect for effect in rig.effects if isinstance(effect, LoadAgent)]
    rig.ms += 2000
    rig.fence()
    [spawn] = rig.spawned
    assert spawn.child == child
    assert (spawn.invocation.argv, spawn.invocation.env) == (load.argv, load.env)
    assert rig.options["action"] == "off"
    rig.end(0)
    assert [done.ok for done in rig.done] == [True]
    rig.lose()
    assert rig.killed == []


def test_agent_logs_in_early_unless_the_device_takes_one_call_at_a_time():
    for limit, logs_in in (("", True), ("2", True), ("-1", True), ("1", False)):
        rig = Early(device("d", ip="1.2.3.4", pcmk_action_limit=limit))
        rig.lose("b")
        [load] = [effect for effect in rig.effects if isinstance(effect, LoadAgent)]
        assert (b"ip=1.2.3.4" in load.login) == logs_in


def test_second_try_is_another_process():
    rig = Early(device("d"))
    [child] = rig.lose("b")
    rig.fence()
    rig.end(1)
    assert rig.spawned and rig.child != child


def test_agents_end_when_the_node_is_heard_again():
    rig = Early(device("d"))
    loaded = rig.lose("b")
    rig.lose()
    assert rig.killed == loaded
    rig.fence()
    assert rig.child not in loaded


def test_agents_end_after_a_while_without_a_case():
    rig = Early(device("d"))
    loaded = rig.lose("b")
    rig.ms += WAIT_MS
    assert rig.fencer.deadline_ms == rig.ms
    rig.step(Tick())
    assert rig.killed == loaded
    assert rig.lose("b") == []


def test_first_devices_of_all_levels_are_loaded():
    levels = (DeviceLevel(1, ("bmc",), "b"), DeviceLevel(2, ("pdu", "ups"), "b"))
    rig = Early(device("pdu"), device("ups"), device("bmc"), levels=levels)
    [first, second] = rig.lose("b")
    rig.fence()
    assert rig.child == first
    rig.end(1)
    rig.end(1)
    assert rig.child == second


def test_number_of_loaded_agents_is_limited():
    names = [f"n{number}" for number in range(AGENTS_MAX + 3)]
    rig = Early(device("d", hosts=" ".join(names)))
    assert len(rig.lose(*names)) == AGENTS_MAX


def test_device_that_does_not_reach_the_node_is_not_loaded():
    assert Early(device("d", hosts="c")).lose("b") == []


def test_agents_end_when_this_node_leaves():
    rig = Early(device("d"))
    [child] = rig.lose("b")
    assert rig.fencer.end_agents() == [Kill(child)]
