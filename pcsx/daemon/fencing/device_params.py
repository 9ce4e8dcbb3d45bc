"""Parameters of fence devices: the plug of each node, delays and limits.

These are Pacemaker's `pcmk_*` parameters, which are for the fencer and not for the agent.
"""

import sys
from hashlib import blake2s

from pcsx.cib.nodes.fence_delays import delay_base_ms, delay_max_ms
from pcsx.cib.nodes.fence_reach import SEPARATORS, host_map
from pcsx.cib.nodes.fencing import Device
from pcsx.values import parse_count


def names_in(output: bytes) -> frozenset[str]:
    """Return the plugs and aliases in the output of the agent's `list`, without their states."""
    words = SEPARATORS.split(output.decode("utf-8", "replace"))
    return frozenset(word for word in words if word and word.lower() not in ("on", "off"))


def plug_of(device: Device, target: str) -> str:
    """Return the plug of *target* at *device*: from the host map, or else its own name."""
    return host_map(device).get(target, target) if target else ""


def drawn_delay_ms(device: Device, target: str, *, case: int, node: str) -> int:
    """Return how long to wait before *device* is used: its base delay plus a random part.

    The random part is a hash of this node, the target and the case. It is therefore reproducible,
    and differs between two nodes that fence each other. The maximum is `pcmk_delay_max`.
    """
    base_ms = delay_base_ms(device, target)
    spread_ms = max(0, delay_max_ms(device, target) - base_ms)
    request = f"{node}\0{target}\0{case}".encode()
    digest = blake2s(request, digest_size=4, usedforsecurity=False).digest()
    return base_ms + spread_ms * int.from_bytes(digest, "big") // (1 << 32)


def calls_max(device: Device) -> int | None:
    """Return how many calls `pcmk_action_limit` allows at a time; None if it is not set."""
    text = device.param("pcmk_action_limit")
    if text.startswith("-"):
        return sys.maxsize
    number = parse_count(text)
    return None if number is None else max(1, number)
