"""Detects address translation (NAT) between the nodes of a new cluster.

A node binds its cluster links to the address at which the others know it, so that address must be
its own. The two ends of a setup connection reveal a translation: each sees other addresses than the
other does. If the nodes can also reach each other at their own addresses, the setup uses those.
"""

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import replace
from ipaddress import ip_address
from typing import Final, NamedTuple

from pcsx.daemon.effects import CloseStream, Effect, OpenStream
from pcsx.daemon.events import StreamOpened
from pcsx.daemon.ports.dialogue import StreamEvent
from pcsx.errors import Finding
from pcsx.ring.config import Address

NAT_HINT: Final = (
    "Cluster links do not work across NAT. Connect the nodes with a private network or a VPN such "
    "as WireGuard, and use their addresses in that network."
)


def is_translated(sent: str, seen: str) -> bool:
    """Return whether an address is *sent* at one end of a connection, and *seen* at the other.

    An older release reports no address, and a tunnel on loopback proves nothing about the network.
    """
    try:
        first = ip_address(sent.partition("%")[0])
        second = ip_address(seen.partition("%")[0])
    except ValueError:
        return False
    return first != second and not (first.is_loopback or second.is_loopback)


def behind_nat(name: str, public: str, own: str) -> str:
    """Return that the node *name* has the address *own*, but appears as *public*."""
    return f"{name} is behind NAT (it has the address {own}, but other nodes see it as {public})"


class SetupPath(NamedTuple):
    """The founder's connection to a peer, as both ends saw it."""

    source: str
    """The founder's own address."""
    dialed: Address
    """The peer's public address."""
    seen_source: str
    """The founder's public address."""
    seen_destination: str
    """The peer's own address."""


class TranslationCheck:
    """Tries the own addresses of the translated nodes, which the founder *me* has *paths* to.

    Once it `is_done`, there are `findings`, or the nodes must use the addresses in `own_hosts`.
    *my_host* is the address that the user has given for the founder.
    """

    def __init__(self, me: str, my_host: str, paths: Mapping[str, SetupPath]) -> None:
        self._me = me
        self._my_host = my_host
        self._paths = paths
        self._streams: dict[int, str] = {}
        self._reached: set[str] = set()
        """The translated nodes that have answered at their own address."""
        self._translated = {
            name: path.seen_destination
            for name, path in paths.items()
            if is_translated(path.dialed.host, path.seen_destination)
        }
        """The own address of each peer that is behind NAT."""

    def begin(self, numbers: Iterator[int]) -> list[Effect]:
        """Connect to each translated node at its own address."""
        # Machines in different private networks often have the same address, and would answer for
        # each other.
        founders_hosts = {path.source for path in self._paths.values()}
        users = Counter(self._translated.values())
        names = [
            name
            for name, host in self._translated.items()
            if users[host] == 1 and host not in founders_hosts
        ]

        self._streams = {next(numbers): name for name in names}
        return [
            OpenStream(stream, self._translated[name], self._paths[name].dialed.port, is_probe=True)
            for stream, name in self._streams.items()
        ]

    def step(self, event: StreamEvent) -> list[Effect]:
        """Handle the result of a connection."""
        name = self._streams.pop(event.stream, None)
        if name is None or not isinstance(event, StreamOpened):
            return []
        self._reached.add(name)
        return [CloseStream(event.stream)]

    @property
    def is_done(self) -> bool:
        """Whether all connections have been tried."""
        return not self._streams

    @property
    def own_hosts(self) -> dict[str, str]:
        """The address that each translated node has on its interface."""
        hosts = dict(self._translated)
        for path in self._paths.values():
            # The user has given the founder's public address, which it cannot bind.
            if path.seen_source == self._my_host and is_translated(path.source, path.seen_source):
                hosts[self._me] = path.source
        return hosts

    @property
    def findings(self) -> list[Finding]:
        """An error for each node that can be reached only through the translation."""
        public_hosts = {
            name: self._paths[name].dialed.host
            for name in self._translated
            if name not in self._reached
        }
        # Without a private path to a peer, nothing suggests that a peer has one to the founder.
        if self._me in self.own_hosts and not self._reached:
            public_hosts[self._me] = self._my_host

        return [
            Finding.error(
                "address", name, behind_nat(name, host, self.own_hosts[name]), hint=NAT_HINT
            )
            for name, host in sorted(public_hosts.items())
        ]

    @property
    def suspicion(self) -> Finding | None:
        """The error to report if the cluster does not form, because the founder is masqueraded.

        Here the user has given its own address. The peers may still have a route to that, which the
        founder cannot test.
        """
        for name, path in self._paths.items():
            if name not in self._translated and is_translated(path.source, path.seen_source):
                text = behind_nat(self._me, path.seen_source, path.source)
                return Finding.error("address", self._me, text, hint=NAT_HINT)
        return None


def with_host(addresses: list[Address], host: str) -> list[Address]:
    """Return the *addresses* of a node with *host* on its first link."""
    return [replace(addresses[0], host=host), *addresses[1:]]
