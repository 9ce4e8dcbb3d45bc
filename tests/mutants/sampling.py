"""Draw a sample from all the mutants that cosmic-ray's operators can make of some modules."""

import copy
import warnings
from collections.abc import Iterable, Iterator
from itertools import islice
from random import Random
from typing import Final, NamedTuple

import parso
from cosmic_ray.ast import ast_nodes
from cosmic_ray.operators.operator import Operator
from cosmic_ray.operators.provider import OperatorProvider
from parso.tree import NodeOrLeaf

from tests.mutants.messages import find_exempt_spans
from tests.mutants.targets import ROOT

_PROVIDER: Final = OperatorProvider()
OPERATORS: Final = [_PROVIDER[name]() for name in _PROVIDER if not _PROVIDER[name].arguments()]
"""The operators that cosmic-ray applies by default."""


class Mutant(NamedTuple):
    """The *source* of the module at *path*, with one change in *line*."""

    path: str
    line: int
    source: str


class _Mutation(NamedTuple):
    path: str
    line: int
    node: NodeOrLeaf
    operator: Operator
    index: int


def draw_sample(paths: Iterable[str], seed: int, size: int | None) -> list[Mutant]:
    """Return *size* mutants of the modules at *paths*, or all of them if *size* is None."""
    mutations = [mutation for path in paths for mutation in _find_mutations(path)]
    Random(seed).shuffle(mutations)
    # A syntax error would count as a kill, although no test has noticed anything.
    return sorted(islice(filter(_is_valid, map(_apply, mutations)), size))


def _find_mutations(path: str) -> Iterator[_Mutation]:
    source = (ROOT / path).read_text()
    exempt_spans = find_exempt_spans(source)
    for node in filter(_can_mutate, ast_nodes(parso.parse(source))):
        for operator in OPERATORS:
            for index, (start, _) in enumerate(operator.mutation_positions(node)):
                if not any(span.start <= start < span.end for span in exempt_spans):
                    yield _Mutation(path, start[0], node, operator, index)


def _can_mutate(node: NodeOrLeaf) -> bool:
    """Return False for the most common nodes that no operator changes, to save time."""
    is_punctuation = node.type == "operator" and node.value in "()[]{}.,:="
    return not is_punctuation and node.type not in ("name", "newline", "string", "trailer")


def _apply(mutation: _Mutation) -> Mutant:
    node = mutation.node
    parent = mutation.node.parent
    # The operator changes the node in place, and the other mutations need the original.
    changed = mutation.operator.mutate(copy.deepcopy(node, {id(parent): parent}), mutation.index)
    siblings = parent.children
    replaced = (changed if sibling is node else sibling for sibling in siblings)
    parent.children = [child for child in replaced if child is not None]
    source = parent.get_root_node().get_code()
    parent.children = siblings
    return Mutant(mutation.path, mutation.line, source)


def _is_valid(mutant: Mutant) -> bool:
    try:
        with warnings.catch_warnings(action="ignore"):
            compile(mutant.source, mutant.path, "exec")
    except SyntaxError:
        return False
    return True
