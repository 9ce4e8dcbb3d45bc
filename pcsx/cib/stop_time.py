"""The longest time that a node may need to stop its resources.

Without fencing, the node that takes over a lost node's resources waits until they have certainly
stopped there (RING.md 7). `stopping_of` reads the relevant configuration: the quorum policy, the
timeouts, and the order in which resources stop. Unknown values are replaced by the worst case.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from graphlib import CycleError, TopologicalSorter
from itertools import pairwise
from typing import Final

from lxml import etree

from pcsx.cib.cluster_options import QuorumPolicy, cluster_options
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.evaluate import duration_ms_of
from pcsx.lean import dataclass
from pcsx.values import parse_bool, whole_number_of

DEFAULT_STOP_MS: Final = 20_000
OBEDIENT: Final = frozenset((QuorumPolicy.STOP, QuorumPolicy.FENCE))
"""Policies with which a node that loses quorum stops all its resources."""


@dataclass(frozen=True, slots=True)
class Stopping:
    """The stop rules of one configuration. `worst_of` combines several that a node may use."""

    stops: bool
    """Without quorum, the node stops everything: neither policy nor maintenance prevents it."""
    takeover: str
    """The option `unfenced-takeover`: `likely`, `proven` or `never`."""
    limits: tuple[tuple[str, int], ...]
    """Each primitive with the timeout of its stops on one node, in ms, for all its instances."""
    before: tuple[tuple[str, str], ...]
    """(a, b): a stops before b."""
    in_maintenance: tuple[int, ...] = ()
    """Ids of the nodes in maintenance, which stop nothing."""

    def stops_on(self, node: int) -> bool:
        """Return whether *node* stops everything if it loses quorum."""
        return self.stops and node not in self.in_maintenance

    def chain_ms(self, times: Mapping[str, int], *, parallel: int) -> int:
        """Return how long stops with these *times* take at most, if *parallel* run together."""
        followers: dict[str, list[str]] = {}
        for first, then in self.before:
            if first in times and then in times:
                followers.setdefault(first, []).append(then)
        total = sum(times.values())
        longest = _longest(times, followers)
        if longest is None:
            return total  # a loop: they stop one after the other, in any order
        # Resources outside the longest chain stop in the parallel slots that it leaves free.
        return min(total, longest + (total - longest) // parallel)


def stopping_of(cib: Cib) -> Stopping:
    """Return the stop rules in *cib*."""
    options = cluster_options(cib)
    limits, before, some_left_alone = _of_resources(cib)
    left_alone = options.maintenance_mode or some_left_alone
    return Stopping(
        options.no_quorum_policy in OBEDIENT and not left_alone,
        options.unfenced_takeover,
        limits or (),
        before,
        _in_maintenance(cib),
    )


@by_sections("nodes")
def _in_maintenance(cib: Cib) -> tuple[int, ...]:
    return tuple(
        int(node.get("id") or "")
        for node in cib.tree.iterfind("configuration/nodes/node")
        if (node.get("id") or "").isdecimal()
        for pair in node.iterfind("instance_attributes/nvpair[@name='maintenance']")
        if parse_bool(pair.get("value") or "") is True
    )


_Limits = tuple[tuple[str, int], ...]
_Before = tuple[tuple[str, str], ...]


@by_sections("resources", "constraints", "op_defaults", "rsc_defaults")
def _of_resources(cib: Cib) -> tuple[_Limits | None, _Before, bool]:
    """Return the timeouts, the orders, and whether the cluster may not stop some resource.

    The timeouts are None if the CIB has no `resources` section.
    """
    configuration = cib.tree.find("configuration")
    resources = configuration.find("resources") if configuration is not None else None
    if configuration is None or resources is None:
        return None, (), False
    default_ms = max(_stop_limits(configuration.find("op_defaults")), default=DEFAULT_STOP_MS)
    limits = {
        primitive.get("id") or "": _limit_ms(primitive, resources, default_ms)
        for primitive in resources.iter("primitive")
        if primitive.get("class") != "stonith"
    }
    for bundle in resources.iter("bundle"):
        limits[bundle.get("id") or ""] = default_ms
    return (
        tuple(sorted(limits.items())),
        tuple(sorted(set(_orders(configuration, resources)))),
        any(map(is_left_alone, (*configuration.iterfind("rsc_defaults"), *resources.iter("*"))))
        or any(map(_blocks_stops, resources.iter("*"))),
    )


def worst_of(known: Iterable[Stopping]) -> Stopping:
    """Return the most cautious combination of *known*, which must not be empty."""
    each = list(known)
    limits: dict[str, int] = {}
    for stopping in each:
        for id, limit_ms in stopping.limits:
            limits[id] = max(limit_ms, limits.get(id, 0))
    caution = ("likely", "proven", "never")
    takeover = max(
        (stopping.takeover for stopping in each),
        key=lambda word: caution.index(word) if word in caution else len(caution),
    )
    return Stopping(
        all(stopping.stops for stopping in each),
        takeover,
        tuple(sorted(limits.items())),
        tuple(sorted({pair for stopping in each for pair in stopping.before})),
        tuple(sorted({node for stopping in each for node in stopping.in_maintenance})),
    )


def _longest(times: Mapping[str, int], followers: Mapping[str, list[str]]) -> int | None:
    """Return the length of the longest path through *followers*, or None if there is a loop."""
    ends: dict[str, int] = {}
    after = {name: followers.get(name, []) for name in times}
    try:
        for name in TopologicalSorter(after).static_order():
            ends[name] = times[name] + max((ends[each] for each in after[name]), default=0)
    except CycleError:
        return None
    return max(ends.values(), default=0)


def _stop_limits(element: etree._Element | None) -> Iterator[int]:
    if element is None:
        return
    for pair in element.iter("nvpair"):
        if pair.get("name") == "timeout":
            yield _timeout_ms(pair.get("value"))


def _timeout_ms(text: str | None) -> int:
    """Return a timeout as the scheduler reads it: one that is invalid or 0 is the default."""
    return duration_ms_of(text) or DEFAULT_STOP_MS


def _limit_ms(primitive: etree._Element, resources: etree._Element, default_ms: int) -> int:
    limits: list[int] = []
    template = primitive.get("template")
    sources = [primitive]
    if template:
        sources += [each for each in resources.iter("template") if each.get("id") == template]
    for source in sources:
        for op in source.iterfind("operations/op"):
            if op.get("name") == "stop":
                limits += [_timeout_ms(op.get("timeout"))] if op.get("timeout") else []
                limits += _stop_limits(op)
    instances = 1
    for clone in primitive.iterancestors("clone", "master"):
        for pair in clone.iterfind("meta_attributes/nvpair[@name='clone-node-max']"):
            instances = max(instances, whole_number_of(pair.get("value")))
    return max(limits, default=default_ms) * instances


def is_left_alone(element: etree._Element) -> bool:
    """Return whether a resource is unmanaged or in maintenance."""
    for pair in element.iterfind("meta_attributes/nvpair"):
        name, truth = pair.get("name"), parse_bool(pair.get("value") or "")
        if (name == "is-managed" and truth is False) or (name == "maintenance" and truth is True):
            return True
    return False


def _blocks_stops(element: etree._Element) -> bool:
    """Return whether it is the lock manager: without quorum, its file systems cannot be unmounted.

    Such a node may write until it is fenced. So other nodes must not take over its locks before.
    """
    return element.get("type") == "controld"


def _orders(configuration: etree._Element, resources: etree._Element) -> Iterator[tuple[str, str]]:
    members = {
        element.get("id") or "": [p.get("id") or "" for p in element.iter("primitive")]
        for element in resources.iter("primitive", "group", "clone", "master")
    }
    for bundle in resources.iter("bundle"):
        members[bundle.get("id") or ""] = [bundle.get("id") or ""]
    for group in resources.iter("group"):
        yield from _in_turn([[p.get("id") or ""] for p in group.iterfind("primitive")])
    for order in configuration.iterfind("constraints/rsc_order"):
        sets = order.findall("resource_set")
        if not sets:
            first, then = order.get("first") or "", order.get("then") or ""
            yield from _in_turn([members.get(first, []), members.get(then, [])])
        stages: list[list[str]] = []
        for resource_set in sets:
            ids = [ref.get("id") or "" for ref in resource_set.iterfind("resource_ref")]
            inside = [members.get(id, []) for id in ids]
            if parse_bool(resource_set.get("sequential") or "true") is not False:
                yield from _in_turn(inside)
            stages.append([id for each in inside for id in each])
        yield from _in_turn(stages)


def _in_turn(stages: list[list[str]]) -> Iterator[tuple[str, str]]:
    """Yield pairs (first, then) for stops: resources of a later stage stop first."""
    for earlier, later in pairwise(stages):
        for first in later:
            for then in earlier:
                if first != then:
                    yield first, then
