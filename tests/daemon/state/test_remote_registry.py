"""Remote nodes as the log has them: names, numbers and keys, and their way through a snapshot."""

from __future__ import annotations

from pcsx.cib.new_cluster import first_document
from pcsx.cib.replica import Replica
from pcsx.daemon.state.ledger import Ledger, decode, encode
from pcsx.daemon.state.remote_registry import REMOTES_FROM, RemoteAdded, RemoteRemoved

KEY, OTHER = bytes(range(32)), bytes(range(32, 64))


def ledger() -> Ledger:
    return Ledger(Replica(first_document("c", "c" * 32, [("1", "n1")])))


def test_a_ledger_without_remote_nodes_has_no_word_of_them():
    assert b"remotes" not in ledger().snapshot()


def test_remote_nodes_outlive_a_snapshot():
    made = ledger()
    made.apply(3, decode(encode(RemoteAdded("w1", KEY, "root"))))
    again = Ledger.restored(made.snapshot())
    assert again.remotes.entries == made.remotes.entries
    (entry,) = again.remotes.entries
    assert (entry.id, entry.name, entry.key) == (REMOTES_FROM + 3, "w1", KEY)


def test_another_machine_of_the_same_name_gets_another_number():
    made = ledger()
    made.apply(3, RemoteAdded("w1", KEY, "root"))
    made.apply(4, RemoteAdded("w1", KEY, "root"))
    assert [entry.id for entry in made.remotes.entries] == [REMOTES_FROM + 3]
    made.apply(5, RemoteAdded("w1", OTHER, "root"))
    assert [entry.id for entry in made.remotes.entries] == [REMOTES_FROM + 5]
    made.apply(6, RemoteRemoved(REMOTES_FROM + 5, "root"))
    assert not made.remotes
