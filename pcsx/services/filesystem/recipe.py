"""The recipe `filesystem`: a file system that one node mounts at a time."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from pcsx.readiness.machine import needs
from pcsx.readiness.machine.facts import MachineFacts
from pcsx.readiness.machine.needs import Unmet
from pcsx.services.recipes.recipe import Recipe, Values, service_values

_VALUES: Final = """device: the block device
    directory: the mount point
    fstype=xfs: the file system type"""

_TEXT: Final = """
primitive $id ocf:heartbeat:Filesystem params device=$device directory=$directory fstype=$fstype \\
  op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
"""


def _needs(values: Values, node: MachineFacts) -> Iterator[Unmet]:
    return needs.file_system(node, values["device"], values["directory"], values["fstype"])


def _advice(values: Values) -> str:
    return (
        f"To see which node has {values['directory']} mounted, run pcsx status. To run a service "
        f"on that node: pcsx resource group add GROUP {values['id']} SERVICE"
    )


RECIPE: Final = Recipe(
    "filesystem",
    "A file system that is mounted on one node at a time",
    service_values(_VALUES),
    _TEXT,
    needs=_needs,
    advice=_advice,
)
