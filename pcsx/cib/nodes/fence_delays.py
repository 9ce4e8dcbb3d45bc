"""How long the parameters of a fence device make it wait before it fences a node."""

import re

from pcsx.cib.nodes.fencing import Device
from pcsx.values import parse_duration_ms


def delay_max_ms(device: Device, target: str) -> int:
    """Return the longest delay before *device* fences *target*, in ms."""
    max_ms = parse_duration_ms(device.param("pcmk_delay_max")) or 0
    return max(max_ms, delay_base_ms(device, target))


def delay_base_ms(device: Device, target: str) -> int:
    """Return the device's base delay in ms, which may differ by node: `node:0s;other:5s`."""
    text = device.param("pcmk_delay_base")
    if ":" not in text:
        return parse_duration_ms(text) or 0
    pairs = (entry.partition(":") for entry in re.split(r"[;\s]+", text))
    return parse_duration_ms({node: delay for node, _, delay in pairs}.get(target, "")) or 0


def fixed_delay_ms(device: Device, target: str) -> int:
    """Return the part of the delay that is not random: the base, and the agent's own `delay`."""
    return delay_base_ms(device, target) + (parse_duration_ms(device.param("delay")) or 0)
