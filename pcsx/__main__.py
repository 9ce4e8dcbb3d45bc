"""The entry point: selects the program to run from the command name and its first arguments.

One executable serves as `pcsx`, `pcs` and Pacemaker's tools. Frequent commands have fast paths that
avoid loading the full command line interface. A fast path returns None if it cannot handle the
call.
"""

from __future__ import annotations

import gc
import os
import sys

GC_THRESHOLD = 100_000
"""Allocations between garbage collections. Python's default of 700 slows startup by a tenth."""


def program() -> None:
    """Run the requested program, and exit the process.

    Interpreter shutdown takes a tenth of a short command's time, so it is skipped unless a thread
    or an event loop needs it.
    """
    status = main()
    threads = sys.modules.get("threading")
    if "asyncio" in sys.modules or (threads is not None and threads.active_count() > 1):
        sys.exit(status)
    try:
        sys.stdout.flush()
        sys.stderr.flush()
    except (OSError, ValueError):  # let the normal shutdown report the error
        sys.exit(status)
    os._exit(status)


def main() -> int:
    """Run the requested program and return its exit status."""
    try:
        return dispatch()
    except KeyboardInterrupt:  # during early imports; after that, `guard` handles it
        print("Interrupted.", file=sys.stderr)
        return 130


def dispatch() -> int:
    """Dispatch on the command name and arguments, importing as few modules as possible."""
    name = sys.argv[0].rpartition("/")[2]
    if name in ("pcs", "pcsd") and "--version" in sys.argv:
        from pcsx.shell.foreign.pcs_version import pcs_version

        if (version := pcs_version(sys.argv[1:])) is not None:
            print(version)
            return 0
    is_pcsx = name in ("pcsx", "pcs", "__main__.py")
    if is_pcsx and sys.argv[1:] in (["--version"], ["-V"]):
        from pcsx import __version__

        print(f"pcsx {__version__}")
        return 0
    if sys.argv[1:3] == ["completion", "ids"]:
        from pcsx.shell.completion.ids import main as complete_ids

        return complete_ids(sys.argv[3:])
    if sys.argv[1:3] == ["completion", "reply"]:
        from pcsx.shell.completion.params import main as complete_params

        if (status := complete_params(sys.argv[3:])) is not None:
            return status
    if sys.argv[1:] == ["sbd-reader"]:  # the program of pcsx-sbd.service
        from pcsx.sbd.reader import main as run_sbd_reader

        return run_sbd_reader()
    command = next((command for command in sys.argv[1:] if command[:1] != "-"), "")
    if name == "pcs" and "status" in sys.argv:
        from pcsx.shell.compat.pcs_status import main as pcs_status

        if (status := pcs_status(sys.argv[1:])) is not None:
            return status
    if is_pcsx and command == "status":
        from pcsx.shell.monitor.status_fast import main as fast_status

        if (status := fast_status(sys.argv[1:])) is not None:
            return status
    if command != "daemon":  # the daemon needs short collection pauses
        gc.set_threshold(GC_THRESHOLD)
    if not is_pcsx:
        from pcsx.tools.table import TOOLS

        if name in TOOLS:
            from pcsx.tool_main import main as run_tool

            return run_tool(name, sys.argv[1:])
    from pcsx.cli import run

    return run(sys.argv[1:])


if __name__ == "__main__":
    program()
