"""Validate that fence devices exist where they are needed, and that they name real nodes."""

import re
from collections.abc import Iterator
from typing import Final

from lxml import etree

from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.properties.cluster_options import options_from
from pcsx.cib.properties.property_sets import safely_in_effect
from pcsx.cib.validation.pieces import PieceIndex, pairs_in, subject_of
from pcsx.errors import Finding
from pcsx.values import parse_bool


def check_fencing(index: PieceIndex) -> Iterator[Finding]:
    devices = {id for id, resource in index.resources.items() if _is_device(index, resource)}
    options = options_from(safely_in_effect(index.settings))

    if not options.fencing_enabled:
        yield from _check_lock_managers(index)
    elif index.resources and not devices and not options.watchdog_timeout_ms:
        yield Finding.warning(
            "fencing-missing",
            "cluster",
            "No fence device exists, so no resource will be started",
            hint="Create a device with pcsx stonith create, or run pcsx stonith watchdog enable.",
        )

    for level in index.iterfind("fencing-topology/fencing-level"):
        yield from _check_level(level, devices)


def _is_device(index: PieceIndex, resource: etree._Element) -> bool:
    template = index.templates.get(resource.get("template", ""), resource)
    return "stonith" in (resource.get("class"), template.get("class"))


def _check_lock_managers(index: PieceIndex) -> Iterator[Finding]:
    """Warn of each lock manager that would not start, because fencing is off."""
    for name, resource in index.resources.items():
        if resource.get("type") not in LOCK_MANAGERS:
            continue

        waivers = resource.iterfind("instance_attributes/nvpair[@name='allow_stonith_disabled']")
        if not any(parse_bool(pair.get("value", "")) for pair in waivers):
            yield Finding.warning(
                "locks-need-fencing",
                name,
                f"{name}: the lock manager (DLM) cannot start without fencing",
                hint="Set stonith-enabled=true, and create a fence device for each node.",
            )


def _check_level(level: etree._Element, devices: set[str]) -> Iterator[Finding]:
    name = subject_of(level)
    for device in level.get("devices", "").split(","):
        if device and device not in devices:
            text = f"{name}: fence device {device} does not exist"
            yield Finding.warning("reference-unknown", name, text)

    number = level.get("index", "")
    if not (number.isascii() and number.isdigit() and 1 <= int(number[:9]) <= 99):
        yield Finding.error("level-index", name, f"level {number!r} is not between 1 and 99")


_HOST_SEPARATORS: Final = {"pcmk_host_list": r"[;,\s]+", "pcmk_host_map": r"[;\s]+"}


def check_fenced_hosts(index: PieceIndex) -> Iterator[Finding]:
    """Yield a warning for fence devices whose hosts are not nodes."""
    if not index.nodes:
        return

    for name, device in index.resources.items():
        if device.get("class") != "stonith":
            continue
        for attributes in device.iterfind("instance_attributes"):
            for parameter, value in pairs_in(attributes):
                unknown = [host for host in _hosts_in(parameter, value) if host not in index.nodes]
                if unknown:
                    hosts = ", ".join(unknown)
                    text = f"{name}: {parameter} lists {hosts}, which is not a cluster node"
                    yield Finding.warning("fence-host", name, text)


def _hosts_in(parameter: str, value: str) -> list[str]:
    if parameter not in _HOST_SEPARATORS:
        return []
    entries = re.split(_HOST_SEPARATORS[parameter], value)
    return [entry.partition(":")[0] for entry in entries if entry]
