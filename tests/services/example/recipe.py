"""The recipe `example`: a systemd unit behind a virtual IP, with a check of its port."""

from __future__ import annotations

from typing import Final

from pcsx.shell.services.recipes.common_parts import ClientCheck, GroupPart, UnitServer
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import service_values
from pcsx.shell.services.virtual_ip.parts import ADDRESS_VALUES, VirtualAddress

_VALUES: Final = f"""ip: the virtual IPs, separated by commas
    {ADDRESS_VALUES}
    port=7070: the TCP port to check"""

RECIPE: Final = Recipe(
    "example",
    "An example behind a virtual IP",
    service_values(_VALUES),
    parts=(GroupPart(VirtualAddress(), UnitServer("example", ClientCheck())),),
)
