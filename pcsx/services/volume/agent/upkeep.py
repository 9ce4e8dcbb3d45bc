"""What the monitors of all roles share."""

from collections.abc import Callable

from pcsx.services.ocf.call import ActionFailed
from pcsx.services.volume import decisions
from pcsx.services.volume.decisions import NodeView
from pcsx.services.volume.record import COPY_REQUEST, NodeReport

from .instance import VolumeInstance
from .replaced_blocks import ReplacedBlocks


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
    # The counter changes every second, and each new report wakes the other nodes.
    is_in_doubt = not view.local.is_proven or decisions.is_peer_unproven(view)
    shows_counter = is_in_doubt and not view.mirror.is_primary

    report = NodeReport(
        token=view.local.token,
        saved=view.local.saved,
        capacity_bytes=instance.backing.capacity_bytes(),
        is_ready=is_ready,
        is_current=decisions.is_current(view),
        wants_copy=view.request == COPY_REQUEST,
        is_proven=view.local.is_proven,
        is_damaged=decisions.is_damaged(view),
        counter=view.local.counter if shows_counter else None,
        is_repairing=ReplacedBlocks(view.settings.name).is_pending(),
    )
    instance.cluster.publish_report(report)
