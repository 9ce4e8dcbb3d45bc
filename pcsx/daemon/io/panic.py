"""Stores and sends the *death notices* with which a kdump crash kernel tells peers of a panic.

While the daemon runs, its supervisor keeps the file up to date. Each line is `HOST PORT PACKET` for
one address of a peer. The packet is already encrypted and authenticated, and can only report that
this boot's kernel has died, so the crash kernel needs just a UDP sender (`contrib/kdump` or `pcsx
panic`).
"""

import time
from collections.abc import Iterable
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.daemon.io.datagrams import Sender
from pcsx.ring.transport.death_notice import panic_key, seal_panic_notice
from pcsx.ring.transport.heart_port import StoreDeathNotices
from pcsx.system.files import write_atomically

ROUNDS: Final = 5
PAUSE_S: Final = 0.05
CRASHED: Final = "/proc/vmcore"
"""A file that exists only in a crash kernel: the memory of the crashed kernel."""


@dataclass(frozen=True, slots=True)
class PanicPacket:
    """A death notice and its destination."""

    host: str
    port: int
    packet: bytes


class Unreadable(Exception):
    """The file is missing or invalid. The message is for users."""


def packets_of(death_notices: StoreDeathNotices) -> list[PanicPacket]:
    """Return the packets to send if the kernel panics while *death_notices* are valid."""
    packets = []
    for notice in death_notices.notices:
        key = panic_key(notice.key, notice.suite)
        boot = death_notices.boot
        packet = seal_panic_notice(key=key, session=notice.session, boot=boot, suite=notice.suite)
        packets += [PanicPacket(address.host, address.port, packet) for address in notice.addresses]
    return packets


def store(path: str, lines: Iterable[PanicPacket]) -> None:
    """Replace the file at *path* by *lines*, durably; raise OSError if that fails.

    The old file stays complete until the new one is, because a panic may come at any moment.
    """
    text = "".join(f"{line.host} {line.port} {line.packet.hex()}\n" for line in lines)
    write_atomically(path, text)


def read(path: str) -> list[PanicPacket]:
    """Return the lines of the file at *path*; raise `Unreadable` if it is missing or invalid."""
    try:
        with open(path, "rb") as file:
            text = file.read(1 << 20).decode("ascii")
        packets = []
        for line in text.splitlines():
            host, port, packet = line.split()
            packets.append(PanicPacket(host, int(port), bytes.fromhex(packet)))
    except OSError as error:
        raise Unreadable(f"{path}: {error.strerror}") from None
    except ValueError:
        raise Unreadable(f"{path} is not a valid panic file") from None
    if not packets:
        raise Unreadable(
            f"{path} is empty, because no other node was connected when it was written"
        )
    return packets


def send(lines: list[PanicPacket], *, rounds: int = ROUNDS) -> int:
    """Send every line *rounds* times; return the number of lines that the network accepted."""
    accepted = set()
    with Sender() as sender:
        for round_number in range(rounds):
            if round_number:
                time.sleep(PAUSE_S)
            for line in lines:
                if sender.send(line.packet, line.host, line.port):
                    accepted.add(line)
    return len(accepted)
