"""The recipe `virtual-ip`: an address that one node holds at a time."""

from __future__ import annotations

from typing import Final

from pcsx.services.recipes.recipe import Recipe
from pcsx.services.recipes.template import service_values
from pcsx.services.virtual_ip.parts import VirtualAddress

_VALUES: Final = """ip: the IP address
    prefix=: the prefix length of the network, such as 24
    nic=: the network interface"""


RECIPE: Final = Recipe(
    "virtual-ip",
    "A floating virtual IP",
    service_values(_VALUES),
    parts=(VirtualAddress("$id"),),
    advice=lambda values: f"To see which node currently holds {values['ip']}, run pcsx status.",
)
