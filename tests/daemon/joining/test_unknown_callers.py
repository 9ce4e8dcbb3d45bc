"""An unknown caller is asked until it gives an answer that is not an error."""

from itertools import count

import pytest

from pcsx.daemon.events import StreamData
from pcsx.daemon.joining.unknown_callers import RETRY_MS, UnknownCallers
from pcsx.daemon.ports.dialogue import Dialogue, DialogueStep
from pcsx.ring.config import Address
from tests.daemon.witness.witness_support import PAIR, Stand


@pytest.mark.parametrize(
    ("reply", "is_asked_again"), [({"error": "no quorum"}, True), ({"keys": []}, False)]
)
def test_caller_is_asked_again_only_after_an_error(monkeypatch, reply, is_asked_again: bool):
    monkeypatch.setattr(Dialogue, "step", lambda _self, _event: DialogueStep(message=reply))
    stand = Stand()
    callers = {7: Address("192.0.2.7", 5450)}
    asker = UnknownCallers(stand.own("n1"), count(2, 2))
    (opening,) = asker.poll(callers, PAIR, stand.now())
    asker.step(StreamData(opening.stream, b""), ())
    assert not asker.poll(callers, PAIR, stand.now())
    stand.ms += RETRY_MS
    assert bool(asker.poll(callers, PAIR, stand.now())) is is_asked_again
