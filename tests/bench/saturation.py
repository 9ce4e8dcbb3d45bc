"""Keep the processors and the disk of a lab's machines saturated, and watch their watchdogs."""

import os
import select
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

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


@contextmanager
def timing_feeds(watchdogs: Iterable[Path]) -> Iterator[dict[Path, float]]:
    """Yield the longest time in seconds for which each of the pipes *watchdogs* was not fed."""
    gaps_s = dict.fromkeys(watchdogs, 0.0)
    is_over = threading.Event()

    def watch(path: Path, pipe: int) -> None:
        # Like a timer in hardware, this thread must not be delayed by the load.
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(2))
        fed = time.monotonic()
        while not is_over.is_set():
            readable, _, _ = select.select([pipe], [], [], 0.1)
            now = time.monotonic()
            gaps_s[path] = max(gaps_s[path], now - fed)
            if readable:
                os.read(pipe, 65536)
                fed = now

    with ExitStack() as cleanup:
        for path in gaps_s:
            pipe = os.open(path, os.O_RDWR)
            cleanup.callback(os.close, pipe)
            thread = threading.Thread(target=watch, args=(path, pipe))
            thread.start()
            cleanup.callback(thread.join)
            cleanup.callback(is_over.set)
        yield gaps_s
