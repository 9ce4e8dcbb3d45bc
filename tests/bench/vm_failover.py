"""Failover of a guest, beside Pacemaker: `python -m tests.bench.vm_failover [RUNS]`.

Needs root. Three Debian 13 machines run real libvirt and one tiny guest, first under pcsx with the
recipe `vm`, then under Pacemaker with `VirtualDomain`. The figure is the time from the power cut of
the guest's host, which is not the DC, to the guest's new QEMU process. Both clusters have their
default timers and the same fence agent, whose BMC takes 2 s for each request.
"""

import contextlib
import os
import re
import shutil
import socket
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from tests.bench.figures import compared
from tests.bench.outage import AGENT, WELL_S
from tests.machines.cluster import Cluster
from tests.machines.hosts import PACKAGES, SHARED, HypervisorHosts
from tests.machines.rig import Machines, until
from tests.packaging.builds import build_deb

GOAL: Final = 0.3
_GUEST: Final = 90
_SOCKET: Final = f"{SHARED}/power.sock"
_COROSYNC: Final = """totem {{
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
_RESOURCES: Final = f"""<resources>
<primitive id="bmc" class="stonith" type="fence_bmc"><instance_attributes id="bmc-a">
<nvpair id="bmc-s" name="sockets" value="{_SOCKET}"/>
<nvpair id="bmc-l" name="pcmk_host_list" value="n1 n2 n3"/></instance_attributes></primitive>
<primitive id="vm1" class="ocf" provider="heartbeat" type="VirtualDomain">
<instance_attributes id="vm1-a"><nvpair id="vm1-c" name="config" value="/root/vm1.xml"/>
<nvpair id="vm1-h" name="hypervisor" value="qemu:///system"/></instance_attributes>
<meta_attributes id="vm1-m">
<nvpair id="vm1-r" name="target-role" value="Stopped"/></meta_attributes>
<operations><op id="vm1-start" name="start" interval="0" timeout="90s"/>
<op id="vm1-monitor" name="monitor" interval="10s" timeout="30s"/></operations></primitive>
</resources>"""


@contextlib.contextmanager
def _power_switch(hosts: HypervisorHosts) -> Iterator[set[str]]:
    """Serve the fence agent; yield the hosts that are off. They stay off, to save the processor."""
    off: set[str] = set()

    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                with server.accept()[0] as client:
                    verb, _, node = client.recv(100).decode().partition(" ")
                    if verb == "off":
                        hosts.machines.cut_power(node)
                        off.add(node)
                    elif verb == "on":
                        off.discard(node)
                    state = "off" if node in off else "on"
                    with contextlib.suppress(OSError):
                        client.sendall(("n1\nn2\nn3" if verb == "list" else state).encode())

    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(hosts.shared / Path(_SOCKET).name))
        server.listen()
        threading.Thread(target=serve, daemon=True).start()
        yield off


def _start_ours(machines: Machines, deb: Path) -> None:
    cluster = Cluster(machines)
    cluster.install(deb)
    cluster.share_key()
    cluster.start()
    cluster.run("pcsx cluster setup lab n1 n2 n3")
    cluster.run(f"pcsx stonith create bmc fence_bmc sockets={_SOCKET} pcmk_host_list='n1 n2 n3'")
    others = ",".join(node for node in machines.nodes if node != cluster.dc())
    cluster.run(f"pcsx recipe run vm id=vm1 config=/root/vm1.xml nodes={others} --wait=120")
    time.sleep(WELL_S)


def _start_theirs(machines: Machines) -> None:
    nodes = "".join(
        f"  node {{\n    name: {node}\n    nodeid: {node[1:]}\n    ring0_addr: {node}\n  }}\n"
        for node in machines.nodes
    )
    machines.run("n1", f"corosync-keygen -k {SHARED}/authkey")
    machines.everywhere(
        f"cat >/etc/corosync/corosync.conf <<'EOF'\n{_COROSYNC.format(nodes=nodes)}EOF\n"
        f"cp {SHARED}/authkey /etc/corosync/ && systemctl start corosync pacemaker"
    )

    def status() -> str:
        return machines.run("n1", "crm_mon -1", check=False).out

    until(lambda: "Online: [ n1 n2 n3 ]" in status(), 120, "Pacemaker is formed", 1)
    (dc,) = re.findall(r"Current DC: (n\d)", status())
    machines.run(
        "n1",
        f"cibadmin --replace --scope resources --xml-text '{_RESOURCES}' && "
        f"crm_resource --ban -r vm1 -N {dc} && crm_resource -r vm1 --meta -d target-role && "
        "crm_resource --wait",
    )


def _measure(deb: Path | None) -> float:
    """Return the seconds until the new process, under pcsx from *deb*, or else under Pacemaker."""
    packages = PACKAGES if deb else f"{PACKAGES} pacemaker corosync pacemaker-cli-utils"
    with Machines(3, "vm-bench", light=True, packages=packages) as machines:
        hosts = HypervisorHosts(machines)
        hosts.prepare()
        hosts.start_libvirt()
        shutil.copy(AGENT, hosts.shared / "fence_bmc")
        # Probing the emulator takes libvirt seconds, once after its installation.
        machines.everywhere(f"install {SHARED}/fence_bmc /usr/sbin && virsh capabilities")
        for node in machines.nodes:
            hosts.write_guest("vm1", _GUEST, node)
        with _power_switch(hosts) as off:
            _start_ours(machines, deb) if deb else _start_theirs(machines)
            hosts.identity(_GUEST)
            (victim,) = hosts.hosts_of("vm1")
            began = time.monotonic()
            machines.cut_power(victim)
            off.add(victim)
            until(lambda: set(hosts.hosts_of("vm1")) - {victim}, 120, "the guest restarts", 0.05)
            return time.monotonic() - began


def main(runs: int) -> None:
    """Measure and print."""
    if os.geteuid() != 0:
        sys.exit("failover is measured on real hosts, which needs root")
    ours = []
    theirs = []
    with tempfile.TemporaryDirectory() as directory:
        deb = build_deb(Path(directory))
        for _ in range(runs):
            ours.append(_measure(deb))
            print(f"  pcsx: {ours[-1]:.2f} s", flush=True)
            theirs.append(_measure(None))
            print(f"  Pacemaker: {theirs[-1]:.2f} s", flush=True)
    print("\nSeconds from the power cut to the guest's new process:\n")
    print(compared([("ocf:pcsx:vm", ours, "Pacemaker, VirtualDomain", theirs, GOAL)]))


if __name__ == "__main__":
    main(int(sys.argv[1]) if len(sys.argv) > 1 else 1)
