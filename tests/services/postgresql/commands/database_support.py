"""Helpers that `test_database.py` shares with other tests."""

from pcsx.cib.document import Cib
from tests.shell.support import EMPTY


def cib_with(*ids: str) -> Cib:
    clones = "".join(
        f'<clone id="{id}"><primitive id="{id}-server" class="ocf" provider="pcsx" '
        'type="postgresql"/></clone>'
        for id in ids
    )
    return Cib.from_bytes(
        EMPTY.replace(b"<resources/>", f"<resources>{clones}</resources>".encode())
    )
