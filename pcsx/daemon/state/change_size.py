"""Enforces the size limit of a configuration change.

A change is one log entry, and a compressed entry must fit into one ring message (`PAYLOAD_MAX`,
about 10 MiB of XML).
"""

from typing import Final

from pcsx.daemon.state.compression import packed
from pcsx.errors import Finding, Refused
from pcsx.ring.ring import PAYLOAD_MAX

TEXT_MAX: Final = 32 << 20
"""The largest change in bytes before compression. Compressing more would block the daemon."""


def check_size(text: bytes) -> None:
    """Raise `Refused` if *text*, a patch or an encoded entry, is too large for the log."""
    if len(text) <= PAYLOAD_MAX:
        return
    if len(text) <= TEXT_MAX and len(packed(text)) <= PAYLOAD_MAX:
        return
    limit = f"{PAYLOAD_MAX >> 10} KiB compressed, and {TEXT_MAX >> 20} MiB uncompressed"
    raise Refused(
        [
            Finding.error(
                "change-too-large",
                "change",
                f"the change is too large; the limit is {limit}",
                hint="Nothing was changed. Split the change into smaller ones.",
            )
        ]
    )
