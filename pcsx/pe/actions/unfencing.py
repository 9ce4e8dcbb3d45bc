"""Unfencing: give a node access to shared storage again before resources start on it.

A node is unfenced if it never was, or if the definition of an unfencing device has changed. To
detect that, each node stores digests of the devices in its attributes.
"""

from pcsx.pe.actions.base import new_link
from pcsx.pe.actions.fencing import fence_action
from pcsx.pe.actions.parameters import device_digests
from pcsx.pe.flags import OPTIONAL
from pcsx.pe.model import Action, Node, Primitive, Requires, Resource, WorkingSet


def concerns_unfencing(work: WorkingSet, rsc: Resource) -> bool:
    """Return whether the actions of *rsc* on a node must wait until the node is unfenced."""
    if rsc.is_fence_device:
        return work.unfencing_in_use
    return rsc.requires == Requires.UNFENCING


def unfence_action(work: WorkingSet, node: Node, *, reason: str | None = None) -> Action:
    """Return the unfencing action of *node*: required if a device's definition changed."""
    is_new = f"stonith-{node.name}-on" not in work.node_actions
    action = fence_action(work, node, "on", reason=reason)
    if is_new and work.unfencing_in_use:
        _compare_devices(work, node, action)
    return action


def require_unfencing(work: WorkingSet, node: Node, reason: str) -> None:
    """Require the unfencing of *node*, unless the node is offline, unclean or shutting down."""
    if not (work.unfencing_in_use and node.online and not node.unclean and not node.shutting_down):
        return
    unfence_action(work, node, reason=reason)
    fence_action(work, node, "on", required=True, reason=reason)


def order_after_unfencing(
    work: WorkingSet, rsc: Primitive, node: Node, action: Action, kind: int
) -> None:
    """Make *action* wait for the unfencing of its node. Require that if it was never done."""
    if not concerns_unfencing(work, rsc):
        return
    unfence = unfence_action(work, node)
    new_link(unfence, action, kind)
    if node.attrs.get("#node-unfenced", "0") in ("", "0"):
        require_unfencing(work, node, f"required by {rsc.id} {action.task}")


def _compare_devices(work: WorkingSet, node: Node, unfence: Action) -> None:
    """Store the digests of all unfencing devices, and require *unfence* if one has changed."""
    stored = node.attrs.get("#digests-all")
    stored_secure = node.attrs.get("#digests-secure")
    unfence.meta.update(definitions(work, node))
    if stored is None:
        return
    for device in unfencing_devices(work):
        full, secure = _definition(work, device, node)
        if full in stored:
            continue
        if stored_secure is not None and secure in stored_secure:
            work.notices.append(
                f"Only 'private' parameters to {device.id} for unfencing {node.name} changed"
            )
            continue
        unfence.flags &= ~OPTIONAL
        work.notices.append(
            f"notice: Unfencing node {node.name} because the definition of {device.id} changed"
        )


def definitions(work: WorkingSet, node: Node) -> dict[str, str]:
    """Return the digests of all unfencing devices, which a fenced or unfenced node stores."""
    digests = [_definition(work, device, node) for device in unfencing_devices(work)]
    return {
        "digests-all": "".join(full for full, _ in digests),
        "digests-secure": "".join(secure for _, secure in digests),
    }


def _definition(work: WorkingSet, device: Primitive, node: Node) -> tuple[str, str]:
    full, secure = device_digests(work, device, node)
    name = f"{device.id}:{device.agent[2]}:"
    return f"{name}{full},", f"{name}{secure},"


def unfencing_devices(work: WorkingSet) -> list[Primitive]:
    """Return the fence devices that provide unfencing."""
    return [
        device
        for rsc in work.resources
        for device in rsc.primitives()
        if device.is_fence_device and device.meta.get("provides") == "unfencing"
    ]
