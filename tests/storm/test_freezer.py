"""A run that is killed leaves no file system frozen."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.live

_RUN = """
import subprocess, sys, time
from pathlib import Path
from tests.storm.lab import Disk, isolate
isolate()
disk = Disk(Path(sys.argv[1]), ext4=True, megabytes=16)
disk.freeze()
writer = subprocess.Popen(["touch", disk.path / "file"])
while Path(f"/proc/{writer.pid}/stat").read_text().split()[2] != "D":
    time.sleep(0.05)
print("frozen", flush=True)
time.sleep(600)
"""


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_process_that_waits_for_a_frozen_disk_ends_with_the_run(tmp_path, number):
    with subprocess.Popen(
        [sys.executable, "-c", _RUN, tmp_path],
        cwd=Path(__file__).parents[2],
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    ) as run:
        assert run.stdout.readline() == "frozen\n"
        os.killpg(run.pid, number)
        # The writer has the pipe open, and cannot exit while the disk is frozen.
        assert run.communicate(timeout=60)[0] == ""
