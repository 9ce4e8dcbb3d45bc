"""Decide which resources must run only once, and which must be promoted only once.

Rules are not evaluated. A resource is exempt if any value that an option may have allows a second
copy, because the ownership record would otherwise hold back a start that the configuration wants.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from lxml import etree

from pcsx.cib.document import Cib, by_sections
from pcsx.cib.nodes.remote import CONNECTION, implied_nodes
from pcsx.cib.state.history_names import bundle_replica_ids
from pcsx.values import parse_bool


class _Limits(NamedTuple):
    """What may exist only once: the resource, each of its numbered instances, its promoted role."""

    resource: bool = False
    instance: bool = False
    promoted: bool = False


class ExclusiveResources:
    """The resources of a configuration, by their ids in operation histories."""

    def __init__(self, limits: Mapping[str, _Limits]) -> None:
        self._limits = limits

    def is_configured(self, resource: str) -> bool:
        """Return whether the configuration has *resource*, exclusive or not."""
        return resource.partition(":")[0] in self._limits

    def must_run_once(self, resource: str, *, promoted: bool) -> bool:
        """Return whether only one node may run *resource*, or have it *promoted*."""
        primitive, _, number = resource.partition(":")
        limits = self._limits.get(primitive, _Limits())
        if promoted:
            return limits.promoted
        return limits.instance if number else limits.resource


@by_sections("resources", "rsc_defaults")
def exclusive_resources(cib: Cib) -> ExclusiveResources:
    """Return which resources of *cib* must run only once."""
    templates = {item.get("id"): item for item in cib.tree.iter("template")}
    defaults = cib.tree.findall("configuration/rsc_defaults")
    limits: dict[str, _Limits] = {}
    for primitive in cib.tree.iter("primitive"):
        template = templates.get(primitive.get("template"), primitive)
        agent = (template.get("class"), template.get("provider"), template.get("type"))
        parents = primitive.iterancestors("group", "clone", "master", "bundle")
        # Fence devices and connections exist only inside a daemon, and two of them do no harm.
        is_service = agent[0] != "stonith" and agent != CONNECTION
        if is_service and not _may_run_twice((primitive, template, *parents, *defaults)):
            limits[primitive.get("id", "")] = _limits_of(primitive, defaults)
        else:
            limits[primitive.get("id", "")] = _Limits()
    for bundle in cib.tree.iter("bundle"):
        is_exclusive = not _may_run_twice((bundle, *defaults))
        limits |= dict.fromkeys(bundle_replica_ids(bundle), _Limits(resource=is_exclusive))
    return ExclusiveResources(limits | dict.fromkeys(implied_nodes(cib), _Limits()))


def _may_run_twice(owners: Sequence[etree._Element]) -> bool:
    """Return whether the meta attributes of *owners* allow a recovery before fencing."""
    return any(
        value.lower() in ("nothing", "quorum") for value in possible_meta_values(owners, "requires")
    )


def _limits_of(primitive: etree._Element, defaults: Sequence[etree._Element]) -> _Limits:
    parent = next(primitive.iterancestors("clone", "master", "bundle"), None)
    if parent is None:
        return _Limits(resource=True)
    if parent.tag == "bundle":
        counts = (engine.get("promoted-max") or engine.get("masters") for engine in parent)
        return _Limits(promoted="1" in counts)
    owners = (parent, *defaults)
    is_promotable = parent.tag == "master" or any(
        map(parse_bool, possible_meta_values(owners, "promotable"))
    )
    primaries = {
        *possible_meta_values(owners, "promoted-max"),
        *possible_meta_values(owners, "master-max"),
    }
    return _Limits(
        resource={*possible_meta_values(owners, "clone-max")} == {"1"},
        instance=True,  # only the instances of a globally unique clone have numbers
        promoted=is_promotable and primaries <= {"1", ""},
    )


def possible_meta_values(owners: Sequence[etree._Element], name: str) -> Iterator[str]:
    """Yield the values that the meta attribute *name* may have; "" if it may be unset."""
    for owner in owners:
        is_certain = False
        for block in map(resolve_reference, owner.iterchildren("meta_attributes")):
            for reference in block.iterchildren("nvpair"):
                pair = resolve_reference(reference)
                if (reference.get("name") or pair.get("name")) == name:
                    is_certain |= block.find("rule") is None
                    yield pair.get("value", "")
        if is_certain:
            return
    yield ""


def resolve_reference(element: etree._Element) -> etree._Element:
    """Return the element that the `id-ref` of *element* refers to, or else *element*."""
    if (id := element.get("id-ref")) is None:
        return element
    candidates = element.getroottree().iter(element.tag)
    return next((other for other in candidates if other.get("id") == id), element)
