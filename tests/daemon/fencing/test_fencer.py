"""The fencer trusts only an agent's report of success, and answers each request once."""

from datetime import UTC, datetime
from itertools import count
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from pcsx.agents.invoke import Host
from pcsx.agents.metadata import parse_metadata
from pcsx.agents.types import Exit
from pcsx.cib.nodes.fencing import Device, DeviceLevel, Devices
from pcsx.daemon.effects import Kill
from pcsx.daemon.events import ChildExited
from pcsx.daemon.fencing.fencer import (
    POWER_ON_CASE_MAX,
    RECHECK_MS,
    AskDevices,
    CancelFencing,
    FenceDone,
    Fencer,
    FenceTarget,
    HandOverFencing,
)
from pcsx.daemon.fencing.known_devices import FAILURE_CACHE_MS, REACH_CACHE_MS
from pcsx.daemon.state.messages import CEDED
from pcsx.values import Now, Tick
from tests.daemon.fencing.fencer_support import AGENT, HOST, SAYS, Rig, agent, device


def test_agent_gets_action_plug_and_node_and_its_success_is_the_answer():
    rig = Rig(device("d", ip="1.2.3.4"))
    rig.fence()
    assert rig.options == {"action": "off", "ip": "1.2.3.4", "nodename": "b", "plug": "b"}
    assert rig.spawned[0].kind == "fence"
    rig.ms += 700
    rig.end(0)
    assert rig.done == [FenceDone(7, True, "", "d", 700)]
    assert rig.fencer.cases == ()


@pytest.mark.parametrize(
    "exit",
    [
        {"code": 1},
        {"code": 2},
        {"code": None, "signal": 9},
        {"code": None, "errno": 2},
        {"code": 0, "timed_out": True},
        {"code": None, "timed_out": True},
    ],
    ids=str,
)
def test_nothing_but_exit_status_0_is_success(exit: dict[str, Any]):
    rig = Rig(device("d"))
    rig.fence()
    for _ in range(5):
        if rig.done:
            break
        rig.end(**exit)
    assert [done.ok for done in rig.done] == [False]
    assert rig.done[0].reason.startswith("d: off: ")


def test_an_agent_is_tried_twice_within_one_limit():
    rig = Rig(device("d", pcmk_off_timeout="20s"))
    rig.fence()
    assert rig.spawned[0].invocation.timeout_ms == 20_000
    rig.ms += 6000
    rig.end(1, stderr=b"connection refused\n")
    assert rig.spawned[0].invocation.timeout_ms == 14_000
    rig.end(1, stderr=b"connection refused\n")
    assert rig.done[0].reason == "d: off: connection refused"


def test_the_number_of_tries_is_the_devices():
    rig = Rig(device("d", pcmk_off_retries="1"))
    rig.fence()
    rig.end(1)
    assert len(rig.done) == 1


def test_an_action_can_go_by_another_name():
    rig = Rig(device("d", pcmk_off_action="diag"))
    rig.fence()
    assert rig.options["action"] == "diag"


def test_when_a_device_fails_the_next_one_is_asked():
    rig = Rig(device("d", pcmk_off_retries="1"), device("e"))
    rig.fence()
    rig.end(1)
    assert len(rig.spawned) == 1
    rig.end(0)
    assert [(done.ok, done.device) for done in rig.done] == [(True, "e")]


def test_all_devices_of_a_level_must_succeed_and_then_the_next_level_is_tried():
    levels = (DeviceLevel(2, ("f",), target="b"), DeviceLevel(1, ("d", "e"), target="b"))
    rig = Rig(device("d"), device("e", pcmk_off_retries="1"), device("f"), levels=levels)
    rig.fence()
    rig.end(0)
    assert not rig.done
    rig.end(1)
    rig.end(0)
    assert [(done.ok, done.device) for done in rig.done] == [(True, "f")]


def test_a_reboot_by_two_devices_is_all_off_and_then_all_on():
    rig = Rig(device("d"), device("e"), levels=(DeviceLevel(1, ("d", "e"), target="b"),))
    rig.fence(action="reboot")
    actions = []
    reported = []
    for code in (0, 0, 1, 1, 0):
        actions.append(rig.options["action"])
        rig.end(code)
        reported += [(len(actions), done.ok, done.device) for done in rig.done]
        assert rig.fencer.unanswered == (() if reported else rig.fencer.cases)
    assert actions == ["off", "off", "on", "on", "on"]  # the first `on` failed twice
    assert reported == [(2, True, "d,e")]
    assert not rig.fencer.cases


@pytest.mark.parametrize("actions", [("on", "off", "reboot"), ("on", "off")])
def test_a_reboot_is_reported_as_soon_as_the_target_is_off(actions: tuple[str, ...]):
    rig = Rig(device("d"), metadata=agent(*actions))
    rig.fence(action="reboot")
    assert rig.options["action"] == "off"
    rig.end(0)
    assert [done.ok for done in rig.done] == [True]
    assert rig.options["action"] == "on"
    rig.end(0)
    assert not rig.done and not rig.fencer.cases


def test_a_slow_off_leaves_the_whole_limit_for_switching_on_again():
    rig = Rig(device("d"))
    rig.fence(action="reboot")
    rig.ms += 55_000
    rig.end(0)
    assert [done.ok for done in rig.done] == [True]
    assert rig.options["action"] == "on"
    assert rig.spawned[0].invocation.timeout_ms == 60_000


def test_a_target_that_cannot_be_switched_on_again_is_off_all_the_same():
    rig = Rig(device("d"), device("e"))
    rig.fence(action="reboot")
    rig.end(0)
    assert [done.ok for done in rig.done] == [True]
    rig.end(1)
    rig.end(1)
    assert not rig.done and not rig.fencer.cases, "no other device is tried"


@pytest.mark.parametrize(
    "option", [("pcmk_reboot_action", "reboot"), ("pcmk_reboot_timeout", "90s")]
)
def test_a_reboot_that_the_user_has_set_is_one_call(option: tuple[str, str]):
    rig = Rig(device("d", **dict([option])))
    rig.fence(action="reboot")
    assert rig.options["action"] == "reboot"


def test_a_device_that_only_reboots_does_so():
    rig = Rig(device("d"), metadata=agent("off", "reboot"))
    rig.fence(action="reboot")
    assert rig.options["action"] == "reboot"


def test_a_device_that_hangs_leaves_time_for_the_next_level():
    levels = (DeviceLevel(1, ("d",), target="b"), DeviceLevel(2, ("e",), target="b"))
    rig = Rig(device("d"), device("e"), levels=levels)
    rig.fence(timeout_ms=60_000)
    assert rig.spawned[0].invocation.timeout_ms == 30_000
    rig.ms += 32_000
    rig.end(None, timed_out=True)
    assert rig.spawned[0].invocation.timeout_ms == 28_000


def test_when_the_time_is_over_the_answer_is_no():
    rig = Rig(device("d"), device("e"))
    rig.fence(timeout_ms=10_000)
    rig.ms += 11_000
    rig.end(None, timed_out=True)
    assert [done.ok for done in rig.done] == [False]
    assert "not enough time left" in rig.done[0].reason


def test_a_case_is_carried_out_once_and_answered_again_as_before():
    rig = Rig(device("d"))
    rig.fence()
    rig.fence()
    assert rig.effects == []
    rig.step(ChildExited(1, Exit(code=0)))
    answer = rig.done
    rig.fence()
    assert rig.effects == answer


def test_two_cases_of_one_target_go_in_turn():
    rig = Rig(device("d", pcmk_action_limit="-1"))
    rig.fence(case=7)
    first = rig.child
    rig.fence(case=8)
    assert rig.spawned == []
    rig.end(0, child=first)
    assert [done.case for done in rig.done] == [7]
    assert len(rig.spawned) == 1


def test_the_solo_rule_waits_for_a_case_that_has_begun_and_can_withdraw_after_it():
    rig = Rig(device("d", pcmk_action_limit="-1"))
    rig.fence(case=7)
    first = rig.child
    rig.fence(case=-1)
    assert rig.spawned == []
    rig.end(0, child=first)
    assert ([done.case for done in rig.done], rig.spawned) == ([7], [])
    rig.ms += RECHECK_MS
    rig.step(Tick())
    assert len(rig.spawned) == 1


@pytest.mark.parametrize(("limit", "at_once"), [("", 1), ("2", 2), ("-1", 3)])
def test_a_device_does_no_more_at_once_than_its_limit(limit: str, at_once: int):
    params = {"pcmk_action_limit": limit} if limit else {}
    rig = Rig(device("d", "b c e", **params))
    begun = 0
    for case, target in enumerate("bce"):
        rig.fence(target, case=case)
        begun += len(rig.spawned)
    assert begun == at_once


def test_a_target_that_no_device_reaches_is_refused_at_once():
    rig = Rig(device("d", hosts="c"))
    rig.fence("b")
    assert [(done.ok, done.reason) for done in rig.done] == [
        (False, "no fence device can reach it")
    ]


def test_a_device_of_a_level_that_is_not_there_fails_the_level():
    rig = Rig(device("d"), levels=(DeviceLevel(1, ("gone",), target="b"),))
    rig.fence()
    assert rig.done[0].reason == "fence device gone does not exist"


def test_a_device_that_is_banned_here_is_not_used_here():
    rig = Rig(Device("d", AGENT, (("pcmk_host_list", "b"),), banned=("a",)))
    assert rig.fencer.known.candidates("b") == ()


def test_the_plug_comes_from_the_host_map():
    rig = Rig(device("d", hosts="", pcmk_host_map="b:outlet-3;c:outlet-4"))
    rig.fence()
    assert rig.options["plug"] == "outlet-3" and rig.options["nodename"] == "b"


def test_a_device_without_lists_is_asked_for_its_own_and_the_answer_is_kept():
    rig = Rig(device("d", hosts=""))
    rig.fence()
    assert rig.options == {"action": "list"}
    rig.end(0, stdout=b"b,alias on\nx2,c\n")
    assert rig.options["action"] == "off"
    rig.end(0)
    assert rig.done[0].ok
    rig.fence("e", case=8)
    assert rig.done[0].reason == "no fence device can reach it"
    rig.ms += REACH_CACHE_MS + 1
    rig.fence("c", case=9)
    assert rig.options == {"action": "list"}


def test_where_the_list_fails_the_status_of_the_target_is_asked():
    rig = Rig(device("d", hosts=""), metadata=SAYS)
    rig.fence()
    rig.end(1)
    assert rig.options["action"] == "status" and rig.options["plug"] == "b"
    rig.end(2)
    assert rig.options["action"] == "off"


def test_a_query_that_fails_is_never_taken_for_yes():
    rig = Rig(device("d", hosts=""), metadata=SAYS)
    rig.fence()
    rig.end(1)
    rig.end(1)
    assert [done.ok for done in rig.done] == [False]


def test_a_device_that_could_not_be_asked_is_asked_again_soon():
    rig = Rig(device("d", hosts=""), metadata=agent("off", "list"))
    rig.fence()
    rig.end(1)
    assert [done.ok for done in rig.done] == [False]
    assert rig.fencer.known.candidates("b") == ("d",)
    rig.ms += FAILURE_CACHE_MS + 1
    rig.fence(case=8)
    assert rig.options == {"action": "list"}
    rig.end(0, stdout=b"b\n")
    rig.end(0)
    assert rig.done[0].ok


def test_what_was_once_said_does_not_make_anybody_give_a_device_up():
    rig = Rig(device("d", hosts=""))
    rig.step(AskDevices("b"))
    rig.end(0, stdout=b"c\n")
    assert rig.fencer.known.current_candidates("b", rig.now) == ()
    assert rig.fencer.known.candidates("b") == ("d",)


def reaches_b(rig: Rig) -> bool | None:
    known = rig.fencer.known
    return known.current_reach(known.devices.devices[0], "b", rig.now)


def test_a_list_is_not_believed_for_a_device_that_was_changed():
    rig = Rig(device("d", hosts=""))
    rig.step(AskDevices("b"))
    rig.end(0, stdout=b"b\n")
    assert reaches_b(rig) is True
    rig.fencer.known.devices = Devices((device("d", hosts="", ip="other"),))
    assert reaches_b(rig) is None


def test_device_without_a_target_parameter_or_a_host_list_fences_no_node():
    rig = Rig(device("d", hosts=""), metadata=agent("off", "on", "status", plug=""))
    assert reaches_b(rig) is False


def test_without_metadata_only_a_list_is_believed():
    rig = Rig(device("d", hosts=""), metadata=None)
    rig.fence()
    assert rig.options == {"action": "list"}
    rig.end(1)
    assert [done.ok for done in rig.done] == [False]


@pytest.mark.parametrize(("check", "can"), [("none", True), ("nonsense", False)])
def test_the_user_may_say_how_to_check(check: str, can: bool):
    rig = Rig(device("d", hosts="", pcmk_host_check=check))
    assert reaches_b(rig) is can


def test_a_list_that_is_being_asked_for_is_not_asked_for_twice():
    rig = Rig(device("d", hosts=""))
    rig.fence("b", case=7)
    child = rig.child
    rig.fence("c", case=8)
    assert rig.spawned == []
    rig.end(0, child=child, stdout=b"b c\n")
    assert len(rig.spawned) == 1  # one action at a time
    assert rig.fencer.cases == (7, 8)


def test_a_delay_is_waited_for_and_on_has_none():
    rig = Rig(device("d", pcmk_delay_base="5s"))
    rig.fence()
    assert rig.spawned == [] and rig.fencer.deadline_ms == 6000
    rig.ms = 6000
    rig.step(Tick())
    assert len(rig.spawned) == 1
    rig.end(0)
    rig.fence(action="on", case=8)
    assert len(rig.spawned) == 1


def test_delays_add_up_unless_there_shall_be_none():
    rig = Rig(device("d", pcmk_delay_base="c:1s;b:5s"))
    rig.fence(delay_ms=3000)
    assert rig.fencer.deadline_ms == 4000
    rig.ms = 4000
    rig.step(Tick())
    assert rig.fencer.deadline_ms == 9000
    rig.fence("c", case=8, delay_ms=-1)
    assert len(rig.spawned) == 1


@given(st.integers(0, 10_000), st.sampled_from("pq"))
def test_a_drawn_delay_is_between_base_and_maximum_and_the_same_each_time(case: int, node: str):
    def drawn() -> int:
        fencer = Fencer(Host(node=node, python="p"), children=count(1), metadata={})
        params = {"pcmk_delay_base": "1s", "pcmk_delay_max": "4s"}
        fencer.known.devices = Devices((device("d", **params),))
        fencer.step(FenceTarget(case, "b", "off", 60_000), Now(0, datetime(2026, 1, 1, tzinfo=UTC)))
        return fencer.deadline_ms or 0

    assert 1000 <= drawn() < 4000
    assert drawn() == drawn()


def test_nothing_is_switched_without_the_lease():
    rig = Rig(device("d", pcmk_delay_base="5s"), device("e"))
    rig.fence(term=3)
    rig.leased = False
    rig.ms = 6000
    rig.step(Tick())
    assert rig.spawned == []
    assert [done.reason for done in rig.done] == ["STALE: cannot confirm the leader's lease"]


def test_case_is_void_until_an_agent_was_asked_to_switch():
    rig = Rig(device("d", pcmk_delay_base="5s"))
    rig.fence()
    rig.step(CancelFencing(7))
    assert [(done.ok, done.reason) for done in rig.done] == [(False, "void")]
    rig.fence(case=8, delay_ms=-1)
    rig.step(CancelFencing(8))
    assert rig.done == [] and rig.fencer.cases == (8,)


def test_case_handed_to_another_node_ends_its_agent_and_may_be_ordered_again():
    rig = Rig(device("d"))
    rig.fence()
    child = rig.child
    rig.step(HandOverFencing(7))
    assert [effect.child for effect in rig.effects if isinstance(effect, Kill)] == [child]
    assert [(done.ok, done.reason) for done in rig.done] == [(False, CEDED)]
    assert rig.fencer.cases == ()
    rig.end(None, child=child)
    assert rig.effects == []
    rig.fence()
    assert len(rig.spawned) == 1
    rig.step(HandOverFencing(8))
    assert rig.effects == []


def test_nothing_is_begun_at_a_target_while_another_is_at_it():
    rig = Rig(device("d"))
    rig.elsewhere = True
    rig.fence()
    assert rig.spawned == [] and rig.fencer.deadline_ms == rig.ms + RECHECK_MS
    rig.elsewhere = False
    rig.ms += RECHECK_MS
    rig.step(Tick())
    assert len(rig.spawned) == 1


def test_the_end_of_an_unknown_child_changes_nothing():
    rig = Rig(device("d", hosts=""))
    rig.fence()
    rig.step(ChildExited(99, Exit(code=0)))
    assert rig.fencer.cases == (7,)


def test_the_limit_of_a_case_has_room_for_all_levels():
    levels = (DeviceLevel(1, ("d",), target="b"), DeviceLevel(2, ("e",), target="b"))
    rig = Rig(device("d", pcmk_off_timeout="100s"), device("e", pcmk_delay_max="5s"), levels=levels)
    assert rig.fencer.limit_ms("b", "off") == (100_000 + 60_000 + 5000) * 12 // 10


def test_an_off_is_believed_when_the_device_then_says_that_it_is_off():
    rig = Rig(device("d"), metadata=SAYS)
    rig.fence()
    rig.end(0)
    assert (rig.options["action"], rig.done) == ("status", [])
    rig.end(2)
    assert rig.done[0].ok


@pytest.mark.parametrize(("on", "asks"), [("", False), (' automatic="1"', True)])
def test_agents_that_wait_for_the_new_state_are_not_asked_for_it_again(on: str, asks: bool):
    metadata = parse_metadata(
        b'<resource-agent name="fence_x"><parameters><parameter name="plug"/>'
        b'<parameter name="power_timeout"/></parameters><actions><action name="off"/>'
        + f'<action name="on"{on}/><action name="status"/></actions></resource-agent>'.encode()
    )
    rig = Rig(device("d"), metadata=metadata)
    rig.fence()
    rig.end(0)
    assert bool(rig.spawned) is asks
    assert [done.ok for done in rig.done] == ([] if asks else [True])


@pytest.mark.parametrize("code", [0, 1])
def test_an_off_that_the_device_does_not_own_up_to_is_a_failure(code: int):
    rig = Rig(device("d"), metadata=SAYS)
    rig.fence()
    rig.end(0)
    rig.end(code)
    rig.ms += 15_000
    if not rig.spawned:
        rig.step(Tick())
    rig.end(code)
    assert [done.ok for done in rig.done] == [False]


def test_device_that_cuts_the_power_after_its_agent_returned_gets_no_second_off():
    rig = Rig(device("d"), metadata=SAYS)
    rig.fence()
    rig.end(0)
    for _ in range(10):
        rig.end(0)
        rig.ms += 1000
        rig.step(Tick())
        assert rig.options["action"] == "status"
    rig.end(2)
    assert [done.ok for done in rig.done] == [True]


def test_no_device_is_believed_while_the_target_is_heard_and_the_next_level_follows():
    levels = (DeviceLevel(1, ("d",), target="b"), DeviceLevel(2, ("e",), target="b"))
    rig = Rig(device("d"), device("e"), levels=levels)
    rig.heard = True
    rig.fence()
    rig.end(0)
    assert (rig.done, rig.spawned) == ([], [])
    rig.ms = 1000 + rig.fencer.silence_ms
    rig.step(Tick())
    assert [spawn.kind for spawn in rig.spawned] == ["fence"]
    rig.heard = False
    rig.end(0)
    assert (rig.done[0].ok, rig.done[0].device) == (True, "e")


def test_a_target_that_falls_silent_in_time_is_off():
    rig = Rig(device("d"))
    rig.heard = True
    rig.fence()
    rig.end(0)
    rig.ms += 1000
    rig.heard = False
    rig.step(Tick())
    assert rig.done[0].ok


def test_a_target_whose_new_boot_is_heard_has_time_to_join_and_is_not_fenced_then():
    rig = Rig(device("d"))
    rig.later_boot = 2
    rig.fence()
    assert not rig.spawned
    rig.step(CancelFencing(7))
    assert [done.reason for done in rig.done] == ["void"]


def test_a_new_boot_that_does_not_join_is_fenced_and_must_fall_silent():
    rig = Rig(device("d"))
    rig.later_boot = 2
    rig.fence()
    rig.ms += rig.fencer.silence_ms // 2
    rig.step(Tick())
    rig.end(0)
    assert not rig.done
    rig.later_boot = 3
    rig.ms += RECHECK_MS
    rig.step(Tick())
    assert rig.done[0].ok


def test_an_order_to_switch_on_that_failed_is_tried_again():
    rig = Rig(device("d", pcmk_on_retries="1"))
    for code in (1, 0):
        rig.fence(action="on", case=POWER_ON_CASE_MAX)
        rig.end(code)
        assert rig.done[0].ok == (code == 0)


@pytest.mark.parametrize("action", ["off", "reboot"])
@pytest.mark.parametrize(
    ("type_", "params"),
    [("fence_sbd", ()), ("fence_legacy", (("plugin", "external/sbd"),)), ("external/sbd", ())],
)
def test_a_message_on_a_disk_is_not_believed_and_the_next_device_is_tried(type_, params, action):
    pill = Device("pill", type_, (("pcmk_host_list", "b"), *params))
    rig = Rig(pill)
    rig.fence(action=action)
    assert (
        not rig.spawned
        and not rig.done[0].ok
        and "message for the target's SBD daemon" in rig.done[0].reason
    )
    rig = Rig(pill, device("d"))
    rig.fence(action=action)
    assert rig.spawned[0].invocation.argv[-1].endswith(AGENT)


def test_a_node_that_is_let_in_again_may_be_heard():
    rig = Rig(device("d"))
    rig.heard = True
    rig.fence(action="on")
    rig.end(0)
    assert rig.done[0].ok


STORAGE = parse_metadata(
    b"""<resource-agent name="fence_scsi"><parameters><parameter name="plug"/>
    <parameter name="corosync_cmap_path"/></parameters><actions>
    <action name="on" on_target="1" automatic="1"/><action name="off"/><action name="status"/>
    <action name="monitor"/></actions></resource-agent>"""
)


@pytest.mark.parametrize("action", ["off", "reboot"])
def test_a_node_that_is_cut_off_from_storage_is_not_let_in_at_once(action: str):
    rig = Rig(device("d"), metadata=STORAGE)
    rig.fence(action=action)
    asked = []
    while rig.spawned:
        stdin = rig.spawned[0].invocation.stdin.decode()
        asked.append(stdin.partition("\n")[0])
        rig.end(2 if "=status" in stdin else 0)
    assert rig.done[0].ok
    assert asked == ["action=off", "action=status"]


def test_a_machine_that_is_off_in_place_of_the_target_is_switched_on_again():
    rig = Rig(device("d"))
    rig.heard = True
    rig.fence(action="reboot")
    rig.end(0)
    assert not rig.done and not rig.spawned
    for _ in range(100):
        rig.ms += 100
        rig.step(Tick())
        if rig.spawned:
            break
    assert rig.options["action"] == "on"
    rig.end(0)
    assert [(done.ok, done.reason) for done in rig.done] == [
        (False, "d: the device reports that the power is off, but b is still sending heartbeats")
    ]


def test_a_device_gets_the_secrets_in_its_folder():
    rig = Rig(device("d", passwd="lrm://"))
    rig.fence()
    (secret,) = rig.spawned[0].invocation.secrets
    assert (secret.name, secret.path) == ("passwd", f"{HOST.secrets_dir}/d/passwd")
