"""The key-value store: a node owns its own keys, and a merge has the same result on all nodes."""

from itertools import permutations

import pytest

from pcsx.ring.services.service_messages import ServiceState, Written
from pcsx.ring.services.store import Store, StoreEntry, entry_error

type Triples = tuple[tuple[str, str, str], ...]


def standing(*, quorate: bool = True, own: Triples = (), shared: Triples = ()) -> ServiceState:
    return ServiceState(quorate, (), own, shared, (), ())


def settled(*nodes: int) -> Store:
    store = Store()
    store.view_changed(nodes, [f"n{node}" for node in nodes])
    for node in nodes:
        store.hear(node, f"n{node}", standing())
    return store


def test_a_node_writes_under_its_own_name_only() -> None:
    store = settled(1, 2)

    assert store.hear(2, "n2", Written("view.node.n1.x", "str", "y", 1)) == []
    assert store.hear(1, "n1", Written("view.node.n1.x", "str", "y", 1)) == [
        StoreEntry("view.node.n1.x", "str", "y")
    ]


def test_prefix_of_a_node_name_is_another_node() -> None:
    store = settled(1, 11)

    assert store.hear(1, "n1", Written("view.node.n11.x", "str", "y", 1)) == []


def test_an_unchanged_value_is_not_reported() -> None:
    store = settled(1)
    store.hear(1, "n1", Written("view.shared.x", "u8", "1", 1))

    assert store.hear(1, "n1", Written("view.shared.x", "u8", "1", 2)) == []


def test_a_merge_follows_the_side_with_quorum_in_any_order() -> None:
    standings = {
        1: standing(quorate=False, shared=(("view.shared.x", "str", "lonely"),)),
        2: standing(shared=(("view.shared.x", "str", "many"),)),
        3: standing(shared=(("view.shared.x", "str", "many"),)),
    }
    for order in permutations(standings):
        store = Store()
        store.view_changed([1, 2, 3], ["n1", "n2", "n3"])
        for node in order:
            store.hear(node, f"n{node}", standings[node])
        assert store.get("view.shared.") == [StoreEntry("view.shared.x", "str", "many")]


def test_without_quorum_anywhere_the_lowest_node_decides() -> None:
    store = Store()
    store.view_changed([1, 2], ["n1", "n2"])
    store.hear(2, "n2", standing(quorate=False, shared=(("view.shared.x", "str", "two"),)))
    store.hear(1, "n1", standing(quorate=False, shared=(("view.shared.y", "str", "one"),)))

    assert store.get("view.shared.") == [StoreEntry("view.shared.y", "str", "one")]


def test_values_written_during_a_merge_are_applied_after_it() -> None:
    store = Store()
    store.view_changed([1, 2], ["n1", "n2"])
    store.hear(1, "n1", standing(shared=(("view.shared.x", "str", "old"),)))

    assert store.hear(1, "n1", Written("view.shared.x", "str", "new", 1)) == []
    store.hear(2, "n2", standing())
    assert store.get("view.shared.") == [StoreEntry("view.shared.x", "str", "new")]


def test_entries_of_a_lost_node_are_deleted() -> None:
    store = settled(1, 2)
    store.hear(2, "n2", Written("view.node.n2.x", "str", "y", 1))

    assert store.view_changed([1], ["n1"]) == [StoreEntry("view.node.n2.x", "", "")]


@pytest.mark.parametrize(
    ("kind", "good", "bad"),
    (
        ("i8", "-128", "128"),
        ("u8", "255", "-1"),
        ("u64", str(2**64 - 1), str(2**64)),
        ("i16", "-32768", "x"),
        ("float", "1.5", "one"),
        ("float", "3e38", "4e38"),
        ("double", "1e300", ""),
        ("bytes", "00ff", "0x"),
    ),
)
def test_a_value_must_be_one_of_its_type(kind: str, good: str, bad: str) -> None:
    assert entry_error("view.shared.x", kind, good) == ""
    assert entry_error("view.shared.x", kind, bad)


def with_dotted_name() -> Store:
    """Return the store of the nodes `a` and `a.b`, which have one key each."""
    store = Store()
    store.view_changed([1, 2], ["a", "a.b"])
    store.hear(2, "a.b", standing(own=(("view.node.a.b.x", "str", "two"),)))
    store.hear(1, "a", standing(own=(("view.node.a.x", "str", "one"),)))
    return store


def test_node_cannot_change_the_keys_of_a_node_whose_name_extends_its_own() -> None:
    store = with_dotted_name()

    store.hear(1, "a", Written("view.node.a.b.x", "str", "written", 1))
    store.hear(1, "a", standing(own=(("view.node.a.b.x", "str", "outdated"),)))

    assert store.get() == [StoreEntry("view.node.a.b.x", "str", "two")]


def test_keys_of_a_node_with_a_dotted_name_leave_with_it() -> None:
    store = with_dotted_name()

    assert store.view_changed([1], ["a"]) == [StoreEntry("view.node.a.b.x", "", "")]
