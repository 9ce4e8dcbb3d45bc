"""A file system resource must not take another disk on its mount point for its own."""

import pytest

from pcsx.readiness.start_checks import StartCheck
from pcsx.services.filesystem.readiness import check_mounted_device
from tests.services.recipes.recipes_support import machine

DISKS = {"/dev/data": "UUID=1", "/dev/second-path": "UUID=1", "/dev/other": "UUID=2"}


@pytest.mark.parametrize(
    ("mounted", "is_wrong"),
    [
        ("", False),
        ("/dev/data", False),
        ("/dev/second-path", False),
        ("/dev/other", True),
        ("/dev/data /dev/other", True),
        ("tmpfs", True),
    ],
)
def test_topmost_mount_must_be_the_configured_file_system(mounted: str, is_wrong: bool):
    mounts = "\n".join(f"{source} /srv/my\\040data ext4 rw 0 0" for source in mounted.split())
    node = machine("n1", DISKS | {"/proc/self/mounts": mounts}, mount="/srv/my data")
    params = (("device", "/dev/data"), ("directory", "/srv/my data"))
    check = StartCheck("fs", ("ocf", "heartbeat", "Filesystem"), params)
    assert bool([*check_mounted_device(check, node)]) is is_wrong
