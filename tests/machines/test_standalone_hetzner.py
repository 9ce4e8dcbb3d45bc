"""The standalone binary alone fences nodes and moves addresses on the Hetzner Cloud stand-in."""

from pathlib import Path

import pytest

from tests.live.cluster import Cluster
from tests.live.hetzner import FLOATING_IPS, TOKEN_FILE, HetznerLab
from tests.live.lab import until

pytestmark = pytest.mark.live

ADDRESSES = (FLOATING_IPS[0], "10.79.0.100", "10.79.0.101")
PCSX = "env -u PYTHONPATH /usr/local/bin/pcsx"
LIST_LOCKS = """
import os
from pcsx.services.hetzner.agent.cluster import alias_lock
with alias_lock():
    os.system('/usr/local/bin/pcsx lock list')
"""
INSTALL = """
set -e
rm -rf /usr/bin/python3* /usr/local/bin/pcsx /etc/systemd/system/pcsx.service
systemctl daemon-reload
/root/pcsx install-unit --now
"""


def test_client_gets_the_service_back_from_a_node_that_is_cut_off(binary: Path):
    with HetznerLab(2, is_standalone=True) as lab:
        cluster = Cluster(lab)
        lab.comes_back = False
        for machine in lab.machines:
            machine.power_on()
            machine.path("/root/pcsx").write_bytes(binary.read_bytes())
            machine.run(f"chmod +x /root/pcsx\n{INSTALL}", timeout_s=300)

        first, second = lab.machines
        nodes = f"n1={first.address} n2={second.address}"
        first.run(f"{PCSX} cluster setup prod {nodes} --cloud hetzner --profile vm <{TOKEN_FILE}")
        first.run(f"{PCSX} property set load-threshold=100000%")
        command = "/bin/busybox httpd -f -p 8080"
        values = f"command='{command}' ip={','.join(ADDRESSES)} port=8080"
        first.run(f"{PCSX} recipe app shop {values} --wait=180", timeout_s=200)

        survivor = cluster.dc()
        victim = first if survivor is second else second
        if lab.holder_of(ADDRESSES[0]) is survivor:
            first.run(f"{PCSX} resource move shop {victim.name} --wait=180", timeout_s=200)
        victim.cut_link()

        def is_served(address):
            return lab.holder_of(address) is survivor and lab.is_reachable(address, 8080)

        until(lambda: all(map(is_served, ADDRESSES)), 180, "the addresses have moved", 0.2)
        assert not victim.is_on

        # A move goes on without the lock, but reports that.
        assert "without the cluster's lock" not in survivor.run(f"{PCSX} status", check=False).out

        python = "$(find /usr/local/lib/pcsx -path '*/bin/python3' | head -1)"
        locks = survivor.run(f'{python} -I -c "{LIST_LOCKS}"').out
        assert f"pcsx-hetzner-aliases: {survivor.name}:" in locks
