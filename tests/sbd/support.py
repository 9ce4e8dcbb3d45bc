"""Files as sbd's disks, a stand-in for sbd, which takes only block devices, and a reader."""

from pathlib import Path

from pcsx.sbd.daemon_link import DaemonLink
from pcsx.sbd.disk import DiskMessage, SbdDisk
from pcsx.sbd.reader import SbdReader
from pcsx.sbd.settings import SbdSettings
from pcsx.system.watchdog import Watchdog

HEADER = bytes.fromhex(
    "5342445f5342445f02ff000000000200000000140000000200000001000000280189689386900a429181c8b003a7af82ce"
)
"""The header that `sbd -1 20 -4 40 create` of sbd 1.5.2 has written."""
BOOT = b"b" * 16
WATCHDOG_S = 20

SBD = """#!/bin/sh
while [ "$1" = -d ]; do
    [ -e "$2.broken" ] || printf '\\002' | dd of="$2" bs=512 seek=4 conv=notrunc 2>/dev/null
    shift 2
done
"""
"""Writes *reset* for the node b. Like sbd, it succeeds although a write fails."""


def make_disks(place: Path, count: int) -> list[str]:
    """Return disks on which a has slot 0 and b slot 1."""
    paths = [place / f"disk{number}" for number in range(count)]
    for number, path in enumerate(paths):
        header = HEADER[:33] + bytes([number]) + HEADER[34:]
        sectors = (header, b"\1a", b"", b"\1b")
        path.write_bytes(
            b"".join(sector.ljust(512, b"\0") for sector in sectors).ljust(1 << 18, b"\0")
        )
    return [str(path) for path in paths]


def write(path: str, message: DiskMessage, slot: int = 1) -> None:
    with open(path, "r+b") as file:
        file.seek((2 + 2 * slot) * 512)
        file.write(bytes([message]))


class CountingWatchdog(Watchdog):
    """A watchdog without a device."""

    is_armed = False  # replaces the property, which looks at the device

    def __init__(self) -> None:
        super().__init__("", WATCHDOG_S)
        self.pets = 0

    def arm(self, busy_s: float = 0) -> int:
        self.is_armed = True
        return WATCHDOG_S * 1000

    def pet(self) -> str:
        self.pets += 1
        return ""

    def disarm(self) -> str:
        self.is_armed = False
        return ""


class NodeB:
    """The reader of the node b, without threads: a disk is read only on request."""

    def __init__(self, disks: list[str], *, kernel_boot: bytes = BOOT, **settings: bool) -> None:
        self.ended: list[DiskMessage] = []
        self.daemon_link = DaemonLink()
        self.watchdog = CountingWatchdog()
        self.lost: set[str] = set()
        self.reader = SbdReader(
            SbdSettings(tuple(disks), "b", **settings),
            self.daemon_link,
            kernel_boot,
            self.ended.append,
        )
        for mailbox in self.reader.mailboxes:
            mailbox.start = mailbox.wake = lambda mailbox=mailbox: self._read(mailbox)

    def _read(self, mailbox) -> None:
        if mailbox.path in self.lost:
            mailbox.read_s = float("-inf")
            mailbox.fault = "lost"
            return
        with SbdDisk(mailbox.path) as disk:
            mailbox.read(disk, disk.slot_of("B"))

    def start(self) -> NodeB:
        header = self.reader.find_disks()
        self.reader.clear_old_messages()
        self.reader.arm(self.watchdog, header)
        return self

    def read(self) -> None:
        for mailbox in self.reader.mailboxes:
            self._read(mailbox)

    def pets_watchdog(self, now_s: float) -> bool:
        before = self.watchdog.pets
        self.reader.tick(now_s)
        return self.watchdog.pets > before
