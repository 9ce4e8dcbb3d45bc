"""Choose the members of a view when links are broken: a clique in which all nodes hear each other.

A *cut* is a pair of nodes of which at least one does not hear the other. These are pure functions
of the reachability that the nodes report (docs/internals/ring.md, section 4), so nodes with the
same reports compute the same groups.
"""

from collections.abc import Collection, Iterable, Mapping


def pair(x: int, y: int) -> tuple[int, int]:
    """Return both ids as one key, the lower first."""
    return (x, y) if x < y else (y, x)


def component(me: int, nodes: Iterable[int], cuts: frozenset[tuple[int, int]]) -> tuple[int, ...]:
    """Return the connected component of *me* in the graph without the *cuts*, sorted."""
    remaining = set(nodes) | {me}
    reached = {me}
    frontier = [me]
    remaining.discard(me)
    while frontier:
        current = frontier.pop()
        neighbours = sorted(node for node in remaining if pair(current, node) not in cuts)
        remaining.difference_update(neighbours)
        reached.update(neighbours)
        frontier += neighbours
    return tuple(sorted(reached))


def group_of(
    me: int,
    nodes: Iterable[int],
    cuts: frozenset[tuple[int, int]],
    weight: Mapping[int, int],
    leader: int,
    members: Collection[int] = (),
) -> tuple[int, ...]:
    """Return the largest group that contains *me* and in which all nodes hear each other.

    While the group contains a cut, drop the node that is cut off from the most votes. Ties are
    broken by dropping the node with the most cuts, then one that is not in *members*, then one that
    is not the leader, then the highest id. The dropped nodes form their own groups by the same
    rule.
    """
    group = list(component(me, nodes, cuts))
    dropped: list[int] = []
    while unreachable := {
        node: [other for other in group if other != node and pair(node, other) in cuts]
        for node in group
    }:
        if not any(unreachable.values()):
            break

        worst = max(
            group,
            key=lambda node: (
                sum(weight.get(other, 0) for other in unreachable[node]),
                len(unreachable[node]),
                node not in members,
                node != leader,
                node,
            ),
        )
        group.remove(worst)
        dropped.append(worst)

    if me in group:
        return tuple(group)
    return group_of(me, dropped, cuts, weight, leader)
