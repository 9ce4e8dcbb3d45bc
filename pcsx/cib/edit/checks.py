"""Add and remove health checks, and maintain the helper clone and constraints that they need.

`pcsx.cib.resources.health_checks` explains how health checks are stored.
"""

from collections.abc import Iterator, Sequence
from copy import deepcopy
from itertools import count
from typing import Final, NamedTuple

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit import clones, references, resources, tree
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import CLONES, Element
from pcsx.cib.resources.health_checks import (
    CHECKER,
    CHECKER_AGENT,
    CHECKER_CLONE,
    FAILS,
    PREFIX,
    RESULT_PREFIX,
    Check,
    ConfiguredCheck,
    configured,
)
from pcsx.values import parse_bool

_CHECKER: Final = resources.PrimitiveDraft(
    CHECKER,
    CHECKER_AGENT,
    operations=(
        {"name": "monitor", "interval": "5s", "timeout": "20s", "on-fail": "restart"},
        {"name": "start", "interval": "0s", "timeout": "60s", "on-fail": "restart"},
        {"name": "stop", "interval": "0s", "timeout": "20s", "on-fail": "ignore"},
    ),
)
"""The resource that runs the checks. Its failure never causes fencing, whatever the defaults."""
_CHECKER_META: Final = {
    "requires": "nothing",
    "priority": "0",
    "migration-threshold": "0",
    "failure-timeout": "60s",
    "allow-unhealthy-nodes": "true",
}
_EVERYWHERE: Final = f"{CHECKER_CLONE}-everywhere"
"""The location that allows the checker on all nodes if `symmetric-cluster` is false."""


class _Location(NamedTuple):
    """A location that keeps *resource* in *role* off nodes whose *attribute* reports a failure."""

    resource: str
    role: str
    attribute: str


def holder_of(cib: Cib, id: str, check: Check) -> str:
    """Return the primitive on which to store a *check* of the resource *id*.

    In a group, that is the last member for a service check, and the first for a network check.
    """
    conf = tree.configuration(cib.tree)
    resource = tree.resource(conf, id)
    if resource is None:
        raise no_such(conf, "resource", id)
    if resource.tag == "bundle" or not (primitives := tree.primitives(resource)):
        text = f"{id} cannot have a health check; only primitives, groups and clones can"
        raise tree.refuse("check-invalid", id, text)
    return str(primitives[0 if check.is_of_network else -1].get("id"))


def twin_of(cib: Cib, id: str, check: Check) -> ConfiguredCheck | None:
    """Return the existing check of *id* with the same target, host name and role as *check*."""

    def identify(check: Check) -> tuple[str, ...]:
        return (check.label, *map(check.option, ("role", "host", "sni")))

    matches = (other for other in configured(cib, id) if identify(other.check) == identify(check))
    return next(matches, None)


def add(cib: Cib, id: str, check: Check) -> Cib:
    """Return *cib* with *check* on the resource *id*, replacing an equivalent check (`twin_of`)."""
    existing = twin_of(cib, id, check)
    holder = existing.resource if existing else holder_of(cib, id, check)

    def change(conf: Element) -> None:
        primitive = tree.resource(conf, holder)
        assert primitive is not None
        if (role := check.option("role")) and not _is_promotable(_outermost_clone(primitive)):
            text = f"role={role}: {id} is not a promotable clone"
            raise tree.refuse("check-invalid", id, text)

        pairs = {pair.get("name"): pair for pair in primitive.iterfind("meta_attributes/nvpair")}
        if existing is not None:
            pairs[existing.name].set("value", check.text)
            return

        name = next(name for n in count(1) if (name := f"{PREFIX}{n}") not in pairs)
        sets = primitive.iterfind("meta_attributes")
        plain_sets = [
            meta_set
            for meta_set in sets
            if meta_set.find("rule") is None and not meta_set.get("id-ref")
        ]
        target_set = (
            plain_sets[0] if plain_sets else tree.make_set(conf, primitive, "meta_attributes")
        )
        tree.put_pairs(conf, target_set, {name: check.text})

    return with_helpers(tree.edited(cib, change), cib)


def remove(cib: Cib, checks: Sequence[ConfiguredCheck]) -> Cib:
    """Return *cib* without *checks*."""

    def change(conf: Element) -> None:
        for check in checks:
            primitive = tree.resource(conf, check.resource)
            if primitive is None:
                continue

            for pairs in primitive.findall("meta_attributes"):
                matching = [pair for pair in pairs if pair.get("name") == check.name]
                for pair in matching:
                    pairs.remove(pair)
                if matching and not len(pairs):
                    tree.remove(pairs)

    return with_helpers(tree.edited(cib, change), cib)


# --- the clone and the locations


def is_touched(base: Cib, new: Cib) -> bool:
    """Return whether a change concerns checks, their clone or their locations."""

    def outline(cib: Cib) -> tuple[object, ...]:
        conf = tree.configuration(cib.tree)
        return (
            configured(cib),
            _required_locations(cib),
            helper_ids(cib),
            [*map(_parse_location, _check_locations(conf))],
        )

    return outline(base) != outline(new)


def helper_ids(cib: Cib) -> list[str]:
    """Return the ids of the helper clone and of the location constraints that serve the checks."""
    conf = tree.configuration(cib.tree)
    helpers = (
        _find_checker_clone(conf),
        conf.find(f"constraints/*[@id='{_EVERYWHERE}']"),
        *_check_locations(conf),
    )
    return [str(element.get("id")) for element in helpers if element is not None]


def with_helpers(cib: Cib, previous: Cib) -> Cib:
    """Return *cib* with exactly the helper clone and the constraints that its checks need.

    Helpers that exist in the *previous* CIB are copied from there, so that loading a file without
    them changes nothing.
    """
    wanted = _required_locations(cib)
    before = tree.configuration(previous.tree)

    def change(conf: Element) -> None:
        if configured(cib):
            _add_checker(conf, before)
        elif (clone := _find_checker_clone(conf)) is not None:
            references.drop(conf, CHECKER_CLONE)
            references.drop(conf, CHECKER)
            tree.remove(clone)
        for location in list(_check_locations(conf)):
            if _parse_location(location) not in wanted:
                tree.remove(location)
        known = {_parse_location(location): location for location in _check_locations(before)}
        present = {_parse_location(location) for location in _check_locations(conf)}
        for required in wanted:
            if required not in present and not _restore(conf, known.get(required)):
                _add_location(conf, required)

    return tree.edited(cib, change)


def _find_checker_clone(conf: Element) -> Element | None:
    inner = conf.find(f"resources/clone[@id='{CHECKER_CLONE}']/primitive[@id='{CHECKER}']")
    return None if inner is None else inner.getparent()


def _add_checker(conf: Element, before: Element) -> None:
    if _find_checker_clone(conf) is None and not _restore(conf, _find_checker_clone(before)):
        for id in (CHECKER, CHECKER_CLONE):
            if tree.by_id(conf, id) is not None:
                text = f"the id {id} is reserved for the clone that runs health checks"
                raise tree.refuse("check-invalid", id, text)
        inner = resources.append_primitive(conf, _CHECKER, {})
        clone = clones.wrap(conf, inner, CHECKER_CLONE, {})
        tree.update_set(conf, clone, "meta_attributes", _CHECKER_META, at=0)
    if tree.by_id(conf, _EVERYWHERE) is None and not _restore(
        conf, tree.by_id(before, _EVERYWHERE)
    ):
        condition = {"attribute": "#kind", "operation": "ne", "value": "container"}
        _add_rule(conf, _EVERYWHERE, CHECKER_CLONE, {"score": "0"}, condition)


def _restore(conf: Element, previous: Element | None) -> bool:
    """Put a copy of *previous* at its old place in its section; return whether that worked."""
    section = None if previous is None else previous.getparent()
    if previous is None or section is None:
        return False
    if not tree.all_ids(conf).isdisjoint(tree.all_ids(previous)):
        return False
    tree.section(conf, str(section.tag)).insert(section.index(previous), deepcopy(previous))
    return True


def _required_locations(cib: Cib) -> list[_Location]:
    """Return the constraints that the network checks need. In a clone, they apply to all of it."""
    conf = tree.configuration(cib.tree)
    locations = []
    for entry in configured(cib):
        can_move = entry.check.is_of_network and not entry.check.is_warning_only
        primitive = tree.resource(conf, entry.resource) if can_move else None
        if primitive is not None:
            placed = _outermost_clone(primitive)
            role = "Promoted" if _is_promotable(placed) else ""
            locations.append(_Location(str(placed.get("id")), role, entry.check.attribute))
    return list(dict.fromkeys(locations))


def _outermost_clone(primitive: Element) -> Element:
    """Return the clone that contains *primitive*, or else the primitive."""
    return next(primitive.iterancestors(*CLONES), primitive)


def _is_promotable(resource: Element) -> bool:
    promotable = tree.value_of(resource, "meta_attributes", "promotable") or ""
    return resource.tag == "master" or (resource.tag == "clone" and bool(parse_bool(promotable)))


def _check_locations(conf: Element) -> Iterator[Element]:
    for location in conf.iterfind("constraints/rsc_location"):
        if location.get("id", "").startswith(PREFIX):
            yield location


def _parse_location(location: Element) -> _Location:
    rule = location.find("rule")
    expression = location.find("rule/expression")
    if rule is None or expression is None:
        return _Location("", "", "")
    role = rule.get("role", "").replace("Master", "Promoted")
    return _Location(location.get("rsc", ""), role, expression.get("attribute", ""))


def _add_location(conf: Element, wanted: _Location) -> None:
    id = tree.free_id(
        conf, f"{PREFIX}{wanted.resource}-{wanted.attribute.removeprefix(RESULT_PREFIX)}"
    )
    options = {"score": "-INFINITY"} | ({"role": wanted.role} if wanted.role else {})
    condition = {"attribute": wanted.attribute, "operation": "eq", "value": FAILS}
    _add_rule(conf, id, wanted.resource, options, condition)


def _add_rule(
    conf: Element, id: str, resource: str, options: dict[str, str], condition: dict[str, str]
) -> None:
    location = etree.SubElement(
        tree.section(conf, "constraints"), "rsc_location", id=id, rsc=resource
    )
    rule = etree.SubElement(location, "rule", options, id=tree.free_id(conf, f"{id}-rule"))
    etree.SubElement(rule, "expression", condition, id=tree.free_id(conf, f"{id}-rule-expression"))
