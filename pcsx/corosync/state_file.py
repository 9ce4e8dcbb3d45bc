"""The state file of the bridge (the process that stands in for Corosync), for local helpers.

`pid` is the bridge's process id. `fenced` maps each node to the number of its latest fencing
operation (*case*) at the time when it joined the membership. A node that the lock manager has lost
is known to be down once a fencing operation with a higher number has succeeded. These numbers only
increase, so no clocks are compared.
"""

import contextlib
import json
import os
from pathlib import Path

from pcsx.client import socket_path
from pcsx.common.lean import dataclass
from pcsx.system.files import write_atomically


@dataclass(frozen=True, slots=True)
class BridgeState:
    """The content of the file; *pid* is 0 if no bridge is running."""

    pid: int = 0
    fenced: tuple[tuple[int, int], ...] = ()

    def fenced_before(self, node: int) -> int | None:
        """Return the last fencing case of *node* when it joined, or None if it never joined."""
        return dict(self.fenced).get(node)


def path() -> Path:
    """Return the path of the file, which is next to the daemon's socket."""
    return Path(socket_path()).with_name("corosync.json")


def write(state: BridgeState) -> None:
    """Replace the file atomically."""
    text = json.dumps({"pid": state.pid, "fenced": state.fenced})
    write_atomically(path(), text, mode=0o644, is_durable=False)


def read() -> BridgeState:
    """Return the state of the running bridge, or an empty one."""
    with contextlib.suppress(OSError, ValueError, KeyError):
        stored = json.loads(path().read_text())
        os.kill(stored["pid"], 0)
        return BridgeState(stored["pid"], tuple((node, case) for node, case in stored["fenced"]))
    return BridgeState()
