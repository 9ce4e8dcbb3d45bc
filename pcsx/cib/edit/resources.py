"""Primitives, and edits that all kinds of resource share: create, update, enable, disable.

The caller has validated the parameters with the agent. The functions here write the resource into
the CIB, with the ids and the order that pcs uses. Groups, clones and bundles have their own files.
"""

from collections.abc import Iterable, Sequence
from dataclasses import field
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit import clones, groups, operations
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.tree import (
    CLONES,
    Element,
    Pairs,
    by_id,
    configuration,
    edited,
    make_set,
    members,
    parent_resource,
    primitives,
    put_pairs,
    refuse,
    require_new_id,
    resource,
    section,
    update_set,
)
from pcsx.cib.elements import RESOURCES
from pcsx.common.lean import dataclass
from pcsx.values import parse_bool

STOPPED: Final = "Stopped"


@dataclass(frozen=True, slots=True)
class PrimitiveDraft:
    """A new primitive: its agent (class, provider, type) and its settings."""

    id: str
    agent: tuple[str, str, str]
    instance: Pairs = field(default_factory=dict)
    meta: Pairs = field(default_factory=dict)
    operations: Sequence[Pairs] = ()
    utilization: Pairs = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class InGroup:
    """Put the resource into the group *id* (created if needed), last or next to a member."""

    id: str
    before: str = ""
    after: str = ""


@dataclass(frozen=True, slots=True)
class AsClone:
    """Put the resource into a new clone. Its id is *id*, or made from the resource's."""

    id: str = ""
    meta: Pairs = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class InBundle:
    """Put the resource into the bundle *id*."""

    id: str


type Place = InGroup | AsClone | InBundle | None


def create(
    cib: Cib,
    new: PrimitiveDraft,
    place: Place = None,
    *,
    disabled: bool = False,
    force: bool = False,
) -> Cib:
    """Return *cib* with the resource *new* at *place*. If *disabled*, it does not start."""

    def change(conf: Element) -> None:
        require_new_id(conf, new.id, "resource name")

        meta = dict(new.meta)
        is_stopped = disabled and not isinstance(place, AsClone)
        if is_stopped and new.agent[0] != "stonith":
            meta["target-role"] = STOPPED
        if isinstance(place, AsClone) and place.id:
            require_new_id(conf, place.id)

        primitive = append_primitive(conf, new, meta)
        if is_stopped and new.agent[0] == "stonith":
            update_set(conf, primitive, "meta_attributes", {"target-role": STOPPED}, at=0)

        match place:
            case InGroup():
                groups.move_into_group(
                    conf, place.id, [primitive], before=place.before, after=place.after
                )
            case AsClone():
                options = dict(place.meta)
                if disabled and options:
                    options["target-role"] = STOPPED
                outer = clones.wrap(conf, primitive, place.id, options)
                if disabled and not place.meta:
                    put_pairs(
                        conf,
                        make_set(conf, outer, "meta_attributes", at=0),
                        {"target-role": STOPPED},
                    )
            case InBundle():
                put_in_bundle(conf, place.id, primitive, force=force)

    return edited(cib, change)


def put_in_bundle(conf: Element, id: str, primitive: Element, *, force: bool = False) -> None:
    """Move *primitive* into the bundle *id*."""
    bundle = resource(conf, id)
    if bundle is None:
        raise no_such(conf, "resource", id)
    if bundle.tag != "bundle":
        raise refuse("not-a-bundle", id, f"'{id}' is not a bundle")

    existing = members(bundle)
    if existing:
        raise refuse(
            "bundle-full",
            id,
            f"bundle '{id}' already contains resource '{existing[0].get('id')}', a bundle may "
            "contain at most one resource",
        )

    network = bundle.find("network")
    reachable = network is not None and {"control-port", "ip-range-start"} & set(network.attrib)
    if not reachable and not force:
        raise refuse(
            "bundle-unreachable",
            id,
            f"Resource '{primitive.get('id')}' will not be accessible by the cluster inside "
            f"bundle '{id}', at least one of bundle options "
            "'control-port' or 'ip-range-start' has to be specified",
            force="bundle-unreachable",
        )

    bundle.append(primitive)


def append_primitive(conf: Element, new: PrimitiveDraft, meta: Pairs) -> Element:
    """Append *new* with *meta* to the resources. Return its element."""
    standard, provider, type = new.agent
    primitive = etree.SubElement(section(conf, "resources"), "primitive", id=new.id)
    primitive.set("class", standard)
    primitive.set("type", type)
    if provider:
        primitive.set("provider", provider)
    for tag, values in (("instance_attributes", new.instance), ("meta_attributes", meta)):
        if values:
            put_pairs(conf, make_set(conf, primitive, tag), values, keep_empty=True)
    if new.operations:
        operations_element = etree.SubElement(primitive, "operations")
        for operation in sorted(new.operations, key=lambda op: op["name"]):
            operations.append(conf, primitive, operation)
        assert len(operations_element) == len(new.operations)
    if new.utilization:
        put_pairs(conf, make_set(conf, primitive, "utilization"), new.utilization)
    return primitive


def update(cib: Cib, id: str, *, instance: Pairs, meta: Pairs, ops: Sequence[Pairs] = ()) -> Cib:
    """Return *cib* with changes to the resource *id*. An empty value removes an option.

    A clone has only meta attributes, so all options of a clone are meta attributes.
    """

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is not None and element.tag in CLONES:
            _update_meta(conf, element, {**instance, **meta})
            return
        if element is None or element.tag != "primitive":
            raise no_such(conf, "primitive", id, code="no-such-resource")
        update_set(conf, element, "instance_attributes", instance)
        for operation in ops:
            operations.update(conf, element, operation)
        update_set(conf, element, "meta_attributes", meta)

    return edited(cib, change)


def set_meta(cib: Cib, id: str, meta: Pairs) -> Cib:
    """Return *cib* with *meta* set on the resource *id*. An empty value removes an attribute."""

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is None:
            raise no_such(conf, "resource", id)
        _update_meta(conf, element, meta)

    return edited(cib, change)


def _update_meta(conf: Element, element: Element, meta: Pairs) -> None:
    if element.tag == "master" and "promotable" in meta:  # the legacy element would ignore it
        element.tag = "clone"
    update_set(conf, element, "meta_attributes", meta)


def set_utilization(cib: Cib, id: str, values: Pairs) -> Cib:
    """Return *cib* with the utilization of the primitive *id* set. An empty value removes one."""

    def change(conf: Element) -> None:
        element = resource(conf, id)
        if element is None or element.tag != "primitive":
            raise no_such(conf, "primitive", id, code="no-such-resource")
        update_set(conf, element, "utilization", values)

    return edited(cib, change)


# --- allowed to run, and managed


def _resolve_resources(conf: Element, ids: Iterable[str]) -> list[Element]:
    """Return the resources *ids*, with tags expanded. The error lists all unknown ones."""
    elements: list[Element] = []
    unknown: list[str] = []
    for id in ids:
        tag = by_id(conf, id, ("tag",))
        names = [id] if tag is None else [str(ref.get("id")) for ref in tag.iter("obj_ref")]
        for name in names:
            element = resource(conf, name)
            if element is not None:
                elements.append(element)
            elif tag is None:
                unknown.append(id)
    if unknown:
        raise no_such(conf, "resource", *unknown)
    return elements


def disable(cib: Cib, ids: Sequence[str], *, spelling: str = STOPPED) -> Cib:
    """Return *cib* with `target-role=Stopped`, in the given *spelling*, on the resources *ids*."""

    def change(conf: Element) -> None:
        for element in _resolve_resources(conf, ids):
            update_set(conf, element, "meta_attributes", {"target-role": spelling}, at=0)
            # A member's own role, which crmsh writes, would override this and keep it running.
            for member in element.iterdescendants(*RESOURCES):
                roles = member.iterfind("meta_attributes/nvpair[@name='target-role']")
                if any(role.get("value", "").lower() != STOPPED.lower() for role in roles):
                    update_set(conf, member, "meta_attributes", {"target-role": ""})

    return edited(cib, change)


def enable(cib: Cib, ids: Sequence[str]) -> Cib:
    """Return *cib* without `target-role` on the resources *ids*.

    This includes the clone or bundle that contains one of them, and the resource in a clone or
    bundle.
    """

    def change(conf: Element) -> None:
        for element in _resolve_resources(conf, ids):
            for affected in _with_wrapper(element):
                update_set(conf, affected, "meta_attributes", {"target-role": ""})

    return edited(cib, change)


def set_state(cib: Cib, ids: Sequence[str], name: str, value: str, *, force: bool = False) -> Cib:
    """Return *cib* with the meta attribute *name* set on resources, as crmsh does.

    It is set on the outermost resource, or on a member of a group, and removed from resources
    inside. With *force*, `maintenance` and `is-managed` replace each other.
    """
    opposites = {"maintenance": "is-managed", "is-managed": "maintenance"}
    cleared = {opposites[name]: ""} if force and name in opposites else {}

    def change(conf: Element) -> None:
        for element in _resolve_resources(conf, ids):
            outer = parent_resource(element)
            while outer is not None and outer.tag != "group":
                element = outer
                outer = parent_resource(outer)
            for inner in element.iter(*RESOURCES):
                update_set(conf, inner, "meta_attributes", {name: "", **cleared})
            update_set(conf, element, "meta_attributes", {name: value})

    return edited(cib, change)


def _with_wrapper(element: Element) -> list[Element]:
    affected = [element]
    if element.tag in (*CLONES, "bundle"):
        affected += members(element)
    outer = parent_resource(element)
    if outer is not None and outer.tag in (*CLONES, "bundle"):
        affected.append(outer)
    return affected


def unmanage(cib: Cib, ids: Sequence[str], *, monitors: bool = False) -> Cib:
    """Return *cib* with the resources *ids* unmanaged."""

    def change(conf: Element) -> None:
        for element in _resolve_resources(conf, ids):
            if element.tag == "bundle":  # otherwise its containers and addresses stay managed
                update_set(conf, element, "meta_attributes", {"is-managed": "false"})
            for primitive in primitives(element):
                update_set(conf, primitive, "meta_attributes", {"is-managed": "false"}, at=0)
                if monitors:
                    for op in _monitors(primitive):
                        op.set("enabled", "false")

    return edited(cib, change)


def manage(cib: Cib, ids: Sequence[str], *, monitors: bool = False) -> Cib:
    """Return *cib* with the resources *ids* managed again."""

    def change(conf: Element) -> None:
        for element in _resolve_resources(conf, ids):
            for affected in _managed_with(element):
                update_set(conf, affected, "meta_attributes", {"is-managed": ""})
            if monitors:
                for primitive in primitives(element):
                    for op in _monitors(primitive):
                        op.attrib.pop("enabled", "")

    return edited(cib, change)


def _managed_with(element: Element) -> list[Element]:
    """Return the resources that decide whether *element* is managed.

    These are *element*, everything in it, and all resources that contain it.
    """
    affected = list(element.iter(*RESOURCES))
    outer = parent_resource(element)
    while outer is not None:
        affected.append(outer)
        outer = parent_resource(outer)
    return affected


def _monitors(primitive: Element) -> list[Element]:
    return [op for op in primitive.iterfind("operations/op") if op.get("name") == "monitor"]


def without_monitor(cib: Cib, ids: Sequence[str]) -> list[str]:
    """Return the primitives of *ids* without an enabled monitor operation."""
    conf = configuration(cib.tree)
    unmonitored = []
    for element in _resolve_resources(conf, ids):
        for primitive in primitives(element):
            enabled = [
                parse_bool(op.get("enabled", "1")) is not False for op in _monitors(primitive)
            ]
            if not any(enabled):
                unmonitored.append(str(primitive.get("id")))
    return unmonitored
