"""Keep the processors and the disk of a lab's machines saturated."""

import os
import shlex
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from tests.live.lab import Lab


@contextmanager
def saturated(lab: Lab, busy_loops: int | None = None) -> Iterator[None]:
    """Run *busy_loops* (two for each core), and a writer on the disk that holds the nodes' state.

    The writer fills the page cache and then syncs, as a backup or a checkpoint does. Each process
    has a session of its own, so the kernel gives it as large a share as a whole daemon.
    """
    file = shlex.quote(str(lab.place / "saturation"))
    writer = f"while :; do dd if=/dev/zero of={file} bs=1M count=512 conv=fsync status=none; done"
    if busy_loops is None:
        busy_loops = 2 * (os.cpu_count() or 1)

    scripts = [writer, *["while :; do :; done"] * busy_loops]
    processes = [subprocess.Popen(["sh", "-c", each], start_new_session=True) for each in scripts]
    try:
        yield
    finally:
        for process in processes:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
