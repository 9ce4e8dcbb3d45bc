"""Passes the traceback of a crashing daemon process to the supervisor, which stores it on disk.

The supervisor creates an in-memory file before it starts its two children, the *heart* (heartbeats)
and the *brain* (everything else). A process that fails writes its traceback there and exits
immediately, so the effects of an incomplete step are never performed.
"""

import contextlib
import faulthandler
import os
import sys
import traceback
from pathlib import Path
from typing import NoReturn

from pcsx.daemon.io import journal
from pcsx.daemon.state import crash_records
from pcsx.daemon.state.crash_records import Crash
from pcsx.ring.port import Priority
from pcsx.system.files import write_atomically
from pcsx.system.memory_file import memory_file

EXIT_BUG = 70
"""The exit status of a heart or brain that was terminated by an exception."""


FILE = "crashes.json"
"""The name of the file in the state directory that stores crashes."""


class TraceFile:
    """The file in memory to which this process and its children write tracebacks."""

    fd = -1


def create_trace_file() -> None:
    """Create a new file for tracebacks. The supervisor calls this before it starts children."""
    if TraceFile.fd >= 0:
        os.close(TraceFile.fd)
    TraceFile.fd = memory_file("pcsx-trace")


def enable_fault_handler() -> None:
    """Make this process write a traceback if the interpreter itself crashes."""
    if TraceFile.fd >= 0:
        faulthandler.enable(TraceFile.fd)


def write_traceback(fault: BaseException) -> None:
    """Write the traceback of *fault* to the journal and to the supervisor's file."""
    while isinstance(fault, BaseExceptionGroup) and len(fault.exceptions) == 1:
        fault = fault.exceptions[0]
    text = "".join(traceback.format_exception(fault))
    with contextlib.suppress(OSError, ValueError):
        sys.stderr.write(journal.line("crash", text, Priority.ERROR))
        sys.stderr.flush()
    if TraceFile.fd >= 0:
        with contextlib.suppress(OSError):
            os.write(TraceFile.fd, text.encode("utf-8", "replace"))


def is_ours(fault: BaseException) -> bool:
    """Return whether *fault* passed through code of pcsx and is not an `OSError`."""
    if isinstance(fault, OSError):
        return False
    frames = traceback.walk_tb(fault.__traceback__)
    return any(str(frame.f_globals.get("__name__", "")).startswith("pcsx.") for frame, _ in frames)


def exit_with_fault(fault: BaseException) -> NoReturn:
    """Report *fault*, and exit immediately."""
    try:
        write_traceback(fault)
    finally:
        os._exit(EXIT_BUG)


def read_traceback() -> str:
    """Return the traceback that was written since `create_trace_file`, or ""."""
    if TraceFile.fd < 0:
        return ""
    size = os.fstat(TraceFile.fd).st_size
    return os.pread(TraceFile.fd, size, 0).decode("utf-8", "replace")


def load_crashes(path: str) -> list[Crash]:
    """Return the crashes stored in the file *path*, the oldest first."""
    with contextlib.suppress(OSError):
        return crash_records.from_bytes(Path(path).read_bytes())
    return []


def store_crash(path: str, crash: Crash) -> None:
    """Add *crash* to the file *path* durably, if the disk allows it."""
    with contextlib.suppress(OSError):
        # A watchdog reset often follows a crash.
        write_atomically(path, crash_records.to_bytes([*load_crashes(path), crash]))
