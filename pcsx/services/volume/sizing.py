"""Estimate the space and the time that it takes to move files onto a volume."""

from typing import Final

from pcsx.services.volume.agent.inspection import Content, DirectoryFacts
from pcsx.services.volume.settings import BYTES_PER_INODE

_USABLE_SHARE: Final = 0.8
"""What is left of a small volume after the file system's journal and tables."""
_COPIED_BYTES_PER_S: Final = 2 << 20
_COPIED_FILES_PER_S: Final = 100


def count_needed_bytes(content: Content) -> int:
    """Return the space in which a volume has enough blocks and enough inodes for *content*."""
    inodes = content.get("inodes", content["files"])
    return max(content["bytes"], inodes * BYTES_PER_INODE)


def count_usable_bytes(capacity_bytes: int) -> int:
    """Return how much data fits on a new volume of this size."""
    return int(capacity_bytes * _USABLE_SHARE)


def count_free_bytes(mounted: DirectoryFacts) -> int:
    """Return how much more data fits on the volume that is *mounted* at a directory."""
    if "free_inodes" not in mounted:
        return mounted["free_bytes"]
    return min(mounted["free_bytes"], mounted["free_inodes"] * BYTES_PER_INODE)


def estimate_copy_s(data_bytes: int, files: int) -> int:
    """Return how long the copy takes on slow disks."""
    return data_bytes // _COPIED_BYTES_PER_S + files // _COPIED_FILES_PER_S
