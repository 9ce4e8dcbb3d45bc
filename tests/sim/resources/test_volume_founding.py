"""Without any review, the agent starts no volume empty while its files may be on another node."""

import pytest

from pcsx.protocol import Tool
from tests.sim import volumes as model
from tests.sim.cluster import Cluster
from tests.sim.configurations import POWER

HOLD_MS = 40_000


def create_cluster():
    cluster = Cluster(1, 3, resources=POWER + model.RESOURCES, constraints=model.CONSTRAINTS)
    return cluster, model.Volumes(cluster)


def assert_held(cluster, volumes):
    cluster.run(HOLD_MS)
    assert volumes.record() is None and not cluster.active(model.SERVICE)


def await_service(cluster):
    cluster.until(lambda: cluster.active(model.SERVICE) == ["n1"], HOLD_MS, 500)


@pytest.mark.parametrize("node", [1, 3])
def test_volume_is_created_once_the_files_are_on_the_source_or_gone(node):
    cluster, volumes = create_cluster()
    volumes.files[3].has_original = True
    cluster.boot()
    assert_held(cluster, volumes)

    volumes.files[node].has_original = node == 1
    await_service(cluster)


@pytest.mark.parametrize("is_drained", [False, True])
def test_empty_volume_waits_for_a_node_that_is_off(is_drained):
    cluster, volumes = create_cluster()
    volumes.files[3].has_original = True
    cluster.boot()
    assert_held(cluster, volumes)
    if is_drained:
        cluster.ask(1, Tool("crm_attribute", ("--node=n3", "--name=standby", "--update=on")))

    cluster.switch_off(cluster.machines[3])
    volumes.files[3].has_original = False
    assert_held(cluster, volumes)

    cluster.switch_on(cluster.machines[3])
    await_service(cluster)
