"""Settings that the scheduler ignores or replaces. They make Pacemaker's `crm_verify` fail."""

from collections.abc import Iterator

from pcsx.cib.document import Cib
from pcsx.cib.edit.tree import Element, value_of
from pcsx.cib.properties.attributes import inherited_meta_attributes, property_of
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.resource_structure import promotables
from pcsx.text.patterns import BadPattern, compiled
from pcsx.values import RoleName, parse_bool, parse_count, parse_duration_ms, parse_role

_NEVER_RECURRING = ("start", "stop", "promote", "demote", "migrate_to", "migrate_from")


def ignored_settings(cib: Cib) -> Iterator[str]:
    """Yield a message for each setting of *cib* that has no effect."""
    has_fencing = cluster_options(cib).fencing_enabled
    if not has_fencing and property_of(cib, "no-quorum-policy") in ("suicide", "fence"):
        yield "no-quorum-policy falls back to stop, because fencing is disabled"

    for section in cib.tree.iterfind("configuration/resources"):
        promotable = set(promotables(section))
        for primitive in section.iter("primitive"):
            id = str(primitive.get("id"))
            role = value_of(primitive, "meta_attributes", "target-role")
            if role and parse_role(role) is RoleName.PROMOTED and id not in promotable:
                yield f"{id}: target-role={role} is ignored outside of a promotable clone"
            requires = value_of(primitive, "meta_attributes", "requires")
            if requires in ("fencing", "unfencing") and not has_fencing:
                yield f"{id}: requires={requires} is ignored, because fencing is disabled"
            for op in primitive.iterfind("operations/op"):
                if op.get("name") in _NEVER_RECURRING and parse_duration_ms(op.get("interval", "")):
                    yield f"{id}: the operation {op.get('name')} cannot have an interval"
        for clone in section.iter("clone", "master"):
            yield from _ignored_in_clone(cib, clone)

    for location in cib.tree.iterfind("configuration/constraints/rsc_location[@rsc-pattern]"):
        try:
            compiled(location.get("rsc-pattern", "").removeprefix("!"))
        except BadPattern as error:
            yield f"{location.get('id')} is ignored, because its pattern is invalid: {error}"


def _ignored_in_clone(cib: Cib, clone: Element) -> Iterator[str]:
    id = str(clone.get("id"))
    meta = inherited_meta_attributes(cib, id)
    is_unique = parse_bool(meta.get("globally-unique", ""))
    if is_unique is False and (parse_count(meta.get("clone-node-max", "")) or 0) > 1:
        yield f"{id}: clone-node-max is ignored, because the clone is not globally unique"
    if is_unique and any(p.get("class") not in (None, "ocf") for p in clone.iter("primitive")):
        yield f"{id}: globally-unique requires an OCF agent"
