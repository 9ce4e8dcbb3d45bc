"""Recipes for redundancy models, such as active/passive or N+1, called "shapes".

A shape places existing services with constraints. Their ids begin with the id of the service, and
deleting them undoes the shape.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import combinations
from typing import Final

from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused

HOME_SCORE: Final = 100
"""The score of a service's home node: above the usual stickiness, so that it fails back."""
SPARE_SCORE: Final = 50
STICKINESS: Final = 1000
APART_SCORE: Final = -2 * STICKINESS
"""Score between services that avoid each other and share a node only if no other is free.

With -INFINITY, the scores of three services would cancel each other out, and one of them would move
unnecessarily.
"""

Values = Mapping[str, str]


@dataclass(frozen=True, slots=True)
class RedundancyShape:
    """A redundancy model: its parameters as in a recipe, and the function that writes its lines."""

    name: str
    summary: str
    values: str
    lines: Callable[[Values], Iterator[str]]


def _split_list(text: str) -> list[str]:
    return [word for word in text.split(",") if word]


def _only_on(service: str, nodes: Sequence[str]) -> Iterator[str]:
    """Yield the constraint that keeps *service* on *nodes*; none if *nodes* is empty."""
    if nodes:
        others = " and ".join(f"#uname ne {node}" for node in nodes)
        yield f"location {service}-only-on {service} rule -inf: {others}"


def _active_passive(values: Values) -> Iterator[str]:
    for service in _split_list(values["services"]):
        yield from _only_on(service, _split_list(values["nodes"]))


def _active_active(values: Values) -> Iterator[str]:
    service = values["service"]
    everywhere = f"{service}-everywhere"
    yield f"clone {everywhere} {service} meta interleave=true"
    names = []
    for number, address in enumerate(_split_list(values["addresses"]), 1):
        name = f"{service}-ip{number}"
        yield (
            f"primitive {name} ocf:heartbeat:IPaddr2 params ip={address} "
            f"op monitor interval=10s timeout=20s meta resource-stickiness={STICKINESS}"
        )
        yield f"colocation {name}-with-{service} inf: {name} {everywhere}"
        yield f"order {name}-after-{service} Mandatory: {everywhere} {name}"
        names.append(name)
    for first, other in combinations(names, 2):
        yield f"colocation {other}-apart-from-{first} {APART_SCORE}: {other} {first}"


def _spare_nodes(values: Values) -> Iterator[str]:
    services = _split_list(values["services"])
    for service in services:
        yield f"set {service}.resource-stickiness {STICKINESS}"
        yield from _only_on(service, _split_list(values["nodes"]))
    for first, other in combinations(services, 2):
        yield f"colocation {other}-apart-from-{first} {APART_SCORE}: {other} {first}"


def _n_to_1(values: Values) -> Iterator[str]:
    services = _split_list(values["services"])
    homes = _split_list(values["nodes"])
    if len(services) != len(homes):
        text = f"each service needs its own node (services: {len(services)}, nodes: {len(homes)})"
        raise Refused([Finding.error("recipe-value", "nodes", text)])
    for service, home in zip(services, homes, strict=True):
        yield f"location {service}-home {service} {HOME_SCORE}: {home}"
        yield f"location {service}-spare {service} {SPARE_SCORE}: {values['spare']}"
        yield from _only_on(service, (home, values["spare"]))


def _n_to_n(values: Values) -> Iterator[str]:
    homes = _split_list(values["nodes"])
    for number, service in enumerate(_split_list(values["services"])):
        yield f"location {service}-home {service} {HOME_SCORE}: {homes[number % len(homes)]}"
        yield from _only_on(service, homes)


_SPARE_NODE_PARAMETERS: Final = (
    "services: the services, separated by commas\nnodes=: the nodes that run the services, plus "
    "the spare nodes (default: all)"
)

SHAPES: Final = (
    RedundancyShape(
        "active-passive",
        "Run services on one node, with the others as standbys",
        """services: the services, separated by commas
        nodes=: the nodes that can run them (default: all)""",
        _active_passive,
    ),
    RedundancyShape(
        "active-active",
        "Run a service on every node, with floating virtual IPs",
        """service: the service
        addresses=: the virtual IPs of the service, separated by commas""",
        _active_active,
    ),
    RedundancyShape(
        "n+1",
        "Run each service on its own node, with one shared spare node",
        _SPARE_NODE_PARAMETERS,
        _spare_nodes,
    ),
    RedundancyShape(
        "n+m",
        "Run each service on its own node, with several shared spare nodes",
        _SPARE_NODE_PARAMETERS,
        _spare_nodes,
    ),
    RedundancyShape(
        "n-to-1",
        "Run each service on its own node, with one dedicated spare",
        """services: the services, separated by commas
        nodes: the home node of each service, in the same order
        spare: the node that takes over from a failed node""",
        _n_to_1,
    ),
    RedundancyShape(
        "n-to-n",
        "Run services on all nodes, and spread a failed node's services across the others",
        """services: the services, separated by commas
        nodes: the nodes; each is the home node for a share of the services""",
        _n_to_n,
    ),
)
"""All shapes, the simplest first."""
