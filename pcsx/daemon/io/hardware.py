"""Identifies a node's hardware, to detect that its state was copied to another machine.

A clone or a restored backup has the disk of its original, but different network cards, a different
firmware UUID, and often a different address. Each of these can also change in a repair or a move,
so a machine counts as a copy only if two of them differ (docs/internals/ring.md 8.17).
"""

import json
from pathlib import Path
from typing import Final

from pcsx.common.lean import dataclass

SYS_CLASS: Final = Path("/sys/class")
_PERMANENT: Final = "0"
"""The `addr_assign_type` of an interface that has the address of its card."""


@dataclass(frozen=True, slots=True)
class Hardware:
    """The firmware's *uuid*, and the permanent *macs* of network cards. Empty means unknown."""

    uuid: str = ""
    macs: frozenset[str] = frozenset()

    def differences(self, other: Hardware) -> list[str]:
        """Describe each known difference from *other*."""
        descriptions = []
        if self.uuid and other.uuid and self.uuid != other.uuid:
            descriptions.append("a different firmware UUID")
        if self.macs and other.macs and self.macs.isdisjoint(other.macs):
            descriptions.append("different MAC addresses")
        return descriptions

    def to_bytes(self) -> bytes:
        """Return the content of the file that `load` reads."""
        return json.dumps({"uuid": self.uuid, "macs": sorted(self.macs)}).encode()


def load(file: Path) -> Hardware:
    """Return the hardware in *file*; it is unknown if the file is missing or damaged."""
    try:
        content = json.loads(file.read_bytes())
        return Hardware(str(content["uuid"]), frozenset(map(str, content["macs"])))
    except OSError, ValueError, KeyError, TypeError:
        return Hardware()


def detect() -> Hardware:
    """Return the hardware of this machine, as far as this process can see it.

    Bridges, bonds and the interfaces of containers do not count: their addresses may change at each
    boot, or follow from a file on the disk.
    """
    cards = (device.parent for device in SYS_CLASS.glob("net/*/device"))
    macs = frozenset(filter(None, map(_permanent_mac, cards)))
    return Hardware(_read_text(SYS_CLASS / "dmi/id/product_uuid"), macs)


def _permanent_mac(card: Path) -> str:
    if _read_text(card / "addr_assign_type") == _PERMANENT:
        return _read_text(card / "address")
    return _read_text(card / "bonding_slave/perm_hwaddr")


def _read_text(file: Path) -> str:
    try:
        return file.read_text(errors="replace").strip().lower()
    except OSError:
        return ""
