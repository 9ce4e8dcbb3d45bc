"""Safety checks before a takeover from Pacemaker: it is healthy, and pcsx would move no service."""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from datetime import UTC, datetime
from typing import Final

from pcsx.catalog.tables import LOCK_MANAGERS
from pcsx.cib.document import Cib
from pcsx.cib.nodes.remote import NodeKind, implied_nodes
from pcsx.cib.nodes.scsi_keys import with_numbered_keys
from pcsx.cib.properties import attributes
from pcsx.errors import Finding
from pcsx.pe.model import Node, WorkingSet
from pcsx.pe.output.report import shown_role
from pcsx.shell.output.running import read_now
from pcsx.shell.preview.change import PlanStep, planned

type Locations = Mapping[str, tuple[str, ...]]
"""For each resource, the nodes on which it runs, with its role there."""

MAINTENANCE: Final = "maintenance-mode"


def online_nodes(cib: Cib) -> list[str]:
    """Return the nodes that have joined the cluster of *cib*."""
    return [node.name for node in read_now(cib).nodes if not _trouble_of(node)]


def _trouble_of(node: Node) -> str:
    """Return `unclean`, `pending` (only Corosync is running) or `offline`; empty if online."""
    if node.unclean:
        return "unclean"
    if node.pending:
        return "pending"
    return "" if node.online else "offline"


def resource_locations(cib: Cib, among: Collection[str] | None = None) -> Locations:
    """Return where each resource of *cib* runs, except fence devices; optionally *among* nodes."""
    nodes_by_id: dict[str, list[str]] = defaultdict(list)
    for top in read_now(cib).resources:
        for primitive in top.primitives():
            if primitive.agent[0] == "stonith":
                continue
            for node in primitive.active:
                if among is not None and node.name not in among:
                    continue
                nodes_by_id[primitive.base_id].append(
                    f"{node.name} ({shown_role(primitive).label})"
                )
    return {id: tuple(sorted(where)) for id, where in sorted(nodes_by_id.items())}


def compare_locations(before: Locations, after: Locations) -> Iterator[Finding]:
    """Yield an error for each resource that the two clusters see on different nodes."""
    for id in sorted({*before, *after}):
        old = before.get(id, ())
        new = after.get(id, ())
        if old != new:
            text = (
                f"{id} is running on {_format_nodes(old)} according to Pacemaker, "
                f"but on {_format_nodes(new)} according to pcsx"
            )
            yield Finding.error("takeover-place", id, text, force="takeover-place")


def _format_nodes(where: tuple[str, ...]) -> str:
    return ", ".join(where) or "no node"


def check_pacemaker_ready(cib: Cib) -> Iterator[Finding]:
    """Yield an error for each problem in the running Pacemaker that must be solved first."""
    work = read_now(cib)
    for node in work.nodes:
        if node.is_pcmk_remote:
            continue
        if trouble := _trouble_of(node):
            text = f"{node.name} is {trouble} in Pacemaker"
            hint = "Start it in Pacemaker first, or remove it from that cluster."
            yield Finding.error("takeover-node", node.name, text, hint=hint)
    yield from _check_remote_nodes(work, cib)
    yield from _check_lock_managers(work)
    yield from _check_scsi_keys(cib)
    yield from _check_failed_resources(work)


def _check_remote_nodes(work: WorkingSet, cib: Cib) -> Iterator[Finding]:
    """Yield an error for each node that runs Pacemaker's remote daemon, with a workaround."""
    bundles = set()
    for name, node in implied_nodes(cib).items():
        address = node.params.get("server") or name
        if node.kind is NodeKind.BUNDLE:
            containers = work.by_id[node.resource].primitives()
            if node.resource in bundles or not any(container.active for container in containers):
                continue
            bundles.add(node.resource)
            text = f"{node.resource} runs services in containers that include Pacemaker's daemon"
            hint = (
                f"Stop it until the takeover is complete: crm_resource -r {node.resource} -m "
                f"-p target-role -v Stopped. Afterwards, run: pcsx resource enable {node.resource}"
            )
        elif node.kind is NodeKind.GUEST:
            text = f"{name} is a guest node, which cannot be taken over automatically"
            hint = (
                f"Before the takeover, run: pcs cluster node delete-guest {name}. "
                f"Afterwards, run: pcsx cluster node add-guest {name} {node.resource} "
                f"remote-addr={address}"
            )
        else:
            text = f"{name} is a remote node, which cannot be taken over automatically"
            hint = (
                "Before the takeover, run: pcs cluster node delete-remote "
                f"{name}{_lost_constraints(cib, name)}. "
            )
            hint += f"Afterwards, run: pcsx cluster node add-remote {name} {address}"
            if interval := node.params.get("reconnect_interval"):
                hint += f" reconnect_interval={interval}"

        yield Finding.error("takeover-remote", node.resource, text, hint=hint)


def _lost_constraints(cib: Cib, name: str) -> str:
    """Return a parenthesis that lists the constraints that pcs deletes with a remote node."""
    ids = [
        constraint.get("id") or ""
        for constraint in cib.tree.iterfind("configuration/constraints/*")
        if name in (value for key, value in constraint.items() if key != "id")
    ]
    return f" (pcs also deletes the constraints {', '.join(ids)})" if ids else ""


def _check_lock_managers(work: WorkingSet) -> Iterator[Finding]:
    """Yield an error for each running lock manager (DLM), which needs Corosync."""
    for top in work.resources:
        if any(
            primitive.agent[2] in LOCK_MANAGERS and primitive.active
            for primitive in top.primitives()
        ):
            text = (
                f"{top.id} runs the distributed lock manager (DLM), so its nodes would be reset "
                "when Corosync stops"
            )
            hint = (
                "Stop it and its file systems until the takeover is complete: crm_resource -r "
                f"{top.id} -m "
            )
            hint += "-p target-role -v Stopped"
            yield Finding.error("takeover-locks", top.id, text, hint=hint)


def _check_scsi_keys(cib: Cib) -> Iterator[Finding]:
    """Yield an error for each `fence_scsi` to which the two clusters would give different keys."""
    for device in with_numbered_keys(cib.tree):
        id = device.get("id", "")
        text = f"{id} derives its reservation keys from node ids, which are different in pcsx"
        hint = (
            "Configure it to use node names instead. Pacemaker will then restart the resources "
            "that use the disks. Run: "
        )
        hint += f"crm_resource -r {id} -p key_value -v hash"
        yield Finding.error("takeover-keys", id, text, hint=hint)


def _check_failed_resources(work: WorkingSet) -> Iterator[Finding]:
    for top in work.resources:
        for primitive in top.primitives():
            if primitive.failed and primitive.active:
                text = f"{primitive.id} has failed in Pacemaker"
                hint = (
                    "Fix the cause, then run: crm_resource --cleanup --resource "
                    f"{primitive.base_id}"
                )
                yield Finding.error(
                    "takeover-failed", primitive.id, text, hint=hint, force="takeover-failed"
                )


def disruptive_actions(cib: Cib) -> list[PlanStep]:
    """Return what the cluster would do to services after maintenance ends.

    Fence devices are not included, because they are always started.
    """
    work = read_now(cib)
    devices = {
        primitive.id
        for top in work.resources
        for primitive in top.primitives()
        if primitive.agent[0] == "stonith"
    }
    steps = planned(with_maintenance(cib, "false"), datetime.now(UTC))
    return [step for step in steps if step.resource.partition(":")[0] not in devices]


def maintenance_of(cib: Cib) -> str:
    """Return the value of maintenance-mode in *cib*, or an empty string."""
    return attributes.property_of(cib, MAINTENANCE) or ""


def with_maintenance(cib: Cib, value: str) -> Cib:
    """Return *cib* with maintenance-mode set to *value*; an empty value removes the option."""
    return attributes.with_property(cib, MAINTENANCE, value or None)
