"""Which nodes a fence device can fence according to its configuration.

The fencer, failover readiness and `stonith level add` all use this rule.
"""

import re
from functools import lru_cache
from typing import Final

from pcsx.cib.nodes.fencing import Device, Devices

SEPARATORS: Final = re.compile(r"[\s,;]+")


def configured_host_check(device: Device) -> str:
    """Return the `pcmk_host_check` that the parameters imply; empty if the metadata decides."""
    if configured := device.param("pcmk_host_check"):
        return configured
    if device.param("pcmk_host_list") or device.param("pcmk_host_map"):
        return "static-list"
    return "none" if device.is_sbd else ""  # fence_sbd looks for the target's slot itself


def is_configured_for(device: Device, target: str) -> bool | None:
    """Return whether *device* can fence *target*; None if only the device itself knows."""
    match configured_host_check(device):
        case "static-list":
            return target in static_names(device)
        case "none":
            return True
        case "" | "dynamic-list" | "status":
            return None
    return False


def covering(name: str, devices: Devices) -> list[Device]:
    """Return the fence devices that may cover the node *name*, according to the configuration."""
    return [device for device in devices.devices if is_configured_for(device, name) is not False]


def has_only_watchdog(name: str, devices: Devices) -> bool:
    """Return whether the cluster relies on the watchdog of the member *name*, and has no device."""
    return bool(devices.watchdog_ms(name)) and not covering(name, devices)


@lru_cache(maxsize=256)
def static_names(device: Device) -> frozenset[str]:
    """Return the nodes in `pcmk_host_list` and `pcmk_host_map`."""
    listed = SEPARATORS.split(device.param("pcmk_host_list"))
    return frozenset(name for name in listed if name) | host_map(device).keys()


def host_map(device: Device) -> dict[str, str]:
    """Parse `pcmk_host_map`, such as `node:plug;node:plug,plug`, into the plugs of each node.

    A backslash escapes the next character.
    """
    plugs: dict[str, str] = {}
    name: str | None = None
    word = ""
    text = iter(device.param("pcmk_host_map") + ";")
    for char in text:
        if char == "\\":
            word += next(text, "")
        elif char in ":=" and name is None:
            name = word
            word = ""
        elif char in "; \t\n":
            if name and word:
                plugs[name] = word
            name = None
            word = ""
        else:
            word += char
    return plugs
