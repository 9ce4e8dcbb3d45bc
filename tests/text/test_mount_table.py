"""Mount points keep every character that a path can have."""

import os

from pcsx.text.mount_table import KernelMount, Mount, parse_mount_info, parse_mounts

ESCAPED = "/srv/a\\040b\\011c\\012d\\134e\N{NO-BREAK SPACE}f"
POINT = "/srv/a b\tc\nd\\e\N{NO-BREAK SPACE}f"


def test_mounts_and_fstab_are_unescaped():
    lines = [f"/dev/sdb\t{ESCAPED}/  ext4 rw 0 0", "too short"]
    assert parse_mounts(lines) == [Mount("/dev/sdb", POINT, "ext4", "rw")]


def test_mount_info_is_unescaped():
    text = f"36 35 147:1 / {ESCAPED} rw master:1 - ext4 /dev/drbd1 rw\n"
    assert parse_mount_info(text) == [KernelMount("36", os.makedev(147, 1), POINT)]
