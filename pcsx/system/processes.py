"""Find the system services that are running on this machine, by the names of their processes."""

import contextlib
import os
from collections.abc import Collection
from pathlib import Path
from typing import Final

PACEMAKER: Final = ("pacemakerd", "pacemaker-execd")
"""The processes of a Pacemaker node. The executor outlives a `pacemakerd` that has crashed."""

_QUERIES: Final = frozenset((b"--version", b"-$", b"--features", b"-F", b"--help", b"-?"))
"""With these options a daemon only prints something. Resource agents call `pacemakerd` so."""
_SURROUNDINGS: Final = ("ns/net", "ns/pid", "root")
"""What a container or a chroot does not share with its host. Services have own mount namespaces."""


def running_services(names: Collection[str]) -> list[str]:
    """Return those of the process *names* that run on this machine, outside of any container.

    The kernel cuts a process name to 15 characters.
    """
    running = set()
    for pid in filter(str.isdigit, os.listdir("/proc")):
        # A process can exit at any moment, and a zombie has no namespaces.
        with contextlib.suppress(OSError):
            with open(f"/proc/{pid}/comm", "rb", buffering=0) as file:
                name = file.read(64).decode(errors="replace").strip()
            if name in names and _is_service(Path("/proc", pid)):
                running.add(name)
    return sorted(running)


def _is_service(process: Path) -> bool:
    # Any user can give a process any name, and must not be able to disturb the cluster with it.
    # The owner of the directory would not do: that is root for any process that is not dumpable.
    status = (process / "status").read_bytes()
    if status.partition(b"\nUid:")[2].split()[:1] not in ([b"0"], [b"%d" % os.getuid()]):
        return False
    if not all((process / path).samefile(f"/proc/self/{path}") for path in _SURROUNDINGS):
        return False
    return _QUERIES.isdisjoint((process / "cmdline").read_bytes().split(b"\0"))
