"""Parses and validates request fields that several handlers share: keys, node names, addresses."""

from collections.abc import Iterable

from pcsx.daemon.joining.survey import is_numeric
from pcsx.errors import Failed, Finding, Refused
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.values import count_of


def bytes_of(text: str, field: str, size: int = 0) -> bytes:
    """Decode the hexadecimal *text*, which must be *size* bytes long (0: any length).

    *field* names it in error messages.
    """
    try:
        data = bytes.fromhex(text)
    except ValueError:
        raise Failed(f"{field} is not valid hexadecimal: {text!r:.40}") from None
    if size and len(data) != size:
        raise Failed(f"{field} has {len(data)} bytes, not {size}")
    return data


def node_named(config: RingConfig, name: str) -> RingNode:
    """Return the node called *name*; raise `Refused` if it does not exist."""
    node = config.named(name)
    if node is not None:
        return node
    names = [str(other.name) for other in config.nodes]
    hint = f"Nodes: {', '.join(names)}."
    raise Refused([Finding.no_such("no-such-node", "node", name, names, hint)])


def addresses_of(texts: Iterable[str]) -> tuple[Address, ...]:
    """Return the addresses in *texts*, each in the form `HOST PORT` with a numeric host."""
    return tuple(map(_address_of, texts))


def _address_of(text: str) -> Address:
    host, _, port = text.partition(" ")
    if not is_numeric(host) or not 0 < count_of(port) < 65536:
        raise Failed(
            f"{text!r:.60} is not a valid address: expected an IP address and a port, separated "
            "by a space"
        )
    return Address(host, int(port))
