"""Decide which of a program's files are data, and whether they would follow it to another node.

These rules see only names and mount tables. `daemon/io/local_data.py` searches the machine.
"""

import re
from pathlib import PurePosixPath
from typing import Final, NamedTuple

from pcsx.readiness.machine.needs import is_within
from pcsx.text.mount_table import Mount

_VOLATILE_DIRECTORIES: Final = re.compile(
    r"/(run|tmp|dev|proc|sys|var/(run|lock|tmp|log|cache|crash|lib/systemd))(/|$)"
    r"|/var/lib/containers/storage(?!/volumes/.)"
)
_REBUILT_DIRECTORIES: Final = re.compile(
    r"/var/(lib|spool)/(apache2|chrony|haproxy|httpd|knot-resolver|lighttpd|nginx|nsd|ntp(sec)?|php"
    r"|python|squid|stunnel4?|sudo|unbound|varnish|prometheus/node-exporter)(/|$)"
)
"""Where proxies, resolvers and the like keep buffers, caches and what they fetch again."""
_SHARED_HOMES: Final = re.compile(r"/var/lib/(mysql|pgsql|postgresql|prometheus|redis)/?")
_DISPENSABLE_DIRECTORY: Final = re.compile(
    r".*\.before-pcsx(\.\d+)?|\.?(logs?|caches?|te?mp)|.*[-_]cache_*|__pycache__"
)
_DISPENSABLE_FILE: Final = re.compile(
    r"(.*[-_.])?log([-_.][\d.-]+)?(\.(gz|xz|zst|txt|old))?|.*\.(out|err|pid|lck|cache|tmp|swp)"
    r"|(.*\.)?lock|pid|core(\.\d+)?"
)
_INSTALLED_DIRECTORY: Final = re.compile(r"\.(git|ssh|npm)|\.?venv|node_modules|site-packages")
_INSTALLED_FILE: Final = re.compile(
    r"\..*|.*~|(config|settings|package)([-_.].*)?"
    r"|.*\.(conf|cfg|ini|env|toml|ya?ml|py|pyc|rb|pl|php|sh|m?js|ts|jar|war|so|html|css|md)"
)
_GENERAL_DIRECTORIES: Final = re.compile(
    r"/(home|mnt|opt|srv|var|var/lib)?|/(bin|boot|etc|lib|lib64|sbin|usr(?!/local/.))(/.*)?"
)
_SHARED_TYPES: Final = re.compile(
    r"nfs4?|cifs|smb3|ceph|gfs2|ocfs2|lustre|gpfs|beegfs|virtiofs|9p"
    r"|fuse\.(ceph.*|glusterfs|juicefs|mfs|rclone|s3fs|seaweedfs|sshfs)"
)
_MEMORY_TYPES: Final = ("tmpfs", "ramfs", "hugetlbfs")


class FileSystems(NamedTuple):
    """The file systems of a node, as one resource uses them."""

    mounted: list[Mount]
    fstab: list[Mount]
    moving: tuple[str, ...]
    """The mount points of the Filesystem resources that move with the resource."""
    has_providers: bool
    """Whether another dependency, such as a ZFS pool or a mount unit, may mount something."""

    def is_local(self, path: str) -> bool:
        """Return whether the real *path* is on a disk that stays behind after a failover."""
        if any(is_within(path, point) for point in self.moving):
            return False

        # A later mount hides the earlier ones at the same point.
        candidates = [mount for mount in reversed(self.mounted) if is_within(path, mount.point)]
        if not candidates:
            return True
        mount = max(candidates, key=lambda candidate: len(candidate.point))

        if mount.type in _MEMORY_TYPES or _SHARED_TYPES.fullmatch(mount.type):
            return False
        if mount.source.startswith(("/dev/drbd", "/dev/rbd")):
            return False
        return not self.has_providers or self._is_mounted_at_boot(mount.point)

    def _is_mounted_at_boot(self, point: str) -> bool:
        return point == "/" or any(
            entry.point == point and "noauto" not in entry.options.split(",")
            for entry in self.fstab
        )


def can_hold_data(directory: str) -> bool:
    """Return whether *directory* is not meant for logs, caches or temporary files."""
    if _VOLATILE_DIRECTORIES.match(directory) or _REBUILT_DIRECTORIES.match(directory):
        return False
    return not any(map(_DISPENSABLE_DIRECTORY.fullmatch, directory.lower().split("/")))


def is_data(path: str) -> bool:
    """Return whether the file *path* is data, if a program is known to write it."""
    directory, _, name = path.rpartition("/")
    return can_hold_data(directory) and not _DISPENSABLE_FILE.fullmatch(name.lower())


def is_searchable(directory: str) -> bool:
    """Return whether the files in *directory* can be attributed to a program that refers to it."""
    if _GENERAL_DIRECTORIES.fullmatch(directory):
        return False
    return can_hold_data(directory) and not any(
        map(_INSTALLED_DIRECTORY.fullmatch, directory.split("/"))
    )


def looks_installed(path: str) -> bool:
    """Return whether *path* is named like code or configuration, which an administrator deploys."""
    return bool(_INSTALLED_FILE.fullmatch(PurePosixPath(path).name.lower()))


def is_state_directory(directory: str) -> bool:
    """Return whether *directory* holds state by convention, however old its files are."""
    return directory.startswith("/var/lib/") or "/.local/share/" in directory


def is_shared_home(directory: str) -> bool:
    """Return whether *directory* is the home of an account that poolers and exporters use too."""
    return bool(_SHARED_HOMES.fullmatch(directory))
