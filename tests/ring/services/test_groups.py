"""Groups: every member holds the same membership, and each change says why."""

from pcsx.ring.services.groups import GroupChanged, GroupChangeReason, Groups
from pcsx.ring.services.service_messages import Entered, Exited, Process, ServiceState

A = Process(1, 1, 100)
B = Process(2, 1, 200)


def standing(*groups: tuple[str, Process]) -> ServiceState:
    return ServiceState(True, groups, (), (), (), ())


def test_a_join_is_reported_with_all_members() -> None:
    groups = Groups()
    groups.hear(1, Entered("g", A))

    assert groups.hear(2, Entered("g", B)) == [
        GroupChanged("g", (A, B), (B,), (), GroupChangeReason.JOIN)
    ]


def test_a_lost_node_makes_one_change_for_each_group() -> None:
    groups = Groups()
    second = Process(2, 2, 201)
    for name, process in (("g", A), ("g", B), ("g", second), ("h", B)):
        groups.hear(process.node, Entered(name, process))

    assert groups.view_changed([1]) == [
        GroupChanged("g", (A,), (), (B, second), GroupChangeReason.NODEDOWN),
        GroupChanged("h", (), (), (B,), GroupChangeReason.NODEDOWN),
    ]
    assert groups.names == ["g"]


def test_a_node_that_comes_brings_its_processes() -> None:
    groups = Groups()
    groups.hear(1, Entered("g", A))

    assert groups.hear(2, standing(("g", B))) == [
        GroupChanged("g", (A, B), (B,), (), GroupChangeReason.NODEUP)
    ]
    assert groups.hear(2, standing(("g", B))) == []


def test_the_nodes_of_a_group_follow_its_members() -> None:
    groups = Groups()
    assert groups.nodes("g") == frozenset()
    for process in (A, B):
        groups.hear(process.node, Entered("g", process))
    assert groups.nodes("g") == {1, 2}
    groups.hear(1, Exited("g", A, False))
    assert groups.nodes("g") == {2}
    groups.view_changed([1])
    assert groups.nodes("g") == frozenset()


def test_a_dead_process_is_reported_as_procdown() -> None:
    groups = Groups()
    groups.hear(1, Entered("g", A))
    groups.hear(2, Entered("g", B))

    died, left = groups.hear(1, Exited("g", A, True)) + groups.hear(2, Exited("g", B, False))

    assert isinstance(died, GroupChanged) and died.reason is GroupChangeReason.PROCDOWN
    assert isinstance(left, GroupChanged) and left.reason is GroupChangeReason.LEAVE


def test_a_process_is_a_member_of_its_group_on_its_node_alone() -> None:
    groups = Groups()
    groups.hear(1, Entered("g", A))

    assert groups.member("g", 2, A.key) is None
    assert groups.hear(2, Exited("g", A, False)) == []
    assert groups.hear(1, Exited("g", Process(1, 1, 101), False)) == []
    assert groups.member("h", 1, A.key) is None
    assert groups.member("g", 1, A.key) == A
