"""Identifies the current boot of the machine."""

import contextlib


def machine_boot() -> str:
    """Return the id of this boot of the machine, or ""."""
    with contextlib.suppress(OSError), open("/proc/sys/kernel/random/boot_id") as file:
        return file.read().strip()
    return ""
