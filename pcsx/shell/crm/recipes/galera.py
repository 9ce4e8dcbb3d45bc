"""The recipe `galera`."""

from __future__ import annotations

from typing import Final

from pcsx.shell.crm.recipes.recipe import Recipe, service_values

_VALUES: Final = """nodes: the names of the nodes, with a comma between
    user=mysql: who runs it"""

_TEXT: Final = """
primitive ${id}-server ocf:heartbeat:galera params wsrep_cluster_address="gcomm://$nodes" \\
  user=$user op start timeout=120s op stop timeout=120s op promote timeout=300s \\
  op demote timeout=120s op monitor interval=20s timeout=30s \\
  op monitor interval=10s role=Promoted timeout=30s op monitor interval=30s role=Unpromoted \\
  timeout=30s
clone $id ${id}-server meta promotable=true promoted-max=3 interleave=true
"""

RECIPE: Final = Recipe(
    "galera",
    "A Galera cluster of MariaDB: every node may write",
    service_values(_VALUES),
    _TEXT,
)
