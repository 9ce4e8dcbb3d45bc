"""The key that the agents of all nodes share. The daemon derives it from the active cluster key.

It is a file in the run directory that only its owner can read, and it changes with each rotation.
"""

from __future__ import annotations

import contextlib
import hmac
import os
from typing import Final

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
    path = os.path.join(run_dir, NAME)
    temporary = f"{path}.new"
    try:
        with contextlib.suppress(FileNotFoundError):
            os.unlink(temporary)
        with open(os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(hmac.digest(cluster_key, b"pcsx agents", "sha256"))
        os.rename(temporary, path)
    except OSError:
        # A removed node may know the old key.
        remove(run_dir)


def remove(run_dir: str) -> None:
    """Delete the key, if there is one."""
    with contextlib.suppress(OSError):
        os.unlink(os.path.join(run_dir, NAME))
