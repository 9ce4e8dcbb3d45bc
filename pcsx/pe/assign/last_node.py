"""Return a resource to the node on which it ran before all nodes were stopped.

Its stickiness counts as if it were still there. That is not added to its scores, because they
spread through colocations, where they could move a running resource or decide a promotion.
"""

from pcsx.cib.state.status import LAST_NODE_OF
from pcsx.pe.assign.nodes import is_usable
from pcsx.pe.explain.notes import note
from pcsx.pe.model import Node, Primitive, WorkingSet
from pcsx.pe.reasons import Why
from pcsx.values import add_scores


def return_to_last_node(work: WorkingSet, rsc: Primitive, best: Node) -> Node:
    """Return the last node of the stopped *rsc* if it would stay there, and otherwise *best*."""
    table = rsc.allowed
    for node, score in table.items():
        if LAST_NODE_OF not in node.attrs or rsc.id not in node.attrs[LAST_NODE_OF].split():
            continue

        would_stay = add_scores(score, max(0, rsc.stickiness)) >= table[best]
        if node is not best and is_usable(node, score) and would_stay:
            note(work, Why.LAST_NODE, rsc, node)
            return node
    return best
