"""The health checks that the primary and the replicas have in common."""

import contextlib
import glob
import os
import re
import time
from collections.abc import Iterable
from typing import Final

from pcsx.common.health import AgentHealth, Condition
from pcsx.services.ocf.files import read, write
from pcsx.system.process_state import (
    read_process,
)

from .peers import PeerServers
from .rules import slot_of
from .server import LOCKED, LOCKED_REASON, LocalServer

type Report = tuple[int | None, AgentHealth]
"""A promotion score, or None if the server must not be promoted, and the server's health."""
EXCLUDED: Final = AgentHealth("excluded from failover").having(Condition.NO_FAILOVER)

RECHECK_S: Final = 10
"""The interval at which peers that have responded are checked again."""
UNRESPONSIVE_S: Final = 30
"""How long a peer can be unresponsive before the status warns."""
STALL_S: Final = 60
"""A crash recovery that makes no progress for this long counts as a failure."""
LOW_SPACE_BYTES: Final = 32 << 20
"""With less free space, writes are failing or about to."""
NO_SPACE_BYTES: Final = 1 << 20
"""With less, no table can grow."""
_DATA_FILE: Final = re.compile(r"/([0-9A-F]{24}|[0-9]+(_[a-z]+)?(\.[0-9]+)?)$")
"""The name of a WAL segment or of a relation's file."""


def age_of(path: str) -> float:
    """Return the seconds since *path* was written; infinite if it is missing."""
    try:
        return abs(time.time() - os.lstat(path).st_mtime)  # the clock may have been set back
    except FileNotFoundError:
        return float("inf")


def list_tablespaces(data: str) -> list[str]:
    """Return the links to the tablespaces of the data directory *data*."""
    return sorted(glob.glob(f"{glob.escape(data)}/pg_tblspc/*"))


def check_disks(server: LocalServer, free_min: int = LOW_SPACE_BYTES) -> list[str]:
    """Return a warning for each full file system that holds the data, the WAL or a tablespace.

    A server whose disk is full still passes the monitor, while its clients' writes fail.
    """
    warnings: dict[int, str] = {}
    for path in (server.data, f"{server.data}/pg_wal", *list_tablespaces(server.data)):
        with contextlib.suppress(OSError):
            disk = os.statvfs(path)
            # A file system without a fixed number of inodes reports none at all.
            free = disk.f_bavail * disk.f_frsize if disk.f_favail or not disk.f_files else 0
            if free < free_min:
                text = f"the file system of {os.path.realpath(path)} has only {free >> 20} MB free"
                warnings.setdefault(os.stat(path).st_dev, text)
    return list(warnings.values())


def check_peers(server: LocalServer, peers: PeerServers, nodes: Iterable[str]) -> list[str]:
    """Return a warning for each of *nodes* whose server this node cannot connect to.

    Replicas otherwise connect to each other only during a failover, when it is too late to find
    out.
    """
    files = {node: f"{server.state_dir}/answered-{slot_of(node)}" for node in sorted(nodes)}
    due = [node for node, file in files.items() if age_of(file) >= RECHECK_S]
    answers = peers.survey(due) if due else {}
    for node in answers:
        with contextlib.suppress(OSError):  # on a full disk, it only checks more often
            write(files[node], "")
    return [
        f"cannot connect to {node}; this connection is required for a failover "
        f"({_explain_error(peers.faults.get(node, ''))})"
        for node in due
        # A busy server may miss one check, and a promotion would retry.
        if node in peers.faults or (node not in answers and age_of(files[node]) > UNRESPONSIVE_S)
    ]


def _explain_error(fault: str) -> str:
    if "Connection refused" in fault:
        return "connection refused; check listen_addresses"
    return fault.rpartition("FATAL:")[2].strip()[:120] or "no response"


def explain_busy(server: LocalServer, error: str) -> str:
    """Return why a server that rejected the monitor with *error* is still alive, or ""."""
    if re.search("too many clients|connection slots are reserved|exceeds max_wal_senders", error):
        return "all connections are in use"
    if server.is_marked(LOCKED) and server.is_open():
        return f"cannot be monitored, because {LOCKED_REASON}"
    # These settings are replicated, so neither a restart nor a failover would help.
    if refusal := re.search(
        r'role "[^"]*" is not permitted to log in'
        r'|database "postgres" is not currently accepting connections',
        error,
    ):
        return f"cannot be monitored, because {refusal[0]}"
    is_recovering = re.search("system is (in recovery mode|starting up|not yet accepting)", error)
    return "is in crash recovery" if is_recovering and _is_recovery_progressing(server) else ""


def _is_recovery_progressing(server: LocalServer) -> bool:
    """Return whether the recovery processes have made progress within `STALL_S`."""
    counters = []
    for pid in server.processes():
        with contextlib.suppress(OSError):
            # The others, such as the logger, are kept busy by the monitor's own connections.
            paths = [*map(os.readlink, glob.glob(f"/proc/{pid}/fd/*"))]
            files = sorted(filter(_DATA_FILE.search, paths))
            if files and (process := read_process(pid)):
                transferred = re.findall(r"[rw]char: (\d+)", read(f"/proc/{pid}/io"))
                counters += [*files, str(process.cpu_ticks // 100), *transferred]
    file = f"{server.state_dir}/recovery-work"
    text = " ".join(counters)
    # a file that old is from an earlier recovery
    if text != read(file) or age_of(file) > 2 * STALL_S:
        write(file, text)
    return age_of(file) < STALL_S
