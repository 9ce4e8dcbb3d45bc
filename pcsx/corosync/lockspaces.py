"""Check whether the kernel's lock manager is in use, for example by a GFS2 mount."""

import os
from typing import Final

LOCKSPACES: Final = "/sys/kernel/dlm"


def holds_locks() -> bool:
    """Return whether the kernel has lockspaces. A node that leaves with them is fenced."""
    return os.path.isdir(LOCKSPACES) and bool(os.listdir(LOCKSPACES))
