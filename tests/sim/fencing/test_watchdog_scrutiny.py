"""A watchdog that fails, hangs or fires at the wrong time is reported, and not relied on."""

import json

import pytest

from pcsx import protocol
from tests.sim.cluster import PREVIOUS, Cluster
from tests.sim.configurations import DB
from tests.sim.fencing.watchdog_support import (
    WATCHDOG_MS,
    cut_off,
    notes_of,
    place_of,
    watchdog_resets,
)
from tests.sim.planning import Planning

RELIED_ON = f"{WATCHDOG_MS}:quorum"
PREFERS_N3 = '<rsc_location id="home" rsc="db" node="n3" score="100"/>'


def start_cluster(*, reboots_after_ms: int | None = 8000, is_mixed: bool = False) -> Cluster:
    """Return three nodes that only watchdogs fence, with db on n3."""
    properties = (("stonith-watchdog-timeout", "-1"), ("arm-watchdog", "hardware"))
    cluster = Planning(
        1, 3, resources=DB, constraints=PREFERS_N3, properties=properties, watchdog_ms=WATCHDOG_MS
    )
    cluster.discovers_watchdogs = True
    cluster.judge.exclusive = {"db"}
    if is_mixed:
        cluster.machines[1].features = PREVIOUS
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    cluster.run(2000)
    assert place_of(cluster, "db") == 3

    power_off = cluster.power_off

    def reset(id: int) -> None:
        power_off(id)
        cluster.at(reboots_after_ms, lambda: cluster.power_on(id))

    if reboots_after_ms is not None:
        cluster.power_off = reset
    return cluster


def rating_of_n3(typed, cluster: Cluster, part: str) -> str:
    """Return what failover readiness says of the loss (`nodes`) or the `fencing` of n3."""
    cluster.run(2000)
    status = json.loads(typed(cluster, 1, "status --json").out)["data"]
    return status["reserve"][part][2]["answer"]


def once(cluster: Cluster, condition, act) -> None:
    """Call *act* as soon as the watchdog policy of n3 meets *condition*."""
    policy = cluster.machines[3].member.watchdog.policy
    pending = [act]
    cluster.observers.append(lambda _: pending and condition(policy) and pending.pop()())


def is_testing(policy) -> bool:
    return policy.test_began_ms is not None


def break_watchdog(cluster: Cluster, fault: str, for_ms: int) -> None:
    device = cluster.watchdogs.devices[3]
    device.has_lost_timer = True
    setattr(device, fault, cluster.now_ms + for_ms)


@pytest.mark.parametrize(
    ("fault", "text"),
    [("fails_until_ms", "is rejecting feeds"), ("busy_until_ms", "is not responding")],
)
def test_faulty_watchdog_is_not_relied_on_until_it_works_again(typed, fault, text):
    cluster = start_cluster()
    break_watchdog(cluster, fault, 20_000)
    cluster.run(5000)
    check = typed(cluster, 1, "status --check")
    assert check.status and f"watchdog of n3 {text}" in check.out
    assert rating_of_n3(typed, cluster, "nodes") == "will-fail"
    assert text in typed(cluster, 1, "stonith watchdog status").out
    assert text in typed(cluster, 1, "stonith watchdog test n3").err
    assert notes_of(cluster, 3) == ""

    cluster.until(lambda: notes_of(cluster, 3) == RELIED_ON, 25_000)
    cluster.run(2000)
    assert typed(cluster, 1, "status --check").status == 0
    assert place_of(cluster, "db") == 3 and not watchdog_resets(cluster)


@pytest.mark.slow
def test_services_are_still_managed_while_all_watchdogs_fail(typed):
    cluster = start_cluster()
    for id in cluster.machines:
        cluster.watchdogs.devices[id].has_lost_timer = True
        cluster.watchdogs.devices[id].fails_until_ms = cluster.now_ms + 600_000
    cluster.run(3000)

    assert typed(cluster, 1, "resource move db n1 --keep-constraint").status == 0
    cluster.until(lambda: cluster.active("db") == ["n1"], 5000)
    assert typed(cluster, 1, "status").out.count("is rejecting feeds, so") == 3


@pytest.mark.parametrize("is_mixed", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("is_withdrawal_received", [False, True])
def test_service_of_a_cut_off_node_with_a_dead_watchdog_never_runs_twice(
    is_withdrawal_received, is_mixed
):
    cluster = start_cluster(reboots_after_ms=None, is_mixed=is_mixed)
    break_watchdog(cluster, "busy_until_ms", 600_000)
    cluster.run(3000 if is_withdrawal_received else 0)
    cluster.scripted_agents.failing.add((3, "db", "stop"))
    cut_off(cluster, 3)
    cluster.run(40_000)

    assert not cluster.machines[3].powered
    assert bool(cluster.active("db")) != is_withdrawal_received


@pytest.mark.parametrize("is_mixed", [False, True])
def test_node_that_is_cut_off_while_it_withdraws_its_watchdog_is_still_reset(typed, is_mixed):
    cluster = start_cluster(reboots_after_ms=None, is_mixed=is_mixed)
    cluster.scripted_agents.failing.add((3, "db", "stop"))
    once(cluster, lambda policy: policy.is_withdrawn, lambda: cut_off(cluster, 3))
    ran = typed(cluster, 1, "quorum update watchdog_timeout=60")
    assert ran.status == 0, ran.err
    cluster.run(5000)
    assert notes_of(cluster, 3) == RELIED_ON

    cluster.run(30_000)
    assert not cluster.machines[3].powered


@pytest.mark.slow
def test_service_does_not_return_to_a_node_that_has_lost_its_watchdog(typed):
    cluster = start_cluster(reboots_after_ms=30_000)
    cluster.hardware[3] = {}
    cluster.power_off(3)
    cluster.run(45_000)
    assert cluster.machines[3].member is not None and place_of(cluster, "db") != 3
    assert "no working watchdog" in typed(cluster, 1, "why db").out

    cluster.hardware.clear()
    cluster.until(lambda: cluster.active("db") == ["n3"], 10_000)


def test_watchdog_that_fires_in_time_is_tested(typed):
    cluster = start_cluster()
    assert rating_of_n3(typed, cluster, "fencing") == "checked"
    places_in_test = []
    once(cluster, is_testing, lambda: places_in_test.extend(cluster.active("db")))

    ran = typed(cluster, 1, "stonith watchdog test n3 --json")
    assert ran.status == 0, ran.out + ran.err
    assert WATCHDOG_MS - 200 <= json.loads(ran.out)["data"]["took_ms"] <= WATCHDOG_MS
    assert len(watchdog_resets(cluster)) == 1 and places_in_test in (["n1"], ["n2"])

    cluster.until(lambda: cluster.active("db") == ["n3"], 10_000)
    assert rating_of_n3(typed, cluster, "fencing") == "tested"
    assert "it fired after" in typed(cluster, 2, "stonith watchdog status").out


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fires_after", "text"), [(0.5, "too early"), (1.6, "too late"), (100, "did not fire")]
)
def test_watchdog_that_fails_its_test_is_not_trusted_until_it_passes(typed, fires_after, text):
    cluster = start_cluster()
    cluster.watchdogs.devices[3].fires_after = fires_after
    ran = typed(cluster, 1, "stonith watchdog test n3")
    assert ran.status == 1 and text in ran.out

    cluster.run(5000)
    assert "failed its last test" in typed(cluster, 1, "status --check").out
    assert "failed test" in typed(cluster, 1, "stonith watchdog enable").err
    assert notes_of(cluster, 3) == "" and place_of(cluster, "db") != 3

    cluster.watchdogs.repair()
    ran = typed(cluster, 2, "stonith watchdog test n3")
    assert ran.status == 0, ran.err
    cluster.until(lambda: cluster.active("db") == ["n3"], 10_000)
    assert notes_of(cluster, 3) == RELIED_ON


@pytest.mark.slow
def test_advice_after_a_failed_test_restores_the_trust(typed):
    cluster = start_cluster()
    cluster.watchdogs.devices[3].fires_after = 100
    typed(cluster, 1, "stonith watchdog test n3")
    cluster.run(1000)

    advice = "node attribute n3 pcsx-watchdog-test="
    assert advice in typed(cluster, 1, "stonith watchdog status").err
    assert typed(cluster, 1, advice).status == 0
    cluster.until(lambda: notes_of(cluster, 3) == RELIED_ON, 5000)


@pytest.mark.slow
def test_result_is_recorded_although_the_node_stays_off(typed):
    cluster = start_cluster(reboots_after_ms=None)
    ran = typed(cluster, 1, "stonith watchdog test n3 --wait=40")
    assert ran.status == 1 and "n3 has not rejoined" in ran.err
    assert "it fired after" in typed(cluster, 1, "stonith watchdog status").out


@pytest.mark.slow
def test_crash_of_the_daemon_is_not_taken_for_a_reset(typed):
    cluster = start_cluster()
    cluster.watchdogs.devices[3].fires_after = 100
    once(cluster, is_testing, lambda: cluster.at(WATCHDOG_MS, lambda: cluster.kill(3)))
    once(cluster, is_testing, lambda: cluster.at(WATCHDOG_MS + 500, lambda: cluster.boot(3)))
    ran = typed(cluster, 1, "stonith watchdog test n3")
    assert ran.status == 1 and "no result" in ran.err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("obstacle", "line", "message"),
    [
        ("", "n1", "on another node"),
        ("", "n9", "n9"),
        ("n2 is off", "n3", "no quorum"),
        ("resource ban db n1;resource ban db n2", "n3", "db"),
        ("resource unmanage db", "n3", "db"),
        ("stonith watchdog disable", "n3", "has not armed"),
    ],
)
def test_no_node_is_reset_if_that_would_do_harm(typed, obstacle, line, message):
    cluster = start_cluster(reboots_after_ms=None)
    if obstacle == "n2 is off":
        cluster.power_off(2)
        cluster.run(30_000)
    elif obstacle:
        for command in obstacle.split(";"):
            assert typed(cluster, 1, command).status == 0
        cluster.run(1000)

    ran = typed(cluster, 1, f"stonith watchdog test {line}")
    assert ran.status == 1 and message in ran.err
    cluster.run(3 * WATCHDOG_MS)
    assert not watchdog_resets(cluster) and cluster.active("db") == ["n3"]


@pytest.mark.slow
def test_dry_run_and_cancelled_test_reset_nothing(typed):
    cluster = start_cluster()
    assert "Would drain n3" in typed(cluster, 1, "stonith watchdog test n3 --dry-run").out
    assert typed.has_only_read

    for cancel, state in ((False, "running"), (True, "idle")):
        call = cluster.ask(1, protocol.TestWatchdog("n3", cancel))
        cluster.run(WATCHDOG_MS // 2)
        assert call.ok["state"] == state
    cluster.run(3 * WATCHDOG_MS)
    assert not watchdog_resets(cluster)
