"""The manual's commands create a cluster without DNS, and no node's address is typed."""

import re
from pathlib import Path

import pytest

from tests.machines import readme
from tests.machines.cluster import Cluster
from tests.machines.rig import Machines, until

pytestmark = pytest.mark.live


def test_manual_creates_a_cluster_twice_and_removes_it(deb: Path):
    commands = readme.bmc_tutorial()
    with Machines(3, "readme", light=True) as machines:
        typed = re.findall(r"[\d.]+", " ".join(line for _, line in commands))
        assert not set(typed) & set(map(machines.address, machines.nodes))
        cluster = Cluster(machines)
        cluster.install(deb)
        cluster.start()
        cluster.found_by(commands)
        assert cluster.online() == machines.nodes
        assert "this does not affect pcsx" in cluster.run("pcsx cluster check")

        (_, destroy), *uninstall = readme.page("operate/uninstall")
        cluster.run(destroy)
        assert not cluster.page()
        (_, discover), _, (_, unattended) = readme.page("configure/discovery")
        until(lambda: cluster.run(discover).count("port 5450") == 3, 60, "all nodes are found")
        cluster.share_key()
        machines.everywhere(unattended)
        assert cluster.online() == machines.nodes
        assert all("Nothing to do" in ran.out for ran in machines.everywhere(unattended))

        cluster.run(destroy)
        for _, line in uninstall:
            machines.everywhere(line)
        machines.everywhere("test ! -e /var/lib/pcsx -a ! -e /etc/pcsx -a ! -e /usr/bin/pcsx")
