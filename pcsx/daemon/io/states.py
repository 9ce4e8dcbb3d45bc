"""Encodes and decodes snapshots of the ledger (the replicated state) without blocking the loop.

The shared CIB is read on the loop, in short slices. Encoding it, or parsing a new one, happens in a
new thread each time: an lxml tree shares a name dictionary with the thread that created it, and no
other parser may modify that dictionary.
"""

import asyncio
from functools import partial

from pcsx.daemon.io.threads import in_a_thread
from pcsx.daemon.state.ledger import Ledger, LedgerSnapshot
from pcsx.errors import PcsxError
from pcsx.ring.codec import Malformed


async def encode(snapshot: LedgerSnapshot) -> bytes:
    """Return *snapshot* as bytes."""
    for _ in snapshot.slices():
        await asyncio.sleep(0)
    return await in_a_thread(snapshot.to_bytes)


async def decode(state: bytes) -> Ledger | None:
    """Return the ledger in *state*, or None if it is invalid."""
    try:
        return await in_a_thread(partial(Ledger.restored, state))
    except PcsxError, Malformed, ValueError, KeyError, TypeError, AttributeError:
        return None
