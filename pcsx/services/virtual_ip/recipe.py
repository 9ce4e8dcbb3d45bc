"""The recipe `virtual-ip`, and the choice of the agent for the virtual IPs of all recipes."""

from __future__ import annotations

import re
from typing import Final

from pcsx.cib.document import Cib
from pcsx.cib.edit.read import agents_everywhere
from pcsx.services.recipes.recipe import Recipe, service_values

AGENT: Final = "ocf:pcsx:virtual-ip"
_STOCK_AGENT: Final = "ocf:heartbeat:IPaddr2"

_VALUES: Final = """ip: the IP address
    prefix=: the prefix length of the network, such as 24
    nic=: the network interface"""

_TEXT: Final = """
primitive $id ocf:pcsx:virtual-ip params ip=$ip \\
?prefix  cidr_netmask=$prefix \\
?nic  nic=$nic \\
  op monitor interval=10s timeout=20s
"""

RECIPE: Final = Recipe(
    "virtual-ip",
    "A floating virtual IP",
    service_values(_VALUES),
    _TEXT,
    advice=lambda values: f"To see which node currently holds {values['ip']}, run pcsx status.",
)


def choose_agents(text: str, cib: Cib) -> str:
    """Return a recipe's *text* with the stock agent for the virtual IPs that already have it."""
    existing = dict(agents_everywhere(cib))

    def choose(line: re.Match[str]) -> str:
        # A change of the agent would restart the virtual IP, and the services that follow it.
        is_stock = existing.get(line[1]) == _STOCK_AGENT
        return f"primitive {line[1]} {_STOCK_AGENT if is_stock else AGENT}"

    return re.sub(rf"^primitive (\S+) {AGENT}", choose, text, flags=re.MULTILINE)
