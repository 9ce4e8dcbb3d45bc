"""What the scheduler, the DC and the executors exchange about probes after maintenance.

A *scope* is something that the cluster leaves alone: `CLUSTER`, a node (`node_scope`), or the id of
an unmanaged resource. `pe/reprobes.py` plans the probes, `daemon/controller/reprobes.py` decides
when they are due, and `daemon/executor/reprobes.py` compares their results with the history.
"""

from __future__ import annotations

from typing import Final

from pcsx.cib.transient import PRIVATE

CLUSTER: Final = "*"
"""The scope of `maintenance-mode`."""

UNVERIFIED: Final = f"{PRIVATE}#unverified"
"""The node attribute with the scopes that were left alone and have not been probed since."""

PURPOSE: Final = "pcsx_probe"
"""The meta attribute of a probe that says why a resource with a history is probed again."""
REPROBE: Final = "reprobe"
"""The purpose of a probe after maintenance. A result that differs corrects the history."""
SEARCH: Final = "search"
"""The purpose of a probe that looks for an extra copy. Its result never enters the history."""

NOT_RECORDED: Final = "probed without a record"
"""The reason with which a node answers such a probe if its history stays as it is."""

DUE: Final = "reprobe-scopes"
"""The attribute of the CIB's root with the scopes whose resources must be probed now."""
DONE: Final = "reprobe-done"
"""The attribute of the root with `NODE/RESOURCE` of each finished probe, and nodes to skip."""
LEGACY: Final = "reprobe-legacy"
"""The attribute of the root that is set while nodes of release 0.3 or older may take part."""


def node_scope(name: str) -> str:
    """Return the scope of the node *name*."""
    return f"@{name}"


def is_resource_scope(scope: str) -> bool:
    """Return whether *scope* is a single resource, and neither the cluster nor a node."""
    return scope != CLUSTER and not scope.startswith("@")
