"""A node stores no state with which it could not start."""

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import Cib
from pcsx.daemon.joining.first_state import validate_state
from pcsx.daemon.state.ledger import Ledger

STATE = Ledger(Replica(Cib.from_bytes(b"<cib><configuration/></cib>"))).snapshot()


def test_a_whole_state_is_taken():
    assert validate_state({"state": STATE.hex()}) == STATE


@pytest.mark.parametrize("state", [b"", b"{}", b"[" * 5000, b"\xff1", STATE[:-9]], ids=range(5))
def test_an_unreadable_state_is_refused(state):
    with pytest.raises(ValueError, match="cannot be decoded"):
        validate_state({"state": state.hex()})
