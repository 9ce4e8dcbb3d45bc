"""Faults and reboots of machines, while a client uses the web service."""

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from tests.figures import Figure
from tests.machines.cluster import WEB, Cluster
from tests.machines.rig import Machines, until
from tests.machines.watch import Client

PATIENCE_S = 300
"""On a busy host agents are slow; a test fails by a wrong state, not by a late one."""


def move_by(
    cluster: Cluster, figure: Figure, scenario: str, strike: Callable[[str], object]
) -> str:
    """Strike the machine that runs the web service until another one serves; return the first."""
    active = cluster.place("nginx")
    with Client(cluster.machines, WEB) as client:
        until(lambda: client.last, 60, "the service answers before the scenario")
        strike(active)
        until(
            lambda: cluster.place("nginx") not in ("", active), PATIENCE_S, "another machine serves"
        )
        moved = time.monotonic()
        until(lambda: client.last > moved, 60, "the service answers after the scenario")
    figure(scenario, "longest time without an answer", client.longest_s)
    return active


@contextmanager
def repeated(work: Callable[[], object], pause_s: float) -> Iterator[None]:
    """Call *work* again and again in a thread."""
    ended = threading.Event()

    def repeat() -> None:
        while not ended.wait(pause_s):
            work()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
        assert thread.is_alive()
    finally:
        ended.set()
        thread.join()


@contextmanager
def switched_on_again(machines: Machines) -> Iterator[list[str]]:
    """Start each machine that has gone down, as hardware does; yield the order of the reboots."""
    order: list[str] = []

    def look() -> None:
        for node in machines.nodes:
            if not machines.is_on(node):
                order.append(node)
                machines.power_on(node)

    with repeated(look, 0.3):
        yield order
