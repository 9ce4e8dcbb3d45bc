"""Loops in directed graphs, found without recursion."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from typing import TypeVar

_N = TypeVar("_N", bound=Hashable)


def tangles(after: Mapping[_N, Iterable[_N]]) -> list[list[_N]]:
    """Return the largest groups of nodes in which each node is on a loop with all others.

    *after* has the successors of each node. These are the strongly connected components of Tarjan's
    algorithm, without single nodes that are not their own successor.
    """
    found: list[list[_N]] = []
    place: dict[_N, int] = {}
    lowest: dict[_N, int] = {}
    """For the nodes that are in no group yet: the first place on `open_` that they reach."""
    open_: list[_N] = []
    for start in after:
        path = [] if start in place else [(start, iter(after[start]))]
        while path:
            node, successors = path[-1]
            if node not in place:
                place[node] = lowest[node] = len(open_)
                open_.append(node)
            for successor in successors:
                if successor not in place:
                    path.append((successor, iter(after.get(successor, ()))))
                    break
                lowest[node] = min(lowest[node], lowest.get(successor, lowest[node]))
            else:
                path.pop()
                if lowest[node] < place[node]:
                    lowest[path[-1][0]] = min(lowest[path[-1][0]], lowest[node])
                    continue
                group = open_[place[node] :]
                del open_[place[node] :]
                for member in group:
                    del lowest[member]
                if len(group) > 1 or node in after.get(node, ()):
                    found.append(group)
    return found


def shortest_loop(after: Mapping[_N, Iterable[_N]], tangle: list[_N]) -> list[_N]:
    """Return the nodes of a shortest loop through the first node of *tangle*, that one first."""
    start, inside = tangle[0], set(tangle)
    came_from: dict[_N, _N] = {}
    reached = [start]
    for node in reached:
        for successor in after[node]:
            if successor in inside and successor not in came_from:
                came_from[successor] = node
                reached.append(successor)
        if start in came_from:
            break
    loop = [came_from[start]]
    while loop[-1] != start:
        loop.append(came_from[loop[-1]])
    return loop[::-1]
