"""What the monitors of all roles share."""

from __future__ import annotations

from collections.abc import Callable

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import NodeView
from pcsx.services.volume.record import COPY_REQUEST, NodeReport

from .instance import VolumeInstance


def attempt(step: Callable[[], object]) -> list[str]:
    """Run a step of the upkeep, and return its error, if any.

    Such an error is reported, and the step is repeated at the next monitor. A restart would not
    help, and would interrupt the service or its mirror.
    """
    try:
        step()
    except (ActionFailed, OSError) as failure:
        return [str(failure)]
    return []


def publish_report(instance: VolumeInstance, view: NodeView, *, is_ready: bool) -> None:
    """Tell the other nodes about this node's copy."""
    report = NodeReport(
        token=view.local.token,
        saved=view.local.saved,
        capacity_bytes=instance.backing.capacity_bytes(),
        is_ready=is_ready,
        is_current=decisions.is_current(view),
        wants_copy=view.request == COPY_REQUEST,
    )
    instance.cluster.publish_report(report)
