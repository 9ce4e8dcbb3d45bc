"""A node that loses its lease stops its services, stays up, and gets them back."""

import pytest

from pcsx.daemon import events
from tests.sim.cluster import Cluster
from tests.sim.fencing.lease_support import (
    FENCED,
    KILLABLE,
    await_takeover,
    isolate,
    leader_of,
    place_service,
    powered_off,
    start,
)
from tests.sim.fencing.watchdog_support import notes_of

MONITORED = """
<group id="site">
  <primitive id="db" class="ocf" provider="pcsx" type="dummy">
    <operations><op id="db-monitor" name="monitor" interval="1s"/></operations>
  </primitive>
  <primitive id="web" class="ocf" provider="pcsx" type="dummy"/>
</group>"""
CHECKERS = """
<clone id="pcsx-checks">
  <primitive id="pcsx-checker" class="ocf" provider="pcsx" type="dummy"/>
</clone>"""


def reboot_switch(cluster: Cluster, outage_ms: int) -> None:
    cluster.partition(*((id,) for id in cluster.machines))
    cluster.run(outage_ms)
    cluster.partition()


def run(typed, cluster: Cluster, line: str) -> None:
    ran = typed(cluster, leader_of(cluster), line)
    assert ran.status == 0, ran.err


def power_cycle_all_but(cluster: Cluster, absent: int) -> None:
    others = cluster.machines.keys() - {absent}
    for id in others:
        cluster.power_off(id)
    cluster.run(1000)
    for id in others:
        cluster.power_on(id)


# --- outages --------------------------------------------------------------------------------------


@pytest.mark.parametrize("outage_ms", [3500, 5000, 7500, 15_000])
def test_service_returns_to_its_node_after_an_outage_of_the_network(outage_ms):
    cluster = start()
    home = cluster.active("db")
    boots = [machine.boots for machine in cluster.machines.values()]

    reboot_switch(cluster, outage_ms)

    cluster.until(lambda: cluster.active("db") == home, 2000, 20)
    cluster.run(12_000)
    assert cluster.active("db") == home
    assert [machine.boots for machine in cluster.machines.values()] == boots
    assert powered_off(cluster) == []


def test_checker_keeps_running_through_an_outage():
    cluster = start(resources=MONITORED + CHECKERS)
    cluster.until(lambda: len(cluster.active("pcsx-checker")) == 3, 5000)
    known = len(cluster.trace)

    reboot_switch(cluster, 15_000)
    cluster.run(5000)

    calls = [line for line in cluster.trace[known:] if " stop ok " in line]
    assert any("db stop" in line for line in calls)
    assert not any("pcsx-checker" in line for line in calls)
    assert cluster.active("db")
    assert len(cluster.active("pcsx-checker")) == 3


def test_slow_service_is_killed_so_that_its_node_stays_up():
    cluster = start(resources=KILLABLE)
    lost = place_service(cluster, on_leader=False)
    cluster.delays_ms[lost, "db", "stop"] = 19_000

    isolate(cluster, lost)
    await_takeover(cluster, lost)
    cluster.run(10_000)

    assert powered_off(cluster) == []


def test_node_rejoins_after_the_others_have_taken_over():
    cluster = start(properties=(*FENCED, ("fence-reaction", "panic")))
    lost = place_service(cluster, on_leader=False)
    isolate(cluster, lost)
    await_takeover(cluster, lost)

    cluster.partition()

    cluster.until(lambda: cluster.active("db") == [f"n{lost}"], 20_000)
    assert powered_off(cluster) == []


def test_service_that_was_not_stopped_yet_is_monitored_again():
    cluster = start(resources=MONITORED)
    (home,) = cluster.active("db")
    machine = cluster.machines[int(home[1:])]
    cluster.delays_ms[machine.id, "web", "stop"] = 4000

    reboot_switch(cluster, 3700)
    cluster.run(10_000)

    assert not [line for line in cluster.trace if "db stop" in line]
    assert [line for line in cluster.trace if "web stop" in line]
    assert machine.member.local.executor.recurring_keys("db")


@pytest.mark.parametrize("policy", ["freeze", "ignore", "demote"])
def test_lease_ends_whatever_the_policy(policy):
    cluster = start(properties=(*FENCED, ("no-quorum-policy", policy)))
    lost = place_service(cluster, on_leader=False)

    isolate(cluster, lost)
    await_takeover(cluster, lost)
    cluster.run(10_000)

    assert powered_off(cluster) == []


def test_node_that_a_broken_path_keeps_out_hands_over_its_service():
    cluster = start()
    holder = place_service(cluster, on_leader=False)
    (other,) = cluster.machines.keys() - {holder, leader_of(cluster)}

    cluster.network.deaf |= {(holder, other), (other, holder)}
    cluster.run(20_000)

    assert holder not in cluster.machines[other].member.cluster_state.members
    assert cluster.active("db") not in ([], [f"n{holder}"])
    assert powered_off(cluster) == []


def test_unmanaged_service_that_was_started_by_hand_is_stopped_too(typed):
    cluster = start()
    run(typed, cluster, "resource disable db --wait")
    run(typed, cluster, "resource unmanage db")
    cluster.run(1000)
    cluster.machines[3].services["db"] = "started"

    isolate(cluster, 3)
    cluster.run(9000)

    assert cluster.active("db") == [] and powered_off(cluster) == []


def test_node_with_a_failed_stop_is_reset_before_the_takeover():
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    cluster.scripted_agents.failing.add((lost, "db", "stop"))

    isolate(cluster, lost)
    await_takeover(cluster, lost)

    assert powered_off(cluster) == [lost]


def test_nothing_starts_until_the_lease_is_regained():
    cluster = start()
    machine = cluster.machines[3]
    member = machine.member
    now = machine.clock.now(cluster.now_ms)
    assert member._may_start(member.cluster_state.term, now)

    member.watchdog.lease.give_up()

    assert not member._may_start(member.cluster_state.term, now)


def test_restarted_daemon_does_not_arm_its_watchdog_on_an_old_lease():
    """Arming would restart the timer that is counting down for its predecessor."""
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    machine = cluster.machines[lost]
    cluster.kill(lost)
    machine.watchdog_fires_ms = None  # only a new arming sets it again
    cluster.watchdogs.devices[lost].fails_until_ms = cluster.now_ms + 600_000
    cluster.boot(lost)
    cluster.until(lambda: machine in cluster.quorate(), 4000, 10)

    isolate(cluster, lost)
    cluster.run(2600)
    cluster.watchdogs.devices[lost].fails_until_ms = 0
    cluster.run(5000)

    assert machine.powered and machine.watchdog_fires_ms is None


def kill_hung_daemon_just_before_its_reset(*, has_holder: bool) -> None:
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    machine = cluster.machines[lost]
    cluster.watchdogs.devices[lost].has_holder = has_holder

    isolate(cluster, lost)
    machine.hung_ms["node"] = cluster.now_ms + 600_000
    cluster.until(lambda: machine.watchdog_fires_ms - cluster.now_ms < 300, 20_000, 20)
    cluster.kill(lost)

    await_takeover(cluster, lost)
    assert powered_off(cluster) == [lost]


def test_death_of_a_hung_daemon_does_not_postpone_its_reset():
    kill_hung_daemon_just_before_its_reset(has_holder=True)

    with pytest.raises(AssertionError, match="db"):
        kill_hung_daemon_just_before_its_reset(has_holder=False)


def test_hung_daemon_is_reset_before_the_takeover():
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    cluster.machines[lost].hung_ms["node"] = cluster.now_ms + 600_000

    await_takeover(cluster, lost)

    assert powered_off(cluster) == [lost]


@pytest.mark.parametrize("has_clock_stood", [False, True])
def test_machine_that_has_overslept_with_its_watchdog_kills_its_service_first(has_clock_stood):
    cluster = start(resources=KILLABLE)
    sleeper = place_service(cluster, on_leader=False)
    cluster.watchdogs.devices[sleeper].fires_after = 100
    cluster.judge.exclusive = set()
    cluster.run(1000)

    cluster.pause(sleeper, 15_000, clock=has_clock_stood)
    cluster.run(14_990)
    assert len(cluster.active("db")) == 2

    cluster.until(lambda: f"n{sleeper}" not in cluster.active("db"), 1000, 10)
    assert [line for line in cluster.trace if "killing db" in line]
    cluster.run(8000)
    assert powered_off(cluster) == []


# --- maintenance ----------------------------------------------------------------------------------


def test_outage_in_maintenance_mode_stops_and_resets_nothing(typed):
    cluster = start()
    home = cluster.active("db")
    run(typed, cluster, "property set maintenance-mode=true")
    cluster.run(500)
    assert "watchdog" not in typed(cluster, 1, "status").out.lower().partition("problems")[2]

    reboot_switch(cluster, 15_000)
    cluster.kill(3)
    cluster.run(10_000)
    cluster.boot(3)
    cluster.run(5000)
    run(typed, cluster, "property set maintenance-mode=false")
    cluster.run(2000)

    assert not [line for line in cluster.trace if "db stop" in line]
    assert cluster.active("db") == home and powered_off(cluster) == []
    assert {notes_of(cluster, id) for id in cluster.machines} == {"5000:quorum"}


def test_node_that_misses_the_beginning_of_maintenance_keeps_its_promise(typed):
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    isolate(cluster, lost)
    run(typed, cluster, "property set maintenance-mode=true")
    cluster.run(8000)
    run(typed, cluster, "property set maintenance-mode=false")

    await_takeover(cluster, lost)

    assert powered_off(cluster) == []


@pytest.mark.parametrize("have_others_rebooted", [False, True])
def test_node_that_misses_the_end_of_maintenance_is_not_taken_over(typed, have_others_rebooted):
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    run(typed, cluster, "property set maintenance-mode=true")
    cluster.run(500)
    isolate(cluster, lost)
    cluster.run(4000)
    run(typed, cluster, "property set maintenance-mode=false")
    if have_others_rebooted:
        power_cycle_all_but(cluster, lost)

    cluster.run(45_000)

    assert cluster.active("db") == [f"n{lost}"] and powered_off(cluster) == []


# --- the record in the log ------------------------------------------------------------------------


def test_quorum_goes_on_without_the_node_that_stays_off_after_a_power_cut():
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    cluster.power_off(lost)
    power_cycle_all_but(cluster, lost)

    assert await_takeover(cluster, lost) < 30_000


def test_daemon_that_leaves_a_service_running_withdraws_its_promise_first(typed):
    cluster = start()
    home = place_service(cluster, on_leader=False)
    run(typed, cluster, "resource unmanage db")
    cluster.run(500)

    cluster._step_node(cluster.machines[home], events.Terminate())
    cluster.until(lambda: not cluster.machines[home].is_up, 30_000)
    power_cycle_all_but(cluster, home)
    cluster.run(10_000)
    typed(cluster, leader_of(cluster), "resource manage db")
    cluster.run(40_000)

    assert cluster.active("db") == [f"n{home}"] and powered_off(cluster) == []


def test_daemon_that_is_cut_off_while_leaving_a_service_running_stops_it(typed):
    cluster = start()
    home = place_service(cluster, on_leader=False)
    run(typed, cluster, "property set shutdown-escalation=1s")
    run(typed, cluster, "resource unmanage db")
    cluster.run(500)

    isolate(cluster, home)
    cluster._step_node(cluster.machines[home], events.Terminate())
    cluster.run(12_000)

    assert cluster.active("db") == [] and powered_off(cluster) == []


def test_promise_in_the_log_does_not_hold_for_a_later_boot():
    cluster = start()
    lost = place_service(cluster, on_leader=False)
    ledger = cluster.machines[leader_of(cluster)].member.ledger
    assert ledger.recorded_watchdog(lost).is_promise

    cluster.watchdogs.devices[lost].fails_until_ms = cluster.now_ms + 600_000
    cluster.power_off(lost)
    cluster.power_on(lost)
    cluster.until(lambda: len(cluster.quorate()) == 3 and cluster.at_rest(), 30_000)

    assert ledger.recorded_watchdog(lost) is None


def test_unmanaged_service_survives_a_stop_of_the_whole_cluster(typed):
    cluster = start()
    home = place_service(cluster, on_leader=False)
    run(typed, cluster, "resource unmanage db")
    cluster.run(500)

    for machine in cluster.machines.values():
        cluster._step_node(machine, events.Terminate())
    cluster.run(15_000)

    assert cluster.active("db") == [f"n{home}"] and powered_off(cluster) == []


@pytest.mark.parametrize("is_command", [False, True])
@pytest.mark.parametrize("on_leader", [False, True])
def test_slow_service_is_not_killed_by_a_stop_of_the_whole_cluster(typed, on_leader, is_command):
    cluster = start(resources=KILLABLE)
    home = place_service(cluster, on_leader=on_leader)
    cluster.delays_ms[home, "db", "stop"] = 12_000

    if is_command:
        run(typed, cluster, "cluster stop --all")
    else:
        for machine in cluster.machines.values():
            cluster._step_node(machine, events.Terminate())
    cluster.run(20_000)

    assert not [line for line in cluster.trace if "killing db" in line]
    assert cluster.active("db") == [] and powered_off(cluster) == []
