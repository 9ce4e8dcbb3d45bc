"""End the workers of a hung server that keep its port after its first process has ended.

Some agents kill only the first process and report a stop. The next start then finds its port taken.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from pathlib import Path
from typing import Final

from pcsx.own_address import own_address

STOP_S: Final = 600
"""Longest wait for the end of the first process."""
GRACE_S: Final = 0.5
"""The time that workers have to close the port by themselves."""
_LISTENING: Final = "0A"


class Workers:
    """The processes that listen at *port* of *host* now, together with their parent."""

    def __init__(self, host: str, port: int) -> None:
        self._host, self._sockets = host, _listening_at(port)
        everyone = [int(name) for name in os.listdir("/proc") if name.isdigit()]
        holders = set(filter(self._listens, everyone)) if self._sockets else set()
        self._parents = {pid: parent for pid in holders if (parent := _parent_of(pid)) in holders}

    def end_when_orphaned(self) -> None:
        """Wait until their parent ends, and kill those that still hold the same socket."""
        until_s = time.monotonic() + STOP_S
        is_ours = own_address(self._host)  # a name may take long, so the failure is reported first
        while is_ours and self._parents and time.monotonic() < until_s:
            orphans = [pid for pid, parent in self._parents.items() if _parent_of(pid) != parent]
            time.sleep(GRACE_S if orphans else 0.1)
            for pid in orphans:
                del self._parents[pid]
                if self._listens(pid):
                    with contextlib.suppress(OSError):
                        os.kill(pid, signal.SIGKILL)

    def _listens(self, pid: int) -> bool:
        with contextlib.suppress(OSError):
            for descriptor in Path(f"/proc/{pid}/fd").iterdir():
                with contextlib.suppress(OSError):
                    if os.readlink(descriptor) in self._sockets:
                        return True
        return False


def _listening_at(port: int) -> set[str]:
    """Return the listening sockets of *port*, named as in /proc/PID/fd."""
    found = set()
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError), open(f"/proc/net/{name}") as table:
            for row in map(str.split, table):
                if row[3] == _LISTENING and row[1].endswith(f":{port:04X}"):
                    found.add(f"socket:[{row[9]}]")
    return found


def _parent_of(pid: int) -> int:
    """Return the id of a process's parent; 0 if the process has ended."""
    try:
        return int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b") ")[2].split()[1])
    except (OSError, IndexError):
        return 0
