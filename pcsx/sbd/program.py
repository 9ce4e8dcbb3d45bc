"""Calls of the program sbd, which sets disks up, allocates slots and writes messages."""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterable
from typing import Final

from pcsx.errors import Failed

_SYSTEM_PATH: Final = "/usr/sbin:/usr/bin:/sbin:/bin"


def sbd_command(disks: Iterable[str], *words: str, program: str = "") -> list[str]:
    """Return the command line of sbd for *disks*; raise if it is not installed."""
    path = f"{os.environ.get('PATH') or _SYSTEM_PATH}:{_SYSTEM_PATH}"
    found = shutil.which(program or "sbd", path=path)
    if found is None:
        raise Failed(f"{program or 'sbd'} is not installed", "Install the package sbd.")
    return [found, *(word for disk in disks for word in ("-d", disk)), *words]


def run_sbd(disks: Iterable[str], *words: str) -> str:
    """Run sbd for *disks* and return its output; raise if it fails."""
    ran = subprocess.run(
        sbd_command(disks, *words), stdin=subprocess.DEVNULL, capture_output=True, text=True,
        errors="replace", check=False,
    )  # fmt: skip
    if ran.returncode:
        reason = " ".join(ran.stderr.split()[:60])
        raise Failed(f"sbd {' '.join(words)}: {reason}", "Its log: journalctl -t sbd")
    return ran.stdout
