"""The machines end with their test, and their disks behave as real ones do at a power cut."""

import contextlib
import subprocess
from pathlib import Path

import pytest

from tests.machines.rig import Machines, until
from tests.machines.volume_support import DiskMachines

pytestmark = pytest.mark.live


def processes_of(folder: Path) -> list[str]:
    """Return the processes that the rig has started for the machine in *folder*."""
    found = []
    for file in Path("/proc").glob("[0-9]*/environ"):
        with contextlib.suppress(OSError):
            if f"home={folder}".encode() in file.read_bytes().split(b"\0"):
                found.append(file.parent.name)
    return found


def test_a_bmc_does_not_switch_a_machine_on_at_the_end_of_a_test():
    with Machines(3, "ending", light=True) as machines:
        folder = machines.folder("n1")
        assert processes_of(folder)
        order = subprocess.Popen(["sh", machines.place / "hook", "n1", "on"])
        until((folder / "switch").exists, 20, "the order waits for the machine to go off")
    order.wait(30)
    assert processes_of(folder) == []
    assert not machines.place.exists()


def test_power_cut_loses_the_writes_since_the_last_flush():
    write = "printf {} | dd of=/dev/ubdb bs=4k seek={} oflag=direct conv={} status=none"
    read = r"head -c 8k /dev/ubdb | tr -d '\0'"
    with DiskMachines(1, "write-cache") as machines:
        machines.run("n1", write.format("flushed", 0, "sync,fsync"))
        machines.run("n1", write.format("cached", 1, "sync"))
        assert machines.run("n1", read).out == "flushedcached"

        machines.cut_power("n1")
        assert machines.run("n1", "true", check=False).status != 0

        machines.boot("n1")
        assert machines.run("n1", read).out == "flushed"
