"""Agent parameters of a resource, which can differ between nodes because of rules."""

from collections.abc import Iterable

from pcsx.cib.evaluate import RuleContext, depends_on_node, fill
from pcsx.cib.objects.nvpairs import NvBlock
from pcsx.pe.model import Node, Resource, WorkingSet


def rule_context(
    work: WorkingSet,
    *,
    rsc: Resource | None = None,
    node: Node | None = None,
    operation: tuple[str, int] | None = None,
) -> RuleContext:
    """Return the data that rules of *rsc* are evaluated with, on *node* if given."""
    return RuleContext(
        now=work.wall,
        attributes=node.attrs if node is not None else None,
        agent=rsc.agent if rsc is not None else None,
        operation=operation,
        turns=work.rule_changes_s,
    )


def params_of(work: WorkingSet, rsc: Resource, node: Node | None) -> dict[str, str]:
    """Return the parameters of *rsc* on *node*; None means no particular node.

    The result is cached: do not change it.
    """
    cache = rsc.params_by_node
    params = cache.get(node)
    if params is not None:
        return params
    if not _differs_by_node(work, rsc):
        params = cache.get(None)
        if params is None:
            params = cache[None] = _evaluate_params(work, rsc, None)
        cache[node] = params
        return params
    params = cache[node] = _evaluate_params(work, rsc, node)
    return params


def _evaluate_params(work: WorkingSet, rsc: Resource, node: Node | None) -> dict[str, str]:
    values: dict[str, str] = {}
    context = rule_context(work, rsc=rsc, node=node)
    current: Resource | None = rsc
    while current is not None:
        if current.config is not None:
            fill(values, current.config.params, context, work.cib)
        current = current.parent
    return values


def _differs_by_node(work: WorkingSet, rsc: Resource) -> bool:
    current: Resource | None = rsc
    while current is not None:
        if current.config is not None and has_node_rule(work, current.config.params):
            return True
        current = current.parent
    return False


def has_node_rule(work: WorkingSet, blocks: Iterable[NvBlock]) -> bool:
    """Return whether the values in *blocks* can differ between nodes."""
    for block in blocks:
        if block.id_ref is not None:
            referred = work.cib.find(type(block), block.id_ref)
            if referred is None:
                continue
            block = referred
        if block.rule is not None and depends_on_node(block.rule, work.cib):
            return True
    return False
