"""An upper bound on the time that a node needs to stop its resources.

Without fencing, a node that takes over the resources of a lost node waits until they have certainly
stopped there (docs/internals/ring.md, section 7). `stop_rules_of` reads the relevant configuration:
the quorum policy, the timeouts, and the order in which resources stop. Unknown values are replaced
by the worst case.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from typing import Final

from lxml import etree

from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.document import Cib, by_sections
from pcsx.cib.evaluate import duration_ms_of
from pcsx.cib.properties.cluster_options import QuorumPolicy, cluster_options
from pcsx.cib.resources.removals import Removal
from pcsx.cib.resources.stop_order import reachable, stop_orders
from pcsx.common.lean import dataclass
from pcsx.values import parse_bool, parse_duration_ms, whole_number_of

DEFAULT_STOP_MS: Final = 20_000
STOPPING_POLICIES: Final = frozenset((QuorumPolicy.STOP, QuorumPolicy.FENCE))
"""Policies with which a node that loses quorum stops all its resources."""


@dataclass(frozen=True, slots=True)
class StopRules:
    """The stop rules of one configuration. `worst_of` combines several that a node may use."""

    stops: bool
    """Whether the node stops everything without quorum; neither policy nor maintenance prevents it.
    """
    takeover: str
    """The option `unfenced-takeover`: `likely`, `proven` or `never`."""
    limits: tuple[tuple[str, int], ...]
    """Each primitive with the timeout of its stops on one node, in ms, for all its instances."""
    before: tuple[tuple[str, str], ...]
    """(a, b): a stops before b."""
    in_maintenance: tuple[int, ...] = ()
    """Ids of the nodes in maintenance, which stop nothing."""
    declared: tuple[tuple[str, int], ...] = ()
    """Each primitive with a `stop_timeout`, which says for how many ms its stop may really last."""

    def stops_on(self, node: int) -> bool:
        """Return whether *node* stops everything if it loses quorum."""
        return self.stops and node not in self.in_maintenance

    def chain_ms(self, times: Mapping[str, int], *, parallel: int) -> int:
        """Return the longest total duration of stops with these *times*, *parallel* at a time."""
        followers: dict[str, list[str]] = {}
        for first, then in self.before:
            if first in times and then in times:
                followers.setdefault(first, []).append(then)
        total = sum(times.values())
        longest = _longest_path(times, followers)
        if longest is None:
            return total  # a loop: they stop one after the other, in any order
        # Resources outside the longest chain stop in the parallel slots that it leaves free.
        return min(total, longest + (total - longest) // parallel)


def stop_rules_of(cib: Cib) -> StopRules:
    """Return the stop rules in *cib*."""
    options = cluster_options(cib)
    limits, before, some_left_alone = _read_resource_stops(cib)
    left_alone = options.maintenance_mode or some_left_alone
    return StopRules(
        options.no_quorum_policy in STOPPING_POLICIES and not left_alone,
        options.unfenced_takeover,
        limits or (),
        before,
        _in_maintenance(cib),
        _read_declared_stops(cib),
    )


@by_sections("resources")
def _read_declared_stops(cib: Cib) -> tuple[tuple[str, int], ...]:
    path = "instance_attributes/nvpair[@name='stop_timeout']"
    return tuple(
        (primitive.get("id", ""), parse_duration_ms(pair.get("value", "")) or 0)
        for primitive in cib.tree.iterfind("configuration/resources//primitive")
        for pair in primitive.iterfind(path)
    )


def with_removed(rules: StopRules, removals: Iterable[Removal]) -> StopRules:
    """Return *rules* with the timeouts and orders of the resources in *removals*."""
    limits = dict(rules.limits)
    before = set(rules.before)
    for removal in removals:
        removed = set(removal.removed) - dict(rules.limits).keys()
        definitions = removal.to_xml()
        for primitive in definitions.iter("primitive"):
            if (id := primitive.get("id", "")) in removed:
                limits[id] = _stop_timeout_ms(primitive, definitions, DEFAULT_STOP_MS)
        before.update(link for link in _links_of(removal) if not removed.isdisjoint(link))
    return replace(rules, limits=tuple(sorted(limits.items())), before=tuple(sorted(before)))


def _links_of(removal: Removal) -> Iterator[tuple[str, str]]:
    """Yield (a, b) for each a that stops before b according to *removal*."""
    needs = removal.needs
    needing = {dependent for dependent, _ in needs}
    for order in removal.orders:
        yield order.dependent, order.dependency
        # An order names only the last member of a group. If it is optional, that member may be
        # stopped, and the wait would leave out the stops of the others.
        if not order.is_mandatory and order.dependency in needing:
            yield from ((order.dependent, id) for id in reachable([order.dependency], needs))


@by_sections("nodes")
def _in_maintenance(cib: Cib) -> tuple[int, ...]:
    return tuple(
        int(node.get("id") or "")
        for node in cib.tree.iterfind("configuration/nodes/node")
        if (node.get("id") or "").isdecimal()
        for pair in node.iterfind("instance_attributes/nvpair[@name='maintenance']")
        if parse_bool(pair.get("value") or "") is True
    )


type _Limits = tuple[tuple[str, int], ...]
type _Before = tuple[tuple[str, str], ...]


@by_sections("resources", "constraints", "tags", "op_defaults", "rsc_defaults")
def _read_resource_stops(cib: Cib) -> tuple[_Limits | None, _Before, bool]:
    """Return the stop timeouts, the stop order, and whether some resource may be left running.

    The timeouts are None if the CIB has no `resources` section.
    """
    configuration = cib.tree.find("configuration")
    resources = configuration.find("resources") if configuration is not None else None
    if configuration is None or resources is None:
        return None, (), False
    default_ms = max(_timeouts_in(configuration.find("op_defaults")), default=DEFAULT_STOP_MS)
    limits = {
        primitive.get("id") or "": _stop_timeout_ms(primitive, resources, default_ms)
        for primitive in resources.iter("primitive")
        if primitive.get("class") != "stonith"
    }
    for bundle in resources.iter("bundle"):
        limits[bundle.get("id") or ""] = default_ms
    return (
        tuple(sorted(limits.items())),
        tuple(sorted({(order.dependent, order.dependency) for order in stop_orders(cib)})),
        any(map(is_left_alone, (*configuration.iterfind("rsc_defaults"), *resources.iter("*"))))
        or any(map(_blocks_stops, resources.iter("*"))),
    )


def needed_by(cib: Cib, dependents: Collection[str], running: Collection[str]) -> frozenset[str]:
    """Return the other resources among *running* that must not stop while *dependents* run.

    They come earlier in a group or in a mandatory order, directly or in a chain.
    """
    needs = (
        (order.dependent, order.dependency) for order in stop_orders(cib) if order.is_mandatory
    )
    # The chain continues through resources on other nodes, whose stops are blocked too.
    reached = reachable((id.partition(":")[0] for id in dependents), needs)
    return frozenset(id for id in running if id.partition(":")[0] in reached) - set(dependents)


def worst_of(known: Iterable[StopRules]) -> StopRules:
    """Return the most cautious combination of *known*, which must not be empty."""
    all_rules = list(known)
    limits: dict[str, int] = {}
    for rules in all_rules:
        for id, limit_ms in rules.limits:
            limits[id] = max(limit_ms, limits.get(id, 0))
    caution = ("likely", "proven", "never")
    takeover = max(
        (rules.takeover for rules in all_rules),
        key=lambda policy: caution.index(policy) if policy in caution else len(caution),
    )
    return StopRules(
        all(rules.stops for rules in all_rules),
        takeover,
        tuple(sorted(limits.items())),
        tuple(sorted({pair for rules in all_rules for pair in rules.before})),
        tuple(sorted({node for rules in all_rules for node in rules.in_maintenance})),
        tuple(sorted({pair for rules in all_rules for pair in rules.declared})),
    )


def _longest_path(times: Mapping[str, int], followers: Mapping[str, list[str]]) -> int | None:
    """Return the length of the longest path through *followers*, or None if there is a loop."""
    ends: dict[str, int] = {}
    after = {name: followers.get(name, []) for name in times}
    try:
        for name in TopologicalSorter(after).static_order():
            ends[name] = times[name] + max((ends[follower] for follower in after[name]), default=0)
    except CycleError:
        return None
    return max(ends.values(), default=0)


def _timeouts_in(element: etree._Element | None) -> Iterator[int]:
    if element is None:
        return
    for pair in element.iter("nvpair"):
        if pair.get("name") == "timeout":
            yield _timeout_ms(pair.get("value"))


def _timeout_ms(text: str | None) -> int:
    """Return a timeout as the scheduler reads it: one that is invalid or 0 is the default."""
    return duration_ms_of(text) or DEFAULT_STOP_MS


def _stop_timeout_ms(primitive: etree._Element, resources: etree._Element, default_ms: int) -> int:
    limits: list[int] = []
    template = primitive.get("template")
    sources = [primitive]
    if template:
        sources += [
            candidate for candidate in resources.iter("template") if candidate.get("id") == template
        ]
    for source in sources:
        for op in source.iterfind("operations/op"):
            if op.get("name") == "stop":
                limits += [_timeout_ms(op.get("timeout"))] if op.get("timeout") else []
                limits += _timeouts_in(op)
    instances = 1
    for clone in primitive.iterancestors("clone", "master"):
        for pair in clone.iterfind("meta_attributes/nvpair[@name='clone-node-max']"):
            instances = max(instances, whole_number_of(pair.get("value")))
    return max(limits, default=default_ms) * instances


def is_left_alone(element: etree._Element) -> bool:
    """Return whether a resource is unmanaged or in maintenance."""
    for pair in element.iterfind("meta_attributes/nvpair"):
        name = pair.get("name")
        truth = parse_bool(pair.get("value") or "")
        if (name == "is-managed" and truth is False) or (name == "maintenance" and truth is True):
            return True
    return False


def _blocks_stops(element: etree._Element) -> bool:
    """Return whether *element* is DLM, whose file systems cannot be unmounted without quorum.

    Such a node may keep writing until it is fenced, so other nodes must not take over its locks
    before then.
    """
    return element.get("type") in LOCK_MANAGERS
