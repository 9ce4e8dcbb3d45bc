"""Remote and foreign nodes in the configuration: nothing is fenced or stopped for them."""

from dataclasses import replace

import pytest
from lxml import etree

from pcsx.cib.changes.replica import Replica
from pcsx.daemon.state.ledger import Ledger
from tests.sim.chaos import EXCLUSIVE, RESOURCES
from tests.sim.cluster import Cluster
from tests.sim.resources.remote_node_configuration_support import REMOTE

GUEST = """<primitive id="vm" class="ocf" provider="pcsx" type="dummy"><meta_attributes id="vm-m">
<nvpair id="vm-r" name="remote-node" value="guest1"/></meta_attributes></primitive>"""


def decided(cluster: Cluster, since: int) -> int:
    return sum("controller transition" in line for line in cluster.trace[since:])


@pytest.mark.parametrize("part", [REMOTE, GUEST])
def test_a_cluster_with_a_remote_node_goes_on_as_without(part: str):
    cluster = Cluster(1, 3, resources=RESOURCES + part)
    cluster.judge.exclusive = set(EXCLUSIVE)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    cluster.run(20_000)
    assert decided(cluster, 0) < 6 and not cluster.judge.fencings
    assert len(cluster.active("vm")) == (part is GUEST)
    (where,) = cluster.active("db")
    cluster.power_off(int(where[1:]))
    cluster.until(lambda: cluster.active("db") != [], 10_000)
    assert {name for _, name, _ in cluster.judge.fencings} == {where}


def test_a_node_that_is_not_a_member_is_not_fenced():
    cluster = Cluster(1, 3, resources=RESOURCES)
    cib = Ledger.restored(cluster.machines[1].disk.snapshot.state).replica.cib.edited(add_foreign)
    state = Ledger(Replica(cib)).snapshot()
    for machine in cluster.machines.values():
        machine.disk.snapshot = replace(machine.disk.snapshot, state=state)
    cluster.boot()
    cluster.until(cluster.at_rest, 10_000)
    cluster.run(30_000)
    assert decided(cluster, 0) < 4 and not cluster.judge.fencings
    assert len(cluster.active("db")) == 1


def add_foreign(tree: etree._Element) -> None:
    etree.SubElement(tree.find("configuration/nodes"), "node", id="9", uname="hanadb9")
