"""A cache of agent metadata in the user's state directory, so that agents need not run again.

An entry is valid while the agent's file has the same path, modification time and size. If an entry
cannot be read or written, the agent is simply run again.
"""

import contextlib
lazy from pathlib import Path

from pcsx.shell.base import user_dirs
from pcsx.system.files import write_atomically
lazy from pcsx.agents.names import AgentName

type Fingerprint = tuple[str, int, int]
"""An agent's file: its path, modification time in ns, and size in bytes."""


def load_cached(name: AgentName, fingerprint: Fingerprint | None) -> bytes | None:
    """Return the cached metadata of *name* if its file is still the same, or None."""
    if fingerprint is None:
        return None
    try:
        first, _, text = _cache_path(name).read_bytes().partition(b"\n")
    except OSError:
        return None
    return text if first == _header(fingerprint) else None


def store_cached(name: AgentName, fingerprint: Fingerprint | None, text: bytes) -> None:
    """Store the metadata of *name* (XML) for `load_cached`, by an atomic rename."""
    if fingerprint is None:
        return
    file = _cache_path(name)
    with contextlib.suppress(OSError):
        file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_atomically(file, _header(fingerprint) + b"\n" + text, is_durable=False)


def _cache_path(name: AgentName) -> Path:
    return user_dirs.directory("agents") / str(name).replace("/", "%")


def _header(fingerprint: Fingerprint) -> bytes:
    path, modified_ns, size = fingerprint
    return f"{modified_ns} {size} {path!r}".encode("utf-8", "surrogateescape")
