"""Ring membership changes: new nodes start as learners, errors are reported, links stay aligned."""

from dataclasses import replace

import pytest

from pcsx.errors import Failed
from pcsx.ring import config_changes
from pcsx.ring.config import Address, RingConfig, RingNode
from pcsx.ring.log.reconfiguration import LeaderFacts, automatic_change
from pcsx.values import NodeName


def config(count: int = 2, links: int = 1) -> RingConfig:
    nodes = tuple(
        RingNode(
            id,
            NodeName(f"n{id}"),
            tuple(Address(f"10.0.{link}.{id}", 5450) for link in range(links)),
            bytes((id,)) * 32,
        )
        for id in range(1, count + 1)
    )
    return RingConfig("c" * 32, "web", 7, nodes)


def newcomer(old: RingConfig, name: str = "n9", used: tuple[int, ...] = ()) -> RingConfig:
    return config_changes.with_newcomer(
        old, name=name, addresses=(Address("10.0.0.9", 5450),), key=b"9" * 32, used=used
    )


def test_new_node_is_a_learner_until_it_has_caught_up() -> None:
    new = newcomer(config())
    node = new.named("n9")
    assert node is not None and node.votes == 0

    wanted = automatic_change(new, LeaderFacts({1: 1, 2: 1, 3: 1}, (), (), (3,)))

    assert wanted is not None
    assert wanted[0].node(3).votes == 1


def test_id_of_a_removed_node_is_not_used_again() -> None:
    assert newcomer(config(), used=(3, 4)).nodes[-1].id == 5


@pytest.mark.parametrize(
    ("change", "reason"),
    (
        (lambda c: newcomer(c, name="n1"), "already"),
        (lambda c: newcomer(c, name="a b"), "not a valid node name"),
        (lambda c: newcomer(newcomer(c), name="n8"), "same identity key as n9"),
        (lambda c: newcomer(config(2, links=2)), "2 links"),
        (lambda c: config_changes.without_node(config(1), "n1"), "last node"),
        (lambda c: config_changes.without_node(c, "n7"), "node 'n7' does not exist"),
        (lambda c: config_changes.renamed(c, "n1", "n2"), "already"),
        (lambda c: config_changes.with_link(c, {"n1": Address("10.1.0.1", 5450)}), "missing: n2"),
        (lambda c: config_changes.without_link(c, 0), "last link"),
        (lambda c: config_changes.without_link(c, 3), "link '3' does not exist"),
        (lambda c: config_changes.with_priority(c, 0, 256), "between 0 and 255"),
        (
            lambda c: config_changes.with_link_moved(c, 0, {"n1": Address("10.0.0.2", 5450)}),
            "already used by n2",
        ),
    ),
)
def test_invalid_changes_are_refused_with_a_reason(change, reason: str) -> None:  # type: ignore[no-untyped-def]
    with pytest.raises(Failed, match=reason):
        change(config())


def test_pair_that_loses_a_node_is_not_a_pair() -> None:
    left = config_changes.without_node(config(2), "n2")

    assert [node.name for node in left.nodes] == ["n1"]


def test_owed_votes_of_a_removed_node_are_deleted() -> None:
    assert config_changes.without_node(newcomer(config()), "n9") == config()


def test_link_options_are_renumbered_with_their_links() -> None:
    old = config(2, links=3)
    old = config_changes.with_priority(config_changes.with_priority(old, 0, 1), 2, 9)

    new = config_changes.without_link(old, 1)

    assert dict(new.options) == {"link0_priority": "1", "link1_priority": "9"}
    assert [address.host for address in new.nodes[0].addresses] == ["10.0.0.1", "10.0.2.1"]


def test_removing_an_added_link_restores_the_configuration() -> None:
    addresses = {f"n{id}": Address(f"10.9.0.{id}", 5450) for id in (1, 2)}

    assert config_changes.without_link(config_changes.with_link(config(), addresses), 1) == config()


def test_renaming_changes_only_names() -> None:
    new = config_changes.with_name(config_changes.renamed(config(), "n2", "db"), "shop")

    assert (new.name, [node.name for node in new.nodes]) == ("shop", ["n1", "db"])
    assert replace(new, name="web", nodes=config().nodes) == config()
