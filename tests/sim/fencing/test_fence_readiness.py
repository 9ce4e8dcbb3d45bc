"""Failover readiness follows the fencer's own rule, and every result of a fence device."""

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


def answers(cluster: Planning) -> list[str]:
    return [row["answer"] for row in cluster.reserve()["fencing"]]


def fence(cluster: Planning, name: str) -> None:
    call = cluster.ask(1, Fence(name, "reboot"))
    cluster.until(lambda: call.done, 90_000)
    cluster.run(5000)


def restart_all(cluster: Planning) -> None:
    for id in cluster.machines:
        cluster.kill(id)
    cluster.boot()


def change_device(cluster: Planning) -> None:
    def add_parameter(tree) -> None:
        etree.SubElement(tree.find(".//*[@id='power-p']"), "nvpair", id="x", name="x", value="1")

    cluster.commit(1, add_parameter)


@pytest.mark.parametrize(
    ("devices", "constraints", "level", "why"),
    [
        (device("a", "n2"), "", "a", "a is not configured for n3"),
        (device("a", "n3", DISABLED), "", "a", "a is disabled"),
        (device("a", "n3") + device("b", "n3"), ban("a", "n1") + ban("b", "n2"), "a,b", "banned"),
    ],
)
def test_level_that_no_member_can_use_fails(devices, constraints, level, why):
    cluster = started(resources=WEB + ALL + devices, constraints=constraints)
    cluster.reserve()

    def add_level(tree) -> None:
        topology = etree.SubElement(tree.find("configuration"), "fencing-topology")
        etree.SubElement(topology, "fencing-level", id="l", target="n3", index="1", devices=level)

    cluster.commit(1, add_level)
    cluster.run(200)
    reserve = cluster.reserve()
    (text,) = texts(reserve)
    assert reserve["text"] == "n3 must not fail" and why in text


def test_stonith_test_counts_at_once():
    cluster = started(2, WEB + ALL)
    assert answers(cluster) == ["unverified"] * 2 and cluster.reserve()["state"] == "whole"
    cluster.switch.dead.add(1)
    cluster.test_fencing()
    assert answers(cluster) == ["will-fail", "checked"]
    assert (
        "failed when tested from n2 (power switch does not answer)" in texts(cluster.reserve())[0]
    )
    assert "switch" not in str(assess_readiness(without_details(cluster.facts(1), set())))
    cluster.switch.dead.clear()
    cluster.test_fencing()
    assert cluster.reserve()["text"] == "tolerates 1 node failure (checked)"
    change_device(cluster)
    cluster.run(100)  # before the members have reported again
    assert [row["answer"] for row in assess_readiness(cluster.facts(1))["fencing"]] == [
        "unverified"
    ] * 2
    cluster.reserve()
    cluster.switch.habits[""] = "off"
    cluster.test_fencing()
    assert answers(cluster) == ["will-fail"] * 2


def test_member_that_has_not_asked_hides_no_failure():
    cluster = started(resources=WEB + ALL)
    cluster.reserve()
    cluster.switch.dead.add(3)
    cluster.test_fencing(1)
    reserve = cluster.reserve()
    assert reserve["state"] == "lost" and reserve["nodes"][2]["survives"] is None


def test_real_fencing_counts_until_the_device_changes():
    cluster = started(resources=WEB + ALL)
    cluster.reserve()
    cluster.test_fencing()
    cluster.faults = type(cluster.faults)(fence_fails=1.0)
    fence(cluster, "n3")
    assert answers(cluster) == ["checked", "checked", "will-fail"]
    cluster.test_fencing()
    assert answers(cluster)[2] == "unverified"
    cluster.faults = type(cluster.faults)()
    fence(cluster, "n3")
    assert answers(cluster)[2] == "tested" and cluster.reserve()["fencing"][2]["tested_at"]
    change_device(cluster)
    assert answers(cluster)[2] == "unverified"


def test_failed_test_outlasts_a_restart():
    cluster = started(2, WEB + ALL)
    cluster.reserve()
    cluster.switch.dead.add(1)
    cluster.test_fencing()
    restart_all(cluster)
    assert answers(cluster) == ["will-fail", "unverified"]
    cluster.switch.dead.clear()
    cluster.test_fencing()
    restart_all(cluster)
    assert answers(cluster) == ["unverified"] * 2


def test_replayed_change_does_not_cancel_a_failed_fencing():
    cluster = started(resources=WEB + ALL)
    cluster.reserve()
    change_device(cluster)
    cluster.reserve()
    fence(cluster, "n2")
    cluster.faults = type(cluster.faults)(fence_fails=1.0)
    fence(cluster, "n3")
    cluster.faults = type(cluster.faults)()
    for machine in cluster.machines.values():
        machine.disk.decided = ((0, 0), (0, 0))  # the change is applied only after an election
    restart_all(cluster)
    assert answers(cluster)[1:] == ["tested", "will-fail"]
    for machine in cluster.machines.values():
        machine.disk.decided = ((0, 0), (0, 0))
        machine.disk.fence_evidence = "damaged"
    restart_all(cluster)
    assert answers(cluster)[1:] == ["unverified", "will-fail"]


@pytest.mark.gate
def test_device_is_in_doubt_after_its_node_has_moved():
    cluster = started(resources=WEB + ALL)
    cluster.reserve()
    cluster.test_fencing()
    fence(cluster, "n3")
    cluster.power_off(3)
    cluster.readdress(cluster.machines[3])
    cluster.run(15_000)
    cluster.until(lambda: len(cluster.members()) == 3 and cluster.at_rest(), 60_000, 500)
    reserve = cluster.reserve()
    assert reserve["state"] == "lost" and "n3 has a new address" in texts(reserve)[0]
    restart_all(cluster)
    assert "n3 has a new address" in texts(cluster.reserve())[0]
    cluster.test_fencing()
    assert answers(cluster)[2] == "unverified" and not cluster.reserve()["problems"]
    fence(cluster, "n3")
    assert answers(cluster)[2] == "tested"


@pytest.mark.slow
def test_background_queries_count_and_a_passed_test_ends_their_fault():
    cluster = started(2, WEB + ALL)
    cluster.switch.habits[""] = "off"
    cluster.run(60_000)
    assert answers(cluster) == ["will-fail"] * 2
    restart_all(cluster)
    assert answers(cluster) == ["will-fail"] * 2
    cluster.switch.habits.clear()
    cluster.test_fencing()
    cluster.run(3000)
    assert answers(cluster) == ["checked"] * 2


def test_cluster_check_asks_devices_that_were_checked_before(typed):
    cluster = started(2, WEB + ALL)
    cluster.reserve()
    cluster.test_fencing()
    assert answers(cluster) == ["checked"] * 2
    cluster.switch.dead.add(1)
    with typed.connected(cluster, 1):
        (finding,) = failover_findings(Client(), ())
    assert "failed when tested from n2" in finding.text


def test_a_test_replies_only_when_its_results_count():
    cluster = started(
        resources=WEB + '<primitive id="power" class="stonith" type="fence_pcsx_demo"/>'
    )
    cluster.reserve()
    call = cluster.ask(2, ProbeDevices())
    cluster.until(lambda: call.done, 10_000, 1)
    rows = assess_readiness(cluster.facts(2))["fencing"]
    assert [row["answer"] for row in rows] == ["checked", "unverified", "checked"]


def test_nodes_with_the_same_outlet_cannot_be_fenced():
    shared = device("power", "n1:1;n2:1;n3:3").replace("pcmk_host_list", "pcmk_host_map")
    reserve = started(resources=WEB + shared).reserve()
    assert [row["answer"] == "will-fail" for row in reserve["fencing"]] == [True, True, False]
    assert reserve["state"] == "lost"
    assert "n1 and n2 would be fenced by the same outlet (power)" in texts(reserve)[0]
