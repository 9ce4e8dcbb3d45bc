"""Validates the initial cluster state that a new node receives during a setup or a join.

This happens before the state is stored: a node with an unreadable state on disk could never start.
"""

from collections.abc import Mapping

from pcsx.daemon.border import reading_input
from pcsx.daemon.state.ledger import Ledger
from pcsx.errors import PcsxError
from pcsx.text.json_input import hex_bytes


def validate_state(message: Mapping[str, object]) -> bytes:
    """Return the state in *message*; raise ValueError, KeyError or TypeError if it is invalid."""
    state = hex_bytes(message["state"])
    try:
        with reading_input():
            Ledger.restored(state)
    except PcsxError:
        raise ValueError("the cluster state cannot be decoded") from None
    return state
