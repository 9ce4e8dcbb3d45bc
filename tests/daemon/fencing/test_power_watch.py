"""The power watch needs proof that a node is off, and retries an unresponsive device later."""

from typing import Any

import pytest

from pcsx.agents.metadata import AgentDescription, parse_metadata
from pcsx.cib.nodes.fencing import Device, DeviceLevel
from pcsx.daemon.effects import Kill
from pcsx.daemon.fencing.fence_race import MARGIN_MS, POWER_CUT_MS
from pcsx.daemon.fencing.fencer import NO_POWER, RECHECK_MS, FenceDone
from pcsx.daemon.fencing.power_watch import (
    BASELINE_INTERVAL_MS,
    BASELINE_RETRY_MS,
    REPLY_WAIT_MS,
    HealthyNodes,
    LostNodes,
    cuts_power,
)
from pcsx.values import Tick
from tests.daemon.fencing.fencer_support import device
from tests.daemon.fencing.power_watch_support import OFF, ON, Watch, bmc

LEVELS = (DeviceLevel(1, ("bmc",), "b"), DeviceLevel(2, ("pdu",), "b"))


def pdu(**more: str) -> Device:
    return device("pdu", ip="pdu", **more)


def fenced_without_power_action(rig: Watch, boot: int = 5) -> bool:
    rig.ms += 2000
    rig.fence(boot=boot)
    return not rig.spawned and [(done.ok, done.reason) for done in rig.done] == [(True, NO_POWER)]


def test_node_without_power_is_fenced_without_a_call():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=OFF)
    assert fenced_without_power_action(rig)
    assert rig.done == [FenceDone(7, True, NO_POWER, "bmc", 0)]


def test_reboot_switches_the_node_on_again():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=OFF)
    rig.fence(action="reboot", boot=5)
    assert [done.ok for done in rig.done] == [True]
    assert rig.options["action"] == "on"


@pytest.mark.parametrize(
    "before",
    [{}, {"bmc": OFF}, {"bmc": {"code": 1}}],
    ids=["never asked", "another plug", "no answer"],
)
def test_off_is_believed_only_after_on(before: dict[str, Any]):
    rig = Watch(bmc())
    if before:
        rig.well(**before)
    rig.step(LostNodes((("b", 5),)))
    for spawn in rig.spawned:
        rig.end(child=spawn.child, **OFF)
    assert not fenced_without_power_action(rig)
    assert rig.options["action"] == "off"


def test_off_is_not_believed_for_another_boot():
    rig = Watch(bmc())
    rig.well(bmc=ON, boot=4)
    rig.lose(bmc=OFF)
    assert not fenced_without_power_action(rig)
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=OFF)
    assert not fenced_without_power_action(rig, boot=6)


def test_off_is_not_believed_once_the_node_is_heard():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=OFF)
    rig.heard = True
    assert not fenced_without_power_action(rig)
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=OFF)
    rig.step(LostNodes(()))
    assert not fenced_without_power_action(rig)


def test_an_exit_status_of_2_without_the_word_is_not_off():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc={"code": 2, "stderr": b"python3: can't open file"})
    assert not fenced_without_power_action(rig)


def test_a_changed_device_must_prove_itself_again():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.fencer.known.devices = type(rig.fencer.known.devices)((bmc(username="x"),))
    rig.step(LostNodes((("b", 5),)))
    assert not rig.spawned
    assert not fenced_without_power_action(rig)


@pytest.mark.parametrize(
    ("answers", "believed"),
    [
        ({"bmc": OFF, "pdu": ON}, True),  # the machine is off, its supply is not
        ({"bmc": ON, "pdu": OFF}, False),  # it has another supply
        ({"bmc": {"code": 1}, "pdu": OFF}, True),  # the BMC has no power either
        ({"bmc": ON, "pdu": ON}, False),
    ],
    ids=str,
)
def test_an_earlier_level_contradicts_a_later_one(answers: dict[str, Any], believed: bool):
    rig = Watch(bmc(), pdu(), levels=LEVELS)
    rig.well(bmc=ON, pdu=ON)
    rig.lose(**answers)
    assert fenced_without_power_action(rig) is believed


def test_all_supplies_of_a_level_must_be_off():
    both = (DeviceLevel(1, ("bmc", "pdu"), "b"),)
    for last, believed in ((OFF, True), (ON, False), ({"code": 1}, False)):
        rig = Watch(bmc(), pdu(), levels=both)
        rig.well(bmc=ON, pdu=ON)
        rig.lose(bmc=OFF, pdu=last)
        assert fenced_without_power_action(rig) is believed


def test_a_device_that_does_not_answer_is_tried_last():
    rig = Watch(bmc(), pdu(), levels=LEVELS)
    rig.well(bmc=ON, pdu=ON)
    rig.lose(pdu=ON)
    rig.ms += 2000
    rig.fence(boot=5)
    assert rig.options["ip"] == "pdu"
    rig.end(code=1)
    rig.end(code=1)
    assert rig.options["ip"] == "bmc"
    assert any(isinstance(effect, Kill) for effect in rig.effects)


def test_levels_keep_their_order_where_all_answer():
    rig = Watch(bmc(), pdu(), levels=LEVELS)
    rig.well(bmc=ON, pdu=ON)
    rig.lose(bmc=ON, pdu=ON)
    rig.fence(boot=5)
    assert rig.options["ip"] == "bmc"


def test_an_answer_that_is_due_is_waited_for():
    rig = Watch(bmc())
    rig.well(bmc=ON, took_ms=2000)
    rig.lose()
    rig.ms += 1500
    rig.fence(boot=5)
    assert not rig.spawned and not rig.done
    rig.ms += 200
    rig.end(child=rig.asked["bmc"], **OFF)
    assert [done.reason for done in rig.done] == [NO_POWER]


def test_an_answer_is_not_waited_for_without_end():
    rig = Watch(bmc())
    rig.well(bmc=ON, took_ms=2000)
    rig.lose()
    rig.ms += 1500
    rig.fence(boot=5)
    rig.ms += REPLY_WAIT_MS
    rig.step(Tick())
    assert rig.options["action"] == "off"
    assert Kill(rig.asked["bmc"]) in rig.effects


def test_a_slow_device_is_not_asked_of_a_lost_node():
    rig = Watch(bmc())
    rig.well(bmc=ON, took_ms=9000)
    rig.lose()
    assert not rig.asked


def test_devices_are_asked_rarely_while_the_node_is_well():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.ms += BASELINE_INTERVAL_MS - 1000
    rig.step(HealthyNodes((("b", 5),)))
    assert not rig.spawned
    rig.ms += 1000
    rig.well(bmc={"code": 1})
    rig.ms += BASELINE_RETRY_MS
    rig.step(HealthyNodes((("b", 5),)))
    assert rig.spawned


def test_a_slow_device_is_asked_one_question_at_a_time():
    rig = Watch(bmc())
    rig.step(HealthyNodes((("b", 5), ("c", 5))))
    assert len(rig.spawned) == 1
    for _ in range(10):
        rig.ms += 2000
        rig.step(HealthyNodes((("b", 5), ("c", 5))))
        assert not rig.spawned


def test_a_failed_check_does_not_undo_an_earlier_answer():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.ms += BASELINE_INTERVAL_MS
    rig.well(bmc={"code": 1})
    rig.lose(bmc=OFF)
    assert fenced_without_power_action(rig)


def agent(on: str = "", *actions: str) -> AgentDescription:
    rest = "".join(f'<action name="{name}"/>' for name in actions)
    text = (
        '<resource-agent name="fence_x"><parameters><parameter name="plug"/></parameters>'
        f'<actions><action name="on" {on}/>{rest}</actions></resource-agent>'
    )
    return parse_metadata(text.encode())


def test_storage_and_network_do_not_count_as_power():
    power = agent('automatic="0"', "off", "reboot", "status")
    assert cuts_power(device("x"), power, "b")
    assert not cuts_power(device("x"), None, "b")
    assert not cuts_power(device("x"), agent('automatic="1"', "off", "reboot", "status"), "b")
    assert not cuts_power(device("x"), agent("", "off", "status"), "b")
    assert not cuts_power(device("x"), agent("", "off", "reboot"), "b")
    assert not cuts_power(device("x", missing_as_off="1"), power, "b")
    assert cuts_power(device("x", missing_as_off="0"), power, "b")
    assert not cuts_power(device("x", network_fencing="true"), power, "b")
    assert not cuts_power(device("x", pcmk_status_action="monitor"), power, "b")
    assert not cuts_power(device("x", pcmk_host_map="b:1,2"), power, "b")
    assert not cuts_power(Device("x", "fence_sbd"), power, "b")


def test_devices_that_answer_wrongly_or_not_are_reported():
    rig = Watch(bmc(), pdu())
    rig.well(bmc=OFF, pdu={"code": 1})
    assert rig.fencer.power.faults == (("bmc", "b", "off"),)
    rig.ms += BASELINE_RETRY_MS
    rig.well(bmc=OFF, pdu={"code": 1})
    assert rig.fencer.power.faults == (("bmc", "b", "off"), ("pdu", "b", "silent"))
    rig.ms += 2 * BASELINE_RETRY_MS
    rig.well(bmc=ON, pdu=ON)
    assert rig.fencer.power.faults == ()


def test_a_success_says_which_level_did_not_answer():
    rig = Watch(bmc(), pdu(), levels=LEVELS)
    rig.well(bmc=ON, pdu=ON)
    rig.lose(bmc={"code": 1}, pdu=ON)
    rig.fence(boot=5)
    rig.end(0)
    rig.end(2)
    assert rig.done == [FenceDone(7, True, "bmc did not respond", "pdu", 0)]


def refuse_power_off(rig: Watch, action: str = "off") -> None:
    """Fence the node with devices that fail every power-off request."""
    rig.ms += 2000
    rig.fence(action=action, boot=5)
    while rig.spawned and rig.options["action"] == "off":
        rig.end(1, stderr=b"Command not supported in present state")


def reply(rig: Watch, answer: dict[str, Any]) -> None:
    """Answer the status query that has just started."""
    assert rig.options["action"] == "status" and not rig.done
    rig.end(**answer)
    if not rig.spawned and not rig.done:
        rig.ms += RECHECK_MS
        rig.step(Tick())


@pytest.mark.parametrize("first_report", [ON, {"code": 1}], ids=["on", "no answer"])
def test_node_is_fenced_if_its_device_refuses_but_reports_off_twice(first_report: dict[str, Any]):
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=first_report)
    refuse_power_off(rig, "reboot")
    reply(rig, OFF)
    reply(rig, OFF)
    assert [(done.ok, done.reason) for done in rig.done] == [(True, NO_POWER)]
    assert not rig.spawned  # a request that is still queued would undo the power-on
    rig.ms += POWER_CUT_MS + MARGIN_MS
    rig.step(Tick())
    assert rig.options["action"] == "on"


def test_slow_device_that_refuses_is_queried_too():
    rig = Watch(bmc())
    rig.well(bmc=ON, took_ms=8000)
    rig.lose()
    refuse_power_off(rig)
    for _ in range(2):
        rig.ms += 8000
        reply(rig, OFF)
    assert [done.ok for done in rig.done] == [True]


@pytest.mark.parametrize("answers", [[ON], [OFF, ON], [OFF, {"code": 1}], [{"code": 2}]])
def test_refusal_without_a_confirmed_off_is_a_failure(answers: list[dict[str, Any]]):
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=ON)
    refuse_power_off(rig)
    for answer in answers:
        reply(rig, answer)
    assert [(done.ok, "present state" in done.reason) for done in rig.done] == [(False, True)]


@pytest.mark.parametrize(("boot", "before"), [(5, OFF), (5, {"code": 1}), (4, ON)])
def test_refusing_device_without_a_baseline_is_not_believed(boot: int, before: dict[str, Any]):
    rig = Watch(bmc())
    rig.well(boot, bmc=before)
    rig.lose()
    refuse_power_off(rig)
    assert [done.ok for done in rig.done] == [False] and not rig.spawned


@pytest.mark.parametrize("doubt", ["heartbeats", "swapped plug"])
def test_off_of_a_refusing_device_may_be_about_another_machine(doubt: str):
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=ON)
    if doubt == "swapped plug":
        rig.step(LostNodes((("b", 5),), (("c", rig.ms),)))
    refuse_power_off(rig)
    reply(rig, OFF)
    rig.heard = doubt == "heartbeats"
    reply(rig, OFF)
    assert [done.ok for done in rig.done] == [False]


def test_hanging_query_does_not_hold_up_a_failed_case():
    rig = Watch(bmc())
    rig.well(bmc=ON)
    rig.lose(bmc=ON)
    refuse_power_off(rig)
    rig.ms += 1000
    rig.step(Tick())
    assert [done.ok for done in rig.done] == [False]
