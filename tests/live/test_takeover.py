"""`pcsx cluster takeover`: a running Pacemaker cluster becomes ours, and its services run on."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live import systemd
from tests.live.cluster import NGINX, SERVICE, Cluster
from tests.live.lab import Lab, until
from tests.live.pacemaker import Pacemaker

pytestmark = [
    pytest.mark.live,
    pytest.mark.skipif(not systemd.is_there(), reason="needs systemd"),
]

RESOURCES = f"""<resources>
<primitive id="power" class="stonith" type="fence_dummy"><instance_attributes id="power-a">
 <nvpair id="power-h" name="pcmk_host_list" value="n1 n2 n3"/></instance_attributes></primitive>
<group id="web">
 <primitive id="vip" class="ocf" provider="heartbeat" type="IPaddr2">
  <instance_attributes id="vip-a"><nvpair id="vip-ip" name="ip" value="{SERVICE}"/>
  <nvpair id="vip-m" name="cidr_netmask" value="24"/>
  <nvpair id="vip-n" name="nic" value="eth0"/></instance_attributes>
  <operations><op id="vip-monitor" name="monitor" interval="5s"/></operations></primitive>
 <primitive id="www" class="ocf" provider="heartbeat" type="nginx"><instance_attributes id="www-a">
  <nvpair id="www-c" name="configfile" value="/etc/pcsx/nginx.conf"/></instance_attributes>
  <operations><op id="www-monitor" name="monitor" interval="5s"/></operations></primitive>
</group>
<clone id="db-clone"><meta_attributes id="db-m"><nvpair id="db-p" name="promotable" value="true"/>
 </meta_attributes><primitive id="db" class="ocf" provider="pacemaker" type="Stateful"><operations>
 <op id="db-m1" name="monitor" interval="10s" role="Promoted"/>
 <op id="db-m2" name="monitor" interval="11s" role="Unpromoted"/></operations></primitive></clone>
<bundle id="box"><meta_attributes id="box-m">
 <nvpair id="box-t" name="target-role" value="Stopped"/></meta_attributes>
 <podman image="local/box:1"/><network control-port="3122"/>
 <primitive id="inner" class="ocf" provider="pacemaker" type="Dummy"/></bundle>
</resources>"""

COMMAND = f"""#!{sys.executable}
import sys
sys.path.insert(0, {str(Path(__file__).parents[2])!r})
from pcsx.__main__ import program
program()
"""
HOOK = "env -i PATH=/sbin:/usr/sbin:/bin:/usr/bin crm_attribute -n hooked"

REFUSES = b"[Unit]\nRefuseManualStop=yes\n"
ADDS_A_RESOURCE = b"""[Service]
# The checkout may be in /var/tmp.
PrivateTmp=no
ExecStopPost=/usr/local/bin/pcsx resource create a ocf:pcsx:dummy
"""
PRIMARY = ("master", "promoted")
"""What the agent's file says where it is promoted, by its release."""


class Site:
    """Three machines where Pacemaker runs services, and pcsx is waiting to join a cluster."""

    def __init__(self, lab: Lab) -> None:
        self.lab, self.ours, self.theirs = lab, Cluster(lab), Pacemaker(lab)
        for machine in lab.machines:
            machine.put("/etc/pcsx/nginx.conf", NGINX.encode())
            machine.put("/usr/local/bin/pcsx", COMMAND.encode(), 0o755)
        lab.power_on()
        for machine in lab.machines:
            machine.run("mkdir -p /run/nginx /var/log/nginx")

    def serve(self) -> None:
        self.theirs.start()
        self.theirs.add(RESOURCES, "resources")
        self.theirs.settle()
        until(lambda: self.promoted() and self.holder(), 60, "all runs")
        for machine in self.lab.machines:
            self.ours.start(machine)

    def holder(self) -> list[str]:
        return [machine.name for machine in self.lab.machines if machine.holds(SERVICE)]

    def promoted(self) -> list[str]:
        """Return the machines on which the database says that it is the primary."""
        state = "cat /run/Stateful-db.state; true"
        return [
            each.name
            for each in self.lab.machines
            if each.run(state).out.strip().lower() in PRIMARY
        ]

    def lives(self) -> dict[str, str]:
        """Return what would differ if a service had been restarted or changed its role."""
        command = "cat /run/nginx/nginx.pid; stat -c %Y:%i /run/Stateful-db.state; ip -br addr"
        return {machine.name: machine.run(f"{command}; true").out for machine in self.lab.machines}


@pytest.fixture
def site() -> Iterator[Site]:
    with Lab(3, systemd.SystemdMachine) as lab:
        site = Site(lab)
        site.serve()
        yield site


@pytest.mark.gate
def test_services_run_on_while_pcsx_takes_over(site: Site):
    before = site.lives()
    probe = site.lab.probe(SERVICE)
    began = time.time()
    ran = site.ours.pcsx("cluster takeover --yes", check=False)
    assert ran.status == 0, ran.out + ran.err
    site.ours.settle()
    seen = probe.stop()
    assert site.lives() == before
    print(ran.out, ran.err, f"away for {seen.outage_s(began):.3f} s", sep="\n")
    assert seen.outage_s(began) < 0.1
    assert {site.theirs.runs(m) for m in site.lab.machines} == {
        "inactive inactive disabled disabled"
    }
    status = site.ours.status()
    assert status["problems"] == []
    assert site.ours.where("vip") == site.holder()
    for machine in site.lab.machines:
        machine.run(f"{HOOK} -v {machine.name} && test -x /usr/sbin/crm_attribute.distrib")
        assert machine.run(f"{HOOK} -Gq").out == f"{machine.name}\n"


def test_each_step_is_taken_back(site: Site):
    before = site.lives()
    serves = {"active active enabled enabled"}
    site.ours.pcsx("cluster takeover")  # without --yes it ends where both run side by side
    assert {site.theirs.runs(machine) for machine in site.lab.machines} == serves
    assert site.ours.where("vip") == site.holder()
    site.ours.pcsx("cluster takeover back")
    assert (site.lives(), site.theirs.managed()) == (before, True)

    site.lab["n3"].put("/run/systemd/system/corosync.service.d/50-test.conf", REFUSES)
    site.lab["n3"].run("systemctl daemon-reload")
    ran = site.ours.pcsx("cluster takeover --yes", check=False)
    assert ran.status == 1
    assert "corosync did not stop on n3" in ran.err
    assert "pcsx cluster takeover back" in ran.err
    site.ours.pcsx("cluster takeover back")
    assert {site.theirs.runs(machine) for machine in site.lab.machines} == serves
    assert (site.lives(), site.theirs.managed()) == (before, True)

    # After the last step but one: a stopped resource makes pcsx refuse to end the maintenance.
    site.lab["n3"].run("rm /run/systemd/system/corosync.service.d/*; systemctl daemon-reload")
    site.lab["n1"].put("/run/systemd/system/corosync.service.d/50-test.conf", ADDS_A_RESOURCE)
    site.lab["n1"].run("systemctl daemon-reload")
    ran = site.ours.pcsx("cluster takeover --yes", check=False)
    assert ran.status == 1 and "link Pacemaker's tools" in ran.err
    site.ours.pcsx("cluster takeover back")
    assert (site.lives(), site.theirs.managed()) == (before, True)
    for machine in site.lab.machines:
        assert machine.run("dpkg-divert --list pcsx; find /usr/sbin -lname '*pcsx'").out == ""
