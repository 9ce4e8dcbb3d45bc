"""Failover readiness follows the fencer's own rule, and every result of a fence device."""

from __future__ import annotations

import pytest
from lxml import etree

from pcsx.client import Client
from pcsx.protocol import Fence, ProbeDevices
from pcsx.readiness.redaction import without_details
from pcsx.readiness.verdict import assess_readiness
from pcsx.shell.nodes.readiness import failover_findings
from tests.sim.planning import WEB, Planning, started, texts


def device(id: str, hosts: str, meta: str = "") -> str:
    return (
        f'<primitive id="{id}" class="stonith" type="fence_pcsx_demo">'
        f'<instance_attributes id="{id}-p"><nvpair id="{id}-h" name="pcmk_host_list" '
        f'value="{hosts}"/></instance_attributes>{meta}</primitive>'
    )


def ban(id: str, node: str) -> str:
    return f'<rsc_location id="no-{id}-{node}" rsc="{id}" node="{node}" score="-INFINITY"/>'


DISABLED = (
    '<meta_attributes id="m"><nvpair id="r" name="target-role" value="Stopped"/></meta_attributes>'
)
ALL = device("power", "n1 n2 n3")


def answers(made: Planning) -> list[str]:
    return [row["answer"] for row in made.reserve()["fencing"]]


def fence(made: Planning, name: str) -> None:
    call = made.ask(1, Fence(name, "reboot"))
    made.until(lambda: call.done, 90_000)
    made.run(5000)


def restart_all(made: Planning) -> None:
    for id in made.machines:
        made.kill(id)
    made.boot()


def change_device(made: Planning) -> None:
    def add_parameter(tree) -> None:
        etree.SubElement(tree.find(".//*[@id='power-p']"), "nvpair", id="x", name="x", value="1")

    made.commit(1, add_parameter)


@pytest.mark.parametrize(
    ("devices", "constraints", "level", "why"),
    [
        (device("a", "n2"), "", "a", "a is not configured for n3"),
        (device("a", "n3", DISABLED), "", "a", "a is disabled"),
        (device("a", "n3") + device("b", "n3"), ban("a", "n1") + ban("b", "n2"), "a,b", "banned"),
    ],
)
def test_level_that_no_member_can_use_fails(devices, constraints, level, why):
    made = started(resources=WEB + ALL + devices, constraints=constraints)
    made.reserve()

    def add_level(tree) -> None:
        topology = etree.SubElement(tree.find("configuration"), "fencing-topology")
        etree.SubElement(topology, "fencing-level", id="l", target="n3", index="1", devices=level)

    made.commit(1, add_level)
    made.run(200)
    reserve = made.reserve()
    (text,) = texts(reserve)
    assert reserve["text"] == "n3 must not fail" and why in text


def test_stonith_test_counts_at_once():
    made = started(2, WEB + ALL)
    assert answers(made) == ["unverified"] * 2 and made.reserve()["state"] == "whole"
    made.switch.dead.add(1)
    made.test_fencing()
    assert answers(made) == ["will-fail", "checked"]
    assert "failed when tested from n2 (power switch does not answer)" in texts(made.reserve())[0]
    assert "switch" not in str(assess_readiness(without_details(made.facts(1), set())))
    made.switch.dead.clear()
    made.test_fencing()
    assert made.reserve()["text"] == "tolerates 1 node failure (checked)"
    change_device(made)
    made.run(100)  # before the members have reported again
    assert [row["answer"] for row in assess_readiness(made.facts(1))["fencing"]] == [
        "unverified"
    ] * 2
    made.reserve()
    made.switch.habits[""] = "off"
    made.test_fencing()
    assert answers(made) == ["will-fail"] * 2


def test_member_that_has_not_asked_hides_no_failure():
    made = started(resources=WEB + ALL)
    made.reserve()
    made.switch.dead.add(3)
    made.test_fencing(1)
    reserve = made.reserve()
    assert reserve["state"] == "lost" and reserve["nodes"][2]["survives"] is None


def test_real_fencing_counts_until_the_device_changes():
    made = started(resources=WEB + ALL)
    made.reserve()
    made.test_fencing()
    made.faults = type(made.faults)(fence_fails=1.0)
    fence(made, "n3")
    assert answers(made) == ["checked", "checked", "will-fail"]
    made.test_fencing()
    assert answers(made)[2] == "unverified"
    made.faults = type(made.faults)()
    fence(made, "n3")
    assert answers(made)[2] == "tested" and made.reserve()["fencing"][2]["tested_at"]
    change_device(made)
    assert answers(made)[2] == "unverified"


def test_failed_test_outlasts_a_restart():
    made = started(2, WEB + ALL)
    made.reserve()
    made.switch.dead.add(1)
    made.test_fencing()
    restart_all(made)
    assert answers(made) == ["will-fail", "unverified"]
    made.switch.dead.clear()
    made.test_fencing()
    restart_all(made)
    assert answers(made) == ["unverified"] * 2


def test_replayed_change_does_not_cancel_a_failed_fencing():
    made = started(resources=WEB + ALL)
    made.reserve()
    change_device(made)
    made.reserve()
    fence(made, "n2")
    made.faults = type(made.faults)(fence_fails=1.0)
    fence(made, "n3")
    made.faults = type(made.faults)()
    for machine in made.machines.values():
        machine.disk.decided = ((0, 0), (0, 0))  # the change is applied only after an election
    restart_all(made)
    assert answers(made)[1:] == ["tested", "will-fail"]
    for machine in made.machines.values():
        machine.disk.decided = ((0, 0), (0, 0))
        machine.disk.fence_evidence = "damaged"
    restart_all(made)
    assert answers(made)[1:] == ["unverified", "will-fail"]


@pytest.mark.gate
def test_device_is_in_doubt_after_its_node_has_moved():
    made = started(resources=WEB + ALL)
    made.reserve()
    made.test_fencing()
    fence(made, "n3")
    made.power_off(3)
    made.readdress(made.machines[3])
    made.run(15_000)
    made.until(lambda: len(made.members()) == 3 and made.at_rest(), 60_000, 500)
    reserve = made.reserve()
    assert reserve["state"] == "lost" and "n3 has a new address" in texts(reserve)[0]
    restart_all(made)
    assert "n3 has a new address" in texts(made.reserve())[0]
    made.test_fencing()
    assert answers(made)[2] == "unverified" and not made.reserve()["problems"]
    fence(made, "n3")
    assert answers(made)[2] == "tested"


@pytest.mark.slow
def test_background_queries_count_and_a_passed_test_ends_their_fault():
    made = started(2, WEB + ALL)
    made.switch.habits[""] = "off"
    made.run(60_000)
    assert answers(made) == ["will-fail"] * 2
    restart_all(made)
    assert answers(made) == ["will-fail"] * 2
    made.switch.habits.clear()
    made.test_fencing()
    made.run(3000)
    assert answers(made) == ["checked"] * 2


def test_cluster_check_asks_devices_that_were_checked_before(typed):
    made = started(2, WEB + ALL)
    made.reserve()
    made.test_fencing()
    assert answers(made) == ["checked"] * 2
    made.switch.dead.add(1)
    with typed.connected(made, 1):
        (finding,) = failover_findings(Client(), ())
    assert "failed when tested from n2" in finding.text


def test_a_test_replies_only_when_its_results_count():
    made = started(resources=WEB + '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>')
    made.reserve()
    call = made.ask(2, ProbeDevices())
    made.until(lambda: call.done, 10_000, 1)
    rows = assess_readiness(made.facts(2))["fencing"]
    assert [row["answer"] for row in rows] == ["checked", "unverified", "checked"]


def test_nodes_with_the_same_outlet_cannot_be_fenced():
    shared = device("power", "n1:1;n2:1;n3:3").replace("pcmk_host_list", "pcmk_host_map")
    reserve = started(resources=WEB + shared).reserve()
    assert [row["answer"] == "will-fail" for row in reserve["fencing"]] == [True, True, False]
    assert reserve["state"] == "lost"
    assert "n1 and n2 would be fenced by the same outlet (power)" in texts(reserve)[0]
