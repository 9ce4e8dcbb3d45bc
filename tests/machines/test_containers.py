"""A Compose stack with a database keeps its data and runs once, with Docker and with Podman."""

from __future__ import annotations

import contextlib
import re

import pytest

from tests.machines import pages
from tests.machines.cluster import WEB
from tests.machines.container_support import FILE, container_cluster, install_engine
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

COMPOSE = {"docker": f"docker compose -f {FILE}", "podman": f"podman-compose -f {FILE}"}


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


@pytest.mark.parametrize("engine", COMPOSE)
def test_stack_survives_a_move_a_power_cut_and_the_old_nodes_return(engine):
    with container_cluster(f"stack-{engine}", is_light=False, has_witness=True) as cluster:
        machines = cluster.machines
        install_engine(machines, engine)
        cluster.prepare_services()
        machines.everywhere(f"ln -sf /usr/bin/{engine} /usr/local/bin/engine && sync")

        # The stack already has data, and restart policies, on the node that would not be chosen.
        orders = Orders(cluster)
        cluster.run(f"{COMPOSE[engine]} up -d", "n2")
        orders.place(machines.address("n2"))

        ((_, recipe),) = pages.section("services/containers", "Run a stack")
        cluster.run(f"{recipe}=600 engine={engine}")
        orders.place()
        assert cluster.place("shop-server") == "n2"

        assert await_two_copies(cluster, "n2") == "n1"
        cluster.run("pcsx resource move shop n1 --wait=600 && pcsx resource clear shop")
        orders.place()
        assert cluster.place("shop-server") == "n1"

        await_two_copies(cluster, "n1")
        cluster.run("sync")  # what the engine knows of its containers must survive
        orders.place()
        machines.cut_power("n1")
        orders.place()

        machines.boot("n1")
        until(lambda: cluster.online() == ["n1", "n2"], PATIENCE_S, "n1 has returned", 3)
        await_two_copies(cluster, "n2")
        assert cluster.run("engine ps --quiet").strip() == ""
        assert cluster.run("engine ps --quiet --all").strip() != ""

        # The usual ways to clean up do not reach the data, on the active node or on the standby.
        cluster.run("pcsx resource disable shop --wait=600")
        machines.everywhere(f"{COMPOSE[engine]} down -v; engine volume prune --force")
        cluster.run("pcsx resource enable shop --wait=600")
        orders.place()

        cluster.check_ran_once()
        assert cluster.fenced(only_confirmed=True) == ["n1"]
