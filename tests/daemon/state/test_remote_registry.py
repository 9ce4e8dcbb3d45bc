"""The registry of remote nodes: names, numbers and keys, also across a snapshot."""

from pcsx.cib.changes.replica import Replica
from pcsx.cib.document import Cib
from pcsx.cib.new_cluster import first_document
from pcsx.daemon.state.ledger import Ledger, decode, encode
from pcsx.daemon.state.remote_registry import REMOTES_FROM, RemoteAdded, RemoteRemoved

KEY = bytes(range(32))
OTHER = bytes(range(32, 64))


def ledger() -> Ledger:
    return Ledger(Replica(first_document("c", "c" * 32, [("1", "n1")])))


def test_a_ledger_without_remote_nodes_has_no_word_of_them():
    assert b"remotes" not in ledger().snapshot()


def test_remote_nodes_outlive_a_snapshot():
    state = ledger()
    state.apply(3, decode(encode(RemoteAdded("w1", KEY, "root"))))
    again = Ledger.restored(state.snapshot())
    assert again.remotes.entries == state.remotes.entries
    (entry,) = again.remotes.entries
    assert (entry.id, entry.name, entry.key) == (REMOTES_FROM + 3, "w1", KEY)


def test_another_machine_of_the_same_name_gets_another_number():
    state = ledger()
    state.apply(3, RemoteAdded("w1", KEY, "root"))
    state.apply(4, RemoteAdded("w1", KEY, "root"))
    assert [entry.id for entry in state.remotes.entries] == [REMOTES_FROM + 3]
    state.apply(5, RemoteAdded("w1", OTHER, "root"))
    assert [entry.id for entry in state.remotes.entries] == [REMOTES_FROM + 5]
    state.apply(6, RemoteRemoved(REMOTES_FROM + 5, "root"))
    assert not state.remotes


def with_resources(text):
    return Cib.from_bytes(
        f"<cib><configuration><resources>{text}</resources></configuration></cib>".encode()
    )


def ledger_with_removed_guest():
    state = ledger()
    state.apply(3, RemoteAdded("w1", KEY, "root"))
    guest = with_resources(
        '<primitive id="vm"><meta_attributes id="meta">'
        '<nvpair id="name" name="remote-node" value="w1"/></meta_attributes></primitive>'
    )
    state.remotes.remember_machines(guest, with_resources(""))
    return state


def test_the_machine_of_a_removed_guest_is_known_until_the_guest_is_released():
    ledger = Ledger.restored(ledger_with_removed_guest().snapshot())
    assert ledger.remotes.machines == {"w1": "vm"}
    ledger.apply(4, RemoteRemoved(REMOTES_FROM + 3, "root"))
    assert not ledger.remotes.machines


def test_a_guest_that_became_a_remote_node_has_no_machine():
    ledger = ledger_with_removed_guest()
    remote = with_resources('<primitive id="w1" class="ocf" provider="pacemaker" type="remote"/>')
    ledger.remotes.remember_machines(remote, with_resources(""))
    assert not ledger.remotes.machines
