"""A client of the shop in a stack, and the wait for the mirror of its data."""

import contextlib
import re

from tests.machines.cluster import WEB
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S


def request_order(cluster, address):
    with contextlib.suppress(OSError), cluster.machines.connect(address, 80, 20) as client:
        client.sendall(b"GET /cgi-bin/order HTTP/1.0\r\n\r\n")
        if number := re.search(r"^:(\d+)", client.makefile().read(), re.MULTILINE):
            return int(number[1])
    return 0


class Orders:
    """A client that checks that the database remembers every order that it has acknowledged."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._count = 0

    def place(self, address=WEB):
        def is_placed():
            number = request_order(self._cluster, address)
            assert number == 0 or number > self._count, "an order has been lost"
            self._count = number or self._count
            return number

        until(is_placed, PATIENCE_S, "the shop takes an order", 1)


def await_two_copies(cluster, active):
    """Return the node with the standby copy, once that is current."""
    standbys = []

    def is_mirrored():
        cstate = cluster.run("cat /proc/drbd", active)
        standbys[:] = [
            node
            for node in cluster.machines.nodes
            if "ro:Secondary/Primary ds:UpToDate/UpToDate"
            in cluster.machines.run(node, "cat /proc/drbd", check=False).out
        ]
        return standbys and "Primary/Secondary" in cstate

    until(is_mirrored, PATIENCE_S, "the data has two copies", 2)
    cluster.run("pcsx status wait", active)
    return standbys[0]
