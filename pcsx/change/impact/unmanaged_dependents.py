"""Find the unmanaged resources from under which an operation would take something that they need.

The scheduler cannot stop such a resource first. In a group it keeps the other one running too. With
a plain order constraint it stops the other one anyway, as Pacemaker's does, and so it would unmount
a file system that an unmanaged database is using.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from pcsx.change.impact.rehearsal import Place, ServicePart, service_parts
from pcsx.cib.resources.stop_order import StopOrder
from pcsx.pe.model import Node, Primitive, Role, WorkingSet


class BrokenOrder(NamedTuple):
    """*needed* would stop or be demoted while the unmanaged *dependent* is running on *node*."""

    dependent: str
    node: str
    needed: ServicePart
    is_local: bool
    """Whether it happens on the same machine, where it can kill *dependent* or damage its data."""


def broken_orders(
    orders: Iterable[StopOrder],
    before: WorkingSet,
    after: WorkingSet,
    ended: Mapping[str, Collection[Place]],
) -> Iterator[BrokenOrder]:
    """Yield the mandatory *orders* that the stops and demotions in *ended* would break."""
    unmanaged: dict[ServicePart, list[Node]] = {}
    for part, instance, node in _active(after):
        if not instance.managed:
            unmanaged.setdefault(part, []).append(node)
    if not unmanaged:
        return

    interrupted: dict[ServicePart, set[str]] = {}
    spared: set[ServicePart] = set()
    for part, instance, node in _active(before):
        if (instance.base_id, node.name) in ended["demote" if part.is_promoted else "stop"]:
            interrupted.setdefault(part, set()).add(_machine_of(node))
        else:
            spared.add(part)

    for order in orders:
        if not order.is_mandatory:
            continue

        needed = ServicePart(order.dependency, order.needs_primary)
        for node in unmanaged.get(ServicePart(order.dependent, order.task == "demote"), ()):
            machine = _machine_of(node)
            is_local = machine in interrupted.get(needed, ())
            # A clone can lose an instance on another node, as long as one keeps running.
            if is_local or (needed in interrupted and needed not in spared):
                yield BrokenOrder(order.dependent, machine, needed, is_local)


def _active(work: WorkingSet) -> Iterator[tuple[ServicePart, Primitive, Node]]:
    """Yield each part with each instance that may be running in its role, even a failed one."""
    for part, instance in service_parts(work):
        if not part.is_promoted or instance.role is Role.PROMOTED:
            yield from ((part, instance, node) for node in instance.active)


def _machine_of(node: Node) -> str:
    """Return the name of *node*, or of its host if it is a guest or a bundle's container."""
    launcher = node.connection.launcher if node.connection else None
    return next((host.name for host in launcher.active), node.name) if launcher else node.name
