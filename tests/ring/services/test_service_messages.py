"""The services' messages re-encode to the same bytes, and bad input raises only a decode error."""

from contextlib import suppress

from hypothesis import given
from hypothesis import strategies as st

from pcsx.daemon.services.services import CODEC
from pcsx.ring.codec import Malformed
from pcsx.ring.services.service_messages import (
    Holding,
    Process,
    Sent,
    ServiceState,
    Written,
)

WHOLE: tuple[object, ...] = (
    ServiceState(
        True, (("g", Process(1, 2, 3)),), (("view.node.a.k", "u8", "1"),),
        (("view.shared.k", "str", "v"),), (Holding("l", Process(1, 2, 3), 4, 5),), (),
    ),
    Written("view.shared.x", "str", "y", 7),
    Sent("grüppe", 2**63, b"\x01\x02", 2**40),
    Sent("g", 1, b"", 0),
)  # fmt: skip


def test_service_messages_survive_the_codec() -> None:
    for word in WHOLE:
        assert CODEC.decode(CODEC.encode(word)) == word


@given(st.sampled_from(WHOLE), st.data())
def test_damaged_messages_are_malformed_or_other_messages(
    word: object, data: st.DataObject
) -> None:
    raw = bytearray(CODEC.encode(word))
    at = data.draw(st.integers(0, len(raw) - 1))
    raw[at] = data.draw(st.integers(0, 255))
    cut = data.draw(st.integers(0, len(raw)))

    for text in (bytes(raw), bytes(raw[:cut])):
        with suppress(Malformed):
            assert CODEC.encode(CODEC.decode(text)) == text
