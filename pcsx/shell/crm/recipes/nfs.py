"""The recipe `nfs`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """ip: the address
    device: the block device
    directory: where it is mounted, and what is exported
    fstype=xfs: the type of the file system
    clients=*: who may mount it
    fsid=1: the number of the export, as on no other"""

_TEXT: Final = """
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
primitive ${id}-server ocf:heartbeat:nfsserver params nfs_shared_infodir=$directory/.nfsinfo \\
  op start timeout=40s op stop timeout=20s op monitor interval=10s timeout=20s
primitive ${id}-export ocf:heartbeat:exportfs params clientspec="$clients" directory=$directory \\
  fsid=$fsid options="rw,sync" op start timeout=40s op stop timeout=120s \\
  op monitor interval=10s timeout=20s
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
group $id ${id}-fs ${id}-server ${id}-export ${id}-ip
"""

RECIPE: Final = Recipe(
    "nfs",
    "An NFS server: file system, exports and an address, in this order",
    service_values(_VALUES),
    _TEXT,
)
