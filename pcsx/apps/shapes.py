"""Specifications of redundancy models, such as active/passive or N+1, called "shapes".

A shape places existing services with constraints. Their ids begin with the id of the service, and
deleting them undoes the shape. It has no resource of its own, and therefore no revisions.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations, cycle
from typing import Final

from pcsx.apps import elements
from pcsx.apps.keys import invalid_value, key
from pcsx.apps.spec import RecipeSpec
from pcsx.cib.editable import Element

HOME_SCORE: Final = 100
"""The score of a service's home node: above the usual stickiness, so that it fails back."""
SPARE_SCORE: Final = 50
STICKINESS: Final = 1000
APART_SCORE: Final = -2 * STICKINESS
"""Score between services that avoid each other and share a node only if no other is free.

With -INFINITY, the scores of three services would cancel each other out, and one of them would move
unnecessarily.
"""
_STICKY: Final = {"resource-stickiness": STICKINESS}


def _only_on(service: str, nodes: Sequence[str]) -> Iterator[Element]:
    """Yield the constraint that keeps *service* on *nodes*; none if *nodes* is empty."""
    if nodes:
        others = elements.other_nodes(nodes)
        yield elements.location(f"{service}-only-on", service, elements.NEVER, others)


def _keep_apart(resources: Sequence[str]) -> Iterator[Element]:
    for first, other in combinations(resources, 2):
        yield elements.colocation(f"{other}-apart-from-{first}", other, first, score=APART_SCORE)


@dataclass(frozen=True, kw_only=True)
class ActivePassive(RecipeSpec):
    recipe = "active-passive"

    services: tuple[str, ...] = key("the services, separated by commas")

    @property
    def dependencies(self) -> tuple[str, ...]:
        return self.services

    def build(self) -> Iterator[Element]:
        for service in self.services:
            yield from _only_on(service, self.nodes)


@dataclass(frozen=True, kw_only=True)
class ActiveActive(RecipeSpec):
    recipe = "active-active"

    service: str = key("the service")
    addresses: tuple[str, ...] = key("the virtual IPs of the service, separated by commas", ())

    @property
    def dependencies(self) -> tuple[str, ...]:
        return (self.service,)

    def build(self) -> Iterator[Element]:
        service = self.service
        clone = f"{service}-everywhere"
        yield elements.clone(clone, elements.existing_resource(service), {"interleave": "true"})
        yield from _only_on(clone, self.nodes)

        ids = [f"{service}-ip{index + 1}" for index in range(len(self.addresses))]
        for id, address in zip(ids, self.addresses, strict=True):
            operations = [elements.monitor(10, timeout=20)]
            yield elements.primitive(
                id, "ocf:heartbeat:IPaddr2", {"ip": address}, meta=_STICKY, operations=operations
            )
            yield elements.colocation(f"{id}-with-{service}", id, clone)
            yield elements.order(f"{id}-after-{service}", clone, id)
        yield from _keep_apart(ids)


class OneSpare(ActivePassive):
    recipe = "n+1"

    def build(self) -> Iterator[Element]:
        for service in self.services:
            yield elements.existing_resource(service, _STICKY)
            yield from _only_on(service, self.nodes)
        yield from _keep_apart(self.services)


class SeveralSpares(OneSpare):
    recipe = "n+m"


@dataclass(frozen=True, kw_only=True)
class DedicatedSpare(ActivePassive):
    recipe = "n-to-1"

    nodes: tuple[str, ...] = key("the home node of each service, in the same order")
    spare: str = key("the node that takes over from a failed node")

    @property
    def named_nodes(self) -> tuple[str, ...]:
        return (*self.nodes, self.spare)

    def check(self) -> None:
        if len(self.services) != len(self.nodes):
            counts = f"services: {len(self.services)}, nodes: {len(self.nodes)}"
            raise invalid_value("nodes", f"each service needs its own node ({counts})")

    def build(self) -> Iterator[Element]:
        for service, home in zip(self.services, self.nodes, strict=True):
            yield elements.preference(f"{service}-home", service, home, HOME_SCORE)
            yield elements.preference(f"{service}-spare", service, self.spare, SPARE_SCORE)
            yield from _only_on(service, (home, self.spare))


@dataclass(frozen=True, kw_only=True)
class NoSpare(ActivePassive):
    recipe = "n-to-n"

    nodes: tuple[str, ...] = key("the nodes; each is the home node for a share of the services")

    def build(self) -> Iterator[Element]:
        for service, home in zip(self.services, cycle(self.nodes), strict=False):
            yield elements.preference(f"{service}-home", service, home, HOME_SCORE)
            yield from _only_on(service, self.nodes)


SHAPES: Final = {
    ActivePassive: "Run services on one node, with the others as standbys",
    ActiveActive: "Run a service on every node, with floating virtual IPs",
    OneSpare: "Run each service on its own node, with one shared spare node",
    SeveralSpares: "Run each service on its own node, with several shared spare nodes",
    DedicatedSpare: "Run each service on its own node, with one dedicated spare",
    NoSpare: "Run services on all nodes, and spread a failed node's services across the others",
}
"""The summary of each shape, the simplest first."""
