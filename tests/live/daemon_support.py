"""Helpers that `test_daemon.py` shares with other tests."""

import re
import signal
import subprocess
import threading
from pathlib import Path

from tests.live.cluster import Cluster
from tests.live.lab import Machine


def daemons(machine: Machine) -> list[int]:
    """Return the numbers of the machine's daemon processes, the supervisor first."""
    return sorted(pid for pid, line in machine.processes().items() if "pcsx daemon" in line)


def brain_of(machine: Machine) -> int:
    """Return the number of the daemon's brain: the process that listens on the local socket."""
    listening = machine.run("ss -xlpH src /run/pcsx/pcsx.sock").out
    inside = int(re.search(r"pid=(\d+)", listening)[1])  # type: ignore[index]
    for pid in daemons(machine):
        status = Path(f"/proc/{pid}/status").read_text()
        if int(re.search(r"^NSpid:.*\s(\d+)$", status, re.M)[1]) == inside:  # type: ignore[index]
            return pid
    raise AssertionError(listening)


def signal_to(machine: Machine, number: signal.Signals) -> None:
    subprocess.run(["kill", f"-{number.value}", str(daemons(machine)[0])], check=True)


class Writers:
    """One client on each machine that writes attributes, one after the other."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self._made = cluster
        self._name = name
        self._over = threading.Event()
        self.acknowledged: list[str] = []
        self._threads = [
            threading.Thread(target=self._write, args=(m,), daemon=True)
            for m in cluster.lab.machines
        ]
        for thread in self._threads:
            thread.start()

    def _write(self, machine: Machine) -> None:
        number = 0
        while not self._over.is_set():
            name = f"{self._name}-{machine.name}-{number}"
            words = f"node attribute {machine.name} {name}=x"
            if self._made.pcsx(words, machine, check=False).status == 0:
                self.acknowledged.append(name)
            number += 1

    def end(self) -> list[str]:
        """Stop writing; return the names that were acknowledged."""
        self._over.set()
        for thread in self._threads:
            thread.join()
        return self.acknowledged
