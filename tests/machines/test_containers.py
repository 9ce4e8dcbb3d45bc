"""A Compose stack with a database keeps its data and runs once, with Docker and with Podman."""

import pytest

from tests.machines import pages
from tests.machines.container_support import FILE, container_cluster, install_engine
from tests.machines.orders_support import Orders, await_two_copies
from tests.machines.rig import until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

COMPOSE = {"docker": f"docker compose -f {FILE}", "podman": f"podman-compose -f {FILE}"}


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
