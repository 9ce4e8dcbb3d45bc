"""Incremental compression of a CIB that is stored repeatedly.

The output of `CibCompressor.pack` decompresses to `Cib.packed`. The state of each node is
compressed as a separate piece, and unchanged pieces are reused; after a failure in a large cluster,
that is nearly all of them. This works because fully flushed deflate streams can be concatenated,
and their Adler-32 checksums can be combined.
"""

import zlib
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib, start_tag

_LEVEL: Final = 1
_HEADER: Final = b"\x78\x01"
_END: Final = b"\x03\x00"
"""An empty final block of deflate."""
_PRIME: Final = 65521
_NODE: Final = "node_state"
_ENCODING: Final = "UTF-8"


class _Piece(NamedTuple):
    """A compressed part of the text."""

    deflated: bytes
    length: int
    adler: int


class CibCompressor:
    """Compresses one CIB after another. Not thread-safe."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Piece] = {}
        self._configuration: _Piece | None = None

    def changed(self, nodes: frozenset[str] | None) -> None:
        """Delete the cached pieces of the nodes called *nodes*, or all pieces if None."""
        if nodes is None:
            self._nodes.clear()
            self._configuration = None
        for name in nodes or ():
            self._nodes.pop(name, None)

    def pack(self, cib: Cib) -> bytes:
        """Return *cib* compressed. First report all changes through `changed`."""
        root = cib.tree
        names = [state.get("uname") for state in root.iterfind(f"status/{_NODE}")]
        if root.nsmap or not len(root) or None in names or len(set(names)) != len(names):
            return zlib.compress(cib.packed(), _LEVEL)
        pieces = [_compress(start_tag(root))]
        for child in root:
            if child.tag == "status" and len(child):
                pieces.append(_compress(start_tag(child)))
                pieces += [self._compress_node_state(state_element) for state_element in child]
                pieces.append(_compress(b"</status>"))
            elif child.tag == "configuration":
                if self._configuration is None:
                    self._configuration = _compress(_serialize(child))
                pieces.append(self._configuration)
            else:
                pieces.append(_compress(_serialize(child)))
        pieces.append(_compress(b"</cib>"))
        return _concatenate(pieces)

    def _compress_node_state(self, state: etree._Element) -> _Piece:
        name = state.get("uname") if state.tag == _NODE else None
        if name is None:
            return _compress(_serialize(state))
        cached = self._nodes.get(name)
        if cached is None:
            cached = self._nodes[name] = _compress(_serialize(state))
        return cached


def _serialize(element: etree._Element) -> bytes:
    """Return the XML of *element* as in a whole document."""
    text = etree.tostring(element, encoding=_ENCODING, with_tail=False)
    return bytes(text)


def _compress(text: bytes) -> _Piece:
    packer = zlib.compressobj(_LEVEL, zlib.DEFLATED, -zlib.MAX_WBITS)
    deflated = packer.compress(text) + packer.flush(zlib.Z_FULL_FLUSH)
    return _Piece(deflated, len(text), zlib.adler32(text))


def _concatenate(pieces: list[_Piece]) -> bytes:
    low = 1
    high = 0
    for piece in pieces:
        piece_low = piece.adler & 0xFFFF
        piece_high = piece.adler >> 16
        high = (high + piece_high + piece.length * (low - 1)) % _PRIME
        low = (low + piece_low - 1) % _PRIME
    adler = (high << 16 | low).to_bytes(4, "big")
    return b"".join((_HEADER, *(piece.deflated for piece in pieces), _END, adler))
