"""The page on virtual machines, with three real guests that maintenance must never reboot.

The tests share one cluster and run in order. Its guests run under software emulation.
"""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import Cluster
from tests.machines.hosts import HypervisorHosts, hypervisor_cluster
from tests.machines.pages import PATIENCE_S, follow, section
from tests.machines.rig import until
from tests.machines.scenario import repeated, switched_on_again

pytestmark = pytest.mark.live

PAGE = "services/virtual-machines"
CHECK_RESULT = "/run/pcsx/compat/attrd_updater --query --name '#check-of-vm1.1' || :"
GUESTS = {"vm1": 90, "vm2": 91, "vm3": 92}
"""The last number of each guest's address."""


class Site:
    """The cluster, its hosts, and the boot id that each guest must keep."""

    def __init__(self, cluster: Cluster, hosts: HypervisorHosts) -> None:
        self.cluster = cluster
        self.hosts = hosts
        self.machines = cluster.machines
        self.identities: dict[str, str] = {}

    def remember(self, *guests: str) -> None:
        self.identities |= {guest: self.hosts.identity(GUESTS[guest]) for guest in guests}

    def assert_no_reboot(self) -> None:
        now = {guest: self.hosts.identity(GUESTS[guest]) for guest in self.identities}
        assert now == self.identities
        assert [guest for guest, _ in self.hosts.processes()] == sorted(self.identities)

    def host_of(self, guest: str) -> str:
        (host,) = self.hosts.hosts_of(guest)
        return host

    def other_than(self, host: str) -> str:
        return next(node for node in self.machines.nodes if node != host)

    def is_settled(self) -> bool:
        places = {guest: [self.cluster.place(guest)] for guest in self.identities}
        is_placed = all(self.hosts.hosts_of(guest) == place for guest, place in places.items())
        return is_placed and len(self.cluster.online()) == 3

    def wait_for_reboot(self, guest: str) -> None:
        """Wait until *guest* has booted exactly once more."""
        number = GUESTS[guest]
        before = self.identities[guest]
        until(lambda: self.hosts.ask(number) not in ("", before), PATIENCE_S, "it reboots", 1)
        self.remember(guest)
        assert int(self.identities[guest].split()[1]) == int(before.split()[1]) + 1

    def was_shut_down_cleanly(self, guest: str) -> bool:
        return b"clean" in (self.hosts.shared / f"{guest}.raw").read_bytes()[:32]

    def assert_move_fails(self, guest: str, reason: str) -> str:
        source = self.host_of(guest)
        line = f"pcsx resource move {guest} {self.other_than(source)} --wait=300"
        ran = self.machines.run(source, line, check=False)
        assert ran.status == 1 and reason in ran.out, ran.out
        self.assert_no_reboot()
        assert self.host_of(guest) == source
        return ran.out


@pytest.fixture(scope="module")
def prepared(deb: Path) -> Iterator[Site]:
    """Hosts that were prepared by the page, with vm1 running outside of the cluster."""
    with hypervisor_cluster(deb, "vm") as (cluster, hosts):
        site = Site(cluster, hosts)
        if not cluster.machines.kept:
            follow(cluster, section(PAGE, "Prepare the hosts"))
            hosts.authorize_keys()
            files = {guest: hosts.write_guest(guest, number) for guest, number in GUESTS.items()}
            cluster.run(f"virsh define {files['vm1']}; virsh autostart vm1; virsh start vm1")
            site.remember("vm1")
            follow(cluster, section(PAGE, "Add a guest"))
            cluster.run("rm /root/vm1.xml")
            site.assert_no_reboot()
            cluster.run(f"pcsx recipe run vm id=vm3 config={files['vm3']} --wait=300")
            add_virtual_domain(site, "vm2", files["vm2"])
        site.remember(*GUESTS)
        yield site


def add_virtual_domain(site: Site, guest: str, file: str) -> None:
    xml = site.cluster.run(f"cat {file}")
    site.machines.everywhere(f"cat >{file} <<'EOF'\n{xml}EOF")
    site.cluster.run(
        f"pcsx resource create {guest} ocf:heartbeat:VirtualDomain config={file} "
        "hypervisor=qemu:///system migration_transport=ssh meta allow-migrate=true --wait=300"
    )


@pytest.fixture
def site(prepared: Site, cluster_for_journals: Cluster) -> Site:
    until(prepared.is_settled, PATIENCE_S, "all guests run", 1)
    prepared.cluster.run("pcsx resource cleanup --wait=300")
    return prepared


@pytest.fixture
def cluster_for_journals(prepared: Site) -> Cluster:
    """The journals are kept for a failed test that has a `Cluster` among its fixtures."""
    return prepared.cluster


def test_virtual_domain_is_converted_without_a_restart(site: Site):
    follow(site.cluster, section(PAGE, "Convert a VirtualDomain resource"))
    site.machines.everywhere("rm /root/vm2.xml")
    site.cluster.run(f"pcsx resource move vm2 {site.other_than(site.host_of('vm2'))} --wait=300")
    assert "ocf:pcsx:vm" in site.cluster.run("pcsx configure show vm2")
    site.assert_no_reboot()


def test_move_and_standby_migrate_the_guests(site: Site):
    follow(site.cluster, section(PAGE, "Migrate a guest or drain a host"))
    site.assert_no_reboot()


def test_second_instance_is_killed_and_the_first_keeps_running(site: Site):
    host = site.host_of("vm3")
    standby = site.other_than(host)

    # QEMU's lock on the image would prevent this, unlike on block storage.
    (site.hosts.shared / "stray.raw").write_bytes(bytes(1 << 20))
    xml = site.cluster.run("virsh dumpxml --inactive vm3", host).replace("vm3.raw", "stray.raw")
    site.cluster.run(f"virsh create /dev/stdin <<'EOF'\n{xml}EOF", standby)
    assert sorted(site.hosts.hosts_of("vm3")) == sorted((host, standby))

    until(lambda: site.hosts.hosts_of("vm3") == [host], PATIENCE_S, "the second one is gone", 1)
    site.assert_no_reboot()
    assert not site.cluster.status()["failures"]


def test_refused_migration_keeps_the_guest(site: Site):
    site.machines.everywhere("mv /root/.ssh/authorized_keys /root/.ssh/away")
    try:
        site.assert_move_fails("vm1", "Permission denied")
        checked = site.machines.run("n1", "pcsx cluster check", check=False).out
        assert "libvirt cannot log in" in checked
    finally:
        site.machines.everywhere("mv /root/.ssh/away /root/.ssh/authorized_keys")
        site.cluster.run("pcsx resource clear vm1; pcsx cluster check || :")


def test_migration_that_cannot_converge_keeps_the_guest(site: Site):
    update = "pcsx resource update vm1 migrate_options='{}' op migrate_to timeout={}s --wait=300"
    site.cluster.run(update.format("--bandwidth 1", 45))
    assert site.hosts.ask(GUESTS["vm1"], "busy")
    try:
        assert "MiB copied" in site.assert_move_fails("vm1", "the migration was aborted")
    finally:
        site.hosts.ask(GUESTS["vm1"], "calm")
        site.cluster.run(f"pcsx resource clear vm1; {update.format('', 600)}")


def test_guests_outlive_a_restart_and_an_outage_of_libvirt(site: Site):
    site.machines.everywhere("systemctl restart libvirtd")
    host = site.host_of("vm3")
    site.machines.run(host, "systemctl stop 'libvirtd*'")
    try:
        until(lambda: "cannot be migrated" in site.cluster.run("pcsx status"), 90, "a warning", 2)
        site.assert_move_fails("vm3", "libvirt is not responding")
        site.cluster.run("pcsx resource disable vm3 --wait=300")
        assert not site.hosts.hosts_of("vm3") and site.was_shut_down_cleanly("vm3")
    finally:
        site.machines.run(host, "systemctl start libvirtd")
        site.cluster.run("pcsx resource clear vm3; pcsx cluster check; pcsx resource enable vm3")
    site.wait_for_reboot("vm3")
    site.assert_no_reboot()
    assert not site.cluster.fenced()


def test_guests_keep_running_through_a_drill(site: Site):
    site.cluster.run("pcsx cluster check")
    assert "The drill passed" in site.machines.run("n1", "pcsx drill --yes", timeout_s=900).out
    site.assert_no_reboot()


def test_guests_keep_running_through_a_rolling_reboot(site: Site):
    with switched_on_again(site.machines) as order:
        site.machines.everywhere("systemd-run pcsx node rolling --reboot -- true")
        until(lambda: len(order) == 3 and site.is_settled(), 900, "all have rebooted", 2)
        until(lambda: not site.cluster.status().get("rolling"), PATIENCE_S, "the update ends", 2)
    site.assert_no_reboot()


def test_host_migrates_its_guests_at_shutdown_while_libvirt_guests_is_active(site: Site):
    host = site.host_of("vm1")
    site.machines.run(host, "systemctl start libvirt-guests && systemctl is-active libvirt-guests")
    with switched_on_again(site.machines) as order:
        site.machines.run(host, "systemctl poweroff", check=False)
        until(lambda: order and site.is_settled(), 2 * PATIENCE_S, "the host is back", 2)
    site.assert_no_reboot()


def test_new_definition_takes_effect_at_the_next_start(site: Site):
    *change, restart = section(PAGE, "Change a guest's definition")
    follow(site.cluster, change)
    site.cluster.run("pcsx resource cleanup --wait=300")
    site.assert_no_reboot()
    follow(site.cluster, [restart])
    site.wait_for_reboot("vm1")
    assert "Web server" in site.cluster.run("virsh desc --title vm1", site.host_of("vm1"))


def test_paused_guest_is_restarted(site: Site):
    site.cluster.run("virsh suspend vm3", site.host_of("vm3"))
    site.wait_for_reboot("vm3")


def test_guest_that_reboots_itself_survives_a_strict_health_check(site: Site):
    host = site.host_of("vm3")
    site.cluster.run("pcsx resource check add vm3 tcp://10.77.0.92:22 timeout=2s misses=2 --wait")
    query = CHECK_RESULT.replace("vm1", "vm3")
    until(lambda: "holds" in site.cluster.run(query, host), PATIENCE_S, "the check passes", 1)
    process = site.cluster.run("cat /run/libvirt/qemu/vm3.pid", host)
    site.hosts.ask(GUESTS["vm3"], "reboot")
    site.wait_for_reboot("vm3")
    until(lambda: "holds" in site.cluster.run(query, host), PATIENCE_S, "it passes again", 1)
    assert site.cluster.run("cat /run/libvirt/qemu/vm3.pid", host) == process
    site.cluster.run("pcsx resource check remove vm3 --all --wait")


def test_guest_that_crashes_after_a_snapshot_boots_the_overlay(site: Site):
    host = site.host_of("vm3")
    overlay = "/shared/vm3.overlay"
    site.cluster.run("pcsx resource update vm3 op monitor interval=1h --wait=300")
    site.cluster.run("virsh snapshot-create-as vm3 overlay --disk-only --no-metadata", host)
    until(lambda: overlay in site.cluster.run("pcsx vm show vm3"), PATIENCE_S, "it is stored", 0.1)
    site.cluster.run("kill -9 $(cat /run/libvirt/qemu/vm3.pid)", host)
    site.cluster.run("pcsx resource update vm3 op monitor interval=10s")
    site.wait_for_reboot("vm3")
    host = site.host_of("vm3")
    assert overlay in site.cluster.run("virsh domblklist vm3", host)
    site.cluster.run("virsh blockcommit vm3 vda --active --pivot", host)
    until(lambda: overlay not in site.cluster.run("pcsx vm show vm3"), PATIENCE_S, "it is back", 1)


def test_hung_guest_is_destroyed_without_the_wait_for_a_shutdown(site: Site):
    follow(site.cluster, section(PAGE, "Failures"))
    host = site.host_of("vm1")
    query = CHECK_RESULT
    until(lambda: "holds" in site.cluster.run(query, host), PATIENCE_S, "the check passes", 1)
    # The test would time out if the stop waited for this timeout.
    site.cluster.run("pcsx resource update vm1 op stop timeout=1h --wait=300")
    site.hosts.ask(GUESTS["vm1"], "panic")
    site.wait_for_reboot("vm1")


def test_guest_runs_exactly_once_after_a_power_cut(site: Site):
    host = site.host_of("vm2")
    counts = set()
    victims = [guest for guest in GUESTS if site.host_of(guest) == host]
    with repeated(lambda: counts.update(len(site.hosts.hosts_of(g)) for g in victims), 0.1):
        with site.machines.unplugged(host):
            for guest in victims:
                site.wait_for_reboot(guest)
        site.machines.power_on(host)
        until(site.is_settled, PATIENCE_S, "the host is back", 1)
        site.cluster.run("pcsx status wait")
    assert counts == {0, 1} and site.cluster.fenced()[0] == host
    site.assert_no_reboot()
