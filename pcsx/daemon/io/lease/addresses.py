"""Keeps the lease's filter on the virtual IPs of this node.

The kernel answers ARP for an address on any interface, and routes its packets through any. So the
filter (`address_program.py`) is on all interfaces, for as long as the cluster has a virtual IP. It
knows the stopped ones too, so that a start waits for nothing.
"""

import errno
import os
import re
import socket
from collections.abc import Callable, Iterable, Set
from contextlib import suppress
from typing import Final, NamedTuple

from pcsx.catalog.tables import ADDRESS_AGENTS
from pcsx.common.lease_model import LeaseGap
from pcsx.daemon.effects import LeasedResource
from pcsx.daemon.io.lease.address_program import PROGRAM_NAME, load_address_program
from pcsx.daemon.io.lease.address_table import PIN_NAME, AddressTable, CoveredAddress
from pcsx.daemon.io.lease.deadline import SharedDeadline
from pcsx.system import bpf, interfaces
from pcsx.system.address_announcements import announce
from pcsx.system.egress_hooks import EgressHook, choose_egress_hook
from pcsx.system.interfaces import AssignedAddress, Interface

_HARMLESS_PARAMETERS: Final = re.compile(
    "ip|ipv6addr|nic|iflabel|cidr_netmask|netmask|broadcast|noprefixroute|nodad|preferred_lft"
    r"|udp_port|flush_routes|run_arping|send_arp_opts|arp_\w+|ARP_\w+|trace_ra|trace_file"
)
"""With any other, the agent may use another address, MAC address or namespace, or run a script."""


def parse_address(resource: LeasedResource) -> CoveredAddress | None:
    """Return the virtual IP of *resource*, or None unless the filter is known to be enough."""
    params = {name: value for name, value in resource.params if value}
    if not all(map(_HARMLESS_PARAMETERS.fullmatch, params)):
        return None

    _, _, type_ = resource.agent
    ip = interfaces.parse_ip(params.get(ADDRESS_AGENTS[type_], ""))
    # Silencing 0.0.0.0 would break DHCP. The key of an IPv4-mapped address is that of another.
    if not any(ip) or ip.startswith(bytes(10) + b"\xff\xff"):
        return None

    # The stock agents accept an alias, such as eth0:1.
    nic, _, _ = params.get("nic", "").partition(":")
    return CoveredAddress(ip, nic) if len(os.fsencode(nic)) < 16 else None


class _Attachment(NamedTuple):
    """The id of an interface's program, and the address that is built into it."""

    program: int
    own_ipv6: bytes


class AddressFilter:
    """The filter that reads *deadline*. The methods block, and only one may run at a time."""

    def __init__(
        self,
        deadline: SharedDeadline,
        choose_hook: Callable[[str], EgressHook] = choose_egress_hook,
    ) -> None:
        self._deadline = deadline
        self._choose_hook = choose_hook

        is_pinned = (deadline.directory / PIN_NAME).exists()
        self._table = AddressTable(deadline.directory) if is_pinned else None
        self._covered: dict[bytes, CoveredAddress] = {}
        self._attached: dict[int, _Attachment] = {}
        """By interface. The programs of an earlier daemon may be of another release."""
        self._uplinks: set[int] | None = None
        """The interfaces that had to have the filter at the last check."""

        self.discarded = frozenset[bytes]()
        """The addresses that are silent until `release`, as of the last call."""

    @property
    def is_installed(self) -> bool:
        """Whether an interface may have the filter."""
        return self._table is not None

    def cover(
        self, resources: Iterable[LeasedResource], released: Set[bytes] = frozenset()
    ) -> dict[str, LeaseGap]:
        """Filter exactly the addresses of *resources*, `release` some, and return the gaps by id.

        An id may appear with several sets of parameters. Call this again when interfaces, addresses
        or tc filters have changed. Raise `OSError` unless all interfaces have the filter.
        """
        parsed = [(resource.id, parse_address(resource)) for resource in resources]
        try:
            self._apply({address.ip: address for _, address in parsed if address})
        finally:
            self.release(released)

        # Of two resources with one address on different interfaces, a discard removes only one.
        covered = set(self._covered.values())
        return {id: LeaseGap.AGENT for id, address in parsed if address not in covered}

    def release(self, ips: Set[bytes]) -> None:
        """End the discard of *ips*, whose resources have stopped or are about to start."""
        if self._table is None:
            return

        discarded = [address for address in self._table.read().values() if address.is_discarded]
        self.discarded = frozenset(address.ip for address in discarded)

        for address in discarded:
            # An agent that was running during the discard may have added it again. A probe would
            # take it for a working one, and a release would let it answer.
            address.remove()
            if address.ip in ips:
                self._table.store(address._replace(is_discarded=False))
        self.discarded -= ips

    def announce(self, ips: Set[bytes]) -> None:
        """Announce those of *ips* that this node has."""
        for ip in ips & self._covered.keys():
            with suppress(OSError):  # the filter drops it, or the link is down
                for assigned in self._covered[ip].list_assigned():
                    announce(ip, Interface(assigned.index))

    def discard(self) -> None:
        """Silence all addresses until `release`, and remove them."""
        if self._table is not None:
            self._table.discard()
            self.discarded = frozenset(self._table.read())

    def _apply(self, wanted: dict[bytes, CoveredAddress]) -> None:
        if not wanted:
            self._covered = {}
            self._uninstall()
            return

        assigned = [
            *interfaces.list_addresses(socket.AF_INET),
            *interfaces.list_addresses(socket.AF_INET6),
        ]
        # Silencing an address from DHCP or a router would cut the node off.
        own = {address.ip for address in assigned if not address.is_static}
        self._covered = {ip: address for ip, address in wanted.items() if ip not in own}

        if self._table is None:
            self._table = AddressTable(self._deadline.directory)
        self._update_table(self._table)
        self._attach_everywhere(self._table, assigned)

    def _update_table(self, table: AddressTable) -> None:
        stored = table.read()
        for ip in stored.keys() - self._covered.keys():
            table.delete(ip)

        for address in self._covered.values():
            earlier = stored.get(address.ip)
            if earlier is None:
                table.store(address)
            elif earlier.nic != address.nic:
                table.store(address._replace(is_discarded=earlier.is_discarded))

    def _attach_everywhere(self, table: AddressTable, assigned: list[AssignedAddress]) -> None:
        hook = self._choose_hook(PROGRAM_NAME)

        # An agent announces an address on its interface, even if that is the port of a bridge.
        holders = {address.index for address in assigned if address.ip in self._covered}
        uplinks = (interfaces.list_uplinks() | holders) - {interfaces.LOOPBACK_INDEX}

        earlier = _list_interfaces() if self._uplinks is None else self._uplinks
        self._uplinks = uplinks
        self._attached = {index: self._attached[index] for index in uplinks & self._attached.keys()}

        # The last one counts, and a link-local address is the least likely to change.
        own = [address for address in assigned if address.ip not in self._covered]
        own.sort(key=lambda address: address.ip)
        own_ipv6 = {address.index: address.ip for address in own if len(address.ip) == 16}

        def attach(index: int) -> None:
            self._attach(hook, table, index, own_ipv6.get(index, b""))

        _for_each_interface(uplinks, attach)
        _for_each_interface(earlier - uplinks, hook.detach)

    def _attach(self, hook: EgressHook, table: AddressTable, index: int, own_ipv6: bytes) -> None:
        # A program that runs before ours can let a packet out.
        attached = self._attached.get(index)
        if attached and attached.own_ipv6 == own_ipv6 and hook.is_first(index, attached.program):
            return

        program = load_address_program(
            addresses=table.descriptor, deadline=self._deadline.descriptor, own_ipv6=own_ipv6
        )
        try:
            hook.attach(index, program)
            id, _ = bpf.identify_program(program)
            self._attached[index] = _Attachment(id, own_ipv6)
        finally:
            os.close(program)

    def _uninstall(self) -> None:
        if self._table is None:
            return

        # A filter stays on an interface that has been moved into a container. Now it does nothing.
        self._update_table(self._table)
        _for_each_interface(_list_interfaces(), self._choose_hook(PROGRAM_NAME).detach)

        self._table.destroy()
        self._table = None
        self._attached.clear()
        self._uplinks = None
        self.discarded = frozenset()


def _list_interfaces() -> set[int]:
    return {index for index, _ in socket.if_nameindex()}


def _for_each_interface(indexes: set[int], act: Callable[[int], None]) -> None:
    """Call *act* for all *indexes*, and only then raise an `OSError` of one that still exists."""
    failure = None
    for index in sorted(indexes):
        try:
            act(index)
        except OSError as error:
            if name := dict(socket.if_nameindex()).get(index):
                failure = OSError(error.errno or errno.EIO, f"{name}: {error.strerror}")

    if failure is not None:
        raise failure
