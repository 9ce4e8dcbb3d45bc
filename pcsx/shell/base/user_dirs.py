"""Per-user state directories, for shadow configurations and the change history of files.

They are below `PCSX_STATE`, or else the XDG state directory.
"""

import os
from pathlib import Path


def directory(name: str) -> Path:
    """Return the directory *name* in this user's state; it may not exist yet."""
    base = os.environ.get("PCSX_STATE")
    if base:
        return Path(base, name)
    home = os.environ.get("XDG_STATE_HOME") or Path(os.path.expanduser("~"), ".local", "state")
    return Path(home, "pcsx", name)
