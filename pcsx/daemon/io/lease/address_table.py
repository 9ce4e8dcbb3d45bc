"""The virtual IPs that the lease covers on this machine, in the BPF map that their filter reads.

The map is pinned, and has all that another process needs to discard the addresses. A filter goes on
reading it after an upgrade, so neither its layout nor its path may ever change.
"""

import os
import socket
import struct
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from pcsx.system import bpf, interfaces
from pcsx.system.interfaces import AssignedAddress

PIN_NAME: Final = "addresses"
ADDRESSES_MAX: Final = 1024

_KEY_BYTES: Final = 16
_IPV4_PREFIX: Final = bytes(10) + b"\xff\xff"
_VALUE: Final = struct.Struct("=Q16s")


class CoveredAddress(NamedTuple):
    """A virtual IP. *nic* is the interface that its resource names, or ""."""

    ip: bytes
    nic: str
    is_discarded: bool = False
    """Whether the filter drops its packets even while there is a lease."""

    def select(self, assigned: list[AssignedAddress]) -> list[AssignedAddress]:
        """Return those of *assigned* that a stop of the resource would remove."""
        # An address from DHCP or a router is the node's own.
        copies = [address for address in assigned if address.ip == self.ip and address.is_static]
        if not self.nic:
            # With direct routing, each server behind a load balancer has it on its loopback.
            return [address for address in copies if address.index != interfaces.LOOPBACK_INDEX]

        try:
            index = socket.if_nametoindex(self.nic)
        except OSError:
            return []
        return [address for address in copies if address.index == index]

    def list_assigned(self) -> list[AssignedAddress]:
        """Return where this machine has the address now."""
        return self.select(interfaces.list_addresses(interfaces.family_of(self.ip)))

    def remove(self) -> None:
        """Take the address from its interfaces, and abort its connections."""
        if not self.list_assigned():
            return

        # Linux would go on retransmitting from a removed IPv6 address, or from one that returns.
        with suppress(OSError):  # the kernel may lack CONFIG_INET_DIAG_DESTROY
            interfaces.reset_connections(self.ip)

        for address in self.list_assigned():
            try:
                address.delete()
            except OSError:  # its agent may have been quicker
                if self.list_assigned():
                    raise


class AddressTable:
    """The map that is pinned in *directory*. It is created if there is none."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / PIN_NAME
        if self._path.exists():
            self.descriptor = bpf.open_pinned(self._path)
            return

        self.descriptor = bpf.create_hash(
            "pcsx_addresses",
            key_bytes=_KEY_BYTES,
            value_bytes=_VALUE.size,
            entries_max=ADDRESSES_MAX,
        )
        bpf.pin(self.descriptor, self._path)

    def read(self) -> dict[bytes, CoveredAddress]:
        """Return the entries by their address."""
        entries = bpf.read_hash(self.descriptor, key_bytes=_KEY_BYTES, value_bytes=_VALUE.size)

        addresses = {}
        for key, value in entries.items():
            ip = key.removeprefix(_IPV4_PREFIX)
            is_discarded, nic = _VALUE.unpack(value)
            addresses[ip] = CoveredAddress(ip, os.fsdecode(nic.rstrip(b"\0")), bool(is_discarded))
        return addresses

    def store(self, address: CoveredAddress) -> None:
        """Add or replace the entry of *address*."""
        value = _VALUE.pack(address.is_discarded, os.fsencode(address.nic))
        bpf.store_entry(self.descriptor, _encode_key(address.ip), value)

    def delete(self, ip: bytes) -> None:
        """Delete the entry of *ip*."""
        bpf.delete_entry(self.descriptor, _encode_key(ip))

    def discard(self) -> None:
        """Silence all addresses, whatever lease follows, and remove them."""
        addresses = self.read().values()
        # This comes first, because a monitor restores an address that has gone missing.
        for address in addresses:
            self.store(address._replace(is_discarded=True))

        for address in addresses:
            with suppress(OSError):  # it is silent, and the next check of the filter tries again
                address.remove()

    def destroy(self) -> None:
        """Unpin the map. The object cannot be used afterwards."""
        self._path.unlink(missing_ok=True)
        os.close(self.descriptor)


def _encode_key(ip: bytes) -> bytes:
    return ip if len(ip) == _KEY_BYTES else _IPV4_PREFIX + ip
