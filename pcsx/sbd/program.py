"""Runs the `sbd` program, which initializes disks, allocates slots and writes messages."""

import os
import shutil
from collections.abc import Iterable
from typing import Final

from pcsx.errors import Failed
from pcsx.system.programs import run_program

_SYSTEM_PATH: Final = "/usr/sbin:/usr/bin:/sbin:/bin"


def sbd_command(disks: Iterable[str], *arguments: str, program: str = "") -> list[str]:
    """Return the command line of sbd for *disks*; raise if it is not installed."""
    path = f"{os.environ.get('PATH') or _SYSTEM_PATH}:{_SYSTEM_PATH}"
    executable = shutil.which(program or "sbd", path=path)
    if executable is None:
        raise Failed(f"{program or 'sbd'} is not installed", "Install the sbd package.")
    return [executable, *(word for disk in disks for word in ("-d", disk)), *arguments]


def run_sbd(disks: Iterable[str], *arguments: str) -> str:
    """Run sbd for *disks* and return its output; raise if it fails."""
    result = run_program(sbd_command(disks, *arguments))
    if result.returncode:
        reason = " ".join(result.stderr.split()[:60])
        raise Failed(f"sbd {' '.join(arguments)}: {reason}", "See its log: journalctl -t sbd")
    return result.stdout
