"""DRBD on loop devices keeps writing when both nodes run out of memory.

The feared deadlock is that writing a page back needs memory, which only writing a page back could
free. Each node is the primary of one mirror, so each also needs the other to find memory.
"""

import os
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.figures import Figure
from tests.machines.plain_drbd import NODES, Backing, PlainDrbd
from tests.machines.volume_support import DiskMachines

pytestmark = pytest.mark.live

SECONDS = int(os.environ.get("PCSX_TEST_PRESSURE_S", "60"))
PRESSURE = """#!/bin/bash
# pressure DIRECTORY SECONDS: prints the longest wait for an fsync
cd "$1"
end=$((SECONDS + $2))
repeat() {
    echo 1000 >/proc/self/oom_score_adj
    while ((SECONDS < end)); do timeout 20 "$@"; done >/dev/null 2>&1
}

repeat dd if=/dev/zero of=stream bs=1M count=200 &
repeat python3 -c '
import mmap, os
file = os.open("mapped", os.O_RDWR | os.O_CREAT)
os.ftruncate(file, 100 << 20)
pages = mmap.mmap(file, 0)
for offset in range(0, len(pages), 4096):
    pages[offset] = 1
' &
# Takes memory until the kernel kills it, and more slowly near the end.
repeat python3 -c '
import time
held = []
while True:
    held.append(b"x" * (1 << 20))
    available_kb = int(open("/proc/meminfo").read().split("MemAvailable:")[1].split()[0])
    time.sleep(0.3 if available_kb < 20000 else 0)
' &

python3 -c '
import os, sys, time
file = os.open("synced", os.O_WRONLY | os.O_CREAT)
end = time.monotonic() + int(sys.argv[1])
longest = 0
while (began := time.monotonic()) < end:
    os.write(file, b"x" * 100)
    os.fsync(file)
    longest = max(longest, time.monotonic() - began)
    time.sleep(0.1)
print(longest)
' "$2" || exit
wait
sync
"""


@pytest.fixture(scope="module")
def machines() -> Iterator[DiskMachines]:
    with DiskMachines(2, "loop", memory="192M", lifetime_s=4 * SECONDS + 600) as machines:
        machines.put("/usr/local/bin/pressure", PRESSURE)
        yield machines


def count_event(machines: DiskMachines, node: str, name: str) -> int:
    return int(machines.run(node, f"grep -w {name} /proc/vmstat").out.split()[1])


@pytest.mark.parametrize(
    ("backing", "minor"), [(Backing.BUFFERED_LOOP, 0), (Backing.DIRECT_LOOP, 2)]
)
def test_mirrors_keep_writing_without_free_memory(
    machines: DiskMachines, figure: Figure, backing: Backing, minor: int
):
    mirrors = [
        PlainDrbd(machines, minor, backing, primary="n1"),
        PlainDrbd(machines, minor + 1, backing, primary="n2"),
    ]
    for mirror in mirrors:
        mirror.create()
    scans_before = {node: count_event(machines, node, "pgscan_direct") for node in NODES}

    def apply_pressure(mirror: PlainDrbd) -> float:
        # In the unit that takes the rig's commands, each OOM kill would restart that unit.
        scope = "systemd-run --quiet --scope --property=OOMPolicy=continue"
        line = f"{scope} pressure {mirror.directory} {SECONDS}"
        return float(machines.run(mirror.primary, line, timeout_s=SECONDS + 180).out.split()[-1])

    with ThreadPoolExecutor() as threads:
        longest_s = max(threads.map(apply_pressure, mirrors))
    figure(backing.value, "longest fsync under memory pressure", longest_s)

    for mirror in mirrors:
        node = mirror.primary
        scans = count_event(machines, node, "pgscan_direct") - scans_before[node]
        print(f"{node}: {scans} pages scanned, {count_event(machines, node, 'oom_kill')} OOM kills")
        assert scans > 0, "no allocation had to reclaim memory"
        assert machines.run(node, f"drbdadm dstate {mirror.name}").out == "UpToDate/UpToDate\n"

    for mirror in mirrors:
        mirror.remove()
