"""Helpers that `test_direct.py` shares with other tests."""

from pcsx.ring.transport.direct import DirectPath
from pcsx.ring.transport.frames import (
    AskDirect,
    Boot,
    DirectKeys,
    DirectSession,
    DirectSessions,
    Transmit,
)

A = b"a" * 32
B = b"b" * 32
TO_2 = DirectSession(2, Boot(2, 2), 10, 20, DirectKeys(1, A, B), True, 0, "10.0.0.2", 5450, 1200)


def path_with(session: DirectSession) -> DirectPath:
    path = DirectPath()
    first = Transmit((session.node,), b"first")
    assert path.send(first.nodes, first.payload) == ([], [first, AskDirect()])
    path.use(DirectSessions((session,)))
    return path


def packets_of(path: DirectPath, payload: bytes = b"hello") -> list[bytes]:
    packets, rest = path.send((2,), payload)
    assert not rest
    ((_link, _address, of_message),) = packets
    assert len({len(each) for each in of_message[:-1]}) <= 1
    return of_message
