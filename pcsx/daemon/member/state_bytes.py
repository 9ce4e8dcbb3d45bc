"""Encodes and decodes snapshots of the ledger without blocking the event loop.

The ledger (the state built from the replicated log) contains the CIB, which may be large. It is
copied in slices, between which other events are handled, and encoded in a thread. A snapshot is
decoded in a thread before the log installs it.
"""

from collections.abc import Callable

from pcsx.daemon.effects import Effect, EncodeSnapshot, ReadState
from pcsx.daemon.events import StateRead
from pcsx.daemon.owners import EventHandler
from pcsx.daemon.state.cluster_state import ClusterState
from pcsx.daemon.state.ledger import Ledger
from pcsx.values import Now

type EncodedCallback = Callable[[bytes, Now], list[Effect]]
type DecodedCallback = Callable[[bool, Now], list[Effect]]
"""Called with whether decoding succeeded. If so, `LedgerCodec.restored` returns the ledger."""


class LedgerCodec:
    """Encodes and decodes ledgers. *state* is the encoded form of *cluster_state*'s current one.

    *new_job* registers a callback and returns the id of the job whose result it gets.
    """

    def __init__(
        self, cluster_state: ClusterState, state: bytes, new_job: Callable[[EventHandler], int]
    ) -> None:
        self._cluster_state = cluster_state
        self._new_job = new_job
        self._decoded: tuple[bytes, Ledger] | None = (state, cluster_state.ledger)
        """Bytes that are already decoded, and their ledger, until `restored` takes it."""

    def encode(self, callback: EncodedCallback) -> list[Effect]:
        """Encode the current ledger, and pass the bytes to *callback*."""
        job = self._new_job(lambda event, now: callback(event.state, now))
        return [EncodeSnapshot(job, self._cluster_state.ledger.still())]

    def decode(self, state: bytes, callback: DecodedCallback) -> list[Effect]:
        """Decode *state*, then call *callback* with whether that succeeded."""

        def on_decoded(event: StateRead, now: Now) -> list[Effect]:
            self._decoded = (state, event.ledger) if event.ledger is not None else None
            effects = callback(event.ledger is not None, now)
            self._decoded = None
            return effects

        return [ReadState(self._new_job(on_decoded), state)]

    def restored(self, state: bytes) -> Ledger:
        """Return the ledger in *state*, decoded beforehand by `decode` if possible."""
        decoded = self._decoded
        self._decoded = None
        if decoded is not None and decoded[0] == state:
            return decoded[1]
        return Ledger.restored(state)
