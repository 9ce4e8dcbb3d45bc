"""Helpers that `test_bundles.py` shares with other tests."""

import contextlib
import os
from pathlib import Path

from tests.live.cluster import Cluster
from tests.live.lab import Machine


def inside(machine: Machine, command: str) -> str:
    """Run a command in the replica on *machine*; return what it printed."""
    name = machine.run("/usr/sbin/podman ps --format '{{.Names}}'").out.strip()
    return machine.run(f"/usr/sbin/podman exec {name} {command}", check=False).out.strip()


def states(cluster: Cluster) -> dict[str, str]:
    """Return the state of the service on each machine that runs a replica."""
    found = {}
    with cluster.lab.lock:
        for machine in cluster.lab.machines:
            if not machine.is_on:
                continue

            for path in _roots(machine):
                with contextlib.suppress(OSError):
                    found[machine.name] = path.read_text().strip()
    return {name: state for name, state in found.items() if state}


def _roots(machine: Machine) -> list[Path]:
    """Return where the service's state is, seen through the first process of a container."""
    idle = "/bin/sh /run/pcsx/idle"
    found = [pid for pid, line in _processes(machine).items() if line.startswith(idle)]
    return [Path(f"/proc/{pid}/root/tmp/state") for pid in found]


def _processes(machine: Machine) -> dict[int, str]:
    """Return the processes that use the network of *machine*, those in containers among them."""
    found = {}
    with contextlib.suppress(OSError):
        space = os.readlink(f"/proc/{machine.init}/ns/net")
        for entry in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if os.readlink(entry / "ns/net") == space:
                    line = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode()
                    found[int(entry.name)] = line
    return found


def promoted(cluster: Cluster) -> list[str]:
    return [name for name, state in states(cluster).items() if state == "promoted"]
