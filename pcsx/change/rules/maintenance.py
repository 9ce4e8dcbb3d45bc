"""Check a change with which the cluster resumes managing nodes or resources."""

from collections.abc import Iterator

from pcsx.change.facts import PendingChange, active_instances
from pcsx.change.intent import Intent, Origin
from pcsx.cib.document import Cib
from pcsx.cib.edit.read import kind_of
from pcsx.cib.properties.cluster_options import cluster_options
from pcsx.cib.resources.left_alone import left_alone, nodes_left_alone
from pcsx.common.beside_pacemaker import ADVICE, describe_conflict
from pcsx.errors import Finding
from pcsx.text.listing import listed
from pcsx.values import RoleName, parse_role, parse_score
lazy from pcsx.pe.model import Role


def check_end_of_maintenance(change: PendingChange) -> Iterator[Finding]:
    """Refuse to end maintenance beside Pacemaker, and warn of what could start unexpectedly."""
    base = change.base
    new = change.new
    is_whole = cluster_options(base).maintenance_mode and not cluster_options(new).maintenance_mode
    if not (names := ["the cluster"] if is_whole else _managed_again(base, new)):
        return

    if change.origin is Origin.XML or Intent.REPLACES in change.intent:
        text = f"this ends the maintenance of {listed(names)}, so stopped services will be started"
        yield Finding.warning("ends-maintenance", "", text)

    status = change.facts.status()
    # The daemons manage nothing beside Pacemaker anyway. But the command would report a success,
    # and pcsx would take over unannounced as soon as Pacemaker is restarted.
    if is_whole and (nodes := status["cluster"].get("beside_pacemaker")):
        yield Finding.error("other-manager", nodes[0], describe_conflict(nodes), hint=ADVICE)

    recovery = status["cluster"].get("recovery", {})
    for name in (node["name"] for node in status["nodes"] if not node["online"]):
        if running := ", ".join(recovery.get(name, {}).get("left_running", ())):
            consequence = (
                f"It left {running} running, and will be fenced when the cluster resumes managing "
                "those resources."
            )
        else:
            consequence = (
                "If you started a service there manually, stop it, or the cluster might start a "
                "second copy."
            )

        text = f"Node {name} is offline and cannot be probed. {consequence}"
        hint = f"To let the cluster probe it, run: pcsx cluster start {name}"
        yield Finding.warning("not-checked", name, text, hint=hint)


def _managed_again(base: Cib, new: Cib) -> list[str]:
    """Return the nodes and resources that leave maintenance, or become managed, in *new*."""
    names = [node.get("uname") or "" for node in new.tree.iterfind("configuration/nodes/node")]
    nodes = set(nodes_left_alone(base, names)) - set(nodes_left_alone(new, names))
    ids = {id.removesuffix("/") for id in set(left_alone(base)) - set(left_alone(new))}
    return sorted(nodes | {id for id in ids if kind_of(new, id)})


def check_held_dependents(change: PendingChange) -> Iterator[Finding]:
    """Yield an error for each primary that *change* would pull back to an unmanaged dependent.

    After a manual switchover, the virtual IP is still on the former primary. It cannot follow while
    it is unmanaged, so the scheduler would undo the switchover to satisfy the colocation.
    """
    base = change.base
    new = change.new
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

    work = change.read_state()
    for colocation in colocations:
        dependent = colocation.get("rsc", "")
        clone = colocation.get("with-rsc", "")
        if managed_again.isdisjoint(_ids_in(new, clone)) or unmanaged.isdisjoint(
            _ids_in(new, dependent)
        ):
            continue
        primaries = sorted(
            n for n, rsc in active_instances(work, clone) if rsc.role is Role.PROMOTED
        )
        nodes = {node for node, _ in active_instances(work, dependent)}
        if primaries and (other_nodes := sorted(nodes - set(primaries))):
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
