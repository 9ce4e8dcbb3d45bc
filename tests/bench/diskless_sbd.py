"""Pacemaker with diskless SBD on the machines of a lab, from Debian's units and default settings.

The watchdogs are pipes. sbd and Pacemaker reset a machine themselves when they are in trouble, so
their units can reach neither `reboot(2)` nor SysRq, and that is checked before they start.
Debian's package enables sbd on the host, which keeps Pacemaker from starting in the machines of
other tests. Run `systemctl disable sbd` after you install it.
"""

import os
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final

from tests.live import shop
from tests.live.cluster import SERVICE
from tests.live.lab import Lab, Machine, until
from tests.live.systemd import SystemdMachine

WAIT_S: Final = 10
"""`stonith-watchdog-timeout`: twice `SBD_WATCHDOG_TIMEOUT`, as Pacemaker's manual recommends."""
_UNITS: Final = ("corosync", "sbd", "pacemaker")
_CONFINEMENT: Final = (
    "CapabilityBoundingSet=~CAP_SYS_BOOT",
    "InaccessiblePaths=-/proc/sysrq-trigger -/proc/sys/kernel/sysrq",
)
_CAP_SYS_BOOT: Final = 1 << 22
_COROSYNC_CONF: Final = """totem {{
  version: 2
  cluster_name: lab
  crypto_cipher: aes256
  crypto_hash: sha256
}}
quorum {{
  provider: corosync_votequorum
}}
nodelist {{
{nodes}}}
"""
_RESOURCES: Final = f"""<resources><group id="shop">
<primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
<instance_attributes id="vip-params"><nvpair id="vip-ip" name="ip" value="{SERVICE}"/>
</instance_attributes></primitive>
<primitive id="program" class="systemd" type="shop"/>
</group></resources>"""


class PacemakerCluster:
    """A Pacemaker cluster that runs the program of `shop` behind a virtual IP."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    def form(self) -> None:
        """Start all nodes, enable watchdog fencing, and start the program."""
        self.lab.power_on()
        for machine in self.lab.machines:
            _start(machine)
        self._await_nodes()

        first = self.lab.machines[0]
        first.run(f"crm_attribute --name stonith-watchdog-timeout --update {WAIT_S}s")
        first.run("crm_attribute --type rsc_defaults --name resource-stickiness --update 100")
        first.run(f"cibadmin --replace --scope resources --xml-text '{_RESOURCES}'")
        self._settle()

    def holder(self) -> Machine:
        """Return the machine that has the virtual IP."""
        (holder,) = [machine for machine in self.lab.machines if machine.holds(SERVICE)]
        return holder

    def is_dc(self, machine: Machine) -> bool:
        """Return whether *machine* is the DC."""
        return machine.run("crmadmin --dc_lookup").out.split()[-1] == machine.name

    def rejoin(self, machine: Machine) -> None:
        """Power *machine* on, and wait until the cluster is idle again."""
        machine.power_on()
        _start(machine)
        self._await_nodes()
        self._settle()

    def _await_nodes(self) -> None:
        def are_all_online() -> bool:
            status = self.lab.machines[0].run("crm_mon --output-as=xml", check=False).out
            online = status.count('online="true"')
            return 'with_quorum="true"' in status and online == len(self.lab.machines)

        until(are_all_online, 180, "all nodes of Pacemaker online", 1)

    def _settle(self) -> None:
        self.lab.machines[0].run("crm_resource --wait --timeout=100")


def _start(machine: Machine) -> None:
    _check_confinement(machine)
    machine.run("systemctl enable sbd && systemctl start pacemaker")


def _check_confinement(machine: Machine) -> None:
    """Raise unless the settings of `_CONFINEMENT` take effect on *machine*."""
    properties = " ".join(f"--property='{setting}'" for setting in _CONFINEMENT)
    confined = f"systemd-run --quiet --pipe --wait {properties}"

    capabilities = machine.run(f"{confined} grep CapBnd /proc/self/status").out.split()[1]
    assert not int(capabilities, 16) & _CAP_SYS_BOOT, "sbd could reboot"
    assert machine.run(f"{confined} test -w /proc/sysrq-trigger", check=False).status, "SysRq works"
    assert not list(machine.path("/dev").glob("watchdog*")), "a real watchdog is within reach"


def _configure(machine: Machine, key: bytes) -> None:
    nodes = "".join(
        f"  node {{\n    name: {node.name}\n    nodeid: {node.number}\n"
        f"    ring0_addr: {node.address}\n  }}\n"
        for node in machine.lab.machines
    )
    machine.put("/etc/corosync/corosync.conf", _COROSYNC_CONF.format(nodes=nodes).encode())
    machine.put("/etc/corosync/authkey", key, 0o400)

    # With -T, sbd does not set the device's timeout, which a pipe would refuse.
    overrides = b"SBD_WATCHDOG_DEV=/rig/watchdog\nSBD_OPTS=-T\n"
    machine.put("/etc/default/sbd", Path("/etc/default/sbd").read_bytes() + overrides)

    drop_in = "\n".join(("[Service]", *_CONFINEMENT, ""))
    for unit in _UNITS:
        machine.put(f"/etc/systemd/system/{unit}.service.d/confined.conf", drop_in.encode())
    machine.put(
        "/etc/systemd/system/shop.service", f"[Service]\nExecStart={shop.PROGRAM}\n".encode()
    )


@contextmanager
def pacemaker_with_sbd() -> Iterator[PacemakerCluster]:
    """Yield three nodes that are running the program."""
    key = os.urandom(256)
    with Lab(3, SystemdMachine) as lab, ExitStack() as pipes:
        shop.install(lab)
        for machine in lab.machines:
            _configure(machine, key)
            watchdog = machine.place / "share/watchdog"
            watchdog.parent.mkdir(parents=True)
            os.mkfifo(watchdog)
            pipes.callback(os.close, os.open(watchdog, os.O_RDWR))

        cluster = PacemakerCluster(lab)
        cluster.form()
        yield cluster
