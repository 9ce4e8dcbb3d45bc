"""The recipe `example`: a systemd unit behind a virtual IP, with a check of its port."""

from __future__ import annotations

from typing import Final

from pcsx.services.recipes.common_parts import ClientCheck, GroupPart, UnitServer
from pcsx.services.recipes.recipe import Recipe
from pcsx.services.recipes.template import service_values
from pcsx.services.virtual_ip.parts import VirtualAddress

_VALUES: Final = """ip: the virtual IP
    prefix=: the prefix length of the network, such as 24
    nic=: the interface for the virtual IP
    port=7070: the TCP port to check"""

RECIPE: Final = Recipe(
    "example",
    "An example behind a virtual IP",
    service_values(_VALUES),
    parts=(GroupPart(VirtualAddress(), UnitServer("example", ClientCheck())),),
)
