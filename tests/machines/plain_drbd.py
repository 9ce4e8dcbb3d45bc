"""DRBD between n1 and n2 as an administrator configures it, without pcsx."""

from dataclasses import dataclass
from enum import Enum
from typing import Final

from tests.machines.rig import NET, until
from tests.machines.scenario import PATIENCE_S
from tests.machines.volume_support import DiskMachines

NODES: Final = ("n1", "n2")
CONFIGURATION: Final = """
resource {name} {{
    device minor {minor};
    disk {disk};
    meta-disk {meta_disk};
    net {{ protocol C; }}
    on n1 {{ address {net}.1:{port}; }}
    on n2 {{ address {net}.2:{port}; }}
}}
"""
COMMIT_RATES: Final = """#!/usr/bin/python3
import sqlite3, sys, time
seconds, *directories = sys.argv[1:]
spent = {}
for directory in directories:
    database = sqlite3.connect(f"{directory}/rates.db", isolation_level=None)
    database.execute("PRAGMA journal_mode=WAL")
    database.execute("PRAGMA synchronous=FULL")
    database.execute("CREATE TABLE IF NOT EXISTS filler (content)")
    spent[database] = 0

end = time.monotonic() + float(seconds)
commits = 0
while time.monotonic() < end:
    for database in spent:
        began = time.monotonic()
        for _ in range(10):
            database.execute("INSERT INTO filler VALUES (randomblob(200))")
        spent[database] += time.monotonic() - began
    commits += 10
print(*(commits / total for total in spent.values()))
"""
"""Takes seconds and directories, and prints SQLite's fsynced commits per second in each of them.

It alternates between the directories, so that other load on the host slows all of them alike.
"""


class Backing(Enum):
    RAW_DISK = "raw disk"
    BUFFERED_LOOP = "buffered loop device"
    DIRECT_LOOP = "loop device with direct I/O"


@dataclass(frozen=True)
class PlainDrbd:
    """A mirror with ext4, which is mounted on *primary*."""

    machines: DiskMachines
    minor: int
    backing: Backing
    primary: str = "n1"
    size: str = "400M"
    """The size of a loop device."""
    device: str = "/dev/ubdb"
    """The raw disk."""

    @property
    def name(self) -> str:
        return f"plain{self.minor}"

    @property
    def directory(self) -> str:
        return f"/mnt/{self.name}"

    def create(self) -> None:
        disk = self.device
        meta_disk = "internal"
        if self.backing is not Backing.RAW_DISK:
            disk = self._attach_file(20 + 2 * self.minor, self.size)
            meta_disk = self._attach_file(21 + 2 * self.minor, "8M")

        configuration = CONFIGURATION.format(
            name=self.name,
            minor=self.minor,
            disk=disk,
            meta_disk=meta_disk,
            net=NET,
            port=7700 + self.minor,
        )
        self.machines.put(f"/etc/drbd.d/{self.name}.res", configuration, NODES)
        self.machines.everywhere(
            "sed -i 's/usage-count yes/usage-count no/' /etc/drbd.d/global_common.conf && "
            f"drbdadm create-md --force {self.name} && drbdadm up {self.name}",
            NODES,
        )
        until(lambda: self.connection() == "Connected", PATIENCE_S, f"{self.name} connects", 1)

        self.machines.run(
            self.primary,
            f"drbdadm new-current-uuid --clear-bitmap {self.name}/0 && "
            f"drbdadm primary {self.name} && mkfs.ext4 -qF -E nodiscard /dev/drbd{self.minor} && "
            f"mkdir -p {self.directory} && mount /dev/drbd{self.minor} {self.directory}",
        )

    def connection(self) -> str:
        return self.machines.run(self.primary, f"drbdadm cstate {self.name}").out.strip()

    def remove(self) -> None:
        self.machines.run(self.primary, f"umount {self.directory}")

        # An orderly disconnection is negotiated, and can hang if both ends begin it at once.
        for node in NODES:
            self.machines.run(node, f"drbdadm down {self.name} && rm /etc/drbd.d/{self.name}.res")

    def _attach_file(self, number: int, size: str) -> str:
        device = f"/dev/loop{number}"
        file = f"/var/lib/loop{number}.img"
        direct = "on" if self.backing is Backing.DIRECT_LOOP else "off"
        self.machines.everywhere(
            f"modprobe loop && fallocate -l {size} {file} && "
            f"losetup --direct-io={direct} {device} {file}",
            NODES,
        )
        return device
