"""Decides whether a service can write to a file system whose packets the kernel sends.

Those packets pass the filter, and dirty pages are written long after their process has died. File
permissions do not count, because reading them would wait for a server that may be gone.
"""

import re
from collections.abc import Iterable
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from pcsx.text.mount_table import Mount

_REMOTE_TYPES: Final = re.compile(
    r"nfs4?|cifs|smb3|ceph|gfs2|ocfs2|lustre|gpfs|beegfs|virtiofs|9p|vboxsf|prl_fs|afs|coda"
    r"|orangefs|pvfs2|panfs|wekafs|cvfs|vxfs|acfs|fuse(\..*)?"
)
_LOCAL_FUSE_TYPES: Final = re.compile(
    r"fuse\.(lxcfs|portal|gvfsd-fuse|snapfuse|squashfuse\w*|fuse-overlayfs|vmware-vmblock|bindfs"
    r"|mergerfs|gocryptfs|encfs)"
)
"""Any other program may keep its files on a server."""
_LOCAL_AUTOMOUNTS: Final = ("/proc", "/boot", "/efi")
_WRITABLE_DESPITE_STRICT: Final = ("/home", "/root", "/run", "/tmp", "/var")
"""`ProtectSystem=strict` leaves these to other settings, such as `StateDirectory=`."""


class WriteAccess(NamedTuple):
    """What a unit's settings let it write to. The default is everything."""

    is_strict: bool = False
    """Whether it has `ProtectSystem=strict`."""
    writable: tuple[str, ...] = ()
    protected: tuple[str, ...] = ()

    def can_write_to(self, point: str) -> bool:
        """Return whether any file of the mount at *point* may be writable."""
        if _overlaps(point, self.writable):
            return True
        if _is_within(point, self.protected):
            return False
        return not self.is_strict or _overlaps(point, _WRITABLE_DESPITE_STRICT)


def list_network_mounts(mounts: Iterable[Mount]) -> list[str]:
    """Return the points of those *mounts* that are writable and may be on another machine."""
    return [
        mount.point
        for mount in mounts
        if _may_be_remote(mount) and "ro" not in mount.options.split(",")
    ]


def _may_be_remote(mount: Mount) -> bool:
    # The first access mounts it, too late for the other nodes to learn of that.
    if mount.type == "autofs":
        return not _is_within(mount.point, _LOCAL_AUTOMOUNTS)
    return bool(_REMOTE_TYPES.fullmatch(mount.type)) and not _LOCAL_FUSE_TYPES.fullmatch(mount.type)


def _is_within(path: str, directories: Iterable[str]) -> bool:
    return any(PurePosixPath(path).is_relative_to(directory) for directory in directories)


def _overlaps(point: str, paths: Iterable[str]) -> bool:
    return any(_is_within(point, [path]) or _is_within(path, [point]) for path in paths)
