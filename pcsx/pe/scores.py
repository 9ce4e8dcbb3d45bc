"""Score arithmetic: score tables, infinity, and weights.

A score table maps nodes to a resource's scores. A missing entry is not the same as 0. This module
only computes; `constraints/` and `assign/` decide which preferences are combined.
"""

from collections.abc import Iterable
from functools import lru_cache
from struct import Struct
from typing import Final

from pcsx.pe.model import Node, Resource, ScoreTable
from pcsx.values import INFINITY, add_scores, score_text

NEVER = -INFINITY
UNUSABLE = -10 * INFINITY
"""Below minus infinity: marks an entry that preferences of other resources made unusable."""

_FLOAT32: Final = Struct("f")


def to_single_precision(value: float) -> float:
    """Return *value* rounded to single precision, in which Pacemaker computes factors."""
    rounded: float = _FLOAT32.unpack(_FLOAT32.pack(value))[0]
    return rounded


@lru_cache(maxsize=4096)
def factor_of(score: int, factor: float = 1.0) -> float:
    """Return the weight of a preference that comes through a constraint of *score*."""
    return to_single_precision(to_single_precision(factor * score) / INFINITY)


def multiply(factor: float, score: int) -> int:
    """Return *score* times *factor*, rounded half away from zero. Nonzero factors never give 0."""
    product = factor * score
    rounded = int(product + 0.5) if product >= 0 else int(product - 0.5)
    if rounded == 0 and score != 0 and factor != 0:
        return 1 if factor > 0 else -1
    return rounded


def add_to(table: ScoreTable, node: Node, score: int) -> None:
    """Add *score* to the entry of *node*. A missing entry becomes *score*."""
    old = table.get(node)
    table[node] = score if old is None else add_scores(old, score)


def add_node_score(rsc: Resource, node: Node, score: int) -> None:
    """Add *score* on *node* to everything in *rsc*, children first.

    A missing entry starts with the node's own score, which is minus infinity for a node that is
    offline or shutting down.
    """
    for child in rsc.children:
        add_node_score(child, node, score)
    table = rsc.allowed
    table[node] = add_scores(table.get(node, node.base_score), score)


def ban(rsc: Resource, node: Node) -> None:
    """Ban everything in *rsc* from *node*."""
    add_node_score(rsc, node, NEVER)


def ban_everywhere(rsc: Resource, nodes: Iterable[Node]) -> None:
    """Ban everything in *rsc* from all *nodes*."""
    for node in nodes:
        add_node_score(rsc, node, NEVER)


def has_usable(table: ScoreTable) -> bool:
    """Return whether any available node has a score of 0 or more."""
    return any(score >= 0 and node.available for node, score in table.items())


def score_lines(stage: str, rsc: Resource) -> list[str]:
    """Return the score lines of *rsc* and everything in it, nodes sorted by name.

    Removed resources have no lines.
    """
    if rsc.removed:
        return []
    lines = [
        f"{stage}: {rsc.id} allocation score on {node.name}: {score_text(rsc.allowed[node])}"
        for node in sorted(rsc.allowed, key=lambda node: node.index)
    ]
    for child in rsc.children:
        lines += score_lines(stage, child)
    return lines
