"""The fixture `typed` keeps the simulator consistent, whatever the shell does."""

import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from pcsx.client import Client
from pcsx.protocol import Tool
from tests.sim.cluster import Cluster


def test_only_one_thread_advances_the_simulator_at_a_time(typed, monkeypatch):
    cluster = Cluster(1, 1)
    cluster.boot()
    cluster.until(cluster.at_rest, 40_000)
    real_run = Cluster.run
    inside = []
    overlapped = Event()

    def run(self, *args):
        inside.append(self)
        if len(inside) > 1:
            overlapped.set()
        overlapped.wait(0.05)  # Gives the other threads time to enter.
        real_run(self, *args)
        inside.pop()

    monkeypatch.setattr(Cluster, "run", run)
    request = Tool("attrd_updater", ("--name=a", "--update=1"))
    with typed.connected(cluster, 1), ThreadPoolExecutor(3) as threads:
        tasks = [threads.submit(Client().call, request) for _ in range(2)]
        tasks.append(threads.submit(time.sleep, 0.01))
    assert not overlapped.is_set()
    assert [task.exception() for task in tasks] == [None] * 3
