"""Kills the orphaned workers of a hung server, which keep its port after the main process exits.

Some agents kill only the main process and report a successful stop, so the next start finds its
port in use. A worker is killed only if it listens on the address of the health check, and its
parent exited while the checked resource was being stopped.
"""

import contextlib
import ipaddress
import json
import os
import signal
import struct
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from pcsx.checker.lookup import Resolver
from pcsx.system.own_address import own_address
from pcsx.system.process_state import (
    list_open_files,
    parent_of,
)

STOP_S: Final = 600
"""Maximum time to wait for the resource to stop."""
GRACE_S: Final = 0.5
"""The time that workers have to close the port themselves."""
LOOKUP_S: Final = 2.0
_POLL_S: Final = 0.05
_LISTENING: Final = "0A"

_Address = ipaddress.IPv4Address | ipaddress.IPv6Address


class StopWatcher:
    """Detects the next stop of a resource by polling its *record*, a file that the daemon keeps.

    The daemon rewrites the record when a stop begins, and deletes it when the stop has succeeded.
    """

    def __init__(self, record: Path) -> None:
        self._record = record
        self._initial_mtime_ns = self._read()[0]
        self._stop_mtime_ns = 0
        self.has_begun = False
        self.is_over = not self._initial_mtime_ns

    def poll(self) -> None:
        """Update `has_begun` and `is_over`."""
        modified_ns, is_busy = self._read()
        if modified_ns != self._initial_mtime_ns:
            self.has_begun = True
            self._stop_mtime_ns = self._stop_mtime_ns or modified_ns
            self.is_over = self.is_over or not is_busy or modified_ns != self._stop_mtime_ns

    def _read(self) -> tuple[int, bool]:
        try:
            with self._record.open("rb") as file:
                return os.fstat(file.fileno()).st_mtime_ns, bool(json.load(file)["busy"])
        except OSError, ValueError, KeyError:
            return 0, False


class Workers:
    """The processes that currently share a listening socket on *port* with their parent.

    Create this before the resource with the given *record* begins to stop.
    """

    def __init__(self, host: str, port: int, record: Path) -> None:
        self._resolver = Resolver(host, port)
        self._stop = StopWatcher(record)
        self._sockets = _listening_at(port)
        pids = [int(name) for name in os.listdir("/proc") if name.isdigit() and self._sockets]
        holders = {pid for pid in pids if _holds_any(pid, self._sockets)}
        self._parents = {pid: parent for pid in holders if (parent := parent_of(pid)) in holders}

    def end_when_orphaned(self) -> None:
        """Wait until the stop kills their parent, then kill those that still hold the socket."""
        deadline = time.monotonic() + STOP_S
        is_last_poll = self._stop.is_over
        while self._parents and not is_last_poll and time.monotonic() < deadline:
            # A parent that exits before the stop, or survives it, does not belong to the resource.
            is_last_poll = self._stop.is_over
            time.sleep(_POLL_S)
            orphans = [pid for pid, parent in self._parents.items() if parent_of(pid) != parent]
            self._stop.poll()
            for pid in orphans:
                del self._parents[pid]
            if orphans and self._stop.has_begun:
                self._kill(orphans)

    def _kill(self, orphans: list[int]) -> None:
        time.sleep(GRACE_S)
        sockets = self._checked_sockets()
        for pid in orphans:
            if _holds_any(pid, sockets):
                with contextlib.suppress(OSError):
                    os.kill(pid, signal.SIGKILL)

    def _checked_sockets(self) -> dict[str, _Address]:
        """Return the sockets that accept the check's connections. Others may share the port."""
        try:
            addresses = self._resolver.addresses(time.monotonic() + LOOKUP_S)
        except OSError:
            return {}
        sockets: dict[str, _Address] = {}
        for host in (address[1][0] for address in addresses):
            if own_address(host):
                target = ipaddress.ip_address(host.partition("%")[0])
                exact = {name: bound for name, bound in self._sockets.items() if bound == target}
                sockets |= exact or {
                    name: bound
                    for name, bound in self._sockets.items()
                    if bound.is_unspecified and bound.version >= target.version
                }
        return sockets


def _holds_any(pid: int, sockets: Mapping[str, _Address]) -> bool:
    return any(target in sockets for target in list_open_files(pid))


def _listening_at(port: int) -> dict[str, _Address]:
    """Return the address of each listening socket of *port*, by its name in /proc/PID/fd."""
    sockets = {}
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError), open(f"/proc/net/{name}") as table:
            for row in map(str.split, table):
                local = row[1]
                state = row[3]
                inode = row[9]
                if state == _LISTENING and local.endswith(f":{port:04X}"):
                    sockets[f"socket:[{inode}]"] = _decode_address(local.partition(":")[0])
    return sockets


def _decode_address(digits: str) -> _Address:
    """Decode an address in /proc/net, which prints each 32 bits as a number in host byte order."""
    words = [int(digits[offset : offset + 8], 16) for offset in range(0, len(digits), 8)]
    address = ipaddress.ip_address(struct.pack(f"={len(words)}I", *words))
    return getattr(address, "ipv4_mapped", None) or address
