"""The file in the run directory that passes saved attributes to the daemon's next run.

Its first line identifies the boot of the machine, because a run directory can be on a disk. Only
its owner can read it, because access lists may hide attributes.
"""

import contextlib
import os
from typing import Final

from pcsx.system.files import write_atomically
from pcsx.system.machine_boot import machine_boot

NAME: Final = "attributes"


def read(run_dir: str) -> str:
    """Return the text that was written since the machine booted; empty if there is none."""
    with contextlib.suppress(OSError, ValueError), open(os.path.join(run_dir, NAME)) as file:
        boot, _, text = file.read().partition("\n")
        return text if boot == machine_boot() else ""
    return ""


def write(run_dir: str, text: str) -> None:
    """Replace the file atomically, or delete it if *text* is empty. Raise `OSError`."""
    path = os.path.join(run_dir, NAME)
    if not text:
        _remove(path)
        return
    try:
        write_atomically(path, f"{machine_boot()}\n{text}", is_durable=False)
    except OSError:
        # The old file would bring back values that have since been changed or deleted.
        _remove(path)
        raise


def _remove(path: str) -> None:
    with contextlib.suppress(FileNotFoundError):
        os.unlink(path)
