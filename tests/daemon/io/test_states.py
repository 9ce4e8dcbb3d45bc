"""Snapshots of the committed state are written and read without blocking the event loop."""

import asyncio
import threading

import pytest

from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import SLICE, Cib
from pcsx.daemon.io import states
from pcsx.daemon.state.compression import packed
from pcsx.daemon.state.ledger import BootEnded, Ledger, LedgerSnapshot


def ledger(nodes: int = 4000) -> Ledger:
    text = "".join(f'<node id="{n}" uname="n{n:x}" type="member"/>' for n in range(nodes))
    cib = f"<cib><configuration><nodes>{text}</nodes></configuration></cib>"
    state = Ledger(Replica(Cib.from_bytes(cib.encode())))
    state.apply(1, BootEnded(3, 7, "left"))
    return state


class Watched(LedgerSnapshot):
    """Tells in which thread its bytes are made."""

    maker: threading.Thread | None = None

    def to_bytes(self) -> bytes:
        Watched.maker = threading.current_thread()
        return super().to_bytes()


def test_others_have_their_turn_between_slices_and_while_bytes_are_made() -> None:
    whole = ledger()
    still = whole.still()
    still.__class__ = Watched
    turns = 0

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    async def main() -> bytes:
        beside = asyncio.create_task(others())
        state = await states.encode(still)
        beside.cancel()
        return state

    state = asyncio.run(main())
    assert state == whole.snapshot()
    assert turns > len(whole.replica.cib.packed()) // SLICE > 1
    assert Watched.maker is not None and Watched.maker is not threading.main_thread()


def test_snapshot_holds_the_state_at_the_time_of_the_request() -> None:
    whole = ledger()
    before = whole.snapshot()
    still = whole.still()
    slices = still.slices()
    next(slices)
    whole.apply(2, BootEnded(1, 9, "left"))
    whole.tickets["t"] = {"granted": "true"}
    for _ in slices:
        pass
    assert still.to_bytes() == before != whole.snapshot()


def test_snapshot_is_read_in_a_thread_and_restores_the_same_state() -> None:
    whole = ledger()
    read = asyncio.run(states.decode(whole.snapshot()))
    assert read is not None and read.snapshot() == whole.snapshot()
    edited = read.replica.cib.edited(lambda tree: tree.set("epoch", "9"))
    assert edited.version.epoch == 9


@pytest.mark.parametrize("state", [b"", b"{}", b"\xff123", packed(b'{"replica": 7}'), b"[1]"])
def test_unreadable_snapshot_is_reported(state: bytes) -> None:
    assert asyncio.run(states.decode(state)) is None
