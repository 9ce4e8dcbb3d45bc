"""The fence device for Hetzner Cloud, whose parameters are the cluster's only record of it.

The device has the API's URL, the token, and each node's server ID in `pcmk_host_map`. The address
agent reads them there too, so that a new token restarts nothing.
"""

import re
from typing import Final

FENCE_AGENT: Final = "fence_pcsx_hetzner"
ADDRESS_AGENT_TYPE: Final = "hetzner-ip"
URL: Final = "api_url"
TOKEN: Final = "api_token"
HOST_MAP: Final = "pcmk_host_map"
ALIASES_MAX: Final = 5
"""How many alias IPs Hetzner lets a server have."""

ENABLE_COMMAND: Final = "pcsx hetzner enable"
TOKEN_COMMAND: Final = "pcsx hetzner token"


def parse_server_ids(host_map: str) -> dict[str, int]:
    """Return the server ID of each node in *host_map*, such as `n1:4711;n2:4712`."""
    entries = re.findall(r"(?<![^\s;])([^\s;:=]+)[:=]([0-9]{1,18})(?![^\s;])", host_map)
    return {node: int(server_id) for node, server_id in entries}


def format_server_ids(server_ids: dict[str, int]) -> str:
    """Return the value of `pcmk_host_map` for *server_ids*."""
    return ";".join(f"{node}:{server_id}" for node, server_id in sorted(server_ids.items()))
