"""The recipe `filesystem`: a file system that one node mounts at a time."""

from __future__ import annotations

from typing import Final

from pcsx.shell.services.filesystem.parts import FileSystemMount
from pcsx.shell.services.recipes.recipe import Recipe
from pcsx.shell.services.recipes.template import Values, service_values

_VALUES: Final = """device: the block device
    directory: the mount point
    fstype=xfs: the file system type"""

_TEXT: Final = """
primitive $id ocf:heartbeat:Filesystem params device=$device directory=$directory fstype=$fstype \\
  op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
"""


class _SingleMount(FileSystemMount):
    """The service's only resource, which therefore has its id."""

    text = _TEXT


def _advice(values: Values) -> str:
    return (
        f"To see which node has {values['directory']} mounted, run pcsx status. To run a service "
        f"on that node: pcsx resource group add GROUP {values['id']} SERVICE"
    )


RECIPE: Final = Recipe(
    "filesystem",
    "A file system that is mounted on one node at a time",
    service_values(_VALUES),
    parts=(_SingleMount(),),
    advice=_advice,
    is_experimental=True,
)
