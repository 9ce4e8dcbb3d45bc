"""Which mounts count as a network file system that a service can write to."""

import pytest

from pcsx.daemon.io.lease.network_mounts import WriteAccess, list_network_mounts
from pcsx.text.mount_table import parse_mounts


@pytest.mark.parametrize(
    ("line", "counts"),
    [
        ("filer:/a /srv/a nfs4 rw,hard", True),
        ("filer:/a /srv/a nfs4 ro,hard", False),
        ("//filer/a /srv/a cifs rw,errors=remount-ro", True),
        ("host /srv/a virtiofs rw", True),
        ("bucket /srv/a fuse.newfs rw", True),
        ("bucket /srv/a fuse rw", True),
        ("lxcfs /var/lib/lxcfs fuse.lxcfs rw", False),
        ("fusectl /sys/fs/fuse/connections fusectl rw", False),
        ("nfsd /proc/fs/nfsd nfsd rw", False),
        ("/etc/auto.home /home autofs rw", True),
        ("systemd-1 /proc/sys/fs/binfmt_misc autofs rw", False),
        ("/dev/drbd0 /srv/a ext4 rw", False),
    ],
)
def test_only_writable_remote_mounts_count(line: str, counts: bool) -> None:
    assert bool(list_network_mounts(parse_mounts([line]))) == counts


@pytest.mark.parametrize(
    ("access", "point", "can_write"),
    [
        (WriteAccess(), "/srv/a", True),
        (WriteAccess(protected=("/srv",)), "/srv/a", False),
        (WriteAccess(protected=("/srv/a/b",)), "/srv/a", True),
        (WriteAccess(is_strict=True), "/srv/a", False),
        (WriteAccess(is_strict=True), "/home", True),
        (WriteAccess(is_strict=True, writable=("/srv/a/b",)), "/srv/a", True),
        (WriteAccess(is_strict=True, writable=("/srv",)), "/srv/a", True),
        (WriteAccess(is_strict=True, writable=("/srv/ab",)), "/srv/a", False),
    ],
)
def test_only_a_sandbox_keeps_a_unit_from_writing(access, point: str, can_write: bool) -> None:
    assert access.can_write_to(point) == can_write
