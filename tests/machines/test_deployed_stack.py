"""A stack from a registry is deployed from one node, and follows to a machine that joins blank."""

import copy

import pytest

from tests.machines.cluster import WEB
from tests.machines.container_support import container_cluster, prepare_engines
from tests.machines.orders_support import Orders, await_two_copies
from tests.machines.registry_support import IMAGE, TRUST, registry_for
from tests.machines.volume_support import SPEED_UP, TRUST_USERS

pytestmark = pytest.mark.live

START_DOCKER = f"{TRUST} systemctl enable --now docker.socket docker && sync"
STACK = f"""\
services:
  web:
    image: {IMAGE}:1
    ports: ["80:80"]
    volumes: [orders:/data]
    environment: ["TOKEN=${{TOKEN:?}}"]
volumes:
  orders:
"""
APP = f"""\
[app.shop]
compose = "compose.yaml"
engine = "docker"
data = "all"
size = "64M"
ip = "{WEB}"
port = 80
secrets = ["TOKEN"]
migrate = "docker compose run --rm web sh -c 'echo >>/data/orders'"
"""


def join_blank(cluster, node, survivor):
    """Follow the manual's steps for a new machine, in place of one that has been removed."""
    machine = copy.copy(cluster.machines)
    machine.nodes = [node]
    machine.boot(node)
    machine.update_code()
    prepare_engines(machine, is_light=False)
    machine.run(node, f"{SPEED_UP}; {TRUST_USERS}; {START_DOCKER}; systemctl enable --now pcsx")

    token = max(cluster.run("pcsx cluster token 2>/dev/null", survivor).split(), key=len)
    cluster.run(f"pcsx cluster join {token}", node)


def test_stack_survives_a_power_cut_and_the_replacement_of_a_machine():
    with (
        container_cluster("blank-stack", is_light=False, has_witness=True) as cluster,
        registry_for(cluster.machines) as registry,
    ):
        machines = cluster.machines
        machines.everywhere(START_DOCKER)
        registry.push("1", "one")
        machines.put("/root/shop/compose.yaml", STACK, ["n1"])
        machines.put("/root/shop/shop.toml", APP, ["n1"])
        cluster.run("echo hunter22 | pcsx app secret set shop TOKEN")
        cluster.run("pcsx apply /root/shop/shop.toml --wait=600")

        # The migration has written the first line, so it has seen the mirrored volume.
        assert cluster.run(f"curl -s http://{WEB}/cgi-bin/order").strip() == ":2"
        registry.push("1", "moved")

        orders = Orders(cluster)
        first = cluster.place("shop-server")
        second = await_two_copies(cluster, first)
        orders.place()
        with machines.unplugged(first):
            orders.place()
            # Later, its BMC would have switched it on again.
            cluster.run(f"pcsx cluster node remove {first}", second)
            machines.erase(first)
        join_blank(cluster, first, second)

        assert await_two_copies(cluster, second) == first
        orders.place()
        with machines.unplugged(second):
            orders.place()
            assert cluster.run(f"curl -s http://{WEB}/version", first) == "one"
