"""The key that the agents of all nodes share. The daemon derives it from the active cluster key.

It is a file in the run directory that only its owner can read, and it changes with each rotation.
"""

import contextlib
import os
from typing import Final

from pcsx.common.file_access import derive_agent_key
from pcsx.system.files import write_atomically

NAME: Final = "agents.key"
_KEY_BYTES: Final = 32


def read(run_dir: str) -> bytes:
    """Return the key; empty if this node has none."""
    with contextlib.suppress(OSError), open(os.path.join(run_dir, NAME), "rb") as file:
        key = file.read()
        return key if len(key) == _KEY_BYTES else b""
    return b""


def write(run_dir: str, cluster_key: bytes) -> None:
    """Replace the key with that of *cluster_key*. If that fails, the node has none."""
    key = derive_agent_key(cluster_key)
    try:
        write_atomically(os.path.join(run_dir, NAME), key, is_durable=False)
    except OSError:
        # A removed node may know the old key.
        remove(run_dir)


def remove(run_dir: str) -> None:
    """Delete the key, if there is one."""
    with contextlib.suppress(OSError):
        os.unlink(os.path.join(run_dir, NAME))
