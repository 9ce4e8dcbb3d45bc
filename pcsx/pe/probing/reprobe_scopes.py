"""Constants for the probes after maintenance, shared by the scheduler, the DC and the executors.

A *scope* is a part of the cluster that is temporarily unmanaged: the whole `CLUSTER`, a node
(`node_scope`), an unmanaged resource (its id), or a resource that is unmanaged because of its state
(`held_scope`). `pe/probing/reprobes.py` plans the probes, `daemon/controller/reprobes.py` decides
when they are due, and `daemon/executor/reprobes.py` compares their results with the history.
"""

from typing import Final

from pcsx.cib.state.transient import PRIVATE

CLUSTER: Final = "*"
"""The scope of `maintenance-mode`."""

UNVERIFIED: Final = f"{PRIVATE}#unverified"
"""The node attribute with the scopes that were unmanaged and have not been probed since."""

PURPOSE: Final = "pcsx_probe"
"""The meta attribute of a probe that says why a resource with a history is probed again."""
REPROBE: Final = "reprobe"
"""The purpose of a probe after maintenance. A result that differs corrects the history."""
SEARCH: Final = "search"
"""The purpose of a probe for an instance that the cluster did not start. It is never recorded."""
PARTING: Final = "parting"
"""The purpose of a probe by which a node that is leaving finds services started manually."""
RECONNECTS: Final = "pcsx_reconnects"
"""The meta attribute of a probe that connects to a node that is no longer configured."""

DUE: Final = "reprobe-scopes"
"""The CIB root attribute with the scopes whose resources must be probed now."""
DONE: Final = "reprobe-done"
"""The CIB root attribute with `NODE/RESOURCE` for each finished probe, and the nodes to skip."""


def node_scope(name: str) -> str:
    """Return the scope of the node *name*."""
    return f"@{name}"


def held_scope(resource: str, node: str = "") -> str:
    """Return the scope of *resource* while it is active on *node* in maintenance, or blocked."""
    return f"{resource}@{node}"


def down_scope(resource: str) -> str:
    """Return the scope of *resource* while it is running nowhere after failures."""
    return held_scope(resource, "#down")


def is_down_scope(scope: str) -> bool:
    """Return whether *scope* is from `down_scope`."""
    return scope == down_scope(resource_of(scope))


def resource_of(scope: str) -> str:
    """Return the resource id in a *scope* for which `is_resource_scope` is true."""
    return scope.partition("@")[0]


def is_resource_scope(scope: str) -> bool:
    """Return whether *scope* is a single resource, and neither the cluster nor a node."""
    return scope != CLUSTER and not scope.startswith("@")
