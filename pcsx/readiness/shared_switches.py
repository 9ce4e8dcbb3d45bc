"""Find nodes whose fence devices point to the same BMC or outlet.

Fencing one of them would power off the other, and leave the failed node running. No query of a
device can show this. Host names are not resolved, so a name and its address count as different.
"""

import re
from collections.abc import Collection
from contextlib import suppress
from ipaddress import ip_address
from typing import Final

from pcsx.cib.nodes.fence_reach import host_map, static_names
from pcsx.cib.nodes.fencing import Device, Devices
from pcsx.common.fence_kinds import is_plugin
from pcsx.text.listing import listed

_BMC_AGENT: Final = re.compile(r"ipmi|redfish|ilo(?!_moonshot)|drac(?!5)|_(imm|amt|alom|rs[ab])")
"""Agents that ignore the plug, because their address belongs to one machine."""
_SELECTORS: Final = ("switch", "target", "systems_uri", "managed", "suborg", "vmware_datacenter")
"""Parameters that choose one of several units behind an address."""
_DEFAULT_PORTS: Final = ("22", "23", "80", "161", "443", "623")
"""A device is the same whichever of its standard protocols is used."""


def find_shared_switches(devices: Devices, nodes: Collection[str]) -> dict[frozenset[str], str]:
    """Return each set of *nodes* that would be fenced by one switch, with a description."""
    levels = {node: {id for level in devices.levels_for(node) for id in level} for node in nodes}
    users: dict[tuple[str, str], dict[str, str]] = {}  # by switch, the device of each node
    for device in devices.devices:
        # Without a list of hosts, only the levels say which nodes a device is meant for.
        for node in static_names(device) or [node for node in nodes if device.id in levels[node]]:
            if node in levels and (not levels[node] or device.id in levels[node]):
                for switch in _switches(device, node):
                    users.setdefault(switch, {}).setdefault(node, device.id)
    return {
        frozenset(ids): f"{listed(sorted(ids))} would be fenced by the same "
        f"{'outlet' if plug else 'BMC'} ({', '.join(sorted(set(ids.values())))})"
        for (_, plug), ids in sorted(users.items())
        if len(ids) > 1
    }


def _switches(device: Device, node: str) -> list[tuple[str, str]]:
    """Return the endpoint and the plug of each switch that *device* would turn off for *node*."""
    params = dict(device.params)
    # As in `agents.invoke.fence_invocation`, a fixed plug overrides the host map. An absent plug
    # or the value `dynamic` means that there is no fixed one.
    argument = device.param("pcmk_host_argument")
    default_names = ("plug",) if is_plugin(device.agent) else ("plug", "port")
    names = (argument,) if argument else default_names
    fixed = next(filter(None, [params.pop(name, "") for name in names]), "dynamic")
    plugs = (host_map(device).get(node, node) if fixed == "dynamic" else fixed).split(",")

    if not (host := (params.get("ip") or params.get("ipaddr", "")).lower().strip("[].")):
        # Any other parameter could select the endpoint, such as the region of a cloud.
        own = [pair for pair in params.items() if not pair[0].startswith(("pcmk_", "delay"))]
        return [(repr((device.agent, own)), plug) for plug in plugs]

    with suppress(ValueError):
        host = str(ip_address(host))
    port = "" if params.get("ipport") in _DEFAULT_PORTS else params.get("ipport", "")
    endpoint = repr((host, port, [params.get(name, "").rstrip("/") for name in _SELECTORS]))
    is_bmc = _BMC_AGENT.search(device.agent) and argument not in _SELECTORS
    if is_bmc:
        return [(endpoint, "")]
    return [(endpoint, plug) for plug in plugs]
