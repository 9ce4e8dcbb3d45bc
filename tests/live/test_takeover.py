"""`pcsx cluster takeover`: a running Pacemaker cluster becomes ours, and its services run on."""

import re
import time
from collections.abc import Iterator

import pytest

from tests.live import systemd
from tests.live.cluster import NGINX, SERVICE, Cluster
from tests.live.lab import NET, Lab, Machine, until
from tests.live.pacemaker import Pacemaker
from tests.live.takeover_support import COMMAND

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
<primitive id="geo" class="ocf" provider="pacemaker" type="Dummy"/>
<primitive id="moved" class="ocf" provider="pacemaker" type="Dummy"><meta_attributes id="moved-m">
 <nvpair id="moved-t" name="migration-threshold" value="1"/></meta_attributes></primitive>
<bundle id="box"><meta_attributes id="box-m">
 <nvpair id="box-t" name="target-role" value="Stopped"/></meta_attributes>
 <podman image="local/box:1"/><network control-port="3122"/>
 <primitive id="inner" class="ocf" provider="pacemaker" type="Dummy"/></bundle>
</resources>"""

CONSTRAINTS = """<constraints>
<rsc_ticket id="geo-site" rsc="geo" ticket="site" loss-policy="stop"/>
<rsc_location id="moved-home" rsc="moved" node="n1" score="500"/>
<rsc_location id="web-ready" rsc="web"><rule id="web-ready-r" score="-INFINITY">
 <expression id="web-ready-e" attribute="#health-uplink" operation="not_defined"/></rule>
</rsc_location></constraints>"""
RUNNING_STATE = (
    "crm_ticket -t site -g --force",
    *(f"crm_attribute -l reboot -N n{n} -n '#health-uplink' -v green" for n in (1, 2, 3)),
    "crm_attribute -l reboot -N n1 -n 'fail-count-moved#monitor_10000' -v 1",
)
"""Without any one of these, a service would be stopped or moved."""

HOOK = "env -i PATH=/sbin:/usr/sbin:/bin:/usr/bin crm_attribute -n hooked"

REFUSES = b"[Unit]\nRefuseManualStop=yes\n"
INTERRUPTED = COMMAND.replace(
    "program()",
    """from pcsx.shell.takeover.context import Context
run_on_nodes = Context.run_on_nodes
def interrupt(context, nodes, task, service, hint=""):
    run_on_nodes(context, sys.argv[2:], task, service)
    if service == sys.argv[1]:
        sys.exit()
Context.run_on_nodes = interrupt
from pcsx.cli import run
run(["cluster", "takeover", "--yes"])""",
)
"""A takeover that ends once it has stopped the service in its first argument on some nodes."""
SERVES = {"active active enabled enabled"}
PRIMARY = ("master", "promoted")
"""What the agent's file says where it is promoted, by its release."""


class Site:
    """Three machines where Pacemaker runs services, and pcsx is waiting to join a cluster."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.ours = Cluster(lab)
        self.theirs = Pacemaker(lab)
        for machine in lab.machines:
            machine.put("/etc/pcsx/nginx.conf", NGINX.encode())
            machine.put("/usr/local/bin/pcsx", COMMAND.encode(), 0o755)
            machine.put("/usr/local/bin/interrupted", INTERRUPTED.encode(), 0o755)
        lab.power_on()
        for machine in lab.machines:
            machine.run("mkdir -p /run/nginx /var/log/nginx")

    def serve(self) -> None:
        self.theirs.start()
        self.theirs.anyone.run(" && ".join(RUNNING_STATE))
        self.theirs.anyone.run("crm_attribute -n dc-deadtime -v 3s")
        self.theirs.add(RESOURCES, "resources")
        self.theirs.add(CONSTRAINTS, "constraints")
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
        states = "/run/Stateful-db.state /run/Dummy-*.state"
        command = f"cat /run/nginx/nginx.pid; stat -c %n:%Y:%i {states}; ip -br addr"
        return {machine.name: machine.run(f"{command}; true").out for machine in self.lab.machines}

    def stacks(self) -> set[str]:
        """Return the states of Corosync and Pacemaker that occur on the machines."""
        return {self.theirs.runs(machine) for machine in self.lab.machines}

    def has_pcsx_cluster(self) -> bool:
        return any(self.ours.raw_status(machine) for machine in self.lab.machines)

    def go_back(self, before: dict[str, str], at: Machine | None = None) -> None:
        """Run the way back; it must leave no trace, and the services as they were *before*."""
        print(self.ours.pcsx("cluster takeover back", at).err)
        self.theirs.settle()
        assert (self.lives(), self.stacks(), self.theirs.managed()) == (before, SERVES, True)
        until(lambda: not self.has_pcsx_cluster(), 30, "the pcsx cluster is gone")
        for machine in self.lab.machines:
            assert machine.run("dpkg-divert --list pcsx; find /usr/sbin -lname '*pcsx'").out == ""


@pytest.fixture
def site() -> Iterator[Site]:
    with Lab(3, systemd.SystemdMachine) as lab:
        site = Site(lab)
        site.serve()
        yield site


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
    assert site.stacks() == {"inactive inactive disabled disabled"}
    status = site.ours.status()
    assert status["problems"] == []
    assert site.ours.where("moved") != ["n1"]
    assert site.ours.where("vip") == site.holder()
    for machine in site.lab.machines:
        machine.run(f"{HOOK} -v {machine.name} && test -x /usr/sbin/crm_attribute.distrib")
        assert machine.run(f"{HOOK} -Gq").out == f"{machine.name}\n"


def test_each_step_is_taken_back(site: Site):
    before = site.lives()
    site.ours.pcsx("cluster takeover")  # without --yes it ends where both run side by side
    assert site.stacks() == SERVES
    assert site.ours.where("vip") == site.holder()
    site.go_back(before)

    for interruption in ("pacemaker n1 n3", "corosync n1 n2 n3", "tools n1 n2 n3"):
        site.lab["n1"].run(f"/usr/local/bin/interrupted {interruption}")
        assert site.stacks() != SERVES
        site.go_back(before)


def test_interrupted_takeover_is_completed_without_a_lost_node(site: Site):
    site.lab["n1"].run("/usr/local/bin/interrupted pacemaker n1 n2 n3")
    site.lab["n3"].power_off()
    site.ours.wait_online(2)
    for words in ("--dry-run", "--yes"):
        ran = site.ours.pcsx(f"cluster takeover {words}")
        assert "On n3, run: systemctl disable --now pacemaker corosync" in ran.err
        assert "pcsx would fence" in ran.err
    assert site.ours.status()["cluster"]["maintenance"]


def test_dry_run_and_real_run_refuse_alike_while_pacemaker_runs(site: Site):
    n1 = site.lab["n1"]
    n3 = site.lab["n3"]
    before = site.lives()

    def refused(text: str, options: str = "") -> None:
        for words in ("--dry-run", "--yes"):
            ran = site.ours.pcsx(f"cluster takeover {words} {options}", check=False)
            assert ran.status == 1 and text in ran.err, ran.err
        assert (site.stacks(), site.lives()) == (SERVES, before)

    n3.run("systemctl stop pcsx")
    refused("n3: nothing is listening")
    n3.run("systemctl start pcsx")
    site.ours.pcsx("cluster takeover --dry-run")
    assert not site.has_pcsx_cluster()

    # From here on, the takeover is one that is resumed.
    site.ours.pcsx("cluster takeover")
    n3.put("/run/systemd/system/corosync.service.d/50-test.conf", REFUSES)
    n3.run("systemctl daemon-reload")
    refused("cannot stop Pacemaker and Corosync on n3")
    n3.run("rm /run/systemd/system/corosync.service.d/*; systemctl daemon-reload")
    n1.run("crm_ticket -t site -r --force")
    refused("pcsx would stop geo", "--force")

    ran = site.ours.pcsx("cluster takeover --yes --accept-actions")
    assert "Warning: pcsx would stop geo" in ran.err
    site.ours.settle()
    assert site.ours.where("geo") == []


def test_finished_takeover_is_undone_with_the_current_configuration(site: Site):
    n2 = site.lab["n2"]
    pcsx = site.ours.pcsx
    pcsx("cluster takeover --yes")
    pcsx("resource delete moved")
    pcsx(f"resource update vip ip={NET}.201")
    pcsx("resource create added ocf:pacemaker:Dummy")
    pcsx("resource create own ocf:pcsx:dummy")
    pcsx("resource check add www http://127.0.0.1/")
    site.ours.settle()
    for words in ("--dry-run", "--force"):
        ran = pcsx(f"cluster takeover back {words}", n2, check=False)
        assert ran.status == 1 and "own uses the agent ocf:pcsx:dummy" in ran.err
        assert "www has health checks" in ran.err
    assert not site.ours.status()["cluster"]["maintenance"]
    pcsx("resource delete own")
    pcsx("resource check remove www --all")
    site.ours.settle()

    before = site.lives()
    site.go_back(before, at=n2)
    resources = n2.run("crm_resource --list-raw").out.split()
    assert "added" in resources and "moved" not in resources
    pcsx("cluster takeover --yes")
    site.ours.settle()
    assert site.lives() == before


def test_way_back_leaves_maintenance_on_if_pacemaker_would_stop_a_service(site: Site):
    n1 = site.lab["n1"]
    pcsx = site.ours.pcsx
    pcsx("cluster takeover --yes")
    before = site.lives()
    # Under Pacemaker, every probe of a Dummy resource disables geo. A change to the running state
    # would not do, because the way back may write that state after the last probe.
    agent = "/usr/lib/ocf/resource.d/pacemaker/Dummy"
    hook = "pidof -q pacemaker-execd && crm_resource -r geo --meta -p target-role -v Stopped"
    for machine in site.lab.machines:
        machine.run(f"sed -i '2i [ $1 != monitor ] || {{ {hook}; }}' {agent}")
    ran = pcsx("cluster takeover back", check=False)
    assert ran.status == 1 and "Pacemaker would stop geo" in ran.err
    assert (site.lives(), site.theirs.managed()) == (before, False)
    assert pcsx("maintenance off", check=False).status == 1

    for machine in site.lab.machines:
        machine.run(f"sed -i 2d {agent}")
    n1.run("crm_resource -r geo --meta -d target-role")
    site.go_back(before)


def test_way_back_names_a_lost_node_and_its_commands_work(site: Site):
    n3 = site.lab["n3"]
    pcsx = site.ours.pcsx
    pcsx("cluster takeover --yes")
    pcsx("node standby n3 --wait=60")
    pcsx("cluster stop n3")
    site.ours.wait_online(2)
    assert pcsx("cluster takeover back", check=False).status == 1
    before = site.lives()
    ran = pcsx("cluster takeover back --force")
    (commands,) = re.findall("run this on n3: (.*)", ran.err)
    n3.run(f"set -e; {commands}")
    until(lambda: site.theirs.online() == 3, 120, "n3 has joined Pacemaker", 0.5)
    assert (site.stacks(), site.has_pcsx_cluster()) == (SERVES, False)
    assert site.lives()["n2"] == before["n2"]


def test_pacemaker_that_is_started_later_suspends_management(site: Site):
    n3 = site.lab["n3"]
    pcsx = site.ours.pcsx

    def dry_run() -> str:
        return pcsx("cluster takeover --dry-run", check=False).err

    pcsx("cluster takeover --yes")
    before = site.lives()
    n3.run("systemctl start pacemaker")
    until(lambda: site.ours.status()["cluster"]["beside_pacemaker"] == ["n3"], 60, "it is seen")
    pcsx("resource disable geo")
    site.ours.settle()
    assert site.lives() == before
    for machine in site.lab.machines:
        machine.run("systemctl start pacemaker")
    until(lambda: "already has resources" in dry_run(), 120, "the old CIB is not imported", 1)
    for machine in site.lab.machines:
        machine.run("systemctl stop pacemaker corosync")
    until(lambda: not site.ours.where("geo"), 60, "pcsx manages again")
    # The fail count that came from Pacemaker is an ordinary one.
    pcsx("resource cleanup moved")
    until(lambda: site.ours.where("moved") == ["n1"], 60, "moved returns to its preferred node")
