"""Describes a child that is about to time out: its processes, open files and system calls.

The data is read from /proc before the child is killed, because afterwards it is gone.
"""

import os
from pathlib import Path
from typing import Final

from pcsx.system.process_state import (
    ProcessState,
    list_open_files,
    list_processes,
)

PROCESSES_MAX: Final = 40
FILES_MAX: Final = 16
COMMAND_MAX: Final = 160


_STATES: Final = {
    "R": "running",
    "S": "sleeping",
    "D": "waiting for a device or a file server",
    "T": "stopped",
    "t": "traced",
    "Z": "ended",
    "X": "ended",
    "I": "idle",
}


def evidence_of(group: int) -> str:
    """Describe the processes in the process group *group* and all their descendants."""
    processes = {process.pid: process for process in list_processes(with_zombies=True)}
    pids = {pid for pid, process in processes.items() if process.group == group}
    has_grown = True
    while has_grown:
        descendants = {pid for pid, process in processes.items() if process.parent in pids} - pids
        pids |= descendants
        has_grown = bool(descendants)
    roots = [pid for pid in sorted(pids) if processes[pid].parent not in pids]
    lines: list[str] = []
    for pid in roots:
        _describe(pid, 0, processes, pids, lines)
    return "\n".join(lines)


def _describe(
    pid: int, depth: int, processes: dict[int, ProcessState], pids: set[int], lines: list[str]
) -> None:
    if sum(not line.lstrip().startswith(("waiting", "open")) for line in lines) >= PROCESSES_MAX:
        return
    process = processes[pid]
    if process.state in "ZX" and process.name == "true":
        return  # the placeholder that reserves the group id
    indent = "  " * depth
    command = _read(pid, "cmdline").replace("\0", " ").strip() or f"[{process.name}]"
    state = _STATES.get(process.state, process.state)
    lines.append(f"{indent}{pid} {command[:COMMAND_MAX]}: {state}")
    channel = _read(pid, "wchan").strip()
    if channel not in ("", "0"):
        call = _read(pid, "syscall").split(" ", 1)[0].strip()
        number = f" (system call {call})" if call.isdigit() else ""
        lines.append(f"{indent}  waiting in {channel}{number}")
    if files := _describe_open_files(pid):
        lines.append(f"{indent}  open files: {', '.join(files)}")
    for child in sorted(child for child in pids if processes[child].parent == pid):
        _describe(child, depth + 1, processes, pids, lines)


def _printable(name: str) -> str:
    """Return a file's name, which may contain any bytes, as one line of text."""
    text = os.fsencode(name).decode("utf-8", "replace")
    return "".join(char if char.isprintable() else "?" for char in text)


def _describe_open_files(pid: int) -> list[str]:
    targets = map(_printable, dict.fromkeys(list_open_files(pid)))
    files = [name for name in targets if not name.startswith(("pipe:", "/dev/null", "anon_inode:"))]
    more = [f"and {len(files) - FILES_MAX} more"] if len(files) > FILES_MAX else []
    return files[:FILES_MAX] + more


def _read(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text("utf-8", "replace")
    except OSError:
        return ""
