"""The recipe `vm`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """config: the XML file of the machine, the same on every node
    hypervisor=qemu:///system: the hypervisor's address"""

_TEXT: Final = """
primitive $id ocf:heartbeat:VirtualDomain params config=$config hypervisor="$hypervisor" \\
  migration_transport=ssh meta allow-migrate=true op start timeout=90s op stop timeout=90s \\
  op migrate_to timeout=120s op migrate_from timeout=60s op monitor interval=10s timeout=30s
"""

RECIPE: Final = Recipe(
    "vm",
    "A virtual machine that moves while it runs",
    service_values(_VALUES),
    _TEXT,
)
