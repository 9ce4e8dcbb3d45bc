"""Find the systemd services that this process runs in."""

import os
import re
from pathlib import Path


def list_enclosing_services() -> list[str]:
    """Return the service units of this process and of its ancestors.

    The ancestors count because `su` and `runuser` can move their child into a login session.
    """
    units: set[str] = set()
    pid = os.getpid()

    while pid > 1:
        try:
            cgroups = Path(f"/proc/{pid}/cgroup").read_text(errors="replace")
            status = Path(f"/proc/{pid}/status").read_text(errors="replace")
        except OSError:  # the ancestor has exited, or belongs to a user who is hidden from this one
            break
        units.update(re.findall(r"/([^/\n]+\.service)(?=/|$)", cgroups, re.MULTILINE))

        parent = re.search(r"^PPid:\s*(\d+)", status, re.MULTILINE)
        pid = int(parent[1]) if parent else 0
    return sorted(units)
