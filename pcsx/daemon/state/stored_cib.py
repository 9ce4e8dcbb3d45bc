"""Reads the newest CIB from a node's disk, so that its ACLs apply while the node is stopped."""

from pcsx.cib.changes.replica import Change
from pcsx.cib.document import Cib
from pcsx.daemon.state.ledger import CibChange, Ledger, decode
from pcsx.errors import PcsxError
from pcsx.ring.codec import Malformed
from pcsx.ring.port import EntryKind, Recovered


def stored_cib(recovered: Recovered) -> Cib | None:
    """Return the configuration after all stored entries, committed or not; None if unreadable."""
    try:
        replica = Ledger.restored(recovered.snapshot.state).replica
        for entry in recovered.entries:
            if entry.kind is EntryKind.APP and isinstance(fact := decode(entry.payload), CibChange):
                replica.apply(Change.from_bytes(fact.change))
    except PcsxError, Malformed, ValueError, KeyError, TypeError:
        return None
    return replica.cib
