"""Fencing through BMCs that work, lie, hang or refuse: a node counts as off only with proof."""

import json
import re
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live import bmc
from tests.live.bmc import ADDRESS
from tests.live.cluster import SERVICE
from tests.live.lab import Lab, Machine, until
from tests.live.powered import AGENTS, Powered, powered

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not bmc.is_there(), reason="needs openipmi: .ci/install-live"),
]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Powered]:
    with Lab(3) as lab, powered(lab) as cluster:
        yield cluster


@pytest.fixture(autouse=True)
def whole(cluster: Powered) -> Iterator[None]:
    """Begin and end each test with three nodes online and BMCs without faults."""
    yield
    for each in cluster.bmcs.values():
        each.thaw()
        each.heal()
    for machine in cluster.lab.machines:
        if not machine.is_on:
            machine.power_on()
            cluster.start(machine)
        machine.reconnect_link()
    cluster.wait_online(3)
    cluster.settle()


def other(cluster: Powered) -> Machine:
    """Return a machine that neither runs the service nor is the DC."""
    busy = (cluster.holder(), cluster.dc())
    return next(machine for machine in cluster.lab.machines if machine not in busy)


@pytest.mark.parametrize("agent", AGENTS)
@pytest.mark.gate
def test_a_node_that_loses_power_is_fenced_by_its_bmc_and_the_service_answers_elsewhere(
    cluster: Powered, agent: str, figure: Callable[..., None]
):
    for machine in cluster.lab.machines:
        cluster.pcsx(f"stonith delete ipmi-{machine.name}")
        cluster.device(agent, machine)
    victim = cluster.holder()
    moment = victim.power_off()
    taken = until(
        lambda: any(m.holds(SERVICE) for m in cluster.lab.machines), 60, "the address elsewhere"
    )
    figure(f"power cut, {agent}", "address taken over", taken - moment)
    case = cluster.history(victim.name)
    assert (case["verdict"], case["device"]) == ("done", f"ipmi-{victim.name}")
    until(lambda: victim.is_on, 30, "the fenced node was switched on again")


def test_a_living_node_is_rebooted_by_its_bmc(cluster: Powered, figure: Callable[..., None]):
    victim = other(cluster)
    before = victim.init
    began = time.time()
    cluster.pcsx(f"stonith fence {victim.name} --wait=60", cluster.dc())
    figure("stonith fence", "rebooted, verified", time.time() - began)
    assert victim.init != before


def test_a_stuck_bmc_leaves_it_to_the_second_level(cluster: Powered):
    victim = other(cluster)
    cluster.fencing()
    cluster.pcsx(f"stonith level add 1 {victim.name} ipmi-{victim.name}")
    cluster.pcsx(f"stonith level add 2 {victim.name} power")
    cluster.bmcs[victim.name].set("stuck")
    cluster.pcsx(f"stonith fence {victim.name} --off --wait=90", cluster.dc())
    assert cluster.history(victim.name)["device"] == "power"
    assert not victim.is_on
    cluster.pcsx(f"stonith level clear target {victim.name}")
    cluster.pcsx("stonith delete power")


def test_a_bmc_that_lies_is_not_believed(cluster: Powered):
    victim = other(cluster)
    cluster.bmcs[victim.name].set("lie")
    ran = cluster.pcsx(f"stonith fence {victim.name} --off --wait=60", cluster.dc(), check=False)
    assert ran.status != 0
    assert "still sending heartbeats" in ran.err
    assert victim.is_on
    assert cluster.history(victim.name)["verdict"] == "failed"


def test_a_slow_bmc_is_waited_for(cluster: Powered):
    victim = other(cluster)
    cluster.bmcs[victim.name].set("slow", "3")
    cluster.pcsx(f"stonith fence {victim.name} --off --wait=60", cluster.dc())
    assert cluster.history(victim.name)["took_ms"] >= 3000
    assert not victim.is_on


def is_shown_waiting(cluster: Powered, victim: Machine, reason: str) -> None:
    """Check that every node that is on, bar *victim*, tells what the address waits for, and why.

    *reason* is a pattern: each agent has words of its own.
    """
    for machine in cluster.lab.machines:
        if machine.is_on and machine is not victim:
            waits = f"It is waiting for {victim.name} to be fenced."
            until(
                lambda at=machine, waits=waits: waits in cluster.pcsx("why vip", at).out,
                10,
                "the reason",
            )
            why = cluster.pcsx("why vip", machine).out
            assert re.search(reason, why), why
            status = cluster.pcsx("status", machine).out
            assert f"Node {victim.name} is UNCLEAN" in status, status
            assert re.search(reason, status), status


def elsewhere(cluster: Powered, victim: Machine) -> list[str]:
    """Return the machines other than *victim* that have the address."""
    return [m.name for m in cluster.lab.machines if m is not victim and m.holds(SERVICE)]


def serving(cluster: Powered) -> list[str]:
    """Return the machines that have the address."""
    return [m.name for m in cluster.lab.machines if m.holds(SERVICE)]


def failed(cluster: Powered, victim: Machine) -> bool:
    """Return whether a fencing of *victim* has failed since it was lost."""
    fencing = cluster.raw_status(
        next(m for m in cluster.lab.machines if m.is_on and m is not victim)
    )
    return bool(fencing) and any(
        case["target"] == victim.name for case in fencing["cluster"]["fencing"]["failed"]
    )


def test_a_lie_about_a_node_that_lives_on_recovers_nothing_until_it_is_cut_off(cluster: Powered):
    victim = cluster.holder()
    life = victim.init
    cluster.bmcs[victim.name].set("lie")
    cluster.pcsx("resource update www op monitor interval=1s on-fail=fence")
    cluster.settle()
    victim.run("kill -9 $(cat /run/nginx/nginx.pid)")
    until(lambda: failed(cluster, victim), 60, "the fencing was not believed")
    is_shown_waiting(cluster, victim, "still sending heartbeats")
    assert victim.init == life and victim.holds(SERVICE) and not elsewhere(cluster, victim)
    cluster.bmcs[victim.name].heal()
    until(lambda: victim.init != life and serving(cluster), 60, "recovered once it was cut off")
    cluster.wait_online(3)
    cluster.pcsx("resource update www op monitor interval=10s on-fail=restart")


def test_nobody_takes_the_address_before_a_slow_bmc_has_cut_its_holder_off(cluster: Powered):
    victim = cluster.holder()
    survivor = next(m for m in cluster.lab.machines if m is not victim)
    life = victim.init
    cluster.bmcs[victim.name].set(
        "slow", "15"
    )  # long enough to ask both other nodes for the reason
    victim.cut_link()
    until(
        lambda: any(
            case["target"] == victim.name
            for case in cluster.raw_status(survivor)["cluster"]["fencing"]["open"]
        ),
        30,
        "its fencing is under way",
    )
    is_shown_waiting(cluster, victim, "Fencing is in progress")
    until(lambda: victim.init != life or elsewhere(cluster, victim), 60, "it is cut off")
    assert not elsewhere(cluster, victim)
    until(lambda: serving(cluster), 60, "recovered")


def test_nothing_is_recovered_from_a_node_whose_bmc_hangs_until_it_answers(cluster: Powered):
    victim = cluster.holder()
    cluster.bmcs[victim.name].freeze()
    victim.power_off()
    until(lambda: failed(cluster, victim), 60, "fencing has failed")
    assert not elsewhere(cluster, victim)
    is_shown_waiting(cluster, victim, rf"Fencing has failed .*: ipmi-{victim.name}: \w+: \S")
    cluster.bmcs[victim.name].thaw()
    until(lambda: serving(cluster), 90, "recovered after all")


@pytest.mark.parametrize(
    ("words", "reason", "by_hand"),
    [
        ("password=wrong", "cannot log in|Unable to obtain correct plug status", False),
        ("ip=10.79.0.251", r"10\.79\.0\.251|timed out|did not finish", True),
    ],
)
def test_a_bmc_that_cannot_be_used_recovers_nothing_until_it_can_or_a_person_vouches(
    cluster: Powered, words: str, reason: str, by_hand: bool
):
    victim = cluster.holder()
    # The agent itself gives up on a silent device after 20 s.
    cluster.change(
        victim, f"{words} pcmk_off_timeout=15s pcmk_reboot_timeout=15s pcmk_status_timeout=40s"
    )
    cluster.settle()
    if not by_hand:
        ran = cluster.pcsx(
            f"stonith fence {victim.name} --off --wait=60", cluster.dc(), check=False
        )
        assert ran.status != 0 and victim.is_on
    tested = cluster.pcsx(f"stonith test ipmi-{victim.name}", check=False)
    assert tested.status == 1
    assert "ERROR" in tested.out and "NO ANSWER" not in tested.out
    victim.power_off()
    survivor = cluster.anyone
    until(lambda: victim.name not in cluster.online(survivor), 30, "it is lost")
    begun = time.time()
    until(
        lambda: cluster.history(victim.name)["began_s"] >= int(begun) and failed(cluster, victim),
        60,
        "the cluster's own fencing has begun",
    )
    is_shown_waiting(cluster, victim, reason)
    assert not elsewhere(cluster, victim)
    if by_hand:
        cluster.pcsx(f"stonith confirm {victim.name} --force", survivor)
    else:
        cluster.change(victim, "password=secret")
    until(lambda: serving(cluster), 60, "recovered after all")
    if not victim.is_on:
        victim.power_on()
        cluster.start(victim)
    cluster.wait_online(3, at=survivor)
    timeouts = "pcmk_off_timeout=10s pcmk_reboot_timeout=10s pcmk_status_timeout="
    cluster.settle()
    cluster.change(victim, f"password=secret ip={ADDRESS} {timeouts}")


BAD_ENDS = {
    "code": "exit status 7",
    "signal": "killed by SIGKILL",
    "tell": "cannot log in with ********",
    "flood": "the end of the flood",
    "bytes": "bad \ufffd\ufffd??[31m bytes",
    "hang": "did not finish in time",
}


def test_an_agent_that_ends_badly_fences_nobody_and_the_reason_is_reported_without_secrets(
    cluster: Powered,
):
    victim = other(cluster)
    before = len(cluster.lab.power_log)
    cluster.fencing()
    cluster.pcsx(f"stonith level add 1 {victim.name} power")
    for how, reason in BAD_ENDS.items():
        cluster.pcsx(
            f"stonith update power mischief={how} password=s3cretword pcmk_off_timeout=2s "
            "pcmk_off_retries=1 --force"
        )
        ran = cluster.pcsx(
            f"stonith fence {victim.name} --off --wait=60", cluster.dc(), check=False
        )
        case = cluster.history(victim.name)
        assert ran.status != 0 and case["verdict"] == "failed", how
        assert reason in case["reason"] and reason in ran.err, (how, case, ran)
        assert "s3cretword" not in ran.out + ran.err + cluster.pcsx("status").out + case["reason"]
    assert victim.is_on and cluster.lab.power_log[before:] == []
    for machine in cluster.lab.machines:
        assert "s3cretword" not in (machine.place / "daemon.log").read_text(errors="replace")
    cluster.pcsx(f"stonith level clear target {victim.name}")
    cluster.pcsx("stonith delete power")


def test_a_test_asks_every_device_from_every_node_and_cuts_nothing(cluster: Powered):
    before = list(cluster.lab.power_log)
    results = json.loads(cluster.pcsx("stonith test --json").out)["data"]
    assert {(each["from"], each["target"]) for each in results} == {
        (one.name, two.name) for one in cluster.lab.machines for two in cluster.lab.machines
    }
    assert all(each["ok"] and each["state"] == "on" for each in results)
    assert cluster.lab.power_log == before
