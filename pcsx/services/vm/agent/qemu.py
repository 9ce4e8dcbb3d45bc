"""Finds a guest's QEMU process and controls it while libvirt cannot."""

import contextlib
import os
import re
from typing import Final
lazy import json
lazy import socket

_LOGIN_USERS: Final = range(1000, 60000)
_MONITOR_TIMEOUT_S: Final = 2


def _read(pid: int | str, name: str) -> bytes:
    """Return a file of a process; nothing if the process has exited."""
    try:
        with open(f"/proc/{pid}/{name}", "rb") as file:
            return file.read()
    except FileNotFoundError, ProcessLookupError:
        return b""


def find_processes(uuid: str) -> tuple[int, ...] | None:
    """Return the processes that run the guest *uuid*; None if the process table is unreadable."""
    option = f"\0-uuid\0{uuid}\0".encode()
    try:
        pids = [int(name) for name in os.listdir("/proc") if name.isdecimal()]
        if os.getpid() not in pids:  # /proc is not mounted, or belongs to another namespace
            return None
        return tuple(
            pid for pid in pids if option in _read(pid, "cmdline") and not _belongs_to_a_user(pid)
        )
    except OSError:
        return None


def _belongs_to_a_user(pid: int) -> bool:
    """Return whether a person runs the process. Anyone can put a UUID on a command line."""
    owner = re.search(rb"^Uid:\s+(\d+)", _read(pid, "status"), re.M)
    is_foreign = (
        owner is not None and int(owner[1]) in _LOGIN_USERS and int(owner[1]) != os.getuid()
    )
    return is_foreign and b"/user.slice/" in _read(pid, "cgroup")


def has_exited(pid: int) -> bool:
    """Return whether all threads of the process have exited.

    A dying process loses its command line early, while a thread may still be writing to a disk.
    """
    status = _read(pid, "status")
    is_zombie = re.search(rb"^State:\s+[ZX]", status, re.M) is not None
    return not status or (is_zombie and re.search(rb"^Threads:\s+1$", status, re.M) is not None)


def is_frozen(pid: int) -> bool:
    """Return whether a signal such as SIGSTOP, and not a debugger, has stopped the process."""
    return re.search(rb"^State:\s+T", _read(pid, "status"), re.M) is not None


def ask_monitor(pid: int, command: str) -> dict[str, object] | None:
    """Run a QMP command and return its result; None if the monitor cannot be reached.

    QEMU serves one client at a time, so this works only while libvirt is not connected.
    """
    # libvirt keeps the monitor's socket beside the guest's master key.
    directory = re.search(rb'(/[^\0",=]+)/master-key\.aes', _read(pid, "cmdline"))
    if directory is None:
        return None
    with contextlib.suppress(OSError, ValueError), socket.socket(socket.AF_UNIX) as monitor:
        monitor.settimeout(_MONITOR_TIMEOUT_S)
        monitor.connect(directory[1] + b"/monitor.sock")
        with monitor.makefile("rb") as replies:
            replies.readline()  # the greeting
            for name in ("qmp_capabilities", command):
                monitor.sendall(json.dumps({"execute": name}).encode())
                while "event" in (reply := json.loads(replies.readline())):
                    pass
        result: dict[str, object] | None = reply.get("return")
        return result
    return None
