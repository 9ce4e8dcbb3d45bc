"""Which boots are admitted and over: the highest one counts, in any order of the facts."""

from hypothesis import given
from hypothesis import strategies as st

from pcsx.cib.changes.replica import Replica
from pcsx.cib.new_cluster import first_document
from pcsx.daemon.state.boots import Boots
from pcsx.daemon.state.ledger import Admitted, BootEnded, Ledger

COUNTERS = st.lists(st.integers(1, 9), max_size=6)


def must_admit(boots: Boots, boot: int, *, in_view: bool = True, has_status: bool = True) -> bool:
    return boots.must_admit(1, boot, in_view=in_view, has_status=has_status)


def test_a_new_boot_is_admitted_once_the_node_is_in_the_view_and_was_heard():
    boots = Boots()
    assert must_admit(boots, 3)
    assert not must_admit(boots, 3, in_view=False) and not must_admit(boots, 3, has_status=False)
    boots.admit(1, 3)
    assert not must_admit(boots, 3)


def test_a_boot_that_is_over_is_never_admitted_and_the_next_one_is():
    boots = Boots()
    boots.end(1, 3)
    assert not must_admit(boots, 3) and must_admit(boots, 4)
    assert must_admit(boots, 3) is False and not boots.is_over(2, 1)


@given(COUNTERS, COUNTERS)
def test_late_facts_change_nothing(admitted: list[int], ended: list[int]):
    boots = Boots()
    for boot in admitted:
        boots.admit(1, boot)
    for boot in ended:
        boots.end(1, boot)
    assert boots.newest(1) == max(admitted, default=0)
    for boot in range(1, 10):
        assert boots.is_admitted(1, boot) == (boot <= max(admitted, default=0))
        assert boots.is_over(1, boot) == (boot <= max(ended, default=0))


def test_a_snapshot_keeps_both():
    ledger = Ledger(Replica(first_document("web", "c" * 32, [("1", "n1")])))
    ledger.apply(2, Admitted(1, 4))
    ledger.apply(3, BootEnded(1, 3, "left"))
    boots = Ledger.restored(ledger.snapshot()).boots
    assert (boots.admitted, boots.over) == ({1: 4}, {1: 3})
