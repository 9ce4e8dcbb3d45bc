"""After a two-node split without fencing, the copy that still has its link keeps the clients."""

import pytest

from tests.live.cluster import SERVICE, Cluster
from tests.live.lab import Lab, Machine, sh, until

pytestmark = pytest.mark.live


def holders(lab: Lab) -> list[Machine]:
    return [machine for machine in lab.machines if machine.holds(SERVICE)]


def client_uses(lab: Lab, machine: Machine) -> bool:
    """Return whether the client's ARP cache has the MAC address of *machine* for the service."""
    mac = machine.run("ip -br link show eth0").out.split()[2]
    return mac in sh(["ip", "-n", lab.outside, "neigh", "show", SERVICE])


def test_copy_that_kept_its_link_stays_and_announces_an_address_of_ipaddr2():
    with Lab(2) as lab:
        cluster = Cluster(lab)
        cluster.form()
        cluster.pcsx("property set stonith-enabled=false --force")
        agent = f"ocf:heartbeat:IPaddr2 ip={SERVICE} cidr_netmask=24"
        cluster.pcsx(f"resource create vip {agent} meta requires=nothing --wait=120")
        (first,) = holders(lab)
        (second,) = (machine for machine in lab.machines if machine is not first)
        log = second.place / "daemon.log"

        # The active node is unplugged, so the newer copy is the one that has served.
        first.cut_link()
        until(lambda: len(holders(lab)) == 2, 60, "both nodes have the address")
        until(lambda: "vip start ok" in log.read_text(), 60, "start")
        first.reconnect_link()
        until(lambda: holders(lab) == [second], 90, "only the serving copy is left")
        cluster.wait_online(2)

        # Both keep their links, and the client has followed the copy that is going to stop.
        lab.partition([first], [second])
        until(lambda: len(holders(lab)) == 2, 60, "both nodes have the address")
        mac = first.run("ip -br link show eth0").out.split()[2]
        neighbour = ["neigh", "replace", SERVICE, "lladdr", mac, "dev", "eth0", "nud", "stale"]
        sh(["ip", "-n", lab.outside, *neighbour])
        assert client_uses(lab, first)

        lab.partition()
        until(lambda: holders(lab) == [second], 90, "only the older copy is left")
        until(lambda: client_uses(lab, second), 30, "the address is announced again")
        assert "vip stop" not in log.read_text()
