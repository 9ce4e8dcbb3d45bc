"""A two-node cluster that fences by a shared disk is taken over from Pacemaker, and partitioned.

The tests run in their order. The machines' watchdog is `softdog`, which cannot be disarmed.
"""

import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.machines.cluster import PATIENT, Cluster
from tests.machines.rig import Machines, until

pytestmark = pytest.mark.live

PACKAGES = "sbd fence-agents-sbd cluster-glue pacemaker pacemaker-cli-utils corosync"
DISK = "/dev/ubda"
WATCHDOG = "/dev/watchdog1"
WATCHDOG_S = 20
RESET_MESSAGES = (b"sysrq: Resetting", b"Initiating system reboot")
FILES = {
    "/etc/systemd/system/softdog.service": """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=-/usr/sbin/insmod /softdog.ko
[Install]
WantedBy=sysinit.target
""",
    "/etc/systemd/system/beat.service": """[Service]
ExecStart=/usr/bin/python3 -S /beat.py
""",
    "/beat.py": """import os, time
def write(name):
    with open(f"/host/{name}", "a") as file:
        print(os.getpid(), file=file, flush=True)
        os.fsync(file.fileno())
write("began")
while True:
    write("beat")
    time.sleep(0.5)
""",
    "/etc/corosync/corosync.conf": """totem {
 version: 2
 cluster_name: pair
 token: 20000
}
quorum {
 provider: corosync_votequorum
 two_node: 1
}
nodelist {
 node {
  name: n1
  nodeid: 1
  ring0_addr: 10.77.0.1
 }
 node {
  name: n2
  nodeid: 2
  ring0_addr: 10.77.0.2
 }
}
""",
    "/resources.xml": f"""<resources>
<primitive id="pill" class="stonith" type="fence_sbd"><instance_attributes id="p">
<nvpair id="p1" name="devices" value="{DISK}"/></instance_attributes><operations>
<op id="p2" name="start" interval="0" timeout="180s"/></operations></primitive>
<primitive id="beat" class="systemd" type="beat"><operations>
<op id="b1" name="monitor" interval="60s" timeout="180s"/>
<op id="b2" name="start" interval="0" timeout="180s"/></operations></primitive></resources>
""",
    "/interrupted.py": """from pcsx.cli import run
from pcsx.shell.takeover import steps
steps.hand_over = lambda context: None
raise SystemExit(run(["cluster", "takeover", "--yes"]))
""",
}


@pytest.fixture(scope="module")
def cluster(deb: Path) -> Iterator[Cluster]:
    """Pacemaker with sbd runs the service; pcsx is waiting to join a cluster."""
    with Machines(2, "sbd", packages=PACKAGES, disk="256M", memory="512M") as machines:
        cluster = Cluster(machines)
        if not machines.kept:
            start_pacemaker(machines)
            cluster.install(deb)
            cluster.share_key()
            cluster.start()
        yield cluster


def start_pacemaker(machines: Machines) -> None:
    for node in machines.nodes:
        shutil.copy(next(Path("/usr/lib/uml/modules").rglob("softdog.ko")), machines.folder(node))
        for path, text in FILES.items():
            (machines.folder(node) / Path(path).name).write_text(text)
    copies = "; ".join(f"cp /host/{Path(path).name} {path}" for path in (*FILES, "/softdog.ko"))
    machines.run("n1", f"sbd -d {DISK} -1 {WATCHDOG_S} -4 {2 * WATCHDOG_S} create")
    machines.everywhere(
        f"set -e; {copies}; systemctl enable --now softdog; "
        f"printf 'SBD_DEVICE=\"{DISK}\"\\nSBD_WATCHDOG_DEV={WATCHDOG}\\n' >>/etc/default/sbd; "
        # Pacemaker cannot store its CIB in the machines' root, whose new files belong to root.
        "mount -t tmpfs tmpfs /var/lib/pacemaker/cib; systemctl start pacemaker"
    )
    replace = "cibadmin --replace --scope resources --xml-file /resources.xml"
    until(lambda: machines.run("n1", replace, check=False).status == 0, 300, "Pacemaker is up", 3)
    until(lambda: starts(machines), 300, "Pacemaker runs the service", 1)


def starts(machines: Machines) -> list[str]:
    """Return the node of each start of the service."""
    files = {node: machines.folder(node) / "began" for node in machines.nodes}
    return [node for node, file in files.items() if file.exists() for _ in file.read_text().split()]


def boot_of(cluster: Cluster, node: str) -> str:
    line = "cat /proc/sys/kernel/random/boot_id"
    return cluster.machines.run(node, line, check=False, timeout_s=20).out


def boots(cluster: Cluster) -> list[str]:
    return [boot_of(cluster, node) for node in cluster.machines.nodes]


def resets(cluster: Cluster, node: str) -> int:
    """Return how often the machine has been reset; this needs no network.

    A reset counts from the kernel's message, because User-mode Linux sometimes exits after it
    instead of booting again.
    """
    console = (cluster.machines.folder(node) / "console").read_bytes()
    *earlier_boots, last_boot = console.split(b"Linux version")[1:]
    return len(earlier_boots) + any(message in last_boot for message in RESET_MESSAGES)


def active(cluster: Cluster, unit: str) -> list[bool]:
    line = f"systemctl is-active {unit}"
    machines = cluster.machines
    return [machines.run(node, line, check=False).status == 0 for node in machines.nodes]


def outlive_the_watchdog() -> None:
    time.sleep(WATCHDOG_S + 10)


def test_an_interrupted_takeover_gives_the_watchdog_back_to_sbd(cluster: Cluster):
    before = boots(cluster), starts(cluster.machines)
    cluster.run("crm_resource --wait; python3 /interrupted.py")
    assert (active(cluster, "sbd"), active(cluster, "pcsx-sbd")) == ([False] * 2, [True] * 2)
    # The start of Corosync stalls a machine with one processor, and the command loses that node.
    # Each attempt has its own time limit, because one can take three minutes on a slow host.
    back = "pcsx cluster takeover back"
    if "AGAIN" in cluster.run(f"{back} || echo AGAIN"):
        cluster.run(f"sleep 20; {back}")
    assert (active(cluster, "sbd"), active(cluster, "pcsx-sbd")) == ([True] * 2, [False] * 2)
    outlive_the_watchdog()
    assert (boots(cluster), starts(cluster.machines)) == before


def test_pacemaker_with_sbd_is_taken_over_without_a_reset_or_a_restart(cluster: Cluster):
    before = boots(cluster), starts(cluster.machines)
    cluster.run("crm_resource --wait; pcsx cluster takeover --yes")
    cluster.run(PATIENT)
    assert (active(cluster, "sbd"), active(cluster, "corosync")) == ([False] * 2, [False] * 2)
    outlive_the_watchdog()
    assert (boots(cluster), starts(cluster.machines)) == before
    assert [each["ok"] for each in cluster.data("pcsx stonith test")] == [True] * 4


def test_status_names_a_node_without_a_reader_and_it_is_not_fenced(cluster: Cluster):
    before = boots(cluster)
    cluster.run("systemctl disable pcsx-sbd && systemctl stop pcsx-sbd", "n2")
    assert "pill cannot fence n2" in cluster.run("pcsx status")
    assert "no SBD reader on n2" in cluster.run("! pcsx stonith test")
    assert "reader is not running on the target" in cluster.run("! pcsx stonith fence n2")
    outlive_the_watchdog()
    assert boots(cluster) == before


def test_the_commands_of_the_manual_set_sbd_up(cluster: Cluster):
    before = boots(cluster), starts(cluster.machines)
    setup = f"pcsx stonith sbd device setup device={DISK} watchdog-timeout={WATCHDOG_S} --yes"
    assert "in use by the SBD readers on n1" in cluster.run(f"! {setup}")
    cluster.run("pcsx stonith delete pill && pcsx stonith sbd disable")
    cluster.run(setup)
    cluster.run(f"pcsx stonith sbd enable device={DISK} watchdog={WATCHDOG} SBD_STARTMODE=clean")
    cluster.run(f"pcsx stonith create pill fence_sbd devices={DISK} && pcsx stonith test")
    assert "n2: SBD reader is running; all disks are readable" in cluster.run(
        "pcsx stonith sbd status"
    )
    assert "SBD_STARTMODE=clean" in cluster.run("pcsx stonith sbd config")
    assert (boots(cluster), starts(cluster.machines)) == before


def test_of_two_nodes_without_a_link_one_is_reset_and_the_service_runs_once(cluster: Cluster):
    machines = cluster.machines
    winner = cluster.dc()
    (loser,) = set(machines.nodes) - {winner}
    # On a loaded host, the leader's lead of 5 s does not decide the fence race.
    cluster.run(f"pcsx stonith update pill pcmk_delay_base={winner}:60s")
    earlier = starts(machines)
    is_there = cluster.place("beat") == loser
    cluster.run(f"pcsx constraint location beat prefers {loser}=100 --wait=300")
    # The service notes its start some seconds after systemd has reported it.
    until(lambda: is_there or starts(machines) != earlier, 300, "it runs on the other node", 1)
    assert cluster.place("beat") == loser
    started = starts(machines)
    boot = boot_of(cluster, winner)
    count = resets(cluster, loser)
    machines.cut_cable(loser)
    until(lambda: starts(machines) != started, 300, "the service starts again", 1)
    assert sorted(starts(machines)) == sorted([*started, winner])
    assert (boot_of(cluster, winner), resets(cluster, loser)) == (boot, count + 1)
    ended = (machines.folder(loser) / "beat").stat().st_mtime
    assert ended < (machines.folder(winner) / "began").stat().st_mtime

    machines.reconnect_cable(loser)
    refusal = "journalctl -b -u pcsx-sbd | grep 'SBD_STARTMODE is clean'"
    until(lambda: machines.run(loser, refusal, check=False).status == 0, 300, "it stays out", 3)
    assert cluster.online() == [winner]
    cluster.run(f"pcsx stonith sbd device message {DISK} {loser} clear", winner)
    cluster.run("systemctl start pcsx", loser)
    until(lambda: len(cluster.online()) == 2, 300, "the node is back", 3)


def test_the_plugin_of_cluster_glue_fences_too(cluster: Cluster):
    cluster.run("pcsx stonith sbd enable SBD_STARTMODE=always SBD_DELAY_START=5")
    cluster.run("pcsx stonith create plugin external/sbd && pcsx stonith delete pill")
    count = resets(cluster, "n2")
    fenced = cluster.fenced()
    cluster.run("pcsx stonith fence n2")
    until(lambda: len(cluster.online()) == 2, 300, "the node is back", 3)
    assert resets(cluster, "n2") == count + 1
    assert cluster.fenced() == ["n2", *fenced]


def test_nodes_without_their_disk_live_while_they_have_quorum(cluster: Cluster):
    machines = cluster.machines
    until(lambda: cluster.run("pcsx quorum status").count("n2"), 60, "both vote", 3)
    counts = [resets(cluster, node) for node in machines.nodes]
    with (machines.place / "disk").open("r+b") as disk:
        disk.write(bytes(512))
    outlive_the_watchdog()
    assert "Node n1 cannot read all of its SBD disks" in cluster.run("pcsx status")
    assert [resets(cluster, node) for node in machines.nodes] == counts
    machines.cut_cable("n2")
    wanted = [count + 1 for count in counts]
    until(lambda: [resets(cluster, n) for n in machines.nodes] == wanted, 120, "both are reset", 1)
