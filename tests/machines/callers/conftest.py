"""Three light machines with our package and the callers, and a new cluster for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.callers.support import found, is_up
from tests.machines.cluster import Cluster
from tests.machines.rig import Machines, until
from tests.machines.scenario import PATIENCE_S

PACKAGES = (
    "booth drbd-utils postgresql mariadb-server openssl stunnel4 "
    "files:booth-pacemaker files:resource-agents-paf"
)


@pytest.fixture(scope="package")
def machines(deb: Path) -> Iterator[Machines]:
    """Debian 13: the boothd of Debian 12 is not usable on new kernels."""
    with Machines(3, "callers", light=True, release=13, packages=PACKAGES) as cluster:
        if not cluster.kept:
            Cluster(cluster).install(deb)
        yield cluster


@pytest.fixture
def waiting_nodes(machines: Machines) -> Cluster:
    """Daemons without a cluster, on machines without the tools in /usr/sbin."""
    for node in machines.nodes:
        machines.cut_power(node)
    for node in machines.nodes:  # only now, or the last test's cluster would fence them
        machines.power_on(node)
    for node in machines.nodes:
        until(lambda node=node: is_up(machines, node), PATIENCE_S, f"{node} is up")
    machines.everywhere("pcsx compat remove && rm -rf /var/lib/pcsx/*")
    cluster = Cluster(machines)
    cluster.share_key()
    machines.everywhere("systemctl start pcsx")  # not enabled: each test begins without a daemon
    return cluster


@pytest.fixture
def cluster(waiting_nodes: Cluster) -> Iterator[Cluster]:
    """A cluster of all machines, with fencing, after `pcsx compat install`."""
    machines = waiting_nodes.machines
    machines.everywhere("pcsx compat install")
    found(waiting_nodes, "callers", machines.nodes)
    for node in machines.nodes:
        waiting_nodes.run(
            f"pcsx stonith create power-{node} fence_pcsx_ipmi ip={machines.bmc(node)} "
            f"username=admin password=secret pcmk_host_list={node}"
        )
    yield waiting_nodes
    for node in machines.nodes:  # a BMC may still be switching a fenced machine on
        until(lambda node=node: is_up(machines, node), PATIENCE_S, f"{node} is up")
