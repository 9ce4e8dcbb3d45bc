"""Encodes and decodes the ledger, in slices and in a thread.

Reading the shared CIB is done in slices on the loop. Encoding it, or parsing a new one, is done in
a new thread for each task: lxml trees share names with the thread that made them, and no other
parser may change these.
"""

from __future__ import annotations

import asyncio
from functools import partial

from pcsx.daemon.io.threads import in_a_thread
from pcsx.daemon.state.ledger import Ledger, LedgerSnapshot
from pcsx.errors import PcsxError
from pcsx.ring.codec import Malformed


async def written(still: LedgerSnapshot) -> bytes:
    """Return *still* as bytes."""
    for _ in still.slices():
        await asyncio.sleep(0)
    return await in_a_thread(still.to_bytes)


async def read(state: bytes) -> Ledger | None:
    """Return the ledger in *state*, or None if it is invalid."""
    try:
        return await in_a_thread(partial(Ledger.restored, state))
    except (PcsxError, Malformed, ValueError, KeyError, TypeError, AttributeError):
        return None
