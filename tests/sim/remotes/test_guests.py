"""Guest nodes: virtual machines that run as resources, and that run resources themselves."""

from typing import Any

import pytest

from pcsx.protocol import RemoteRemove
from tests.sim.remotes.guests_support import host_of, hosted
from tests.sim.remotes.remotes_support import UNFENCED, boot_of, calls_of


def test_a_guest_node_runs_resources_beside_its_host():
    cluster = hosted()
    assert cluster.host_of("n4").id == host_of(cluster) and not cluster.judge.fencings


@pytest.mark.parametrize("properties", [(), UNFENCED])
def test_a_guest_node_is_recovered_with_its_lost_host(properties: Any):
    cluster = hosted(properties=properties)
    old = host_of(cluster)
    boot = boot_of(cluster, "n4")
    cluster.power_off(old)
    cluster.until(lambda: cluster.active("vm") != [], 60_000)
    cluster.until(lambda: cluster.active("db") == ["n4"], 30_000)
    assert boot_of(cluster, "n4") > boot
    assert {name for _, name, _ in cluster.judge.fencings} == (set() if properties else {f"n{old}"})


@pytest.mark.parametrize("properties", [(), UNFENCED])
def test_a_host_that_is_cut_off_never_has_the_guest_run_twice(properties: Any):
    cluster = hosted(properties=properties)
    old = host_of(cluster)
    cluster.partition((old, 4), tuple({1, 2, 3} - {old}))
    cluster.until(lambda: cluster.active("vm") not in ([], [f"n{old}"]), 60_000)
    cluster.partition()
    cluster.until(lambda: cluster.active("db") == ["n4"], 60_000)
    cluster.until(cluster.at_rest, 60_000)


def test_a_guest_that_hangs_is_restarted_and_no_node_is_fenced():
    cluster = hosted()
    boot = boot_of(cluster, "n4")
    cluster.pause(4, 300_000)
    cluster.until(lambda: not cluster.machines[4].powered, 30_000)
    cluster.machines[4].paused_until_ms = cluster.now_ms
    cluster.until(lambda: cluster.active("db") == ["n4"], 60_000)
    cluster.until(cluster.at_rest, 20_000)
    assert boot_of(cluster, "n4") > boot and not cluster.judge.fencings


def test_a_machine_that_ends_is_started_again_with_its_resources():
    cluster = hosted()
    cluster.power_off(4)
    cluster.until(lambda: cluster.active("db") == ["n4"], 60_000)
    cluster.until(cluster.at_rest, 20_000)
    assert not cluster.judge.fencings


def test_a_killed_daemon_in_a_guest_comes_back_without_a_restart_of_the_machine():
    cluster = hosted()
    since = len(cluster.trace)
    cluster.kill(4)
    cluster.run(500)
    cluster.boot(4)
    cluster.until(lambda: cluster.online("n4"), 10_000)
    cluster.until(cluster.at_rest, 20_000)
    assert cluster.active("db") == ["n4"] and not cluster.judge.fencings
    assert not [
        each for each in calls_of(cluster, f"n{host_of(cluster)}", since) if "vm stop" in each
    ]


def test_a_guest_daemon_that_ends_in_order_leaves_its_machine_running():
    cluster = hosted()
    cluster.terminate(4)
    cluster.until(lambda: cluster.machines[4].quits[-1:] == [0], 20_000)
    cluster.until(cluster.at_rest, 20_000)
    assert len(cluster.active("db")) == 1 and "n4" not in cluster.active("db")
    since = len(cluster.trace)
    cluster.run(90_000)
    assert cluster.active("vm") and not cluster.judge.fencings
    assert not [
        each for each in calls_of(cluster, f"n{host_of(cluster)}", since) if "vm st" in each
    ]
    cluster.boot(4)
    cluster.until(lambda: cluster.active("db") == ["n4"], 20_000)


def test_a_guest_node_that_is_removed_leaves_its_machine():
    cluster = hosted()
    since = len(cluster.trace)

    def change(tree: Any) -> None:
        meta = tree.find(".//*[@id='vm-meta']")
        meta.getparent().remove(meta)
        for rule in tree.findall(".//*[@node='n4']"):
            rule.getparent().remove(rule)

    cluster.edit(change)
    cluster.until(lambda: cluster.active("db") not in ([], ["n4"]), 20_000)
    cluster.until(cluster.at_rest, 20_000)
    call = cluster.ask(1, RemoteRemove("n4", "10.0.0.4"))
    cluster.until(lambda: call.done, 5000)
    assert call.ok == {"removed": "n4", "released": []}
    cluster.until(lambda: 4 not in cluster.credentials, 10_000)
    cluster.until(cluster.at_rest, 20_000)
    host = f"n{host_of(cluster)}"
    assert not cluster.judge.fencings
    assert not [each for each in calls_of(cluster, host, since) if each.startswith("vm st")]


def test_a_restart_of_the_host_s_daemon_leaves_the_guest_alone():
    cluster = hosted()
    host = host_of(cluster)
    boot = boot_of(cluster, "n4")
    since = len(cluster.trace)
    cluster.kill(host)
    cluster.run(500)
    cluster.boot(host)
    cluster.run(10_000)
    cluster.until(cluster.at_rest, 30_000)
    cluster.until(lambda: cluster.online("n4"), 10_000)
    assert boot_of(cluster, "n4") == boot and cluster.active("db") == ["n4"]
    logged = [line.split(maxsplit=3)[3] for line in cluster.trace[since:] if " executor " in line]
    assert not [text for text in logged if text.startswith(("vm st", "db st"))]


def test_guest_that_is_lost_while_it_shuts_down_is_restarted_only_once():
    cluster = hosted()
    cluster.delays_ms[4, "db", "stop"] = 5000
    cluster.terminate(4)
    cluster.run(500)
    cluster.power_off(host_of(cluster))
    cluster.until(lambda: cluster.active("db") == ["n4"] and cluster.at_rest(), 15_000)


def test_service_of_a_lost_guest_that_cannot_start_again_is_not_restarted():
    cluster = hosted()
    host = host_of(cluster)
    for other in {1, 2, 3} - {host}:
        cluster.prefer("vm", f"n{other}", "-INFINITY")
    cluster.switch_off(cluster.machines[host])
    cluster.until(lambda: bool(cluster.active("db")) and cluster.at_rest(), 10_000)
    cluster.run(1000)
    cluster.observed.clear()
    cluster.prefer("vip", f"n{host}")
    cluster.run(6000)
    assert "monitor" in cluster.observed and "stop" not in cluster.observed


def test_disconnected_guest_whose_machine_is_running_does_not_count_as_ended():
    cluster = hosted()
    host = host_of(cluster)
    boot = boot_of(cluster, "n4")
    cluster.switch.dead.add(host)
    cluster.kill(host)
    cluster.run(6000)
    assert not cluster.members()[0].member.ledger.boots.is_over(cluster.remote_id("n4"), boot)
    assert cluster.active("db") == ["n4"]
