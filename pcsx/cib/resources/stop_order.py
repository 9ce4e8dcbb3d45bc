"""Read from groups and order constraints which resources stop before which."""

from collections.abc import Container, Iterable, Iterator, Mapping
from itertools import pairwise, product
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.values import parse_bool

_ENDING_ACTIONS: Final = ("stop", "demote")
_Chains = Container[tuple[str, str]]
"""Neighbouring members of ordered groups, in the order in which they start."""


class StopOrder(NamedTuple):
    """*dependent* stops before *dependency*. Each is a primitive or a bundle."""

    dependent: str
    dependency: str
    is_mandatory: bool
    """Whether *dependent* must not run without *dependency*. If not, the order applies only when
    both stop.
    """
    task: str = "stop"
    """What *dependent* does first: `stop`, or `demote` if only its promoted role is ordered."""
    needs_primary: bool = False
    """Whether the order is with the promoted role of *dependency*."""


class _Stage(NamedTuple):
    """The resources on one side of an order, and the action that the order gives them."""

    ids: list[str]
    action: str


def stop_orders(cib: Cib, *, group_ends_only: bool = False) -> Iterator[StopOrder]:
    """Yield the direct stop orders in *cib*. Those that follow from a chain are not included.

    An order between groups gives one for each pair of members. With *group_ends_only*, it only
    joins the ends of their chains, and the reader has to follow those.
    """
    configuration = cib.tree.find("configuration")
    resources = None if configuration is None else configuration.find("resources")
    if configuration is None or resources is None:
        return
    chains: set[tuple[str, str]] = set()
    for group in resources.iter("group"):
        pairs = group.iterfind("meta_attributes/nvpair[@name='ordered']")
        is_ordered = all(parse_bool(pair.get("value") or "") is not False for pair in pairs)
        stages = (_Stage([member.get("id", "")], "start") for member in group.iter("primitive"))
        yield from _orders_between(stages, is_mandatory=is_ordered)
        if is_ordered and group_ends_only:
            chains.update(pairwise(member.get("id", "") for member in group.iter("primitive")))
    members = members_by_name(cib)
    for constraint in configuration.iterfind("constraints/rsc_order"):
        yield from _orders_of_constraint(constraint, members, chains)


def reachable[IdT](start: Iterable[IdT], links: Iterable[tuple[IdT, IdT]]) -> set[IdT]:
    """Return the ids that a chain of one or more *links* leads to, from any id in *start*."""
    targets: dict[IdT, set[IdT]] = {}
    for source, target in links:
        targets.setdefault(source, set()).add(target)
    reached = set[IdT]()
    pending = list(start)
    while pending:
        further = targets.get(pending.pop(), set()) - reached
        reached |= further
        pending += further
    return reached


def members_by_name(cib: Cib) -> dict[str, list[str]]:
    """Return the primitives and bundles that each name in a constraint stands for."""
    resources = cib.tree.find("configuration/resources")
    if resources is None:
        return {}
    members = {
        element.get("id", ""): [primitive.get("id", "") for primitive in element.iter("primitive")]
        for element in resources.iter("primitive", "group", "clone", "master")
    }
    for bundle in resources.iter("bundle"):
        members[bundle.get("id", "")] = [bundle.get("id", "")]
    for primitive in resources.iterfind(".//primitive[@template]"):
        members.setdefault(primitive.get("template", ""), []).append(primitive.get("id", ""))
    for tag in cib.tree.iterfind("configuration/tags/tag"):
        names = (reference.get("id", "") for reference in tag.iterfind("obj_ref"))
        members[tag.get("id", "")] = [id for name in names for id in members.get(name, ())]
    return members


def _orders_of_constraint(
    constraint: etree._Element, members: Mapping[str, list[str]], chains: _Chains
) -> Iterator[StopOrder]:
    kind = constraint.get("kind") or ("Optional" if constraint.get("score") == "0" else "Mandatory")
    is_mandatory = kind == "Mandatory" and not _is_false(constraint, "symmetrical")

    resource_sets = constraint.findall("resource_set")
    if not resource_sets:
        action = constraint.get("first-action", "start")
        first = _Stage(members.get(constraint.get("first", ""), []), action)
        then = _Stage(
            members.get(constraint.get("then", ""), []), constraint.get("then-action", action)
        )
        yield from _orders_between((first, then), chains, is_mandatory=is_mandatory)

    whole_sets = []
    for resource_set in resource_sets:
        action = resource_set.get("action", "start")
        stages = [
            _Stage(members.get(reference.get("id", ""), []), action)
            for reference in resource_set.iterfind("resource_ref")
        ]
        if not _is_false(resource_set, "sequential"):
            yield from _orders_between(stages, chains, is_mandatory=is_mandatory)
        whole_sets.append(_Stage([id for stage in stages for id in stage.ids], action))

    for resource_set, neighbours in zip(resource_sets, pairwise(whole_sets), strict=False):
        # With require-all=false, the next set goes on running without one member of this one.
        needs_all = not _is_false(resource_set, "require-all")
        yield from _orders_between(neighbours, chains, is_mandatory=is_mandatory and needs_all)


def _orders_between(
    stages: Iterable[_Stage], chains: _Chains = (), *, is_mandatory: bool
) -> Iterator[StopOrder]:
    """Yield the stop orders between neighbouring *stages*, whose actions run one after another."""
    for first, then in pairwise(stages):
        first_ends = first.action in _ENDING_ACTIONS
        then_ends = then.action in _ENDING_ACTIONS
        # Starts are reversed on the way down. An order of stops already has the right direction.
        dependents, dependencies = (first, then) if first_ends and then_ends else (then, first)
        task = "demote" if dependents.action in ("promote", "demote") else "stop"
        # If one resource stops so that the other can start, neither needs the other.
        is_needed = is_mandatory and first_ends == then_ends
        needs_primary = dependencies.action in ("promote", "demote")

        # Where *chains* order the members already, only the first dependent of each chain and the
        # last dependency need an order.
        heads = dependents.ids
        tails = dependencies.ids
        # A group's own chain orders only stops, so each member keeps an order of its promoted role.
        if task == "stop":
            heads = [id for previous, id in pairwise(["", *heads]) if (previous, id) not in chains]
        if not needs_primary:
            tails = [id for id, later in pairwise([*tails, ""]) if (id, later) not in chains]
        for dependent, dependency in product(heads, tails):
            if dependent != dependency:
                yield StopOrder(dependent, dependency, is_needed, task, needs_primary)


def _is_false(element: etree._Element, attribute: str) -> bool:
    return parse_bool(element.get(attribute, "true")) is False
