"""The recipe `virtual-ip`: a floating IP address."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """ip: the IP address
    prefix=: the prefix length of the network, such as 24
    nic=: the network interface"""

_TEXT: Final = """
primitive $id ocf:heartbeat:IPaddr2 params ip=$ip \\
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
