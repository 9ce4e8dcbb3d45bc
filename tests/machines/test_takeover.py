"""Pacemaker serves on three Debian machines; `pcsx cluster takeover` and its way back."""

from __future__ import annotations

import itertools
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.live.pacemaker import CONF
from tests.machines.cluster import Cluster
from tests.machines.rig import NET, Machines, until

pytestmark = pytest.mark.live

ADDRESS = f"{NET}.9"
PROBE = Path(__file__).parents[1] / "live/probe.py"
RESOURCES = f"""<resources><group id="web">
 <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
  <instance_attributes id="vip-a"><nvpair id="vip-ip" name="ip" value="{ADDRESS}"/>
  <nvpair id="vip-m" name="cidr_netmask" value="24"/></instance_attributes>
  <operations><op id="vip-o" name="monitor" interval="60s" timeout="180s"/></operations></primitive>
 <primitive id="www" class="ocf" provider="heartbeat" type="nginx">
  <operations><op id="www-o" name="monitor" interval="60s" timeout="180s"/></operations></primitive>
</group></resources>"""
OPTIONS = """<crm_config><cluster_property_set id="cib-bootstrap-options">
 <nvpair id="o-s" name="stonith-enabled" value="false"/></cluster_property_set></crm_config>"""


@pytest.fixture(scope="module")
def site(deb: Path) -> Iterator[Cluster]:
    """Three machines: Pacemaker runs a web service, our daemons wait in their lobbies."""
    # Corosync locks 170 MB. Beside it and both managers, the rig's 384 MB run out now and then.
    with Machines(3, "takeover", memory="640M") as machines:
        made = Cluster(machines)
        if not machines.kept:
            made.install(deb)
            made.share_key()
            made.start()
            _start_pacemaker(machines)
        yield made


def _start_pacemaker(machines: Machines) -> None:
    """Start Corosync and Pacemaker with a web service. Their states are on a tmpfs: see the rig."""
    nodes = "".join(
        f"node {{\n name: {node}\n nodeid: {node[1:]}\n ring0_addr: {machines.address(node)}\n}}\n"
        for node in machines.nodes
    )
    key = os.urandom(256)
    for node in machines.nodes:
        (machines.folder(node) / "corosync.conf").write_text(CONF % nodes)
        (machines.folder(node) / "authkey").write_bytes(key)
        (machines.folder(node) / "resources.xml").write_text(RESOURCES)
        (machines.folder(node) / "options.xml").write_text(OPTIONS)
    machines.everywhere(
        "mount -t tmpfs tmpfs /var/lib/pacemaker && cd /var/lib/pacemaker && "
        "mkdir -p cib cores pengine blackbox && chown -R hacluster:haclient . && chmod 750 . * && "
        "install -m 644 /host/corosync.conf /etc/corosync/corosync.conf && "
        "install -m 400 /host/authkey /etc/corosync/authkey && "
        "systemctl enable --now corosync pacemaker 2>&1"
    )
    until(lambda: _online(machines) == 3, 300, "Pacemaker is formed", 1)
    machines.run(
        "n1", "cibadmin --modify --allow-create -o crm_config --xml-file /host/options.xml"
    )
    machines.run(
        "n1", "cibadmin --modify --allow-create -o resources --xml-file /host/resources.xml"
    )
    until(lambda: "nginx):\t Started" in machines.run("n1", "crm_mon -1").out, 300, "it serves", 1)


def _online(machines: Machines) -> int:
    ran = machines.run("n1", "crm_mon -1 --output-as=xml", check=False)
    return ran.out.count('online="true"') if 'current_dc present="true"' in ran.out else 0


def lives(machines: Machines) -> list[str]:
    """Return the web server's process and the address of each machine: a restart changes them."""
    line = f"cat /run/nginx.pid 2>/dev/null; ip -br addr show to {ADDRESS}"
    return [ran.out for ran in machines.everywhere(line)]


def silence_s(machines: Machines, during: Callable[[], object]) -> float:
    """Return the longest time without an answer of the address, which is asked every 10 ms."""
    probe = subprocess.Popen(
        ["ip", "netns", "exec", machines.space, sys.executable, str(PROBE), ADDRESS, "br0"],
        stdout=subprocess.PIPE, text=True,
    )  # fmt: skip
    try:
        during()
    finally:
        probe.send_signal(signal.SIGTERM)
        out, _ = probe.communicate(timeout=30)
    answers = [
        float(row.split()[1])
        for row in out.splitlines()
        if row.startswith("echo") and row.split()[2] == "1"
    ]
    return max(later - earlier for earlier, later in itertools.pairwise(answers))


def in_charge(site: Cluster) -> bool:
    """Return whether pcsx manages the resources."""
    return all(each["managed"] for each in site.status()["resources"])


def test_each_step_is_taken_back(site: Cluster):
    before = lives(site.machines)
    site.run("pcsx cluster takeover")
    site.run("pcsx cluster takeover back")
    assert lives(site.machines) == before
    assert "unmanaged" not in site.run("crm_mon -1")


def test_services_run_on_while_pcsx_takes_over(
    site: Cluster, took: Callable[[str, str, float], None]
):
    before = lives(site.machines)
    usual = silence_s(site.machines, lambda: time.sleep(20))  # what the host's load alone costs
    began = time.monotonic()
    silence = silence_s(site.machines, lambda: site.run("pcsx cluster takeover --yes"))
    took("takeover from Pacemaker", "all steps", time.monotonic() - began)
    took("takeover from Pacemaker", "longest time without an answer", silence)
    took("takeover from Pacemaker", "the same while nothing happens", usual)
    assert silence < max(0.1, 2 * usual)
    assert lives(site.machines) == before
    for ran in site.machines.everywhere("systemctl is-active corosync pacemaker; true"):
        assert not {"active", "activating"} & set(ran.out.split())
    until(lambda: site.place("www") and in_charge(site), 300, "pcsx is in charge")
