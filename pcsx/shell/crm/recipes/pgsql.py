"""The recipe `pgsql`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """ip: the address of the primary
    pgdata=/var/lib/pgsql/data: the directory of the data
    bindir=/usr/bin: where psql and pg_ctl are
    nodes: the names of the nodes, with a comma between"""

_TEXT: Final = """
primitive ${id}-server ocf:heartbeat:pgsql params pgdata=$pgdata pgctl=$bindir/pg_ctl \\
  psql=$bindir/psql rep_mode=sync node_list="$nodes" master_ip=$ip restart_on_promote=true \\
  op start timeout=120s op stop timeout=120s op promote timeout=120s op demote timeout=120s \\
  op monitor interval=7s timeout=60s op monitor interval=4s role=Promoted timeout=60s \\
  op notify timeout=90s
clone $id ${id}-server meta promotable=true notify=true interleave=true
primitive ${id}-ip ocf:heartbeat:IPaddr2 params ip=$ip op monitor interval=10s timeout=20s
colocation ${id}-ip-with-primary inf: ${id}-ip ${id}:Promoted
order ${id}-ip-after-promote Mandatory: ${id}:promote ${id}-ip:start symmetrical=false
order ${id}-ip-till-demote Optional: ${id}:demote ${id}-ip:stop symmetrical=false
"""

RECIPE: Final = Recipe(
    "pgsql",
    "PostgreSQL with streaming replication, and an address of the primary",
    service_values(_VALUES),
    _TEXT,
)
