"""Anonymous in-memory files, even if Python was built without `memfd_create`, as conda's is."""

import os
from typing import Final

_SHARED_MEMORY: Final = "/dev/shm"


def memory_file(name: str) -> int:
    """Return the descriptor of a new, empty in-memory file that is closed on exec."""
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name, os.MFD_CLOEXEC)  # noqa: TID251
    return os.open(_SHARED_MEMORY, os.O_TMPFILE | os.O_RDWR | os.O_CLOEXEC, 0o600)
