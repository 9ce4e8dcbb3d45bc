"""Refuse to take a promotable clone out of maintenance if that would undo a manual switchover.

That happens if a resource that is colocated with the primary stays unmanaged on the old node.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

from pcsx.cib.left_alone import left_alone
from pcsx.errors import Finding
from pcsx.values import RoleName, parse_role, parse_score

if TYPE_CHECKING:
    from pcsx.cib.document import Cib


def check_held_dependents(base: Cib, new: Cib) -> Iterator[Finding]:
    """Yield an error for each primary that *new* would pull back to an unmanaged dependent.

    After a manual switchover, the virtual IP is still on the former primary. It cannot follow while
    it is unmanaged, so the scheduler would undo the switchover to satisfy the colocation.
    """
    colocations = [
        colocation
        for colocation in new.tree.iterfind("configuration/constraints/rsc_colocation[@rsc]")
        if parse_role(colocation.get("with-rsc-role", "")) is RoleName.PROMOTED
        and (parse_score(colocation.get("score", "0")) or 0) > 0
    ]
    unmanaged = set(left_alone(new)) if colocations else set()
    managed_again = set(left_alone(base)) - unmanaged if unmanaged else set()
    if not managed_again:
        return
    from pcsx.shell.output.running import nodes_of, promoted_on

    for colocation in colocations:
        dependent, clone = colocation.get("rsc", ""), colocation.get("with-rsc", "")
        if managed_again.isdisjoint(_ids_in(new, clone)) or unmanaged.isdisjoint(
            _ids_in(new, dependent)
        ):
            continue
        primaries = promoted_on(base, clone)
        if primaries and (other_nodes := sorted(set(nodes_of(base, dependent)) - set(primaries))):
            text = (
                f"{clone} would be demoted on {primaries[0]}, because {dependent} is still "
                f"unmanaged on {other_nodes[0]}"
            )
            hint = f"Take {dependent} out of maintenance first, so that it follows the primary."
            yield Finding.error("held-dependent", clone, text, hint=hint, force="held-dependent")


def _ids_in(cib: Cib, resource: str) -> set[str]:
    """Return the ids of the primitives and bundles in *resource*.

    A bundle's id ends with a slash, as in `left_alone`, which lists the unmanaged resources.
    """
    return {
        f"{inner.get('id')}{'/' * (inner.tag == 'bundle')}"
        for element in cib.tree.iterfind("configuration/resources//*[@id]")
        if element.get("id") == resource
        for inner in element.iter("primitive", "bundle")
    }
