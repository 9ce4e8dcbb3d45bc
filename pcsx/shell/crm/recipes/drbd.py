"""The recipe `drbd-db`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """resource: the name of DRBD's resource
    device: its device, as /dev/drbd0
    directory: where it is mounted
    unit: the systemd unit of the database, as postgresql
    ip: the address
    fstype=xfs: the type of the file system"""

_TEXT: Final = """
primitive ${id}-drbd ocf:linbit:drbd params drbd_resource=$resource \\
  op start timeout=240s op promote timeout=90s op demote timeout=90s op stop timeout=100s \\
  op monitor interval=10s role=Promoted timeout=20s \\
  op monitor interval=20s role=Unpromoted timeout=20s
clone ${id}-disk ${id}-drbd meta promotable=true promoted-max=1 clone-max=2 notify=true
primitive ${id}-fs ocf:heartbeat:Filesystem params device=$device directory=$directory \\
  fstype=$fstype op start timeout=60s op stop timeout=60s op monitor interval=20s timeout=40s
primitive ${id}-db systemd:$unit op start timeout=120s op stop timeout=120s \\
  op monitor interval=20s timeout=60s
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
group $id ${id}-fs ${id}-db ${id}-ip
colocation ${id}-with-disk inf: $id ${id}-disk:Promoted
order ${id}-after-disk Mandatory: ${id}-disk:promote $id:start
"""

RECIPE: Final = Recipe(
    "drbd-db",
    "A replicated disk, and a database on the node where it is primary",
    service_values(_VALUES),
    _TEXT,
)
