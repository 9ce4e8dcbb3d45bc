"""The recipe `virtual-ip`: an address that one node holds at a time."""

from __future__ import annotations

from typing import Final

from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, service_values
from pcsx.shell.services.virtual_ip.parts import (
    ADDRESS_VALUES,
    WITH_FIRST,
    VirtualAddress,
)

_VALUES: Final = f"""ip: the IP addresses, separated by commas
    {ADDRESS_VALUES}"""


class _Address(VirtualAddress):
    """The first virtual IP has the service's own id."""

    ties = (WITH_FIRST,)
    route_ties = (WITH_FIRST,)

    def __init__(self) -> None:
        super().__init__(needs_ip=True)
        self.text = self.text.replace("${id}-ip", "$id")

    def _ip_id(self, values: Values, index: int) -> str:
        return super()._ip_id(values, index) if index else values["id"]


RECIPE: Final = Recipe(
    "virtual-ip",
    "A floating virtual IP",
    service_values(_VALUES),
    parts=(_Address(),),
    advice=lambda values: f"To see which node currently holds {values['ip']}, run pcsx status.",
)
