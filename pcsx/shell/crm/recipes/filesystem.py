"""The recipe `filesystem`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """device: the block device
    directory: where it is mounted
    fstype=xfs: its type"""

_TEXT: Final = """
primitive $id ocf:heartbeat:Filesystem params device=$device directory=$directory fstype=$fstype \\
  op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
"""

RECIPE: Final = Recipe(
    "filesystem",
    "A file system that one node at a time has mounted",
    service_values(_VALUES),
    _TEXT,
)
