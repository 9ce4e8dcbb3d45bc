"""The page on NFS, with clients of NFS 3 and 4 that write, hold locks and compete for them."""

import os
import shutil
import time
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines.cluster import Cluster
from tests.machines.disks.support import calm, other, power_on
from tests.machines.pages import follow, section
from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S

pytestmark = pytest.mark.live

PAGE = "services/nfs"
SHARE = "/srv/files/share"
CLIENT = "n3"
MOUNTS = {"3": "/mnt", "4.1": "/opt", "4.2": "/media"}
"""The server takes each version for a client of its own. Each has a file of that name."""
OWNERS = {"write-3": "/mnt/3", "write-4.2": "/media/4.2", "hold-4.1": "/opt/4.1"}
RIVALS = {"compete-3": "/mnt/4.2", "compete-4.2": "/media/3", "compete-4.1": "/media/4.1"}
"""The programs and their files. A rival uses another mount, so that only the server can refuse."""


class Share:
    """The export, and the programs on the client that use it."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster

    def server(self) -> str:
        return self.cluster.place("files-notify")

    def answers(self, program: str) -> list[float]:
        """Return the time of each line that the server has acknowledged, or lock it has refused."""
        log = self.cluster.machines.folder(CLIENT) / program
        lines = log.read_text().split("\n")[:-1] if log.exists() else []
        return [float(line.split()[1]) for line in lines]

    def start(self, programs: dict[str, str]) -> None:
        for name, file in programs.items():
            command = f"python3 /host/nfs_client.py {name.partition('-')[0]} {file} /host/{name}"
            self.cluster.run(f"systemd-run --unit={name} {command}", CLIENT)
        self.wait_for_answers(dict.fromkeys(programs, 0))

    def wait_for_answers(self, counts: dict[str, int]) -> None:
        """Wait until each program has had more answers than in *counts*. None of them may end."""

        def is_answered() -> bool:
            failed = self.cluster.run("systemctl list-units --failed", CLIENT)
            assert "nfs_client" not in failed, self.cluster.run("journalctl -n 40", CLIENT)
            return all(len(self.answers(name)) > count for name, count in counts.items())

        until(is_answered, PATIENCE_S, f"{', '.join(counts)} are answered", 5)

    def check_whole(self, node: str) -> None:
        """Assert that the clients work on *node*, still have their locks, and lost no line."""
        until(lambda: self.server() == node, 2 * PATIENCE_S, f"{node} serves", 10)
        active = [name for name in OWNERS | RIVALS if not name.startswith("hold")]
        self.wait_for_answers({name: len(self.answers(name)) + 1 for name in active})
        for version in ("3", "4.2"):
            count = len(self.answers(f"write-{version}"))
            lines = self.cluster.run(f"head -n {count} {SHARE}/{version}", node)
            assert lines.split() == [*map(str, range(count))]

    def report(self, figure: Figure, what: str, since: float) -> None:
        for version in ("3", "4.2"):
            for task, missing in (("write", "no write"), ("compete", "no new lock")):
                gaps = (b - a for a, b in pairwise(self.answers(f"{task}-{version}")) if b > since)
                figure(f"NFS {version}", f"{missing} {what}", max(gaps))

    def move(self, target: str) -> None:
        commands = section(PAGE, "Move the server")
        follow(self.cluster, [(at, line.replace("n2", target)) for at, line in commands])


@pytest.fixture(scope="module")
def share(pair: Cluster) -> Iterator[Share]:
    """The export on n1, after the page's commands.

    The root of these machines cannot be exported, and NFS 4 walks down from there. So the export
    is its root, `fsid=0`, and the page's mount falls back to NFS 3.
    """
    export = Share(pair)
    if "files-server" not in pair.run("pcsx status --full"):
        install, disable, mkfs, (_, recipe) = section(PAGE, "Set up the server")
        follow(pair, [install])
        refused = pair.machines.run("n1", f"{recipe} --plan", check=False)
        assert refused.status == 1 and "mkfs.xfs" in refused.out, refused.out
        assert disable[1].removeprefix("sudo ") in refused.out
        follow(pair, [disable, mkfs])
        pair.machines.run("n1", f"{recipe} fsid=0", timeout_s=3 * PATIENCE_S)
    if not export.answers("compete-3"):
        calm(pair)
        pair.run(f"chown nobody {SHARE}", export.server())
        follow(pair, section(PAGE, "Mount the export"))
        for version, mount in MOUNTS.items():
            mounted = f"grep -q ' {mount} .*,vers={version},' /proc/mounts"
            pair.run(f"{mounted} || mount -t nfs -o vers={version} {NET}.82:/ {mount}", CLIENT)
            pair.run(mounted, CLIENT)
        shutil.copy(Path(__file__).with_name("nfs_client.py"), pair.machines.folder(CLIENT))
        export.start(OWNERS)
        export.start(RIVALS)
    yield export
    if not os.environ.get("PCSX_TEST_KEEP"):
        pair.run("systemctl stop 'write-*' 'hold-*' 'compete-*'", CLIENT)
        pair.run("pcsx resource disable files --wait")


def test_clients_do_not_see_the_state_of_the_server(share: Share):
    assert share.cluster.run("ls -A /mnt", CLIENT).split() == [*MOUNTS]


def test_a_frozen_disk_and_a_renamed_export_are_reported_and_restart_nothing(share: Share):
    cluster = share.cluster
    node = share.server()

    def says(text: str) -> bool:
        return any(text in problem["text"] for problem in cluster.status()["problems"])

    cluster.run("fsfreeze --freeze /srv/files", node)
    until(lambda: says("may be frozen"), PATIENCE_S, "the status names the frozen disk", 5)
    cluster.run(f"fsfreeze --unfreeze /srv/files && mv {SHARE} {SHARE}.old", node)
    until(lambda: says(f"{SHARE} does not exist"), PATIENCE_S, "it names the lost export", 5)
    cluster.run(f"mv {SHARE}.old {SHARE}", node)
    until(lambda: not says("files-state"), PATIENCE_S, "the warnings are gone", 5)
    assert not cluster.status()["failures"]


def test_a_planned_move_keeps_locks_and_fences_nobody(share: Share, figure: Figure):
    cluster = share.cluster
    began = time.time()
    fenced = cluster.fenced()
    target = other(share.server())
    share.move(target)
    share.check_whole(target)
    share.report(figure, "in a planned move", began)
    assert cluster.fenced() == fenced and not cluster.status()["failures"]


def test_a_move_back_within_the_grace_period_keeps_locks(share: Share, figure: Figure):
    began = time.time()
    home = share.server()
    share.move(other(home))
    share.move(home)
    share.check_whole(home)
    share.report(figure, "in a move there and back", began)


def test_a_server_that_does_not_answer_is_restarted(share: Share, figure: Figure):
    cluster = share.cluster
    began = time.time()
    fenced = cluster.fenced()
    node = share.server()
    cluster.run("rpc.nfsd 0", node)  # its unit stays active, so that only the check notices
    share.check_whole(node)
    share.report(figure, "in a restart by the check", began)
    assert cluster.fenced() == fenced


def test_a_power_cut_keeps_locks_and_acknowledged_lines(share: Share, figure: Figure):
    cluster = share.cluster
    began = time.time()
    lost = share.server()
    with cluster.machines.unplugged(lost):
        share.check_whole(other(lost))
    share.report(figure, "after a power cut", began)
    until(lambda: cluster.online() == ["n1", "n2"], PATIENCE_S, f"{lost} is back", 10)


def test_a_cold_start_with_the_standby_first_keeps_locks(share: Share, figure: Figure):
    cluster = share.cluster
    began = time.time()
    last = share.server()
    for node in (other(last), last):
        cluster.machines.cut_power(node)
    power_on(cluster, other(last))
    assert "/srv/files" not in cluster.run("cat /proc/mounts", other(last))
    power_on(cluster, last)
    until(share.server, 2 * PATIENCE_S, "a node serves", 10)
    assert "/srv/files" in cluster.run("cat /proc/mounts", share.server())
    share.check_whole(share.server())
    share.report(figure, "in a cold start", began)


def test_a_restart_of_the_unit_by_a_package_upgrade_keeps_locks(share: Share, figure: Figure):
    began = time.time()
    node = share.server()
    share.cluster.run("systemctl restart nfs-server", node)
    share.check_whole(node)
    share.report(figure, "in a restart of the unit", began)


def test_a_server_whose_disk_has_failed_is_replaced(share: Share):
    """This is the last test, because the clients get I/O errors until the server has stopped."""
    cluster = share.cluster
    broken = share.server()
    count = len(share.answers("write-3"))
    cluster.run("xfs_io -x -c shutdown /srv/files", broken)  # as XFS does after a failed write
    until(lambda: share.server() == other(broken), PATIENCE_S, "the other node serves", 10)
    assert cluster.run(f"head -n {count} /mnt/3", CLIENT).split() == [*map(str, range(count))]
    until(lambda: cluster.online() == ["n1", "n2"], PATIENCE_S, f"{broken} is back", 10)
