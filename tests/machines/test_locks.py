"""File systems that three machines write to, kept whole by the lock manager when one is lost."""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.figures import Figure
from tests.machines import corosync_cases
from tests.machines.bare import DISK, PLACE, SECOND_DISK, SECOND_PLACE, BareCluster
from tests.machines.rig import Machines, until

pytestmark = pytest.mark.live

WRITER = r"""
import os, sys, time
place, name = sys.argv[1:]
file = os.open(f"{place}/{name}-{os.uname().nodename}", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
synced = os.open(f"/mnt/{name}", os.O_WRONLY | os.O_CREAT)
for count in range(10**6):
    os.write(file, b"%d\n" % count)
    os.fsync(file)
    os.pwrite(synced, b"%9d" % (count + 1), 0)
    time.sleep(0.1)
"""
"""Writes numbered lines; a file outside of the machine has the number of synced ones."""

EXPECTED = (
    r"Initializing fsck|Validating resource group index\.|Reconciling bitmaps\.|\(level 1 passed\)|"
    r"Level 1 resource group check: Checking if all rgrp and rindex values are good\.|"
    r"Starting pass\w+|\d+ percent complete\.|\w+ completed in [\d.]+s|"
)
"""Each line that fsck.gfs2 prints about a file system without faults, up to its last step."""


@pytest.fixture(scope="module")
def cluster() -> Iterator[BareCluster]:
    with Machines(3, "locks", bare=True) as machines:
        cluster = BareCluster(machines)
        if not machines.kept:
            cluster.boot()
            cluster.found()
            cluster.share_disk(by_recipe=True)
        yield cluster


def write(cluster: BareCluster, place: str, nodes: list[str]) -> None:
    """Have *nodes* write to files of their own in *place*, without end."""
    name = Path(place).name
    for node in nodes:
        (cluster.machines.folder(node) / "writer.py").write_text(WRITER)
        (cluster.machines.folder(node) / name).unlink(missing_ok=True)
    line = f"python3 /mnt/writer.py {place} {name}"
    cluster.everywhere(f"(setsid {line} >/mnt/{name}.log 2>&1 </dev/null &)", nodes)
    for node in nodes:
        until(lambda node=node: synced(cluster, node, place) > 20, 60, f"{node} writes")


def synced(cluster: BareCluster, node: str, place: str) -> int:
    """Return how many lines of a writer are on the disk for certain."""
    file = Path(cluster.machines.folder(node), Path(place).name)
    return int((file.exists() and file.read_text()) or 0)


def check_that_writing_goes_on(
    cluster: BareCluster, place: str, nodes: list[str], name: str
) -> None:
    """Check that *nodes* make a file, whose locks a lost node may have had, and still write."""
    for node in nodes:
        cluster.run(f"echo {node} >{place}/{name}-{node} && sync {place}/{name}-{node}", node)
        count = synced(cluster, node, place)
        until(lambda n=node, c=count: synced(cluster, n, place) > c, 60, f"{node} writes on")


def check_return(cluster: BareCluster, place: str, lost: str) -> None:
    """Check that *lost* mounts, reads every line that any machine has synced, and writes again."""
    until(lambda: cluster.mounts(lost, place), 180, f"{lost} mounts {place}")
    for node in cluster.nodes:
        count = synced(cluster, node, place)
        assert count > 20
        lines = cluster.run(f"head -n {count} {place}/{Path(place).name}-{node}", lost).split()
        assert lines == [str(number) for number in range(count)]
    write(cluster, place, [lost])


def check_that_locks_wait(cluster: BareCluster, lost: str) -> float:
    """Check that nothing new is written while *lost* is not fenced, and that the status says why.

    Return how long it took until the status said so, in seconds.
    """

    def advice() -> list[str]:
        problems = cluster.status()["problems"]
        blocked = f"shared volumes are blocked until {lost} is fenced"
        return [each["next"] for each in problems if blocked in each["text"]]

    confirm = f"pcsx stonith confirm {lost}"
    seconds = until(lambda: advice() == [confirm], 90, "the status says what to do")
    flag = cluster.machines.folder(cluster.nodes[0]) / "written"
    line = f"echo >{PLACE}/early && sync {PLACE}/early && touch /mnt/written"
    cluster.run(f"(setsid sh -c '{line}' >/dev/null 2>&1 </dev/null &)")
    time.sleep(3)
    assert not flag.exists(), "a file was written before the lost node was fenced"
    return seconds


def complaints(checked: str) -> list[str]:
    """Return what fsck.gfs2 found, apart from its wrong sum of free blocks.

    Each machine adds to that sum from time to time, and what a lost one had not added is missing.
    """
    structure, ended, _ = checked.partition("Starting check_statfs")
    assert ended and "fsck.gfs2 complete" in checked, checked
    return [line for line in structure.splitlines() if not re.fullmatch(EXPECTED, line)]


def kill_lock_manager(cluster: BareCluster, nodes: list[str], figure: Figure) -> None:
    """End the lock manager of the last of *nodes*, and check that the others go on without it."""
    *others, killed = nodes
    cluster.run("kill -KILL $(pidof dlm_controld)", killed)
    seconds = corosync_cases.wait_for_fencing(cluster, killed)
    figure("dlm_controld killed with a GFS2", "the others go on", seconds)
    for node in others:
        cluster.run(f"echo {node} >{PLACE}/last-{node} && sync {PLACE}/last-{node}", node)


def lose_first_journal(cluster: BareCluster) -> None:
    """A readiness check reads a block of the first OCFS2 journal, which line 160 overwrites."""
    mounts = cluster.everywhere("dmesg | grep 'ocfs2: Mounting'")
    (lost,) = (node for node, line in zip(cluster.nodes, mounts, strict=True) if "slot 0" in line)
    until(lambda: synced(cluster, lost, SECOND_PLACE) > 200, 120, f"{lost} writes past that block")
    corosync_cases.lose(cluster, lost)
    cluster.wait_for_boot(lost)
    for place in (PLACE, SECOND_PLACE):
        check_return(cluster, place, lost)


def test_file_system_goes_on_after_the_fencing_of_a_lost_node(cluster: BareCluster, figure: Figure):
    write(cluster, PLACE, cluster.nodes)
    assert corosync_cases.differences(cluster, "three") == []

    *others, lost = cluster.nodes
    cluster.run(f"pcsx stonith disable power-{lost} --wait=60")
    with cluster.machines.unplugged(lost):
        seconds = check_that_locks_wait(cluster, lost)
        figure("power cut with a GFS2, without fencing", "the status says what to do", seconds)
        cluster.run(f"pcsx stonith enable power-{lost}")
        seconds = corosync_cases.wait_for_fencing(cluster, lost)
    figure("power cut with a GFS2", "the lock manager goes on once fencing works", seconds)
    check_that_writing_goes_on(cluster, PLACE, others, "after")
    assert corosync_cases.differences(cluster, "three-lost") == []

    cluster.wait_for_boot(lost)
    check_return(cluster, PLACE, lost)


def test_both_file_systems_go_on_after_the_leader_lost_its_network_or_its_power(
    cluster: BareCluster, figure: Figure
):
    if not synced(cluster, cluster.nodes[0], PLACE):  # this test runs alone
        write(cluster, PLACE, cluster.nodes)
    cluster.share_second_disk()
    cluster.run("pcsx cluster check")
    write(cluster, SECOND_PLACE, cluster.nodes)
    lose_first_journal(cluster)
    for loss in ("cable", "power"):
        lost = cluster.status()["cluster"]["dc"]
        others = [node for node in cluster.nodes if node != lost]
        if loss == "cable":
            cluster.machines.cut_cable(lost)
            seconds = corosync_cases.wait_for_fencing(cluster, lost)
        else:
            seconds = corosync_cases.lose(cluster, lost)
        figure(f"the leader's {loss} with a GFS2 and an OCFS2", "the lock manager goes on", seconds)
        for place in (PLACE, SECOND_PLACE):
            check_that_writing_goes_on(cluster, place, others, loss)
        if loss == "cable":
            cluster.machines.reconnect_cable(lost)
        cluster.wait_for_boot(lost)
        for place in (PLACE, SECOND_PLACE):
            check_return(cluster, place, lost)

    kill_lock_manager(cluster, others, figure)

    # This ends the writers, too.
    cluster.run("pcsx resource disable data more --wait=180")
    assert complaints(cluster.run(f"fsck.gfs2 -n {DISK}; true")) == []
    assert "All passes succeeded" in cluster.run(f"fsck.ocfs2 -fn {SECOND_DISK}")
