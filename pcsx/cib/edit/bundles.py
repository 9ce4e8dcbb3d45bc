"""Edit bundles: containers started by the cluster, with their network, storage and settings."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import field, replace
from typing import Final

from lxml import etree

from pcsx.cib.document import Cib
from pcsx.cib.edit.missing import no_such
from pcsx.cib.edit.operations import choices_text
from pcsx.cib.edit.tree import (
    Element,
    Pairs,
    clean_id,
    edited,
    free_id,
    make_set,
    put_pairs,
    refuse,
    remove,
    require_new_id,
    resource,
    section,
    update_set,
)
from pcsx.common.lean import dataclass
from pcsx.errors import Finding, Refused
from pcsx.values import count_of

KINDS: Final = ("docker", "podman", "rkt")
CONTAINER: Final = (
    "image",
    "masters",
    "network",
    "options",
    "promoted-max",
    "replicas",
    "replicas-per-host",
    "run-command",
)
NETWORK: Final = ("control-port", "host-interface", "host-netmask", "ip-range-start")
PORT_MAP: Final = ("id", "internal-port", "port", "range")
STORAGE_MAP: Final = ("id", "options", "source-dir", "source-dir-root", "target-dir")


@dataclass(frozen=True, slots=True)
class BundleDraft:
    """The settings of a new bundle, or changes to one, in which an empty value removes an option.

    *ports_gone* and *storages_gone* are the ids of the mappings to remove.
    """

    container: Pairs = field(default_factory=dict)
    network: Pairs = field(default_factory=dict)
    ports: Sequence[Pairs] = ()
    storages: Sequence[Pairs] = ()
    meta: Pairs = field(default_factory=dict)
    ports_gone: Sequence[str] = ()
    storages_gone: Sequence[str] = ()


def faults(new: BundleDraft, *, whole: bool) -> Iterator[Finding]:
    """Yield the errors in *new*. With *whole*, it describes a new bundle rather than a change."""
    if whole and not new.container.get("image"):
        yield Finding.error("bundle-image", "image", "required container option 'image' is missing")
    if not whole and new.container.get("image", "x") == "":
        yield Finding.error("bundle-image", "image", "image cannot be empty, use image name")

    yield from _unknown_option_faults(new.container, CONTAINER, "container")
    yield from _unknown_option_faults(new.network, NETWORK, "network")
    for values in new.ports:
        yield from _unknown_option_faults(values, PORT_MAP, "port-map")
        yield from _port_faults(values)
    for values in new.storages:
        yield from _unknown_option_faults(values, STORAGE_MAP, "storage-map")
        yield from _storage_faults(values)

    for name in ("replicas", "replicas-per-host"):
        yield from _number_faults(new.container, name, 1, "a positive integer", whole=whole)
    for name in ("promoted-max", "masters"):
        yield from _number_faults(new.container, name, 0, "a non-negative integer", whole=whole)
    if {"promoted-max", "masters"} <= set(new.container):
        yield Finding.error(
            "bundle-exclusive",
            "masters",
            "Only one of container options 'masters' and 'promoted-max' can be used",
        )

    yield from _network_faults(new.network)


def _unknown_option_faults(values: Pairs, known: Sequence[str], what: str) -> Iterator[Finding]:
    for name in values:
        if name not in known:
            yield Finding.error(
                "bundle-option",
                name,
                f"invalid {what} option '{name}', allowed options are: {choices_text(known)}",
            )


def _number_faults(
    values: Pairs, name: str, minimum: int, text: str, *, whole: bool
) -> Iterator[Finding]:
    value = values.get(name)
    if value is None or (value == "" and not whole):
        return
    if count_of(value, minimum - 1) < minimum:
        yield Finding.error(
            "bundle-value", name, f"'{value}' is not a valid {name} value, use {text}"
        )


def _is_port(text: str) -> bool:
    return 1 <= count_of(text) <= 65535


def _port_faults(values: Pairs) -> Iterator[Finding]:
    if "port" in values and "range" in values:
        yield Finding.error(
            "bundle-port", "port", "Only one of port-map options 'port' and 'range' can be used"
        )
    elif "port" not in values and "range" not in values:
        yield Finding.error(
            "bundle-port", "port", "port-map option 'port' or 'range' has to be specified"
        )

    if "internal-port" in values and "port" not in values:
        yield Finding.error(
            "bundle-port",
            "internal-port",
            "If port-map option 'internal-port' is specified, port-map option 'port' must be "
            "specified as well",
        )

    for name in ("port", "internal-port"):
        if name in values and not _is_port(values[name]):
            yield _not_a_port(name, values[name])

    port_range = values.get("range")
    if port_range is not None:
        first, _, last = port_range.partition("-")
        if not (_is_port(first) and _is_port(last) and int(first) <= int(last)):
            yield Finding.error(
                "bundle-value",
                "range",
                f"'{port_range}' is not a valid range value, use port-port",
                force="bundle-value",
            )


def _not_a_port(name: str, value: str) -> Finding:
    return Finding.error(
        "bundle-value",
        name,
        f"'{value}' is not a valid {name} value, use a port number (1..65535)",
    )


def _storage_faults(values: Pairs) -> Iterator[Finding]:
    if "source-dir" in values and "source-dir-root" in values:
        yield Finding.error(
            "bundle-storage",
            "source-dir",
            "Only one of storage-map options 'source-dir' and 'source-dir-root' can be used",
        )
    elif "source-dir" not in values and "source-dir-root" not in values:
        yield Finding.error(
            "bundle-storage",
            "source-dir",
            "storage-map option 'source-dir' or 'source-dir-root' has to be specified",
        )
    if "target-dir" not in values:
        yield Finding.error(
            "bundle-storage", "target-dir", "required storage-map option 'target-dir' is missing"
        )


def _network_faults(values: Pairs) -> Iterator[Finding]:
    port = values.get("control-port", "")
    if port and not _is_port(port):
        yield _not_a_port("control-port", port)
    mask = values.get("host-netmask", "")
    if mask and not (re.fullmatch(r"\d+", mask) and 1 <= int(mask) <= 32):
        yield Finding.error(
            "bundle-value",
            "host-netmask",
            f"'{mask}' is not a valid host-netmask value, use a number of bits of the mask (1..32)",
            force="bundle-value",
        )


def create(cib: Cib, id: str, kind: str, new: BundleDraft, *, disabled: bool = False) -> Cib:
    """Return *cib* with the new bundle *id*. *kind* (`docker`, `podman`) runs its containers."""

    def change(conf: Element) -> None:
        require_new_id(conf, id, "bundle name")
        if kind not in KINDS:
            raise refuse(
                "bundle-kind",
                kind,
                f"'{kind}' is not a valid container type value, use {choices_text(KINDS)}",
            )
        bundle = etree.SubElement(section(conf, "resources"), "bundle", id=id)
        _fill_new_bundle(conf, bundle, kind, new, disabled=disabled)

    return edited(cib, change)


def reset(cib: Cib, id: str, new: BundleDraft, *, disabled: bool = False) -> Cib:
    """Return *cib* with the settings of the bundle *id* replaced by *new*.

    Its resource is kept.
    """

    def change(conf: Element) -> None:
        bundle = _require_bundle(conf, id)
        container = _require_container(bundle)
        container.attrib.clear()
        for child in bundle.iterfind("network"):
            child.attrib.clear()
        for child in (*bundle.iterfind("network/*"), *bundle.iterfind("storage/*")):
            remove(child)
        for pair in list(bundle.iterfind("meta_attributes/nvpair")):
            remove(pair)
        meta = {**new.meta, "target-role": "Stopped"} if disabled else new.meta
        _apply_draft(conf, bundle, replace(new, meta=meta))

    return edited(cib, change)


def _fill_new_bundle(
    conf: Element, bundle: Element, kind: str, new: BundleDraft, *, disabled: bool
) -> None:
    etree.SubElement(bundle, kind, dict(sorted(new.container.items())))
    if new.network or new.ports:
        network = etree.SubElement(bundle, "network", dict(sorted(new.network.items())))
        for values in new.ports:
            _add_port(conf, bundle, network, values)
    if new.storages:
        storage = etree.SubElement(bundle, "storage")
        for values in new.storages:
            _add_storage(conf, bundle, storage, values)
    if new.meta:
        put_pairs(conf, make_set(conf, bundle, "meta_attributes"), new.meta, keep_empty=True)
    if disabled:
        update_set(conf, bundle, "meta_attributes", {"target-role": "Stopped"}, at=0)


def _add_port(conf: Element, bundle: Element, network: Element, values: Pairs) -> None:
    id_suffix = values.get("port") or values.get("range", "")
    _add_mapping(conf, network, "port-mapping", values, f"{bundle.get('id')}-port-map-{id_suffix}")


def _add_storage(conf: Element, bundle: Element, storage: Element, values: Pairs) -> None:
    _add_mapping(conf, storage, "storage-mapping", values, f"{bundle.get('id')}-storage-map")


def _add_mapping(conf: Element, parent: Element, tag: str, values: Pairs, default_id: str) -> None:
    id = values.get("id", "")
    if id:
        require_new_id(conf, id)
    attributes = {name: value for name, value in values.items() if name != "id"}
    etree.SubElement(parent, tag, {"id": id or free_id(conf, clean_id(default_id)), **attributes})


def _require_bundle(conf: Element, id: str) -> Element:
    bundle = resource(conf, id)
    if bundle is None:
        raise no_such(conf, "resource", id)
    if bundle.tag != "bundle":
        raise refuse("not-a-bundle", id, f"'{id}' is not a bundle")
    return bundle


def _require_container(bundle: Element) -> Element:
    for kind in KINDS:
        container = bundle.find(kind)
        if container is not None:
            return container
    raise refuse(
        "bundle-kind",
        str(bundle.get("id")),
        f"bundle '{bundle.get('id')}' has an unsupported container type",
    )


def update(cib: Cib, id: str, new: BundleDraft) -> Cib:
    """Return *cib* with the changes *new* to the bundle *id*."""

    def change(conf: Element) -> None:
        bundle = _require_bundle(conf, id)
        findings = [
            *_mapping_faults(bundle, "network", "port-mapping", "port-map", new.ports_gone),
            *_mapping_faults(
                bundle, "storage", "storage-mapping", "storage-map", new.storages_gone
            ),
        ]
        if findings:
            raise Refused(findings)
        _apply_draft(conf, bundle, new)

    return edited(cib, change)


def _apply_draft(conf: Element, bundle: Element, new: BundleDraft) -> None:
    _set_attributes(_require_container(bundle), new.container)
    network = bundle.find("network")
    if network is None and (any(new.network.values()) or new.ports):
        network = _insert_child(bundle, "network", after=KINDS)
    if network is not None:
        _set_attributes(network, new.network)
        _drop_mappings(network, new.ports_gone)
        for values in new.ports:
            _add_port(conf, bundle, network, values)
    storage = bundle.find("storage")
    if storage is None and new.storages:
        storage = _insert_child(bundle, "storage", after=(*KINDS, "network"))
    if storage is not None:
        _drop_mappings(storage, new.storages_gone)
        for values in new.storages:
            _add_storage(conf, bundle, storage, values)
    update_set(conf, bundle, "meta_attributes", new.meta, at=0)


def _mapping_faults(
    bundle: Element, parent: str, tag: str, what: str, ids: Sequence[str]
) -> Iterator[Finding]:
    existing = {str(mapping.get("id")) for mapping in bundle.iterfind(f"{parent}/{tag}")}
    for id in ids:
        if id not in existing:
            yield Finding.error(
                "no-such-mapping",
                id,
                f"bundle '{bundle.get('id')}' has no {what} with the id '{id}'",
            )


def _insert_child(bundle: Element, tag: str, *, after: Sequence[str]) -> Element:
    index = 0
    for number, child in enumerate(bundle):
        if child.tag in after:
            index = number + 1
    element = etree.Element(tag)
    bundle.insert(index, element)
    return element


def _set_attributes(element: Element, values: Mapping[str, str]) -> None:
    for name, value in values.items():
        if value:
            element.set(name, value)
        else:
            element.attrib.pop(name, "")


def _drop_mappings(parent: Element, ids: Sequence[str]) -> None:
    for child in list(parent):
        if child.get("id") in ids:
            parent.remove(child)
