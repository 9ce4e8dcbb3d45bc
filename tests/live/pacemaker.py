"""Debian's Corosync and Pacemaker on the machines of a lab, as their own units."""

import os
from typing import Final

from tests.live.lab import Lab, Machine, until

CONF: Final = """totem {
  version: 2
  cluster_name: shop
  transport: knet
  crypto_cipher: aes256
  crypto_hash: sha256
}
logging {
  to_syslog: yes
}
quorum {
  provider: corosync_votequorum
}
nodelist {
%s}
"""


class Pacemaker:
    """The peer on all machines of *lab*, which have a systemd."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        nodes = "".join(
            f"  node {{\n  name: {one.name}\n  nodeid: {n}\n  ring0_addr: {one.address}\n  }}\n"
            for n, one in enumerate(lab.machines, 1)
        )
        key = os.urandom(256)
        for machine in lab.machines:
            machine.put("/etc/corosync/corosync.conf", (CONF % nodes).encode())
            machine.put("/etc/corosync/authkey", key, 0o400)

    @property
    def anyone(self) -> Machine:
        return self.lab.machines[0]

    def start(self) -> None:
        """Start it on all machines, at boot too, and wait until all nodes are online."""
        for machine in self.lab.machines:
            machine.run("systemctl enable --now corosync pacemaker 2>&1")
        until(lambda: self.online() == len(self.lab.machines), 120, "Pacemaker is formed", 0.5)

    def online(self) -> int:
        """Return how many nodes are online under a DC."""
        ran = self.anyone.run("/usr/sbin/crm_mon -1 --output-as=xml", check=False)
        return ran.out.count('online="true"') if 'current_dc present="true"' in ran.out else 0

    def add(self, xml: str, scope: str) -> None:
        """Add *xml* to a section of the configuration."""
        self.anyone.put("/rig/part.xml", xml.encode())
        self.anyone.run(
            f"/usr/sbin/cibadmin --modify --allow-create -o {scope} --xml-file /rig/part.xml"
        )

    def settle(self) -> None:
        self.anyone.run("/usr/sbin/crm_resource --wait --timeout=120")

    def managed(self) -> bool:
        """Return whether it is in charge of the resources: not in maintenance mode."""
        return "unmanaged" not in self.anyone.run("/usr/sbin/crm_mon -1r").out

    def runs(self, machine: Machine) -> str:
        """Return whether its units are active and start at boot, as systemd says it."""
        words = "corosync pacemaker"
        active = machine.run(f"systemctl is-active {words}", check=False).out.split()
        enabled = machine.run(f"systemctl is-enabled {words}", check=False).out.split()
        return " ".join([*active, *enabled])
