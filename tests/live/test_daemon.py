"""Daemons that are stopped, that crash, and that are all killed in the middle of writes."""

import random
import signal
import subprocess
import time
from collections.abc import Callable, Iterator

import pytest

from tests.live.cluster import PCSX, SERVICE, Cluster
from tests.live.daemon_support import Writers, brain_of, daemons, signal_to
from tests.live.lab import Lab, until

pytestmark = pytest.mark.live


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Lab(3) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.fencing()
        cluster.web()
        yield cluster


@pytest.mark.gate
def test_sigterm_hands_resources_over_and_leaves_in_good_order(cluster: Cluster):
    leaver = cluster.holder()
    signal_to(leaver, signal.SIGTERM)
    until(lambda: not daemons(leaver), 60, "the daemon is gone")
    others = [machine for machine in cluster.lab.machines if machine is not leaver]
    until(lambda: cluster.online(others[0]) == {each.name for each in others}, 30, "two online")
    until(lambda: any(machine.holds(SERVICE) for machine in others), 30, "the virtual IP has moved")
    assert cluster.holder() in others
    assert cluster.lab.power_log == [], "who leaves in good order is not fenced"
    cluster.start(leaver)
    cluster.wait_online(3)


def test_a_brain_that_dies_comes_back_and_stops_nothing(cluster: Cluster):
    cluster.settle()
    where = cluster.holder()
    nginx = [pid for pid, line in where.processes().items() if "nginx: master" in line]
    lives = daemons(where)
    subprocess.run(["kill", "-9", str(brain_of(where))], check=True)
    until(lambda: set(daemons(where)) - set(lives), 30, "a new life")
    cluster.wait_online(3)
    cluster.settle()
    assert cluster.holder() is where and cluster.lab.power_log == []
    assert [pid for pid, line in where.processes().items() if "nginx: master" in line] == nginx


def test_every_acknowledged_write_outlives_kill_9_of_all_daemons(
    cluster: Cluster, figure: Callable[[str, str, float | str], None]
):
    chance = random.Random(1)
    acknowledged: list[str] = []
    for life in range(3):
        cluster.wait_online(3)
        writers = Writers(cluster, f"w{life}")
        until(lambda w=writers: len(w.acknowledged) > 6, 60, "writes")
        time.sleep(chance.random())
        victims = [str(pid) for machine in cluster.lab.machines for pid in daemons(machine)]
        # Some of them are gone already, with the first of their own.
        subprocess.run(["kill", "-9", *victims], check=False, capture_output=True)
        acknowledged += writers.end()
        for machine in cluster.lab.machines:
            cluster.start(machine)
        cluster.wait_online(3)
    text = cluster.pcsx("cluster cib", cluster.lab.machines[-1]).out
    assert [name for name in acknowledged if f'"{name}"' not in text] == []
    figure("3 nodes", "writes acknowledged in three lives, all there", str(len(acknowledged)))


def test_status_and_changes_cost_little(
    cluster: Cluster, figure: Callable[[str, str, float | str], None]
):
    cluster.wait_online(3)
    began = time.time()
    cluster.lab.machines[0].run(f"{PCSX} status")
    figure("3 nodes", "pcsx status, one run", time.time() - began)
