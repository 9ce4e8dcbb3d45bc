"""Read which resources must stop without a ticket or without quorum.

Normally the scheduler decides this. A node that gets no orders from it uses these lists
(`daemon/executor/own_stops.py`). They have the ids of primitives and bundles.
"""

from collections.abc import Iterable, Iterator
from itertools import product
from typing import Final, NamedTuple

from pcsx.cib.document import Cib
from pcsx.cib.properties.cluster_options import QuorumPolicy
from pcsx.cib.resources.left_alone import left_alone, meta_values
from pcsx.cib.resources.stop_order import members_by_name, reachable, stop_orders
from pcsx.values import parse_bool

_PROMOTED: Final = ("promoted", "master")
_MANDATORY: Final = ("INFINITY", "+INFINITY")

_Step = tuple[str, str]
"""A resource, and `stop` or `demote`."""


class RequiredStops(NamedTuple):
    """The resources to stop, and those that only have to be demoted."""

    stopped: tuple[str, ...] = ()
    demoted: tuple[str, ...] = ()


def without_ticket(cib: Cib, ticket: str, *, is_standby: bool) -> RequiredStops:
    """Return what must stop if *ticket* is lost, or is in standby."""
    return _with_dependents(cib, bound_to_ticket(cib, ticket, is_standby=is_standby))


def bound_to_ticket(cib: Cib, ticket: str, *, is_standby: bool) -> set[_Step]:
    """Return the resources in the constraints of *ticket*, each with `stop` or `demote`."""
    members = members_by_name(cib)
    steps = set[_Step]()
    for constraint in cib.tree.iterfind("configuration/constraints/rsc_ticket"):
        policy = constraint.get("loss-policy", "").lower()
        if constraint.get("ticket") != ticket or (policy == "freeze" and not is_standby):
            continue
        roles = [(constraint.get("rsc", ""), constraint.get("rsc-role", ""))]
        for resource_set in constraint.iterfind("resource_set"):
            references = resource_set.iterfind("resource_ref")
            roles += [(ref.get("id", ""), resource_set.get("role", "")) for ref in references]
        for name, role in roles:
            task = "stop" if policy == "stop" else _ending_task(role)
            steps.update((id, task) for id in members.get(name, ()))
    return steps


def without_quorum(cib: Cib, policy: QuorumPolicy) -> RequiredStops:
    """Return what must stop under the no-quorum *policy*."""
    if policy in (QuorumPolicy.FREEZE, QuorumPolicy.IGNORE):
        return RequiredStops()
    promotable = {
        element.get("id")
        for element, values in meta_values(cib, "promotable")
        if any(map(parse_bool, values)) or next(element.iterancestors("master"), None) is not None
    }
    demoted = promotable if policy is QuorumPolicy.DEMOTE else set()
    ids = (
        rsc.get("id", "") for rsc, needs in meta_values(cib, "requires") if "nothing" not in needs
    )
    return _with_dependents(cib, {(id, "demote" if id in demoted else "stop") for id in ids})


def _with_dependents(cib: Cib, steps: set[_Step]) -> RequiredStops:
    """Return *steps* and those that they entail, except where that affects unmanaged resources."""
    orders = [
        (
            (order.dependency, "demote" if order.needs_primary else "stop"),
            (order.dependent, order.task),
        )
        for order in stop_orders(cib, group_ends_only=True)
        if order.is_mandatory
    ]
    orders += [((id, "stop"), (id, "demote")) for id in members_by_name(cib)]
    steps = steps | reachable(steps, (*orders, *colocated_steps(cib)))
    # Otherwise a file system would be unmounted under a database that keeps running.
    spared = {(id.removesuffix("/"), "demote") for id in left_alone(cib)}
    steps -= spared | reachable(spared, ((then, first) for first, then in orders))
    stopped = {id for id, task in steps if task == "stop"}
    return RequiredStops(_sorted(stopped), _sorted({id for id, _ in steps} - stopped))


def colocated_steps(cib: Cib) -> Iterator[tuple[_Step, _Step]]:
    """Yield each step with the one that a mandatory colocation of two resources adds to it."""
    members = members_by_name(cib)
    for constraint in cib.tree.iterfind("configuration/constraints/rsc_colocation"):
        if constraint.get("score") in _MANDATORY:
            primaries, dependents = (
                [
                    (id, _ending_task(constraint.get(f"{side}-role", "")))
                    for id in members.get(constraint.get(side, ""), ())
                ]
                for side in ("with-rsc", "rsc")
            )
            yield from product(primaries, dependents)


def _ending_task(role: str) -> str:
    return "demote" if role.lower() in _PROMOTED else "stop"


def _sorted(ids: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(ids))
